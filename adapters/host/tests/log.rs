//! Tests of the log, the snapshots and the data folder, mostly on a simulated disk that crashes, fails and
//! loses everything that was not synced.

use quorate_host::disk::folder::{self, Folder, Identity, Membership};
use quorate_host::disk::log::{self, Error, Log, Options, Record, Recovered};
use quorate_host::disk::snapshot::{self, Key, Snapshots};
use quorate_host::disk::{self, Disk, RealDisk};
use quorate_sim::disk::{Rng, SimDisk};
use std::path::Path;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

/// Small segments, so that a short run has many.
const OPTIONS: Options = Options { segment_bytes: 2048, salt: 7 };

// ------------------------------------------------------------------------- a model of the log's caller

/// A caller whose state is the list of all its batches.
#[derive(Clone, Default)]
struct Caller {
    appended: Vec<Vec<u8>>,
    /// How many of them were reported durable.
    acknowledged: usize,
    rebases: usize,
}

impl Caller {
    /// Appends one batch after another, with a sync, a mark, a rebase or a spare segment in between, until
    /// the disk fails.
    fn run<D: Disk>(
        &mut self,
        disk: &D,
        log: &mut Log<D>,
        rng: &mut Rng,
        steps: usize,
    ) -> Result<(), Error> {
        for _ in 0..steps {
            let length = match rng.below(20) {
                0 => 1000 + rng.below(3000),
                _ => rng.below(200),
            };
            let batch = (0..length).map(|_| rng.draw() as u8).collect();
            self.append(log, batch)?;
            match rng.below(16) {
                0..6 => self.sync(log)?,
                6..8 => {
                    self.sync(log)?;
                    log.mark()?;
                }
                8 => {
                    log.rebase(&image(&self.appended))?;
                    self.acknowledged = self.appended.len();
                    self.rebases += 1;
                }
                9 => log::prepare(disk, &OPTIONS)?,
                _ => {}
            }
        }
        Ok(())
    }

    fn append<D: Disk>(&mut self, log: &mut Log<D>, batch: Vec<u8>) -> Result<(), Error> {
        // Record it first: a batch whose append failed may still be on the disk.
        self.appended.push(batch);
        log.append(self.appended.last().unwrap()).map(|_| ())
    }

    fn sync<D: Disk>(&mut self, log: &mut Log<D>) -> Result<(), Error> {
        log.sync()?;
        self.acknowledged = self.appended.len();
        Ok(())
    }

    /// Opens the log after a crash. It must have everything that was acknowledged, and nothing that was never
    /// appended. Then appends more.
    fn recover(&mut self, disk: &SimDisk) -> Result<Log<SimDisk>, Error> {
        let (log, batches, _) = open(disk)?;
        assert!(self.appended.starts_with(&batches), "batches that were never appended");
        let count = batches.len();
        assert!(count >= self.acknowledged, "{count} of {} are left", self.acknowledged);
        self.appended.truncate(count);
        self.acknowledged = count;
        Ok(log)
    }

    /// Appends more batches, and checks that the log has them when it is opened again.
    fn go_on(&mut self, disk: &SimDisk, mut log: Log<SimDisk>) {
        let crashed = disk.fork();
        crashed.crash_losing_all();
        assert!(open(&crashed).unwrap().0.boots() > log.boots(), "a boot number came back");
        for batch in [b"more".to_vec(), vec![1; 1500], vec![2; 1500]] {
            self.append(&mut log, batch).unwrap();
        }
        self.sync(&mut log).unwrap();
        disk.crash_losing_all();
        let boots = log.boots();
        assert!(self.recover(disk).unwrap().boots() > boots);
    }
}

/// An image of all batches.
fn image(batches: &[Vec<u8>]) -> Vec<u8> {
    let lengths = batches.iter().map(|batch| (batch.len() as u32).to_le_bytes());
    lengths.zip(batches).flat_map(|(length, batch)| [&length, batch.as_slice()].concat()).collect()
}

fn batches_of(mut image: &[u8]) -> Vec<Vec<u8>> {
    let mut batches = Vec::new();
    while let Some((length, rest)) = image.split_first_chunk() {
        let (batch, rest) = rest.split_at(u32::from_le_bytes(*length) as usize);
        batches.push(batch.to_vec());
        image = rest;
    }
    batches
}

type Opened<D> = Result<(Log<D>, Vec<Vec<u8>>, Recovered), Error>;

fn open_with<D: Disk>(disk: D, options: Options) -> Opened<D> {
    let mut batches = Vec::new();
    let (log, recovered) = Log::open(disk, options, |record| match record {
        Record::Base(image) => batches = batches_of(image),
        Record::Batch(batch) => batches.push(batch.to_vec()),
    })?;
    Ok((log, batches, recovered))
}

fn open(disk: &SimDisk) -> Opened<SimDisk> {
    open_with(disk.clone(), OPTIONS)
}

fn segments(disk: &SimDisk) -> Vec<String> {
    disk.list().unwrap().into_iter().filter(|name| name.ends_with(".segment")).collect()
}

/// Keeps older versions from beginning an empty log.
const GUARD: &str = "ffffffffffffffff.log";

fn content(disk: &SimDisk, name: &str) -> Vec<u8> {
    let file = disk.open(name).unwrap();
    let mut bytes = vec![0; disk.length(&file).unwrap() as usize];
    disk.read_at(&file, 0, &mut bytes).unwrap();
    bytes
}

/// The offset of `part` in a file.
fn find(disk: &SimDisk, name: &str, part: &[u8]) -> usize {
    let bytes = content(disk, name);
    bytes.windows(part.len()).position(|window| window == part).expect("the bytes are there")
}

fn corrupt<T>(result: Result<T, Error>) -> String {
    match result {
        Err(error @ (Error::Corrupt { .. } | Error::Missing { .. })) => error.to_string(),
        Err(error) => panic!("refused, but for another reason: {error}"),
        Ok(_) => panic!("opened"),
    }
}

// ------------------------------------------------------------------------------------------- recovery

#[test]
fn opening_returns_every_batch_in_order_and_counts_the_boots() {
    let disk = SimDisk::new();
    let mut caller = Caller::default();
    let mut rng = Rng::new(1);
    for boot in 1..=20 {
        let mut log = caller.recover(&disk).unwrap();
        assert_eq!(log.boots(), boot);
        caller.run(&disk, &mut log, &mut rng, 30).unwrap();
        caller.sync(&mut log).unwrap();
    }
    let (_, batches, _) = open(&disk).unwrap();
    assert!(batches == caller.appended);
    assert_eq!(batches.len(), 600);
}

