//! The write-ahead log and the snapshots of one replica, for an event loop of your own.
//!
//! | when | call | then |
//! |---|---|---|
//! | the program starts | [`Files::open`] | [`Replica::recover`], and [`Replica::replay`] for each write |
//! | `Output::Persist { receipt, write }` | [`Files::append`], `sync` | `Input::Persisted(receipt)` |
//! | `Output::Store { snapshot }` | [`Files::store`] | `Input::Stored(snapshot)` |
//!
//! `cargo run -p quorate-std --example event_loop` is such a loop. A node with a [configuration
//! file](crate::config) uses another store instead, which also keeps the addresses of the members.

use super::store::{DiskFailed, OpenError, open_log};
use crate::clock::random;
use crate::disk::folder::{Folder, Identity};
use crate::disk::log::{Log, Options};
use crate::disk::snapshot::{self, Key, Snapshots};
use crate::disk::{Disk, RealDisk};
use crate::wire::protocol::LogWrite;
use quorate::StateMachine;
use quorate::id::{EntryId, Index, Term};
use quorate::raft::{Snapshot, Write};
use quorate::replica::Replica;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde::ser::{SerializeSeq as _, Serializer};
use std::path::Path;

/// The length of the log's files. Creating one fills it with zeros, and the event loop waits for that, so
/// they are small.
const SEGMENT: u64 = 4 << 20;

/// The files of one replica, open for writing. No other process can open them at the same time.
#[derive(Debug)]
pub struct Files {
    log: Log<RealDisk>,
    snapshots: Snapshots<RealDisk>,
    /// Holds the lock on the folder.
    _folder: Folder,
}

/// What is on the disk when the files are opened.
#[derive(Clone, Debug)]
pub struct Saved<C> {
    /// How often the files have been opened, including this time. Use it as
    /// [`boot`](quorate::raft::Config::boot).
    pub boot: u64,
    /// The newest snapshot and its bytes, for [`Replica::recover`].
    pub snapshot: Option<(Snapshot, Vec<u8>)>,
    /// The writes in the log, in order, for [`Replica::replay`].
    pub writes: Vec<LogWrite<C>>,
}

impl Files {
    /// Opens the files of a replica. Creates them if the folder is empty or does not exist.
    ///
    /// # Errors
    /// `OpenError`, if another process uses the folder, it belongs to another replica, or a file is
    /// damaged.
    pub fn open<C: DeserializeOwned>(
        folder: impl AsRef<Path>,
        identity: Identity,
    ) -> Result<(Self, Saved<C>), OpenError> {
        let mut folder = Folder::open(folder, identity).map_err(OpenError::Folder)?;
        let disk = folder.disk("log").map_err(|error| OpenError::Folder(error.into()))?;
        let options = Options { segment_bytes: SEGMENT, salt: random() };
        let (log, writes) = open_log(&mut folder, disk, options)?;
        let disk = folder.disk("snapshots").map_err(|error| OpenError::Folder(error.into()))?;
        let snapshots = Snapshots::open(disk).map_err(OpenError::Snapshot)?;
        let newest = snapshots.newest().map_err(OpenError::Snapshot)?;
        let snapshot = newest.map(|(key, bytes)| (name_of(&key, &bytes), bytes));
        let saved = Saved { boot: log.boots(), snapshot, writes };
        Ok((Self { log, snapshots, _folder: folder }, saved))
    }

    /// Appends the write of an [`Output::Persist`](quorate::replica::Output::Persist) to the log, with its
    /// entries. Call this before the replica's next step. The write is durable after the next
    /// [`sync`](Files::sync).
    ///
    /// # Errors
    /// `DiskFailed`. The replica must not continue: drop it, or pass it `Input::PersistFailed`.
    pub fn append<S>(&mut self, replica: &Replica<S>, write: Write) -> Result<(), DiskFailed>
    where
        S: StateMachine<Command: Serialize>,
    {
        let replaces_log = matches!(write, Write::Rebase { .. });
        let record = record_of(replica, write);
        let written =
            if replaces_log { self.log.rebase(&record) } else { self.log.append(&record) };
        written.map(drop).map_err(failed)
    }

