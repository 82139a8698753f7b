//! The disk of a council's member: the log of the machine's writes, and the newest states.
//!
//! The council of a hybrid group has a checkpoint at every position (C5). A file for each state and a new log for each stable checkpoint
//! would cost about ten fsyncs for a position. So with rules 7 both are appended to the log, until that fills a segment.

use super::store::DiskFailed;
use crate::config::council::ConfigError;
use crate::disk::folder::Lock;
use crate::disk::log::{self, Log};
use crate::disk::origin::IF_NEWEST;
use crate::disk::snapshot::{self, Key, Snapshots};
use crate::disk::{Disk, RealDisk};
use crate::observer::Durations;
use crate::signing::{
    Certificate, FormerKeys, KeysError, NotMine, PublicKey, RollError, SignedNewView,
};
use quorate::__private::council::LastRequest;
use quorate::id::{Index, Slot};
use quorate::pbft::{self, Checkpoint, Receipt, Write};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// An entry of the log.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Entry {
    /// A write of the machine, with the signatures that prove it.
    Write(Write, Proof),
    /// A payload, and the position at which it was proposed.
    Payload(Index, #[serde(with = "crate::wire::bytes")] Vec<u8>),
    /// The last executed requests of some clients. The first release does not know this entry.
    Executed(Vec<LastRequest>),
    /// The keys of the members, and those from before replacements. The first release does not know this entry.
    Keys {
        /// Each member with its key, in the order of the slots.
        members: Vec<(Slot, PublicKey)>,
        /// The keys that still count in certificates.
        former: Vec<FormerKeys>,
    },
    /// What [`Task::State`] saves: the checkpoint, the state, and the position from which states are needed. It needs rules 7.
    State(Checkpoint, #[serde(with = "crate::wire::bytes")] Vec<u8>, Index),
    /// The record of a full image. It replaces all earlier entries except the states. It needs rules 7.
    Image(#[serde(with = "crate::wire::bytes")] Vec<u8>),
}

/// The signatures that are stored with a write.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Proof {
    /// The write needs no signatures.
    None,
    /// The signatures of the signers that the write names.
    Some(Certificate),
    /// The new-view message with which a view began.
    NewView(Box<SignedNewView>),
}

/// What the disk of a member holds.
pub(crate) struct Stored {
    /// A number that no earlier run has had.
    pub(crate) boot: u64,
    pub(crate) entries: Vec<Entry>,
    /// The oldest first.
    pub(crate) states: Vec<(Checkpoint, Vec<u8>)>,
}

/// The states that only the log has, in the order of their writing.
#[derive(Default)]
pub(crate) struct LoggedStates {
    pub(crate) all: Vec<(Checkpoint, Vec<u8>)>,
    /// No state before this position is needed, also not from a file.
    pub(crate) from: Index,
}

impl LoggedStates {
    fn push(&mut self, checkpoint: Checkpoint, bytes: Vec<u8>, from: Index) {
        self.from = self.from.max(from);
        self.all.retain(|it| it.0 != checkpoint && it.0.index >= from);
        self.all.push((checkpoint, bytes));
    }

    /// Takes the states of a record, and applies the rest to `entries`.
    pub(crate) fn read(&mut self, record: &[u8], entries: &mut Vec<Entry>) -> postcard::Result<()> {
        for entry in postcard::from_bytes::<Vec<Entry>>(record)? {
            match entry {
                Entry::State(checkpoint, bytes, from) => self.push(checkpoint, bytes, from),
                Entry::Image(record) => *entries = postcard::from_bytes(&record)?,
                other => entries.push(other),
            }
        }
        Ok(())
    }
}

/// Work for the disk.
#[derive(Debug)]
pub enum Task {
    /// Append a record to the log, or replace the log by it.
    Write {
        /// What to report to the machine once the record is durable, if anything.
        receipt: Option<Receipt>,
        /// The record.
        record: Vec<u8>,
        /// Whether the record is a full image, so that nothing before it is needed any more.
        rebase: bool,
    },
    /// Save a state.
    State {
        /// The checkpoint of the state.
        checkpoint: Checkpoint,
        /// The state.
        bytes: Vec<u8>,
        /// The position of the stable checkpoint. Older states are no longer needed.
        from: Index,
    },
}

impl Task {
    fn make(receipt: Option<Receipt>, entries: &[Entry], rebase: bool) -> Self {
        Self::Write { receipt, record: crate::wire::frame::bytes_of(&entries), rebase }
    }

    pub(crate) fn write(receipt: Option<Receipt>, entries: &[Entry]) -> Self {
        Self::make(receipt, entries, false)
    }

    pub(crate) fn rebase(receipt: Option<Receipt>, entries: &[Entry]) -> Self {
        Self::make(receipt, entries, true)
    }
}

/// Why a member could not be recovered. Its votes and certificates are still on the disk.
#[derive(Debug)]
#[non_exhaustive]
pub enum OpenError {
    /// The folder cannot be used, or another process uses it.
    Folder(String),
    /// The member's key cannot be read or created.
    Keys(KeysError),
    /// The configuration lists another public key for this member.
    NotMine(NotMine),
    /// The keys in the configuration are invalid.
    Roll(RollError),
    /// The configuration does not fit what is on the disk, or the request timeout is too short.
    Config(ConfigError),
    /// The configuration is invalid for the machine.
    Machine(pbft::ConfigError),
    /// The log is damaged, or the disk failed.
    Log(log::Error),
    /// A state is damaged, or the disk failed.
    State(snapshot::Error),
    /// A record or a state is undamaged but cannot be decoded: another program wrote it.
    Record,
    /// This folder is a copy, and `Settings::accept_copy` is not set.
    Copied(PathBuf),
}

impl fmt::Display for OpenError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Folder(why) => f.write_str(why),
            Self::Keys(error) => error.fmt(f),
            Self::NotMine(error) => error.fmt(f),
            Self::Roll(error) => error.fmt(f),
            Self::Config(error) => error.fmt(f),
            Self::Machine(error) => error.fmt(f),
            Self::Log(error) => error.fmt(f),
            Self::State(error) => error.fmt(f),
            Self::Record => f.write_str("the log holds records of another program or version"),
            Self::Copied(folder) => write!(
                f,
                "{} is a copy, so this member may have forgotten its votes; {IF_NEWEST}. Otherwise move the data folder away and \
                 give the member a new key; with `tolerates = \"byzantine\"` also a new id, by `quorate node replace`",
                folder.display()
            ),
        }
    }
}