#[test]
fn many_appends_are_one_write_and_one_sync() {
    let disk = SimDisk::new();
    let (mut log, ..) = open_with(disk.clone(), Options::default()).unwrap();
    let before = disk.operations();
    for _ in 0..100 {
        log.append(&[5; 300]).unwrap();
    }
    let last = log.append(&[]).unwrap();
    assert_eq!(disk.operations(), before);
    assert_eq!(log.sync().unwrap(), last);
    assert_eq!(disk.operations(), before + 2);
    assert_eq!(log.sync().unwrap(), last, "there is nothing new to sync");
    assert_eq!(disk.operations(), before + 2);
}

#[test]
fn a_mark_is_written_once_and_without_a_sync() {
    let disk = SimDisk::new();
    let (mut log, ..) = open(&disk).unwrap();
    let after_open = disk.operations();
    log.mark().unwrap();
    assert_eq!(disk.operations(), after_open, "opening has written the mark already");
    log.append(b"batch").unwrap();
    log.sync().unwrap();
    for _ in 0..3 {
        log.mark().unwrap();
        log.sync().unwrap();
    }
    assert_eq!(disk.operations(), after_open + 4, "a write and a sync each time");
    log.rebase(b"").unwrap();
    let after_rebase = disk.operations();
    log.mark().unwrap();
    assert_eq!(
        disk.operations(),
        after_rebase,
        "the header of the new segment says what is synced"
    );
}

#[test]
fn a_record_larger_than_a_segment_gets_a_segment_of_its_own_size() {
    let disk = SimDisk::new();
    let (mut log, ..) = open(&disk).unwrap();
    let batches = [vec![1; 10], vec![2; 100_000], vec![3; 10]];
    for batch in &batches {
        log.append(batch).unwrap();
    }
    log.sync().unwrap();
    disk.crash_losing_all();
    let (mut log, found, _) = open(&disk).unwrap();
    assert!(found == batches);
    log.rebase(&vec![0; 100_000]).unwrap();
    assert_eq!(segments(&disk).len(), 1);
    assert!(content(&disk, &segments(&disk)[0]).len() > 100_000);
}

#[test]
fn a_changed_segment_length_applies_to_new_segments_only() {
    let disk = SimDisk::new();
    let mut all = Vec::new();
    for segment_bytes in [4096, 100, 1001, 70_000] {
        let (mut log, found, _) =
            open_with(disk.clone(), Options { segment_bytes, salt: 1 }).unwrap();
        assert!(found == all);
        for i in 0..50 {
            all.push(vec![i; 150]);
            log.append(all.last().unwrap()).unwrap();
        }
        log.sync().unwrap();
    }
    assert!(open(&disk).unwrap().1 == all);
}

// ------------------------------------------------------------------------------------------- names

/// Deletes what clean-up jobs delete.
fn clean_up(disk: &SimDisk) -> usize {
    let endings = [".log", ".tmp", ".temp", ".bak", ".old", "~"];
    let is_waste = |name: &String| {
        endings.iter().any(|ending| name.ends_with(ending)) || name.starts_with("core")
    };
    let waste: Vec<_> = disk.list().unwrap().into_iter().filter(is_waste).collect();
    waste.iter().for_each(|name| disk.remove(name).unwrap());
    waste.len()
}

#[test]
fn a_clean_up_job_takes_nothing_that_the_log_or_a_snapshot_needs() {
    let disk = SimDisk::new();
    let mut caller = Caller::default();
    let mut rng = Rng::new(4);
    for _ in 0..20 {
        let mut log = caller.recover(&disk).unwrap();
        for _ in 0..10 {
            caller.run(&disk, &mut log, &mut rng, 5).unwrap();
            clean_up(&disk);
        }
        caller.sync(&mut log).unwrap();
    }
    assert!(caller.rebases > 10 && disk.list().unwrap().len() > 3);

    // The job comes before each operation of a save.
    for n in 0..6 {
        let disk = SimDisk::new();
        let snapshots = Snapshots::open(disk.clone()).unwrap();
        disk.lose_power_at(n);
        assert!(snapshots.save(key(1), b"state").is_err());
        disk.restore_power();
        assert_eq!(clean_up(&disk), 0, "{:?}", disk.list());
    }
}

/// Gives the segments the names that they had in older versions, and removes what those did not have.
fn as_before(disk: &SimDisk) {
    for name in segments(disk) {
        disk.rename(&name, &name.replace(".segment", ".log")).unwrap();
    }
    disk.remove("begun").unwrap();
    disk.remove(GUARD).unwrap();
    disk.sync_folder().unwrap();
}

#[test]
fn a_log_keeps_the_names_with_which_it_was_begun() {
    let disk = SimDisk::new();
    let mut caller = Caller::default();
    let mut log = caller.recover(&disk).unwrap();
    caller.append(&mut log, vec![1; 1500]).unwrap();
    caller.sync(&mut log).unwrap();
    drop(log);
    as_before(&disk);
    let mut log = caller.recover(&disk).unwrap();
    caller.run(&disk, &mut log, &mut Rng::new(2), 200).unwrap();
    caller.sync(&mut log).unwrap();
    drop(log);
    assert!(caller.rebases > 3 && segments(&disk).is_empty());
    caller.recover(&disk).unwrap();
    clean_up(&disk);
    assert_eq!(corrupt(open(&disk)), "the log is missing");
}

// An older version would find no segments, and begin another log with an empty state.
#[test]
fn an_older_version_does_not_begin_a_log_beside_this_one() {
    let disk = SimDisk::new();
    drop(open(&disk).unwrap());
    let found = content(&disk, GUARD);
    assert!(
        found.len() >= 64 && !found.starts_with(b"QUORLOG1"),
        "it looks like a damaged segment"
    );
    disk.remove(GUARD).unwrap();
    drop(open(&disk).unwrap());
    assert_eq!(content(&disk, GUARD), found, "the next opening restores it");
    // If one did all the same, neither log is to be trusted.
    disk.create("0000000000000001.log", 2048).unwrap();
    assert!(corrupt(open(&disk)).contains("an older version"));
}

// ----------------------------------------------------------------------------------------- crashes

/// Runs a caller until the power fails at the n-th operation. Returns the disk after the crash.
fn run_until(n: u64, steps: usize) -> (SimDisk, Caller, bool) {
    let disk = SimDisk::new();
    disk.lose_power_at(n);
    let mut caller = Caller::default();
    let ran = caller.recover(&disk).and_then(|mut log| {
        caller.run(&disk, &mut log, &mut Rng::new(3), steps)?;
        caller.sync(&mut log)
    });
    (disk, caller, ran.is_ok())
}