    /// Makes all appended writes durable, with one sync.
    ///
    /// # Errors
    /// As [`append`](Files::append).
    pub fn sync(&mut self) -> Result<(), DiskFailed> {
        self.log.sync().map(drop).map_err(failed)
    }

    /// Saves the snapshot of an [`Output::Store`](quorate::replica::Output::Store), and removes older ones.
    /// Call this before the replica's next step. The snapshot is durable when this returns.
    ///
    /// # Errors
    /// As [`append`](Files::append).
    pub fn store<S: StateMachine>(
        &mut self,
        replica: &Replica<S>,
        snapshot: &Snapshot,
    ) -> Result<(), DiskFailed> {
        keep(&self.snapshots, snapshot, replica.bytes_of(snapshot)).map_err(failed)
    }
}

/// The log record of a write: the write with its entries or, for a rebase, the full image.
pub(crate) fn record_of<S>(replica: &Replica<S>, write: Write) -> Vec<u8>
where
    S: StateMachine<Command: Serialize>,
{
    match write {
        Write::Rebase { .. } => image_of(replica),
        _ => encode(replica, &[write]),
    }
}

/// The log record with the full image of a replica's log.
pub(crate) fn image_of<S>(replica: &Replica<S>) -> Vec<u8>
where
    S: StateMachine<Command: Serialize>,
{
    encode(replica, &Vec::from_iter(replica.image()))
}

/// How many bytes an entry usually takes at most.
pub(crate) const USUAL_ENTRY: usize = 64;

/// So many items, which are encoded as a list without being collected.
struct Listed<F>(usize, F);

impl<F: Fn() -> I, I: Iterator<Item: Serialize>> Serialize for Listed<F> {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let mut list = to.serialize_seq(Some(self.0))?;
        self.1().try_for_each(|item| list.serialize_element(&item))?;
        list.end()
    }
}

fn encode<S>(replica: &Replica<S>, writes: &[Write]) -> Vec<u8>
where
    S: StateMachine<Command: Serialize>,
{
    let entries_of = |write: &Write| {
        let (first, last) = write.entries().unwrap_or((Index::new(1), Index::ZERO));
        replica.entries(first, last)
    };
    let entries: usize = writes.iter().map(|it| entries_of(it).count()).sum();
    let with_entries =
        |write: Write| (write, Listed(entries_of(&write).count(), move || entries_of(&write)));
    let writes = Listed(writes.len(), || writes.iter().copied().map(with_entries));
    // Encoding cannot fail, because every type in a record can be encoded. An empty record would be refused
    // at the next start.
    let mut record = Vec::with_capacity(entries.saturating_add(1).saturating_mul(USUAL_ENTRY));
    crate::wire::frame::append(&writes, &mut record).map(|()| record).unwrap_or_default()
}

/// Saves a snapshot and removes the older ones: recovery needs only the newest.
pub(crate) fn keep<D: Disk>(
    snapshots: &Snapshots<D>,
    snapshot: &Snapshot,
    bytes: &[u8],
) -> Result<(), snapshot::Error> {
    let key = key_of(snapshot);
    snapshots.save(key, bytes)?;
    snapshots.remove_older(key)
}

/// The name of a snapshot's file.
pub(crate) const fn key_of(snapshot: &Snapshot) -> Key {
    let EntryId { term, index } = snapshot.boundary;
    Key { index: index.number(), term: term.number(), digest: snapshot.digest }
}

/// The snapshot that a file holds.
pub(crate) fn name_of(key: &Key, bytes: &[u8]) -> Snapshot {
    Snapshot {
        boundary: EntryId::new(Term::new(key.term), Index::new(key.index)),
        size: u32::try_from(bytes.len()).unwrap_or(u32::MAX),
        digest: key.digest,
    }
}

fn failed(error: impl std::fmt::Display) -> DiskFailed {
    DiskFailed(error.to_string())
}
