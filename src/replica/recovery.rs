//! How a replica restarts from its snapshot and the writes of its log.

use super::entry::Window;
use super::{Config, Entry, Replica};
use crate::id::{EntryId, Index, Term};
use crate::raft::{self, Write};
use crate::state_machine::StateMachine;

/// Why a replica cannot restart from what is on its disk.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[non_exhaustive]
pub enum RecoverError {
    /// The configuration is invalid.
    Config(raft::ConfigError),
    /// The snapshot's bytes do not match its digest, or are not a valid state within the limits.
    Snapshot,
    /// The log continues after a snapshot that is missing.
    SnapshotMissing {
        /// The last entry that the snapshot covers.
        boundary: EntryId,
    },
    /// A write of the log lacks its entries, or exceeds the limits.
    Entries,
}

impl core::fmt::Display for RecoverError {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        match self {
            Self::Config(error) => error.fmt(f),
            Self::Snapshot => {
                f.write_str("the snapshot is damaged, of another version or beyond the limits")
            }
            Self::SnapshotMissing { boundary } => {
                write!(f, "the log goes on from a snapshot of {boundary} that is missing")
            }
            Self::Entries => {
                f.write_str("the log's entries do not fit their writes, or the limits")
            }
        }
    }
}

impl core::error::Error for RecoverError {}

impl<S: StateMachine> Replica<S> {
    /// A replica that restarts, with the newest durable snapshot, if there is one. Call
    /// [`replay`](Replica::replay) for each write of the log before the first step.
    ///
    /// # Errors
    /// [`RecoverError`], if no replica can be built.
    pub fn recover(
        config: Config,
        state: S,
        snapshot: Option<(raft::Snapshot, &[u8])>,
    ) -> Result<Self, RecoverError> {
        let mut replica = Self::new(config, state)?;
        if let Some((snapshot, bytes)) = snapshot {
            replica.resume(snapshot, bytes)?;
        }
        Ok(replica)
    }

    /// Lets a new replica continue from its newest durable snapshot, as [`recover`](Self::recover) does, but in place: the
    /// stack holds neither the replica nor the snapshot. Call [`replay`](Replica::replay) for each write of the log after that.
    ///
    /// # Errors
    /// [`RecoverError::Snapshot`]. The replica must not be used then.
    pub fn resume(&mut self, snapshot: raft::Snapshot, bytes: &[u8]) -> Result<(), RecoverError> {
        self.resume_from(snapshot, |sink| sink.put(bytes))
    }

    /// Restores a write from before the restart, with its entries. Call this for each, in the order of
    /// writing.
    ///
    /// # Errors
    /// [`RecoverError`]. The replica must not be used then.
    pub fn replay(
        &mut self,
        write: &Write,
        entries: &[Entry<S::Command>],
    ) -> Result<(), RecoverError> {
        self.raft.replay(write);
        if self.raft.stopped().is_some() {
            return Err(RecoverError::Entries);
        }
        match *write {
            Write::Ballot { .. } => {}
            Write::Rebase { base, .. } => {
                let boundary = base.snapshot.boundary;
                if boundary.index > self.applied.entry.index {
                    return Err(RecoverError::SnapshotMissing { boundary });
                }
                self.window = Window::new(self.raft.log().start().index);
            }
            Write::Append { term, first, last } => {
                self.replay_entries(term, first, last, entries)?;
            }
            Write::Configure { entry: EntryId { term, index }, .. } => {
                self.replay_entries(term, index, index, entries)?;
            }
        }
        let is_too_long = self.window.len() > self.raft.most_entries();
        if is_too_long || self.window.last() != self.raft.log().last().index {
            return Err(RecoverError::Entries);
        }
        self.take_stored_time();
        Ok(())
    }

    /// Takes an entry as committed that this member had applied before its restart, if the log has it. The next step applies
    /// the log up to it, so that a member without a quorum can answer from the state that it had.
    #[doc(hidden)]
    pub fn recall_commit(&mut self, entry: EntryId) {
        self.raft.certify(entry);
    }

    /// The state of a replica that has neither resumed nor taken a step.
    pub(crate) const fn first_state(&mut self) -> &mut S {
        &mut self.state
    }

    /// Gives another slot to a replica that has no log and has taken no step.
    pub(crate) fn reseat(&mut self, mut raft: raft::Raft) {
        raft.allow_snapshots_of(self.longest_snapshot());
        self.raft = raft;
    }

    fn replay_entries(
        &mut self,
        term: Term,
        first: Index,
        last: Index,
        entries: &[Entry<S::Command>],
    ) -> Result<(), RecoverError> {
        if entries.len() as u64 != last.above(first.previous()) {
            return Err(RecoverError::Entries);
        }
        self.window.truncate_from(first);
        let mut index = first.previous();
        for entry in entries {
            index = index.next();
            let is_next = index == self.window.last().next();
            if is_next && self.raft.log().term_at(index) == Some(term) {
                self.window.extend(core::iter::once(entry.clone()), S::weight);
            }
        }
        Ok(())
    }
}