#[test]
fn a_crash_at_any_operation_loses_nothing_acknowledged() {
    let mut crashes = 0;
    for n in 0.. {
        let (disk, caller, finished) = run_until(n, 100);
        for seed in 0..12 {
            let (disk, mut caller) = (disk.fork(), caller.clone());
            match seed {
                0 => disk.crash_losing_all(),
                1 => disk.restore_power(), // Only the process was killed.
                _ => disk.crash(&mut Rng::new(n * 100 + seed)),
            }
            let log = caller.recover(&disk).unwrap_or_else(|e| panic!("at {n}, seed {seed}: {e}"));
            caller.go_on(&disk, log);
            crashes += 1;
        }
        if finished {
            println!("{crashes} crashes at {n} operations");
            let rebases = caller.rebases;
            println!("with {rebases} rebases and {} segments at the end", segments(&disk).len());
            return assert!(rebases > 1 && n > 200, "a vacuous run: {n}, {rebases}");
        }
    }
}

#[test]
fn a_crash_at_any_operation_of_a_recovery_loses_nothing_acknowledged() {
    let mut crashes = 0;
    for n in (0..400).step_by(7) {
        let (disk, caller, _) = run_until(n, 100);
        for seed in 0..3 {
            for m in 0.. {
                let (disk, mut caller) = (disk.fork(), caller.clone());
                let mut rng = Rng::new(n * 10_000 + m * 10 + seed);
                disk.crash(&mut rng);
                disk.lose_power_at(m);
                let opened = caller.recover(&disk).is_ok();
                disk.crash(&mut rng);
                let log = caller.recover(&disk).unwrap_or_else(|e| panic!("at {n}, {m}: {e}"));
                caller.go_on(&disk, log);
                crashes += 1;
                if opened {
                    break;
                }
            }
        }
    }
    println!("{crashes} crashes in recoveries");
    assert!(crashes > 1000, "a vacuous run: {crashes}");
}

#[test]
fn a_crash_after_a_kill_and_a_restart_loses_nothing_acknowledged() {
    // After a kill, recovery sees names and bytes that are not durable yet.
    let mut crashes = 0;
    for n in 0..250 {
        let (disk, caller, _) = run_until(n, 100);
        disk.restore_power();
        for m in 0.. {
            let (disk, mut caller) = (disk.fork(), caller.clone());
            disk.lose_power_at(m);
            let opened = caller.recover(&disk).is_ok();
            for seed in 0..4 {
                let (disk, mut caller) = (disk.fork(), caller.clone());
                disk.crash(&mut Rng::new(n * 10_000 + m * 10 + seed));
                caller.recover(&disk).unwrap_or_else(|e| panic!("at {n}, {m}, {seed}: {e}"));
                crashes += 1;
            }
            if opened {
                break;
            }
        }
    }
    println!("{crashes} crashes in recoveries after a kill");
    assert!(crashes > 1000, "a vacuous run: {crashes}");
}

/// Runs `act` on a log with one batch, with a crash at each of its operations and several outcomes of the
/// crash. Returns the number of operations.
fn crash_during(act: impl Fn(&mut Caller, &mut Log<SimDisk>) -> Result<(), Error>) -> u64 {
    for n in 0.. {
        let disk = SimDisk::new();
        let mut caller = Caller::default();
        let mut log = caller.recover(&disk).unwrap();
        caller.append(&mut log, vec![8; 1500]).unwrap();
        caller.sync(&mut log).unwrap();
        disk.lose_power_at(n);
        let done = act(&mut caller, &mut log).is_ok();
        for seed in 0..200 {
            let (disk, mut caller) = (disk.fork(), caller.clone());
            match seed {
                0 => disk.crash_losing_all(),
                _ => disk.crash(&mut Rng::new(seed)),
            }
            let log = caller.recover(&disk).unwrap_or_else(|e| panic!("at {n}, seed {seed}: {e}"));
            caller.go_on(&disk, log);
        }
        if done {
            return n;
        }
    }
    unreachable!()
}

#[test]
fn a_crash_at_any_operation_of_a_rebase_leaves_the_old_log_or_the_image() {
    let operations = crash_during(|caller, log| {
        log.rebase(&image(&caller.appended))?;
        caller.acknowledged = caller.appended.len();
        caller.append(log, vec![9; 100])?;
        caller.sync(log)
    });
    assert!(operations >= 9, "{operations}");
}

#[test]
fn a_crash_at_any_operation_of_a_segment_change_leaves_everything_acknowledged() {
    let operations = crash_during(|caller, log| {
        caller.append(log, vec![9; 200])?;
        caller.append(log, vec![9; 1500])?;
        caller.sync(log)
    });
    assert!(operations >= 8, "{operations}");
}

#[test]
fn old_segments_are_removed_only_after_the_image_is_durable() {
    let disk = SimDisk::new();
    let (mut log, ..) = open(&disk).unwrap();
    for _ in 0..20 {
        log.append(&[1; 500]).unwrap();
    }
    log.sync().unwrap();
    let old = segments(&disk);
    assert!(old.len() > 4);
    for n in 0.. {
        let disk = disk.fork();
        let (mut log, ..) = open(&disk).unwrap();
        let old = segments(&disk);
        disk.lose_power_at(n);
        let done = log.rebase(b"").is_ok();
        let now = segments(&disk);
        let removed = old.iter().any(|name| !now.contains(name));
        disk.crash_losing_all();
        let kept = segments(&disk);
        let image_is_durable = kept.iter().any(|name| !old.contains(name));
        assert!(!removed || image_is_durable, "at {n}: {old:?}, then {kept:?}");
        // The next opening removes what is left of the old segments.
        drop(open(&disk).unwrap());
        let cleared = segments(&disk);
        assert_eq!(cleared.len(), if image_is_durable { 1 } else { old.len() }, "{cleared:?}");
        if done {
            assert_eq!(kept.len(), 1);
            break;
        }
    }
}

