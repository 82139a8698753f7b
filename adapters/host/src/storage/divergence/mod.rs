//! The changes on the disk that a node has taken without a quorum.
//!
//! After a failed write the log is closed, and further changes are dropped: a failed sync is never tried again. The next whole
//! document opens the log as a restart does, and goes into a new file. It contains the dropped changes.
//!
//! An empty document says that the group has all changes. With rules 3 a record stands in its place that says since which entry.

pub(crate) mod kept;

use super::backup::overlay::Overlay;
use super::platform::{Os, Platform};
use super::store::in_log;
use crate::disk::Disk;
use crate::disk::log::{self, Log, Options, Record};
use crate::logging::{Level, Line};
use quorate::codec::{Codec, decode_all};
use quorate::crdt::{Delta, Document};
use quorate::id::EntryId;
use std::collections::VecDeque;
use std::fmt;
use std::path::{Path, PathBuf};

/// The folder in the data folder of a node.
pub(crate) const FOLDER: &str = "aside";
/// The length of a file. Most nodes never write to it.
const SEGMENT: u64 = 1 << 20;
/// After so many bytes of changes the whole document is written anew.
const APPENDED: usize = 64 << 20;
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

/// Work for the disk.
pub(crate) enum Task {
    /// Replace everything by this document. An empty one means that there is nothing.
    Replace(u64, Vec<u8>),
    /// Append a change.
    Append(u64, Vec<u8>),
    /// Store a document apart, with this many values that the group cannot merge.
    Keep(usize, Vec<u8>),
}

/// What has become of some tasks.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Outcome {
    /// The record with this number is durable, and all before it.
    Durable(u64),
    /// Records are dropped from now on.
    Failed,
}

/// The tasks that wait for the disk, and what it has reported.
#[derive(Default)]
pub(crate) struct Divergence {
    pub(crate) tasks: Vec<Task>,
    pub(crate) folder: PathBuf,
    /// The entry up to which the group's log contained all changes of the node at its start, if the records say so.
    pub(crate) merged_at: Option<EntryId>,
    /// The number of the last durable record.
    durable: u64,
    /// Whether records are dropped, because a write has failed.
    has_failed: bool,
    /// Whether the disk has failed since it was last given a document to begin anew with.
    needs_document: bool,
    /// How many bytes of changes follow the last whole document.
    appended: usize,
}

impl Divergence {
    pub(crate) fn hear(&mut self, outcome: Outcome) {
        match outcome {
            Outcome::Durable(it) => (self.durable, self.has_failed) = (self.durable.max(it), false),
            Outcome::Failed => (self.has_failed, self.needs_document) = (true, true),
        }
    }

    /// The number of the last durable record. None from when the disk has failed until it works again.
    pub(crate) fn durable(&self) -> Option<u64> {
        (!self.has_failed).then_some(self.durable)
    }

    /// Whether the whole document must be written anew. True once for each failure.
    pub(crate) fn needs_document(&mut self) -> bool {
        std::mem::take(&mut self.needs_document)
    }

    pub(crate) fn replace(&mut self, number: u64, document: Vec<u8>) {
        self.appended = 0;
        self.tasks.push(Task::Replace(number, document));
    }

    /// Whether the whole document should replace the changes.
    pub(crate) const fn is_long(&self) -> bool {
        self.appended >= APPENDED
    }

    /// Replaces everything by the entry up to which the group's log contains all changes. One record, so that no crash divides it.
    pub(crate) fn merged(&mut self, number: u64, at: EntryId) {
        let mut record = MERGED_AT.to_vec();
        // A vector takes any number of bytes.
        let _ = at.encode(&mut record);
        self.replace(number, record);
    }

    pub(crate) fn append(&mut self, number: u64, change: Vec<u8>) {
        self.appended = self.appended.saturating_add(change.len());
        self.tasks.push(Task::Append(number, change));
    }

    pub(crate) fn keep(&mut self, values: usize, document: Vec<u8>) {
        self.tasks.push(Task::Keep(values, document));
    }
}

/// What the records say.
struct Found<K, T> {
    document: Option<Document<K, T>>,
    /// The entry up to which the group's log contains all changes that the node has taken.
    merged_at: Option<EntryId>,
}

/// Performs the tasks.
pub(crate) struct Store<P: Platform> {
    platform: P,
    folder: PathBuf,
    /// None before the first change, and after a failure.
    log: Option<Log<P::Disk>>,
    to_keep: VecDeque<(usize, Vec<u8>)>,
    has_failed: bool,
}

/// The store of a data folder, its tasks, and the document in it, if there are changes.
pub(crate) type Opened<P, K, T> = (Store<P>, Divergence, Option<Document<K, T>>);

/// Opens the folder of a node with this data folder.
pub(crate) fn open<P: Platform, K, T>(
    platform: &P,
    data: &Path,
) -> Result<Opened<P, K, T>, OpenError>
where
    K: Codec + Ord + Clone,
    T: Codec + Clone,
{
    let folder = data.join(FOLDER);
    let (log, Found { document, merged_at }) = if platform.has(&folder).map_err(log::Error::from)? {
        let disk = platform.open(&folder).map_err(log::Error::from)?;
        open_on(&folder, disk, options(platform)).map(|(log, found)| (Some(log), found))?
    } else {
        (None, Found { document: None, merged_at: Some(EntryId::ZERO) })
    };
    let divergence = Divergence { folder: folder.clone(), merged_at, ..Divergence::default() };
    let (platform, to_keep) = (platform.clone(), VecDeque::new());
    Ok((Store { platform, folder, log, to_keep, has_failed: false }, divergence, document))
}

