//! A model of the log's caller: what it appended, what the log has promised, and whether the log returns
//! that.

use quorate_host::disk::Disk;
use quorate_host::disk::log::{self, Log, Options, Record};
use quorate_sim::disk::Rng;
use quorate_sim::disk_states::{Folder, RecordingDisk};

/// Small segments, so that a short run has many.
pub(crate) const OPTIONS: Options = Options { segment_bytes: 2048, salt: 7 };

/// What the log has promised.
#[derive(Clone, Debug, Default, Hash)]
pub(crate) struct Promise {
    /// The history that the other numbers refer to. Each opening begins a new one with what it found.
    pub(crate) history: usize,
    /// How many batches of that history are durable, by themselves or in an image.
    pub(crate) batches: usize,
    /// How many images of it are durable. Recovery returns the last of them or a newer one.
    pub(crate) images: usize,
    /// The number of the last opening that succeeded.
    pub(crate) boots: u64,
}

/// Everything that was given to the log, whether it was synced or not. No two batches or images are equal.
#[derive(Clone, Debug, Default)]
pub(crate) struct History {
    pub(crate) batches: Vec<Vec<u8>>,
    /// The images, each with the number of batches that it replaces.
    pub(crate) images: Vec<(usize, Vec<u8>)>,
}

/// What the log has returned.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Found {
    pub(crate) image: Option<Vec<u8>>,
    pub(crate) batches: Vec<Vec<u8>>,
}

impl History {
    /// Compares what the log has returned with what it promised. Returns how many batches and images there
    /// are.
    pub(crate) fn judge(
        &self,
        promised: &Promise,
        found: &Found,
    ) -> Result<(usize, usize), String> {
        let (images, start) = match &found.image {
            None => (0, 0),
            Some(bytes) => match self.images.iter().position(|(_, image)| image == bytes) {
                Some(nth) => (nth + 1, self.images[nth].0),
                None => return Err("an image came back that was never written".to_string()),
            },
        };
        if images < promised.images {
            return Err(format!("image {images} came back instead of {}", promised.images));
        }
        let expected = &self.batches[start..];
        if !expected.starts_with(&found.batches) {
            let wrong = expected.iter().zip(&found.batches).take_while(|(a, b)| a == b).count();
            let known =
                self.batches.iter().position(|batch| found.batches.get(wrong) == Some(batch));
            return Err(match known {
                Some(other) => format!("batch {other} came back in the place of {}", start + wrong),
                None => format!("in the place of batch {} came one of no place", start + wrong),
            });
        }
        let batches = start + found.batches.len();
        if batches < promised.batches {
            return Err(format!("{batches} of {} acknowledged batches are left", promised.batches));
        }
        Ok((batches, images))
    }
}

/// Opens a log, and returns what is in it.
pub(crate) fn open<D: Disk>(disk: D) -> Result<(Log<D>, Found), String> {
    let (mut found, mut misplaced) = (Found::default(), false);
    let (log, said) = Log::open(disk, OPTIONS, |record| match record {
        Record::Base(image) => {
            misplaced |= found.image.is_some() || !found.batches.is_empty();
            found.image = Some(image.to_vec());
        }
        Record::Batch(batch) => found.batches.push(batch.to_vec()),
    })
    .map_err(|error| format!("not opened: {error}"))?;
    if misplaced {
        return Err("an image came back after something else".to_string());
    }
    if (said.batches, said.base) != (found.batches.len() as u64, found.image.is_some()) {
        return Err(format!("another number of records was told than came: {said:?}"));
    }
    Ok((log, found))
}

/// The rule for every folder: the log opens and keeps its promises. It accepts more batches, and returns them
/// when it is opened again.
pub(crate) fn check(
    histories: &[History],
    folder: &Folder,
    promised: &Promise,
) -> Result<(), String> {
    let disk = RecordingDisk::holding(folder, ());
    let (mut log, found) = open(disk.clone())?;
    histories[promised.history].judge(promised, &found)?;
    if log.boots() <= promised.boots {
        return Err(format!("opening number {} came back", log.boots()));
    }
    let more = [b"more".to_vec(), vec![1; 900], vec![2; 900]];
    for batch in &more {
        log.append(batch).map_err(|error| error.to_string())?;
    }
    log.sync().map_err(|error| error.to_string())?;
    let (again, after) = open(RecordingDisk::holding(&disk.durable(), ()))?;
    if again.boots() <= log.boots() {
        return Err(format!("opening number {} came back later", again.boots()));
    }
    let expected = Found { image: found.image, batches: [&found.batches[..], &more].concat() };
    if after != expected {
        return Err(format!(
            "{} batches came back, and with three more {}",
            found.batches.len(),
            after.batches.len()
        ));
    }
    Ok(())
}