#[test]
fn an_incomplete_segment_is_removed_by_the_next_opening() {
    let disk = SimDisk::new();
    let (mut log, ..) = open(&disk).unwrap();
    log.append(&[1; 1500]).unwrap();
    disk.lose_power_at(3);
    assert!(log.append(&[1; 1500]).is_err());
    disk.restore_power();
    let prepared = disk.fork();
    prepared.lose_power_at(2);
    assert!(log::prepare(&prepared, &OPTIONS).is_err());
    prepared.restore_power();
    for (disk, left) in [(disk, vec!["new"]), (prepared, vec!["ahead", "new"])] {
        let mut names = disk.list().unwrap();
        names.retain(|name| ["ahead", "new", "spare"].contains(&name.as_str()));
        assert_eq!(names, left);
        drop(open(&disk).unwrap());
        assert_eq!(disk.list().unwrap(), ["0000000000000001.segment", "begun", GUARD]);
    }
}

#[test]
fn a_torn_tail_is_dropped_and_reported() {
    let disk = SimDisk::new();
    let (mut log, ..) = open(&disk).unwrap();
    log.append(b"durable").unwrap();
    log.sync().unwrap();
    for batch in [b"torn batch", b"next batch"] {
        log.append(batch).unwrap();
    }
    disk.lose_power_at(1);
    assert!(log.sync().is_err());
    disk.restore_power();
    let name = &segments(&disk)[0];
    disk.overwrite(name, find(&disk, name, b"torn batch"), b"xxxx");
    let (_, batches, recovered) = open(&disk).unwrap();
    assert_eq!(batches, [b"durable"]);
    assert_eq!(recovered, Recovered { batches: 1, base: false, dropped: 2 });
}

// ------------------------------------------------------------------------------------------ damage

#[test]
fn damage_in_the_middle_of_a_log_is_not_taken_for_a_torn_tail() {
    for seal in ["a mark", "the next batch", "the next opening"] {
        let disk = SimDisk::new();
        let (mut log, ..) = open(&disk).unwrap();
        for batch in ["first", "second", "third"] {
            log.append(batch.as_bytes()).unwrap();
            log.sync().unwrap();
        }
        match seal {
            "a mark" => log.mark().unwrap(),
            "the next batch" => {
                // This record is torn itself, but its header still proves what was synced.
                log.append(b"fourth").unwrap();
                log.sync().unwrap();
                let name = &segments(&disk)[0];
                disk.overwrite(name, find(&disk, name, b"fourth"), b"xxx");
            }
            _ => drop(open(&disk).unwrap()),
        }
        let name = &segments(&disk)[0];
        for batch in ["first", "second", "third"] {
            let disk = disk.fork();
            let at = find(&disk, name, batch.as_bytes());
            disk.overwrite(name, at, b"xxx");
            let before = content(&disk, name);
            let why = corrupt(open(&disk));
            assert!(why.contains(&format!("{name} is damaged at byte {}", at - 40)), "{why}");
            assert!(content(&disk, name) == before, "a damaged log was changed");
        }
    }
}

#[test]
fn a_missing_segment_is_corruption() {
    let disk = SimDisk::new();
    let (mut log, ..) = open(&disk).unwrap();
    for _ in 0..20 {
        log.append(&[1; 500]).unwrap();
    }
    log.sync().unwrap();
    let mut names = segments(&disk);
    let whole = disk.fork();
    assert_eq!(names.len(), 7);
    for missing in &names {
        let disk = disk.fork();
        disk.remove(missing).unwrap();
        let before = disk.list().unwrap();
        assert_eq!(corrupt(open(&disk)), format!("the log lacks its file {missing}"));
        assert_eq!(disk.list().unwrap(), before, "an incomplete log was changed");
    }
    names.iter().for_each(|name| disk.remove(name).unwrap());
    assert_eq!(corrupt(open(&disk.fork())), "the log is missing");
    names.truncate(6);
    for damaged in &names {
        let disk = whole.fork();
        disk.overwrite(damaged, find(&disk, damaged, &[1; 500]), b"x");
        let said = corrupt(open(&disk));
        assert!(said.contains(damaged), "{said}");
    }
}

#[test]
fn damage_to_an_image_or_a_header_is_detected_without_later_records() {
    let disk = SimDisk::new();
    let (mut log, ..) = open(&disk).unwrap();
    log.append(&[1; 1500]).unwrap();
    log.sync().unwrap();
    let image_only = disk.fork();
    let (mut other, ..) = open(&image_only).unwrap();
    other.rebase(&image(&[vec![2; 20]])).unwrap();

    // The power fails when the new segment has its name and the old one says that it has a successor.
    disk.lose_power_at(7);
    assert!(log.append(&[1; 1500]).is_ok() && log.sync().is_err());
    disk.crash_losing_all();
    assert_eq!(segments(&disk).len(), 2);

    for (disk, end) in [(disk, 64), (image_only, 64 + 40 + 24)] {
        let name = segments(&disk).pop().unwrap();
        assert!(content(&disk, &name)[end..].iter().all(|byte| *byte == 0));
        assert!(open(&disk.fork()).is_ok());
        for bit in 0..end * 8 {
            let disk = disk.fork();
            disk.flip(&name, bit);
            corrupt(open(&disk));
        }
    }
}

#[test]
fn a_segment_with_a_wrong_length_or_header_is_refused() {
    let disk = SimDisk::new();
    let (mut log, ..) = open(&disk).unwrap();
    log.append(&[1; 500]).unwrap();
    log.sync().unwrap();
    let name = &segments(&disk)[0];
    for (cut, why) in
        [(0, "shorter than a header"), (63, "shorter"), (64, "length"), (2047, "length")]
    {
        let disk = disk.fork();
        disk.cut(name, cut);
        let said = corrupt(open(&disk));
        assert!(said.contains(why), "{said}");
    }
    let other = "00000000000000ff.segment";
    disk.rename(name, other).unwrap();
    assert!(corrupt(open(&disk)).contains("another segment"));
}

/// A log of 64 KiB in four segments that begins with an image. All of it is synced and marked.
struct Sealed {
    disk: SimDisk,
    options: Options,
    batches: Vec<Vec<u8>>,
    boots: u64,
    names: Vec<String>,
}

impl Sealed {
    const BYTES: usize = 16 * 1024;