/// The changes in the data folder of a node that does not run. None if there are none.
pub(crate) fn read<K, T>(data: &Path) -> Result<Option<Document<K, T>>, OpenError>
where
    K: Codec + Ord + Clone,
    T: Codec + Clone,
{
    let folder = data.join(FOLDER);
    let disk = Overlay::of(&folder).map_err(log::Error::from)?;
    Ok(open_on(&folder, disk, options(&Os))?.1.document)
}

fn options(platform: &impl Platform) -> Options {
    Options { segment_bytes: platform.segment_bytes(SEGMENT), salt: platform.random() }
}

fn open_on<K, T, D: Disk>(
    folder: &Path,
    disk: D,
    options: Options,
) -> Result<(Log<D>, Found<K, T>), OpenError>
where
    K: Codec + Ord + Clone,
    T: Codec + Clone,
{
    let (mut found, mut is_sound) = (Found { document: None, merged_at: None }, true);
    let (log, _) = Log::open(disk, options, |record| is_sound &= found.take(record))
        .map_err(|error| in_log(folder, error))?;
    if is_sound { Ok((log, found)) } else { Err(OpenError::Record) }
}

/// What the records of one group say that are in the log of a cluster's node: a whole document, and the changes after it.
pub(crate) fn in_records<K, T>(
    records: &[Vec<u8>],
) -> Result<(Divergence, Option<Document<K, T>>), OpenError>
where
    K: Codec + Ord + Clone,
    T: Codec + Clone,
{
    let mut found = Found { document: None, merged_at: Some(EntryId::ZERO) };
    let mut records = records.iter();
    let first = records.next().map(|it| Record::Base(it));
    if !first.into_iter().chain(records.map(|it| Record::Batch(it))).all(|it| found.take(it)) {
        return Err(OpenError::Record);
    }
    Ok((Divergence { merged_at: found.merged_at, ..Divergence::default() }, found.document))
}

/// The entry up to which the group's log contains all changes of the node, if this record says so.
pub(crate) fn merged_at(record: &[u8]) -> Option<EntryId> {
    decode_all(record.strip_prefix(MERGED_AT)?).ok()
}

impl<K: Codec + Ord + Clone, T: Codec + Clone> Found<K, T> {
    /// Takes the next record. Returns whether it is understood.
    fn take(&mut self, record: Record<'_>) -> bool {
        match record {
            Record::Base(bytes) => {
                (self.merged_at, self.document) = (merged_at(bytes), decode_all(bytes).ok());
                bytes.is_empty() || self.document.is_some() || self.merged_at.is_some()
            }
            Record::Batch(bytes) => {
                let both = self.document.as_mut().zip(decode_all::<Delta<K, T>>(bytes).ok());
                both.is_some_and(|(document, change)| document.join(&change).is_ok())
            }
        }
    }
}

impl<P: Platform> Store<P> {
    /// Performs tasks with one sync. Returns what has become of them, and the lines for the log.
    pub(crate) fn perform(&mut self, tasks: Vec<Task>) -> (Option<Outcome>, Vec<Line>) {
        let (mut records, mut lines) = (Vec::new(), Vec::new());
        for task in tasks {
            match task {
                Task::Keep(values, document) => self.to_keep.push_back((values, document)),
                Task::Append(..) if self.has_failed && records.is_empty() => {}
                record => records.push(record),
            }
        }
        // A later record no longer has what is to be kept.
        let kept = kept::store(&self.platform, &self.folder, &mut self.to_keep, &mut lines);
        let outcome = match kept.map_err(log::Error::from).and_then(|()| self.write(records)) {
            Ok(None) => None,
            Ok(Some(number)) => {
                if std::mem::take(&mut self.has_failed) {
                    lines.push("changes without a quorum can be stored again".to_owned());
                }
                Some(Outcome::Durable(number))
            }
            Err(error) => {
                self.log = None;
                if !std::mem::replace(&mut self.has_failed, true) {
                    let folder = self.folder.display();
                    lines.push(format!(
                        "changes without a quorum are refused until they can be stored in {folder}, which the node keeps trying: {error}"
                    ));
                }
                Some(Outcome::Failed)
            }
        };
        (outcome, lines.into_iter().map(|it| Line::new(Level::Warn, it)).collect())
    }

    /// Makes these tasks durable. Returns the highest number among them.
    fn write(&mut self, tasks: Vec<Task>) -> Result<Option<u64>, log::Error> {
        let mut newest = None;
        for task in tasks {
            let log = match &mut self.log {
                Some(log) => log,
                None => {
                    let disk = self.platform.open(&self.folder)?;
                    self.log.insert(Log::open(disk, options(&self.platform), |_| {})?.0)
                }
            };
            let number = match task {
                Task::Replace(number, document) => log.rebase(&document).map(|_| number),
                Task::Append(number, change) => log.append(&change).map(|_| number),
                Task::Keep(..) => continue,
            };
            newest = newest.max(Some(number?));
        }
        self.log.as_mut().map(Log::sync).transpose()?;
        Ok(newest)
    }
}
