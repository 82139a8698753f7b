//! A replica's disk: the data folder, the write-ahead log and the snapshots in it.
//!
//! [`open`] recovers a replica from the folder, or creates one there. From then on:
//!
//! 1. The host passes [`Task`]s to [`Store::perform`], in the order in which the replica output them.
//! 2. `perform` returns a [`Done`] for what has become durable, and the host passes that to the replica.
//!
//! One job of the server does this at a time. Tasks that wait together become durable with one
//! sync. The same jobs save snapshots, and log writes wait for that: a write after a snapshot may depend
//! on it, and there is only one in tens of thousands of entries. Another job fills the log's next file
//! with zeros, through [`Store::ahead`], because that would delay writes more often.

mod error;
mod recovery;
mod setup;

pub use error::OpenError;
pub(crate) use error::{UNRESOLVED, in_log};
pub(super) use recovery::base_of;
pub(crate) use recovery::{AmongLiars, disks_of, open_among_liars, open_log};
pub use recovery::{open, open_on, open_recorded, open_with};
pub use setup::address_of;
pub(crate) use setup::replica_config;

use super::files;
use crate::clock::random;
use crate::config::Config;
use crate::disk::folder::Folder;
use crate::disk::log::{self, Log, Options};
use crate::disk::snapshot::Snapshots;
use crate::disk::{Disk, RealDisk};
use crate::observer::Durations;
use crate::wire::address_book::{Book, Page};
use error::in_snapshots;
use quorate::id::EntryId;
use quorate::limits::Limits;
use quorate::raft::{Receipt, Snapshot};
use serde::de::DeserializeOwned;
pub(crate) use setup::address_at_start;
use setup::{book_of, membership_of};
use std::fmt;
use std::sync::Arc;

/// Work for the disk.
#[derive(Debug)]
pub enum Task {
    /// Append a record to the log, or replace the log by it.
    Write {
        /// What to report to the replica once the record is durable.
        receipt: Receipt,
        /// The record.
        record: Vec<u8>,
        /// Whether the record is a full image, so that nothing before it is needed any more.
        rebase: bool,
    },
    /// Save a snapshot.
    Snapshot {
        /// Its identity.
        snapshot: Snapshot,
        /// Its bytes.
        bytes: Vec<u8>,
    },
    /// Save the addresses of the members, as hints for the next start.
    Members(Vec<u8>),
}

/// What has become durable.
#[derive(Clone, Copy, Debug)]
pub enum Done {
    /// This write and all before it are durable.
    Persisted(Receipt),
    /// This snapshot is durable.
    Stored(Snapshot),
}

/// The log and the snapshots of a replica, open for writing.
pub struct Store<D: Disk = RealDisk> {
    pub(crate) log: Log<D>,
    snapshots: Snapshots<D>,
    book: Book,
    /// Holds the lock on the folder for as long as the store exists.
    folder: Folder<D>,
    /// Whether a snapshot replaces the older ones only once the log begins there. Otherwise it does at once.
    has_uncertified: bool,
    pub(crate) syncs: Arc<Durations>,
}

impl<D: Disk> fmt::Debug for Store<D> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Store(boot {})", self.log.boots())
    }
}

/// The disks of a node's data folder, and the settings that a simulator chooses for a run.
#[derive(Debug)]
pub struct Disks<D: Disk> {
    /// The data folder itself.
    pub folder: Folder<D>,
    /// The subfolder with the log.
    pub log: D,
    /// The subfolder with the snapshots.
    pub snapshots: D,
    /// The settings of the log.
    pub options: Options,
    /// The limits of the replica.
    pub limits: Limits,
    /// The seed from which the replica draws its election timeouts. It must differ between nodes.
    pub seed: u64,
}

/// Prepares the log's next file on another thread than the one that writes.
#[derive(Debug)]
pub struct Ahead(RealDisk);

impl Ahead {
    /// Creates that file if it does not exist. Call this about once a second, and drop this value before the
    /// [`Store`], which holds the lock on the folder.
    ///
    /// # Errors
    /// [`DiskFailed`]. Do not call it again then: on a full disk another attempt would take the space that
    /// the log and the snapshots need. Without a prepared file the log is as safe, but some writes are slow.
    pub fn prepare(&self) -> Result<(), DiskFailed> {
        log::prepare(&self.0, &Options::default()).map_err(|error| DiskFailed(error.to_string()))
    }
}

/// Why the disk failed, in one line. The store must not be used any more.
#[derive(Debug)]
pub struct DiskFailed(pub String);

impl fmt::Display for DiskFailed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl std::error::Error for DiskFailed {}

/// The bytes that [`Folder::keep_members`] stores.
#[must_use]
pub fn bytes_of_page(page: &Page) -> Vec<u8> {
    postcard::to_stdvec(page).unwrap_or_default()
}

/// The same, followed by the last applied entry and the host names, if there are any. Older programs ignore what they do not know.
pub(crate) fn bytes_of_hints(book: &Book, applied: EntryId) -> Vec<u8> {
    let names = book.names.bytes().unwrap_or_default();
    if applied == EntryId::ZERO && names.is_empty() {
        return bytes_of_page(book.page());
    }
    [postcard::to_stdvec(&(book.page(), applied)).unwrap_or_default(), names].concat()
}