    fn new() -> Self {
        let disk = SimDisk::new();
        let options = Options { segment_bytes: Self::BYTES as u64, salt: 3 };
        let mut rng = Rng::new(5);
        let (mut caller, mut boots) = (Caller::default(), 0);
        for boot in 0..4 {
            let (mut log, ..) = open_with(disk.clone(), options).unwrap();
            for _ in 0..45 {
                let batch = (0..rng.below(700)).map(|_| rng.draw() as u8).collect();
                caller.append(&mut log, batch).unwrap();
                if rng.below(2) == 0 {
                    caller.sync(&mut log).unwrap();
                }
            }
            if boot == 0 {
                log.rebase(&image(&caller.appended[..5])).unwrap();
                caller.appended.truncate(5);
            }
            caller.sync(&mut log).unwrap();
            log.mark().unwrap();
            log.sync().unwrap();
            boots = log.boots();
        }
        let names = segments(&disk);
        assert_eq!(names.len(), 4);
        assert!(names.iter().all(|name| content(&disk, name).len() == Self::BYTES));
        assert!(content(&disk, &names[3]).iter().rposition(|b| *b != 0) > Some(1000));
        Sealed { disk, options, batches: caller.appended, boots, names }
    }

    /// Opens the log after `damage`. Returns whether it opened; then all batches must be there.
    fn survives(&self, damage: impl Fn(&SimDisk)) -> bool {
        let disk = self.disk.fork();
        damage(&disk);
        match open_with(disk, self.options) {
            Ok((log, batches, _)) => {
                assert!(batches == self.batches, "the damage was not detected");
                assert!(log.boots() > self.boots, "a boot number came back");
                true
            }
            Err(Error::Corrupt { .. }) => false,
            Err(error) => panic!("{error}"),
        }
    }

    fn damage_all(&self, bits: impl Iterator<Item = usize>, cuts: impl Iterator<Item = usize>) {
        let flips: Vec<bool> = bits
            .map(|bit| {
                let name = &self.names[bit / (Self::BYTES * 8)];
                self.survives(|disk| disk.flip(name, bit % (Self::BYTES * 8)))
            })
            .collect();
        let cuts: Vec<bool> = cuts
            .map(|cut| {
                let name = &self.names[cut / Self::BYTES];
                self.survives(|disk| disk.cut(name, cut % Self::BYTES))
            })
            .collect();
        let exact = flips.iter().filter(|survived| **survived).count();
        println!("{} flips: {exact} exact, {} refused", flips.len(), flips.len() - exact);
        println!("{} cuts, all refused", cuts.len());
        assert!(exact > 0 && exact < flips.len(), "a vacuous run");
        assert!(!cuts.contains(&true), "a truncated file was not detected");
    }
}

#[test]
fn a_sample_of_bit_flips_and_truncations_is_repaired_or_refused() {
    let sealed = Sealed::new();
    assert!(sealed.survives(|_| {}));
    sealed.damage_all((0..64 * 1024 * 8).step_by(211), (0..64 * 1024).step_by(211));
}

#[test]
#[ignore = "exhaustive: run with --release -- --ignored"]
fn every_bit_flip_and_every_truncation_is_repaired_or_refused() {
    let sealed = Sealed::new();
    std::thread::scope(|scope| {
        for odd in 0..2 {
            let sealed = &sealed;
            scope.spawn(move || {
                let (bits, cuts) = (odd..64 * 1024 * 8, odd..64 * 1024);
                sealed.damage_all(bits.step_by(2), cuts.step_by(2));
            });
        }
    });
}

// ------------------------------------------------------------------------ stale records of earlier runs

/// Two logs that are equal except for their last batch, which only one of them has lost.
fn torn_batch() -> (SimDisk, String, usize, Vec<u8>) {
    let disk = SimDisk::new();
    let (mut log, ..) = open(&disk).unwrap();
    log.append(b"durable").unwrap();
    log.sync().unwrap();
    for batch in [b"lost", b"kept"] {
        log.append(batch).unwrap();
    }
    disk.lose_power_at(1);
    assert!(log.sync().is_err());
    disk.restore_power();
    let name = segments(&disk).remove(0);
    let (lost, kept) = (find(&disk, &name, b"lost") - 40, find(&disk, &name, b"kept") - 40);
    let stale = content(&disk, &name)[kept..kept + 48].to_vec();
    disk.overwrite(&name, lost, &[0; 48]);
    (disk, name, kept, stale)
}

#[test]
fn a_dropped_record_is_overwritten_before_anything_is_appended() {
    let (disk, name, kept, _) = torn_batch();
    let operations = disk.operations();
    drop(open(&disk.fork()).unwrap());
    let probe = disk.fork();
    drop(open(&probe).unwrap());
    for n in 0..probe.operations() - operations {
        let disk = disk.fork();
        disk.lose_power_at(n);
        let opened = open(&disk).is_ok();
        let durable = disk.durable(&name).unwrap();
        let boot = durable.windows(4).filter(|window| window == b"boot").count();
        let dropped = durable[kept..].windows(4).all(|window| window != b"kept");
        assert!(boot == 1 || dropped, "at {n}: a boot record before the zeros");
        assert!(!opened);
    }
    let (mut log, ..) = open(&disk).unwrap();
    // The boot record and its mark take the places of two old records. The next batch follows them.
    log.append(b"new").unwrap();
    log.sync().unwrap();
    disk.crash_losing_all();
    assert_eq!(open(&disk).unwrap().1, [b"durable".to_vec(), b"new".to_vec()]);
    assert!(!content(&disk, &name).windows(4).any(|window| window == b"kept"));
}

#[test]
fn a_record_follows_only_the_record_it_was_written_after() {
    // The log continues from one state in two ways. Both have a record with the same number at the same
    // place.
    let (disk, ..) = torn_batch();
    let future = |first: &[u8]| {
        let disk = disk.fork();
        let (mut log, ..) = open(&disk).unwrap();
        for batch in [first, b"second"] {
            log.append(batch).unwrap();
            log.sync().unwrap();
        }
        disk
    };
    let (one, other) = (future(b"one..."), future(b"other."));
    let name = &segments(&one)[0];
    let at = find(&one, name, b"second") - 40;
    one.overwrite(name, at, &content(&other, name)[at..at + 48]);
    let (_, batches, _) = open(&one).unwrap();
    assert_eq!(batches, [b"durable".to_vec(), b"one...".to_vec()]);
}

#[test]
fn a_record_of_another_segment_is_not_accepted() {
    // Two logs that differ only in the salt of a segment. A record of one is copied to the other.
    let future = |salt| {
        let disk = SimDisk::new();
        let (mut log, ..) = open(&disk).unwrap();
        log.append(&[1; 1500]).unwrap();
        log.sync().unwrap();
        drop(log);
        let (mut log, ..) = open_with(disk.clone(), Options { salt, ..OPTIONS }).unwrap();
        log.append(&[2; 1000]).unwrap();
        log.sync().unwrap();
        log.append(b"moved").unwrap();
        log.sync().unwrap();
        disk
    };
    let (one, other) = (future(1), future(2));
    let name = &segments(&one)[1];
    let at = find(&one, name, b"moved") - 40;
    assert_eq!(at, find(&other, name, b"moved") - 40);
    one.overwrite(name, at, &content(&other, name)[at..at + 48]);
    assert_eq!(open(&one).unwrap().1.len(), 2);
}