/// A caller of a log on a disk that records its operations.
pub(crate) struct Caller<D: Disk> {
    pub(crate) tape: RecordingDisk<Promise>,
    disk: D,
    log: Option<Log<D>>,
    pub(crate) histories: Vec<History>,
    promised: Promise,
    pub(crate) rng: Rng,
}

impl Caller<RecordingDisk<Promise>> {
    /// A new caller on a disk without faults.
    pub(crate) fn new(seed: u64) -> Self {
        let tape = RecordingDisk::holding(&Folder::new(), Promise::default());
        Caller::on(tape.clone(), tape, seed)
    }

    /// A caller that continues with what a crash or a kill has left.
    pub(crate) fn after(
        tape: RecordingDisk<Promise>,
        histories: &[History],
        promised: &Promise,
        seed: u64,
    ) -> Self {
        let histories = histories[..=promised.history].to_vec();
        Caller { histories, promised: promised.clone(), ..Caller::on(tape.clone(), tape, seed) }
    }
}

impl<D: Disk + Clone> Caller<D> {
    /// A caller that has not opened its log yet.
    pub(crate) fn on(tape: RecordingDisk<Promise>, disk: D, seed: u64) -> Self {
        let histories = vec![History::default()];
        Caller {
            tape,
            disk,
            log: None,
            histories,
            promised: Promise::default(),
            rng: Rng::new(seed),
        }
    }

    /// Opens the log. If it was open, this stands for a kill and a restart.
    pub(crate) fn open(&mut self) -> Result<(), String> {
        self.log = None;
        let (log, found) = open(self.disk.clone())?;
        let history = self.histories.last().expect("there is one from the beginning");
        let (batches, images) = history.judge(&self.promised, &found)?;
        let mut next = history.clone();
        next.batches.truncate(batches);
        next.images.truncate(images);
        self.histories.push(next);
        let history = self.histories.len() - 1;
        self.promise(Promise { history, batches, images, boots: log.boots() });
        self.log = Some(log);
        Ok(())
    }

    /// Appends a batch of this length, or of eight if it is shorter.
    pub(crate) fn append(&mut self, length: u64) -> Result<(), String> {
        let batch = self.bytes(length);
        // Record it first: a batch whose append failed may still be on the disk.
        self.history().batches.push(batch.clone());
        let appended = self.log()?.append(&batch);
        appended.map(|_| ()).map_err(|error| error.to_string())
    }

    pub(crate) fn sync(&mut self) -> Result<(), String> {
        self.log()?.sync().map_err(|error| error.to_string())?;
        let batches = self.history().batches.len();
        self.promise(Promise { batches, ..self.promised.clone() });
        Ok(())
    }

    /// Writes the batches that wait, without a sync.
    pub(crate) fn mark(&mut self) -> Result<(), String> {
        self.log()?.mark().map_err(|error| error.to_string())
    }

    /// Replaces the log by an image of this length.
    pub(crate) fn rebase(&mut self, length: u64) -> Result<(), String> {
        let image = self.bytes(length);
        let batches = self.history().batches.len();
        self.history().images.push((batches, image.clone()));
        self.log()?.rebase(&image).map_err(|error| error.to_string())?;
        let images = self.history().images.len();
        self.promise(Promise { batches, images, ..self.promised.clone() });
        Ok(())
    }

    pub(crate) fn prepare(&mut self) -> Result<(), String> {
        log::prepare(&self.disk, &OPTIONS).map_err(|error| error.to_string())
    }

    fn promise(&mut self, promised: Promise) {
        self.promised = promised.clone();
        self.tape.promise(promised);
    }

    fn log(&mut self) -> Result<&mut Log<D>, String> {
        self.log.as_mut().ok_or_else(|| "the log is not open".to_string())
    }

    fn history(&mut self) -> &mut History {
        self.histories.last_mut().expect("there is one from the beginning")
    }

    fn bytes(&mut self, length: u64) -> Vec<u8> {
        let name = self.rng.draw().to_le_bytes();
        let rest = (8..length).map(|_| self.rng.draw() as u8);
        name.into_iter().chain(rest).collect()
    }
}
