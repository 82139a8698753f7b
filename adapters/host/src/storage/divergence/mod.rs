//! The changes on the disk that a node has taken without a quorum.
//!
//! After a failed write the log is closed, and further changes are dropped: a failed sync is never tried again. The next whole
//! document opens the log as a restart does, and goes into a new file. It contains the dropped changes.
//!
//! An empty document says that the group has all changes. With rules 3 a record stands in its place that says since which entry.

pub(crate) mod kept;

use super::backup::overlay::Overlay;
use super::store::in_log;
use crate::clock::random;
use crate::disk::log::{self, Log, Options, Record};
use crate::disk::{self, Disk, RealDisk};
use crate::logging::tell;
use quorate::codec::{Codec, decode_all};
use quorate::crdt::{Delta, Document};
use quorate::id::EntryId;
use std::collections::VecDeque;
use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread;

/// The folder in the data folder of a node.
pub(crate) const FOLDER: &str = "aside";
/// The length of a file. Most nodes never write to it.
const SEGMENT: u64 = 1 << 20;
/// Begins the record that says since which entry the group has all changes. No document that begins so is that short.
const MERGED_AT: &[u8] = b"merged at ";

/// Why the changes on the disk cannot be read. The node must not start: it would lose answered changes.
#[derive(Debug)]
#[non_exhaustive]
pub enum OpenError {
    /// The folder is damaged, or the disk has failed.
    Log(log::Error),
    /// Its records have another form.
    Record,
    /// The thread that writes cannot be started.
    Thread(std::io::Error),
}

impl fmt::Display for OpenError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (what, advice) =
            ("changes that this node has taken without a quorum", crate::disk::folder::REPLACE);
        match self {
            Self::Log(error) => write!(f, "{what} cannot be read: {error}; {advice}"),
            Self::Record => write!(f, "{what} are stored in another form; {advice}"),
            Self::Thread(error) => write!(f, "a thread cannot be started: {error}"),
        }
    }
}

impl std::error::Error for OpenError {}

impl From<log::Error> for OpenError {
    fn from(error: log::Error) -> Self {
        Self::Log(error)
    }
}

/// The thread, and the document on the disk, if there are changes.
pub type Opened<K, T> = (Aside, Option<Document<K, T>>);

enum Task {
    /// Replace everything by this document. An empty one means that there is nothing.
    Replace(u64, Vec<u8>),
    /// Append a change.
    Append(u64, Vec<u8>),
    /// Store a document apart, with this many values that the group cannot merge.
    Keep(usize, Vec<u8>),
}

/// The thread that writes the changes.
pub struct Aside {
    tasks: Sender<Task>,
    progress: Arc<Progress>,
    folder: PathBuf,
    merged_at: Option<EntryId>,
}

/// What the records say.
struct Found<K, T> {
    document: Option<Document<K, T>>,
    /// The entry up to which the group's log contains all changes that the node has taken.
    merged_at: Option<EntryId>,
}

/// What the thread reports.
#[derive(Default)]
struct Progress {
    /// The number of the last durable record.
    durable: AtomicU64,
    /// Whether records are dropped, because a write has failed.
    has_failed: AtomicBool,
    /// Whether the thread has failed since it was last given a document to begin anew with.
    needs_document: AtomicBool,
}

impl fmt::Debug for Aside {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Aside({})", self.progress.durable.load(Ordering::Relaxed))
    }
}

impl Aside {
    /// Opens the folder of a node with this data folder, and returns the document in it, if there are changes. `wake` makes
    /// the event loop take a turn.
    ///
    /// # Errors
    /// [`OpenError`].
    pub fn open<K, T>(
        data: &Path,
        wake: impl Fn() + Send + 'static,
    ) -> Result<Opened<K, T>, OpenError>
    where
        K: Codec + Ord + Clone,
        T: Codec + Clone,
    {
        let folder = data.join(FOLDER);
        let exists = folder.try_exists().map_err(|error| {
            log::Error::from(disk::Error::new("find", folder.display().to_string(), error))
        })?;
        let (log, Found { document, merged_at }) = if exists {
            open(&folder).map(|(log, found)| (Some(log), found))?
        } else {
            (None, Found { document: None, merged_at: Some(EntryId::ZERO) })
        };
        let (tasks, waiting) = channel();
        let progress = Arc::new(Progress::default());
        let (reported, path) = (Arc::clone(&progress), folder.clone());
        let write = move || run(log, &path, &waiting, &reported, wake);
        thread::Builder::new().name("aside".to_owned()).spawn(write).map_err(OpenError::Thread)?;
        Ok((Self { tasks, progress, folder, merged_at }, document))
    }

    /// The number of the last durable record. None from when the disk has failed until it works again.
    #[must_use]
    pub fn durable(&self) -> Option<u64> {
        let works = !self.progress.has_failed.load(Ordering::Acquire);
        works.then(|| self.progress.durable.load(Ordering::Acquire))
    }

    pub(crate) fn folder(&self) -> &Path {
        &self.folder
    }

    /// The entry up to which the group's log contained all changes of the node at its start, if the records say so.
    pub(crate) const fn merged_at(&self) -> Option<EntryId> {
        self.merged_at
    }

    /// Whether the whole document must be written anew. True once for each failure.
    pub(crate) fn needs_document(&self) -> bool {
        self.progress.needs_document.swap(false, Ordering::AcqRel)
    }