#[test]
fn a_reused_segment_does_not_bring_back_old_records() {
    let disk = SimDisk::new();
    let (mut log, ..) = open(&disk).unwrap();
    for i in 0..60 {
        // All records have the same size, so an old record begins exactly where the new ones end.
        for _ in 0..3 {
            log.append(&[i; 400]).unwrap();
            log.sync().unwrap();
        }
        log.rebase(&image(&[vec![i; 392]])).unwrap();
        assert!(disk.list().unwrap().contains(&"spare".to_string()));
        let disk = disk.fork();
        disk.crash(&mut Rng::new(u64::from(i)));
        assert_eq!(open(&disk).unwrap().1, [vec![i; 392]]);
    }
    assert!(content(&disk, &segments(&disk)[0])[1500..].iter().any(|byte| *byte != 0));
}

#[test]
fn a_payload_that_contains_a_valid_record_is_not_read_as_a_record() {
    let log_with = |salt, batches: &[&[u8]]| {
        let disk = SimDisk::new();
        let (mut log, ..) = open_with(disk.clone(), Options { salt, ..OPTIONS }).unwrap();
        for batch in batches {
            log.append(batch).unwrap();
            log.sync().unwrap();
        }
        disk
    };
    let name = "0000000000000001.segment";
    // A client knows everything but the salt. It sends records in a batch that a crash tears.
    for (guess, taken_for_records) in [(7, 10), (6, 0)] {
        let guessed = log_with(guess, &[b"one", b"two"]);
        let at = find(&guessed, name, b"two") - 40;
        let forged = content(&guessed, name)[at..at + 48].repeat(10);
        let disk = log_with(7, &[b"one", &forged]);
        disk.overwrite(name, find(&disk, name, &forged) - 40, &[0; 40]);
        let (_, batches, recovered) = open(&disk).unwrap();
        assert_eq!((batches.len(), recovered.dropped), (1, taken_for_records));
    }
}

// --------------------------------------------------------------------------------- syncs that fail

#[test]
fn a_log_refuses_everything_after_a_failed_sync() {
    let disk = SimDisk::new();
    let mut caller = Caller::default();
    let mut log = caller.recover(&disk).unwrap();
    caller.append(&mut log, b"durable".to_vec()).unwrap();
    caller.sync(&mut log).unwrap();
    caller.append(&mut log, b"not".to_vec()).unwrap();
    disk.fail_sync_at(0);
    assert!(matches!(caller.sync(&mut log), Err(Error::Disk(disk::Error::Io { .. }))));
    let operations = disk.operations();
    // From now on the disk would report success.
    assert!(matches!(log.sync(), Err(Error::Poisoned)));
    assert!(matches!(log.append(b"x"), Err(Error::Poisoned)));
    assert!(matches!(log.mark(), Err(Error::Poisoned)));
    assert!(matches!(log.rebase(b"x"), Err(Error::Poisoned)));
    assert_eq!(disk.operations(), operations, "a poisoned log touched the disk");
    disk.crash_losing_all();
    caller.recover(&disk).unwrap();
    assert_eq!(caller.appended, [b"durable"]);
}

#[test]
fn a_log_refuses_everything_after_a_failed_write() {
    let disk = SimDisk::new();
    let (mut log, ..) = open(&disk).unwrap();
    log.append(b"batch").unwrap();
    disk.lose_power_at(0);
    assert!(matches!(log.sync(), Err(Error::Disk(_))));
    disk.restore_power();
    assert!(matches!(log.sync(), Err(Error::Poisoned)));
}

#[test]
fn bytes_that_a_failed_sync_may_have_lost_are_written_again() {
    let disk = SimDisk::new();
    let (mut log, ..) = open(&disk).unwrap();
    for batch in [b"one", b"two"] {
        log.append(batch).unwrap();
    }
    disk.fail_sync_at(0);
    assert!(log.sync().is_err());
    drop(log);
    // The restarted process reads from the system's cache what may not be on the disk.
    let (_, batches, _) = open(&disk).unwrap();
    assert_eq!(batches, [b"one", b"two"]);
    // By now the node may have acknowledged these batches. Then the power fails.
    disk.crash_losing_all();
    assert_eq!(open(&disk).unwrap().1, [b"one", b"two"]);
}

#[test]
fn a_failed_sync_at_any_point_loses_nothing_acknowledged() {
    for n in 0..60 {
        let disk = SimDisk::new();
        let mut caller = Caller::default();
        disk.fail_sync_at(n);
        let failed = caller
            .recover(&disk)
            .and_then(|mut log| caller.run(&disk, &mut log, &mut Rng::new(n), 200));
        assert!(failed.is_err());
        if n % 2 == 0 {
            // Restart without a crash.
            caller.recover(&disk).unwrap();
        }
        disk.crash(&mut Rng::new(n));
        let log = caller.recover(&disk).unwrap();
        caller.go_on(&disk, log);
    }
}

// ------------------------------------------------------------------------------------- a full disk

#[test]
fn a_full_disk_is_reported_in_one_line_and_loses_nothing_acknowledged() {
    let mut refused = 0;
    for room in (0..40_000).step_by(331) {
        let disk = SimDisk::new();
        let mut caller = Caller::default();
        disk.set_room(Some(room));
        let ran = caller
            .recover(&disk)
            .and_then(|mut log| caller.run(&disk, &mut log, &mut Rng::new(room), 80));
        if let Err(error) = ran {
            assert!(matches!(error, Error::Disk(disk::Error::Full { .. })), "{error}");
            let line = error.to_string();
            assert!(line.starts_with("no space left on the disk for ") && !line.contains('\n'));
            refused += 1;
        }
        disk.set_room(None);
        if room % 2 == 0 {
            disk.crash(&mut Rng::new(room));
        }
        let log = caller.recover(&disk).unwrap();
        caller.go_on(&disk, log);
    }
    assert!(refused > 80, "a vacuous run: {refused}");
}

// --------------------------------------------------------------------------------------- snapshots

fn key(index: u64) -> Key {
    Key { index, term: 3, digest: index * 7 }
}