/// The former name of [`random`].
#[deprecated(note = "renamed to `random`")]
#[must_use]
pub fn chance() -> u64 {
    random()
}

/// What a node's data folder holds when the node starts.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Contents<W> {
    /// How often the log was opened, this time included.
    pub boot: u64,
    /// The newest snapshot and its bytes.
    pub snapshot: Option<(Snapshot, Vec<u8>)>,
    /// The writes in the log, in order.
    pub writes: Vec<W>,
}

impl<D: Disk> Store<D> {
    /// Opens the disks of a node without a replica, for a host that recovers another machine from them. `W` is a
    /// write with its entries, such as [`LogWrite`](crate::wire::protocol::LogWrite).
    ///
    /// # Errors
    /// As [`open`].
    pub fn read<W: DeserializeOwned>(
        config: &Config,
        disks: Disks<D>,
    ) -> Result<(Self, Contents<W>), OpenError> {
        let Disks { mut folder, log, snapshots, options, .. } = disks;
        let mut membership = membership_of(config, &mut folder, None)?;
        let address = address_at_start(&config.node, folder.members().is_some())?;
        let (log, writes) = open_log(&mut folder, log, options)?;
        let is_new = membership.since == 0 && writes.is_empty();
        if is_new && !config.members.is_empty() {
            // The node has promised nothing yet, so a corrected configuration file counts.
            folder.forget_membership().map_err(OpenError::Folder)?;
            membership = membership_of(config, &mut folder, None)?;
        }
        let kept = if is_new { None } else { folder.members() };
        let book = book_of(config, &folder, membership, address, kept);
        let snapshots = Snapshots::open(snapshots).map_err(OpenError::Snapshot)?;
        let newest = snapshots.newest().map_err(|error| in_snapshots(folder.path(), error))?;
        let snapshot = newest.map(|(key, bytes)| (files::name_of(&key, &bytes), bytes));
        let contents = Contents { boot: log.boots(), snapshot, writes };
        let syncs = Arc::default();
        Ok((Self { log, snapshots, book, folder, has_uncertified: false, syncs }, contents))
    }

    /// The address book at the start of the node.
    #[must_use]
    pub fn book(&self) -> &Book {
        &self.book
    }

    /// How long it takes until log writes are durable that [`writing::run`](crate::legacy::writing::run) performs together. The
    /// time to save a snapshot between them counts too, because the writes wait for that.
    #[must_use]
    pub fn syncs(&self) -> Arc<Durations> {
        Arc::clone(&self.syncs)
    }

    /// Performs the tasks in order, and makes their writes durable with one sync.
    ///
    /// # Errors
    /// [`DiskFailed`]: the log accepts no more writes, and the host must tell the replica.
    pub fn perform(&mut self, tasks: impl Iterator<Item = Task>) -> Result<Vec<Done>, DiskFailed> {
        let mut done = Vec::new();
        let (mut newest, mut base) = (None, None);
        for task in tasks {
            match task {
                Task::Write { receipt, record, rebase } => {
                    let written =
                        if rebase { self.log.rebase(&record) } else { self.log.append(&record) };
                    written.map_err(|error| DiskFailed(error.to_string()))?;
                    newest = Some(receipt);
                    base = if rebase { base_of(&record) } else { base };
                }
                Task::Snapshot { snapshot, bytes } => {
                    let kept = if self.has_uncertified {
                        self.snapshots.save(files::key_of(&snapshot), &bytes)
                    } else {
                        files::keep(&self.snapshots, &snapshot, &bytes)
                    };
                    kept.map_err(|error| DiskFailed(error.to_string()))?;
                    done.push(Done::Stored(snapshot));
                }
                // If this fails, the next start has older hints, which does no harm.
                Task::Members(bytes) => drop(self.folder.keep_members(&bytes)),
            }
        }
        if let Some(receipt) = newest {
            self.log.sync().map_err(|error| DiskFailed(error.to_string()))?;
            done.push(Done::Persisted(receipt));
        }
        if let Some(base) = base.filter(|_| self.has_uncertified) {
            let removed = self.snapshots.remove_older(files::key_of(&base));
            removed.map_err(|error| DiskFailed(error.to_string()))?;
        }
        Ok(done)
    }

    /// Marks in the log what is durable. Call this when no task waits: see [`Log::mark`].
    ///
    /// # Errors
    /// As [`perform`](Store::perform).
    pub fn idle(&mut self) -> Result<(), DiskFailed> {
        self.log.mark().map_err(|error| DiskFailed(error.to_string()))
    }
}

impl Store {
    /// What another thread needs to prepare the log's next file: see [`Ahead`].
    ///
    /// # Errors
    /// [`DiskFailed`], if the folder cannot be opened.
    pub fn ahead(&self) -> Result<Ahead, DiskFailed> {
        self.folder.disk("log").map(Ahead).map_err(|error| DiskFailed(error.to_string()))
    }
}