    pub(crate) fn replace(&self, number: u64, document: Vec<u8>) {
        // If the thread has ended, nothing becomes durable any more, and no client is answered.
        let _ = self.tasks.send(Task::Replace(number, document));
    }

    /// Replaces everything by the entry up to which the group's log contains all changes. One record, so that no crash divides it.
    pub(crate) fn merged(&self, number: u64, at: EntryId) {
        let mut record = MERGED_AT.to_vec();
        // A vector takes any number of bytes.
        let _ = at.encode(&mut record);
        self.replace(number, record);
    }

    pub(crate) fn append(&self, number: u64, change: Vec<u8>) {
        let _ = self.tasks.send(Task::Append(number, change));
    }

    pub(crate) fn keep(&self, values: usize, document: Vec<u8>) {
        let _ = self.tasks.send(Task::Keep(values, document));
    }
}

/// The changes in the data folder of a node that does not run. None if there are none.
pub(crate) fn read<K, T>(data: &Path) -> Result<Option<Document<K, T>>, OpenError>
where
    K: Codec + Ord + Clone,
    T: Codec + Clone,
{
    let folder = data.join(FOLDER);
    let disk = Overlay::of(&folder).map_err(log::Error::from)?;
    Ok(open_on(&folder, disk)?.1.document)
}

/// Opens the log in the folder.
fn open<K, T>(folder: &Path) -> Result<(Log<RealDisk>, Found<K, T>), OpenError>
where
    K: Codec + Ord + Clone,
    T: Codec + Clone,
{
    open_on(folder, RealDisk::open(folder).map_err(log::Error::from)?)
}

fn open_on<K, T, D: Disk>(folder: &Path, disk: D) -> Result<(Log<D>, Found<K, T>), OpenError>
where
    K: Codec + Ord + Clone,
    T: Codec + Clone,
{
    let options = Options { segment_bytes: SEGMENT, salt: random() };
    let (mut document, mut merged_at, mut is_sound) = (None, None, true);
    let (log, _) = Log::open(disk, options, |record| match record {
        Record::Base([]) => (document, merged_at) = (None, None),
        Record::Base(bytes) => {
            merged_at = bytes.strip_prefix(MERGED_AT).and_then(|it| decode_all(it).ok());
            document = decode_all::<Document<K, T>>(bytes).ok();
            is_sound &= document.is_some() || merged_at.is_some();
        }
        Record::Batch(bytes) => {
            let change = decode_all::<Delta<K, T>>(bytes).ok();
            let joined = document.as_mut().zip(change).map(|(document, it)| document.join(&it));
            is_sound &= joined.is_some_and(|it| it.is_ok());
        }
    })
    .map_err(|error| in_log(folder, error))?;
    if is_sound { Ok((log, Found { document, merged_at })) } else { Err(OpenError::Record) }
}

/// Writes until no more tasks can come.
fn run(
    mut log: Option<Log<RealDisk>>,
    folder: &Path,
    waiting: &Receiver<Task>,
    progress: &Progress,
    wake: impl Fn(),
) {
    let mut to_keep = VecDeque::new();
    while let Ok(first) = waiting.recv() {
        let had_failed = progress.has_failed.load(Ordering::Acquire);
        let mut records = Vec::new();
        for task in std::iter::once(first).chain(waiting.try_iter()) {
            match task {
                Task::Keep(values, document) => to_keep.push_back((values, document)),
                Task::Append(..) if had_failed && records.is_empty() => {}
                record => records.push(record),
            }
        }
        // A later record no longer has what is to be kept.
        let kept = kept::store(folder, &mut to_keep).map_err(log::Error::from);
        match kept.and_then(|()| write(&mut log, folder, records)) {
            Ok(None) => continue,
            Ok(Some(number)) => {
                progress.durable.fetch_max(number, Ordering::AcqRel);
                progress.has_failed.store(false, Ordering::Release);
                if had_failed {
                    tell(format_args!("changes without a quorum can be stored again"));
                }
            }
            Err(error) => {
                log = None;
                progress.has_failed.store(true, Ordering::Release);
                progress.needs_document.store(true, Ordering::Release);
                if !had_failed {
                    let folder = folder.display();
                    tell(format_args!(
                        "changes without a quorum are refused until they can be stored in {folder}, which the node keeps trying: {error}"
                    ));
                }
            }
        }
        wake();
    }
}

/// Makes these tasks durable with one sync. Returns the highest number among them.
fn write(
    log: &mut Option<Log<RealDisk>>,
    folder: &Path,
    tasks: Vec<Task>,
) -> Result<Option<u64>, log::Error> {
    let mut newest = None;
    for task in tasks {
        let log = match log {
            Some(log) => log,
            None => {
                let options = Options { segment_bytes: SEGMENT, salt: random() };
                log.insert(Log::open(RealDisk::open(folder)?, options, |_| {})?.0)
            }
        };
        let number = match task {
            Task::Replace(number, document) => log.rebase(&document).map(|_| number),
            Task::Append(number, change) => log.append(&change).map(|_| number),
            Task::Keep(..) => continue,
        };
        newest = newest.max(Some(number?));
    }
    log.as_mut().map(Log::sync).transpose()?;
    Ok(newest)
}