#[test]
fn the_newest_snapshot_is_found_and_older_ones_can_be_removed() {
    let snapshots = Snapshots::open(SimDisk::new()).unwrap();
    assert!(snapshots.newest().unwrap().is_none());
    for index in [5, 300, 20] {
        snapshots.save(key(index), &vec![index as u8; 1000]).unwrap();
    }
    assert_eq!(snapshots.list().unwrap(), [key(5), key(20), key(300)]);
    assert_eq!(snapshots.newest().unwrap(), Some((key(300), vec![44; 1000])));
    assert_eq!(snapshots.load(key(5)).unwrap(), vec![5; 1000]);
    snapshots.remove_older(key(300)).unwrap();
    assert_eq!(snapshots.list().unwrap(), [key(300)]);
    let missing = snapshots.load(key(5));
    assert!(matches!(missing, Err(snapshot::Error::Disk(disk::Error::Missing { .. }))));
}

#[test]
fn a_crash_at_any_operation_of_a_save_leaves_the_earlier_snapshots() {
    for n in 0.. {
        let disk = SimDisk::new();
        let snapshots = Snapshots::open(disk.clone()).unwrap();
        snapshots.save(key(1), b"one").unwrap();
        disk.lose_power_at(n);
        let saved = snapshots.save(key(2), &[2; 2000]).is_ok();
        for seed in 0..100 {
            let disk = disk.fork();
            disk.crash(&mut Rng::new(seed));
            let newest = Snapshots::open(disk).unwrap().newest().unwrap().unwrap();
            match newest {
                (found, content) if found == key(2) => assert_eq!(content, [2; 2000]),
                (found, content) => {
                    assert!(!saved, "a saved snapshot is gone");
                    assert_eq!((found, content.as_slice()), (key(1), &b"one"[..]));
                }
            }
        }
        // A snapshot that was found after a restart must stay.
        disk.restore_power();
        let seen = Snapshots::open(disk.clone()).unwrap().newest().unwrap();
        disk.crash_losing_all();
        assert_eq!(Snapshots::open(disk).unwrap().newest().unwrap(), seen);
        if saved {
            return assert_eq!(n, 6);
        }
    }
}

#[test]
fn every_flipped_bit_of_a_snapshot_is_detected() {
    let disk = SimDisk::new();
    let snapshots = Snapshots::open(disk.clone()).unwrap();
    snapshots.save(key(1), &[1; 100]).unwrap();
    let name = disk.list().unwrap().remove(0);
    for bit in 0..144 * 8 {
        let disk = disk.fork();
        disk.flip(&name, bit);
        let loaded = Snapshots::open(disk).unwrap().newest();
        assert!(matches!(loaded, Err(snapshot::Error::Corrupt { .. })), "bit {bit}");
    }
    for cut in 0..144 {
        let disk = disk.fork();
        disk.cut(&name, cut);
        let loaded = Snapshots::open(disk).unwrap().newest();
        assert!(matches!(loaded, Err(snapshot::Error::Corrupt { .. })), "cut {cut}");
    }
}

// ------------------------------------------------------------------------------- real disks and folders

const NODE: Identity = Identity { group: 7, node: 2 };

#[test]
fn a_log_on_a_real_disk_returns_every_batch() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("made/with/parents");
    let mut caller = Caller::default();
    let mut rng = Rng::new(9);
    for boot in 1..=5 {
        let (mut log, batches, _) = open_with(RealDisk::open(&path).unwrap(), OPTIONS).unwrap();
        assert!(batches == caller.appended);
        assert_eq!(log.boots(), boot);
        caller.run(&RealDisk::open(&path).unwrap(), &mut log, &mut rng, 50).unwrap();
        caller.sync(&mut log).unwrap();
    }
    let snapshots = Snapshots::open(RealDisk::open(&path).unwrap()).unwrap();
    snapshots.save(key(8), &[8; 100_000]).unwrap();
    assert_eq!(snapshots.newest().unwrap(), Some((key(8), vec![8; 100_000])));
}

#[test]
fn spare_segments_may_be_prepared_while_the_log_is_written() {
    let folder = tempfile::tempdir().unwrap();
    let (disk, stop) = (|| RealDisk::open(folder.path()).unwrap(), AtomicBool::new(false));
    let mut caller = Caller::default();
    std::thread::scope(|scope| {
        let (mut log, ..) = open_with(disk(), OPTIONS).unwrap();
        scope.spawn(|| {
            while !stop.load(Relaxed) {
                log::prepare(&disk(), &OPTIONS).unwrap();
            }
        });
        for i in 0..300 {
            caller.append(&mut log, vec![i as u8; 600]).unwrap();
            if i % 64 == 63 {
                log.rebase(&image(&caller.appended)).unwrap();
            }
        }
        caller.sync(&mut log).unwrap();
        stop.store(true, Relaxed);
    });
    assert!(open_with(disk(), OPTIONS).unwrap().1 == caller.appended);
}

#[test]
fn a_prepared_segment_needs_no_zeros_when_it_is_used() {
    let disk = SimDisk::new();
    let (mut log, ..) = open(&disk).unwrap();
    log::prepare(&disk, &OPTIONS).unwrap();
    let operations = disk.operations();
    log::prepare(&disk, &OPTIONS).unwrap();
    assert_eq!(disk.operations(), operations, "there is a prepared segment already");
    disk.sync_folder().unwrap();
    assert_eq!(disk.durable("spare").unwrap().len(), 2048, "it is durable before the log needs it");
    // There is room for two records with padding, the header of the second segment, and the record in the first
    // one that it has a successor.
    disk.set_room(Some(1544 + 64 + 40 + 1544));
    for _ in 0..2 {
        log.append(&[1; 1500]).unwrap();
        log.sync().unwrap();
    }
    assert_eq!(segments(&disk).len(), 2);
    assert!(matches!(log::prepare(&disk, &OPTIONS), Err(disk::Error::Full { .. })));
    let left = disk.list().unwrap();
    assert!(
        !left.iter().any(|name| name == "ahead" || name == "spare"),
        "an incomplete spare is left"
    );
}

#[test]
fn a_new_segment_on_a_real_disk_has_no_holes() {
    use std::os::unix::fs::MetadataExt;
    let folder = tempfile::tempdir().unwrap();
    let options = Options { segment_bytes: 1024 * 1024, salt: 0 };
    drop(open_with(RealDisk::open(folder.path()).unwrap(), options).unwrap());
    let metadata = folder.path().join("0000000000000001.segment").metadata().unwrap();
    assert_eq!(metadata.len(), 1024 * 1024);
    assert!(metadata.blocks() * 512 >= 1024 * 1024);
}