impl std::error::Error for OpenError {}

/// The log and the states of a member, open for writing.
pub struct Store<D: Disk = RealDisk> {
    pub(crate) log: Log<D>,
    pub(crate) states: Snapshots<D>,
    pub(crate) logged: LoggedStates,
    /// Set by the member once states and images may be appended.
    pub(crate) appends: Arc<AtomicBool>,
    /// The segment with which the log begins, if this run has begun it.
    pub(crate) base: Option<u64>,
    pub(crate) syncs: Arc<Durations>,
    /// Holds the lock on the folder for as long as the store exists.
    pub(crate) _lock: Option<Lock>,
}

impl<D: Disk> fmt::Debug for Store<D> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Store(boot {})", self.log.boots())
    }
}

impl<D: Disk> Store<D> {
    /// How long the writes take that share a sync.
    pub(crate) fn syncs(&self) -> &Durations {
        &self.syncs
    }

    /// Performs tasks in order, with one sync for all of their writes, and returns what has become durable.
    ///
    /// # Errors
    /// [`DiskFailed`]: the store must not be used any more.
    pub fn perform(
        &mut self,
        tasks: impl IntoIterator<Item = Task>,
    ) -> Result<Vec<Done>, DiskFailed> {
        let (mut done, mut newest) = (Vec::new(), None);
        let appends = self.appends.load(Ordering::Relaxed);
        for task in tasks {
            match task {
                Task::Write { receipt, record, rebase } => {
                    if !rebase {
                        self.log.append(&record).map_err(failed)?;
                    } else if appends && self.base == Some(self.log.segment()) {
                        self.append(Entry::Image(record))?;
                    } else {
                        if !self.logged.all.is_empty() {
                            // The stable checkpoint that makes older files useless may not be durable yet.
                            self.log.sync().map_err(failed)?;
                            self.save_logged()?;
                        }
                        self.log.rebase(&record).map_err(failed)?;
                        self.base = Some(self.log.segment());
                    }
                    newest = receipt.or(newest);
                }
                Task::State { checkpoint, bytes, from } => {
                    if appends {
                        self.append(Entry::State(checkpoint, bytes.clone(), from))?;
                    }
                    self.logged.push(checkpoint, bytes, from);
                    if !appends {
                        self.save_logged()?;
                    }
                    done.push(Done::Stored(checkpoint));
                }
            }
        }
        self.log.sync().map_err(failed)?;
        done.extend(newest.map(Done::Persisted));
        Ok(done)
    }

    fn append(&mut self, entry: Entry) -> Result<u64, DiskFailed> {
        let record = postcard::to_stdvec(&[entry][..]).map_err(failed)?;
        self.log.append(&record).map_err(failed)
    }

    /// Gives each state a file that has none, and removes the files that are no longer needed.
    fn save_logged(&mut self) -> Result<(), DiskFailed> {
        for state in std::mem::take(&mut self.logged.all) {
            let content = postcard::to_stdvec(&state).map_err(failed)?;
            self.states.save(key_of(&state.0), &content).map_err(failed)?;
        }
        let from = Key { index: self.logged.from.number(), term: 0, digest: 0 };
        self.states.remove_older(from).map_err(failed)
    }
}

fn failed(error: impl fmt::Display) -> DiskFailed {
    DiskFailed(error.to_string())
}

fn key_of(checkpoint: &Checkpoint) -> Key {
    let digest = checkpoint.state.bytes().first_chunk().map_or(0, |it| u64::from_le_bytes(*it));
    Key { index: checkpoint.index.number(), term: 0, digest }
}

/// What has become durable.
#[derive(Clone, Copy, Debug)]
pub enum Done {
    /// This write and all before it are durable.
    Persisted(Receipt),
    /// This state is durable.
    Stored(Checkpoint),
}