/// Opens a folder, then starts this test again in a second process, which finds the folder's path in its
/// environment and tries to open it too.
#[test]
fn a_second_process_is_refused() {
    const FOLDER: &str = "QUORATE_TEST_FOLDER";
    if let Some(path) = std::env::var_os(FOLDER) {
        match Folder::open(Path::new(&path), NODE) {
            Err(error @ folder::Error::InUse { .. }) => println!("refused: {error}"),
            other => println!("opened: {}", other.is_ok()),
        }
        return;
    }
    let folder = tempfile::tempdir().unwrap();
    let second = || {
        let mut command = Command::new(std::env::current_exe().unwrap());
        command.args(["--exact", "a_second_process_is_refused", "--nocapture"]);
        let output = command.env(FOLDER, folder.path()).output().unwrap();
        String::from_utf8(output.stdout).unwrap()
    };
    let first = Folder::open(folder.path(), NODE).unwrap();
    let said = second();
    assert!(said.contains("is in use by another process"), "{said}");
    drop(first);
    let said = second();
    assert!(said.contains("opened: true"), "{said}");
}

#[test]
fn a_node_keeps_the_limits_with_which_it_has_begun() {
    let folder = tempfile::tempdir().unwrap();
    let open = || Folder::open(folder.path(), NODE).unwrap();
    let mut limits = folder::StateLimits::default();
    (limits.sessions, limits.leases) = (Some(8), Some(16));
    open().expect_limits(limits).unwrap();
    // Until there is a log, nothing has been evicted or refused.
    open().expect_limits(folder::StateLimits::default()).unwrap();
    open().expect_limits(limits).unwrap();
    open().record_log().unwrap();
    let mut begun = open();
    begun.expect_limits(limits).unwrap();
    assert_eq!(begun.limits(), limits);
    limits.leases = None;
    let error = begun.expect_limits(limits).unwrap_err();
    assert!(
        error.to_string().contains(
            "was begun with sessions = 8 and leases = 16, and would now start with sessions = 8;"
        ),
        "{error}"
    );
}

#[test]
fn the_folder_of_another_node_is_refused_with_advice() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path();
    drop(Folder::open(path, NODE).unwrap());
    for (group, node) in [(7, 3), (8, 2)] {
        let wanted = Identity { group, node };
        let Err(error) = Folder::open(path, wanted) else { panic!("opened") };
        assert!(matches!(error, folder::Error::OtherIdentity { found: NODE, .. }), "{error}");
        let path = path.display();
        let expected = format!(
            "{path} belongs to node 2 of group 7, not to node {node} of group {group}: start node \
             2 of group 7 here, or give node {node} of group {group} a folder of its own"
        );
        assert_eq!(error.to_string(), expected);
    }
    drop(Folder::open(path, NODE).unwrap().disk("log").unwrap());
    let folder = Folder::open(path, NODE).unwrap();
    assert_eq!(folder.path(), path);
}

#[test]
fn incarnation_membership_and_hints_are_kept_in_the_folder() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path();
    let mut open = Folder::open(path, NODE).unwrap();
    let born = open.incarnation();
    assert!(born > 1_700_000_000 && open.membership().is_none());
    open.raise_incarnation(born - 1).unwrap();
    assert_eq!(open.incarnation(), born, "it is higher already");
    open.raise_incarnation(born + 8).unwrap();
    let later = open.incarnation();
    assert!(later > born + 8);
    let membership = Membership {
        slot: 3,
        since: 17,
        founders: 7,
        replication_factor: 5,
        heartbeat_timeout_ms: 150,
    };
    open.set_membership(membership).unwrap();
    open.raise_incarnation(born + 100).unwrap();
    open.keep_members(b"hints").unwrap();
    drop(open);
    let open = Folder::open(path, NODE).unwrap();
    assert_eq!(
        (open.incarnation(), open.membership()),
        (later, Some(membership)),
        "the incarnation of a member does not change"
    );
    assert_eq!(open.members().as_deref(), Some(&b"hints"[..]));
    std::fs::write(path.join("members"), b"other hints").unwrap();
    assert_eq!(open.members(), None, "damaged hints are ignored");
}

// Two incarnations with the same number would be one member: a node with an empty disk would vote in place of
// the one that lost it.
#[test]
fn incarnations_that_begin_in_the_same_second_have_different_numbers() {
    let folders = [(); 8].map(|()| tempfile::tempdir().unwrap());
    let mut opened: Vec<_> =
        folders.iter().map(|folder| Folder::open(folder.path(), NODE).unwrap()).collect();
    let differ = |opened: &[Folder]| {
        let all: std::collections::BTreeSet<_> = opened.iter().map(Folder::incarnation).collect();
        all.len() == opened.len()
    };
    assert!(differ(&opened));
    assert!(opened.is_sorted_by_key(Folder::incarnation), "the later one has the higher number");
    let newest = opened.iter().map(Folder::incarnation).max().unwrap();
    opened.iter_mut().for_each(|folder| folder.raise_incarnation(newest + 1_000_000_000).unwrap());
    assert!(differ(&opened));
}

#[test]
fn a_folder_with_another_format_or_without_a_valid_identity_is_refused() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path();
    drop(Folder::open(path, NODE).unwrap().disk("log").unwrap());
    let identity = path.join("identity");
    let good = std::fs::read(&identity).unwrap();
    let text = String::from_utf8(good.clone()).unwrap();
    assert!(text.starts_with("quorate format 3\ngroup 7\nnode 2\nlife "), "{text}");
    for bit in 0..good.len() * 8 {
        let mut bad = good.clone();
        bad[bit / 8] ^= 1 << (bit % 8);
        std::fs::write(&identity, bad).unwrap();
        match Folder::open(path, NODE) {
            Err(folder::Error::Damaged { .. } | folder::Error::OtherFormat { .. }) => {}
            other => panic!("bit {bit}: {other:?}"),
        }
    }
    std::fs::write(&identity, "quorate format 4\nsomething else\n").unwrap();
    let Err(error) = Folder::open(path, NODE) else { panic!("opened") };
    assert!(matches!(error, folder::Error::OtherFormat { found: 4, wanted: 3, .. }), "{error}");
    std::fs::remove_file(&identity).unwrap();
    let Err(error) = Folder::open(path, NODE) else { panic!("opened") };
    assert!(matches!(error, folder::Error::NotOurs { .. }), "{error}");
}
