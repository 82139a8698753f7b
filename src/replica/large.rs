//! Large states in memory: a snapshot that is encoded outside of the step.
//!
//! Boards have none of this.

use super::size::SMALL;
use super::{Output, Replica, Sessions, SnapshotBytes};
use crate::id::Index;
use crate::machine::Outbox;
use crate::membership::Roster;
use crate::raft::{Configuration, Snapshot};
use crate::state_machine::{Position, StateMachine};
use core::hash::{Hash, Hasher};

/// Who encodes the next snapshot.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Encoder {
    Step,
    /// The host does, and none is due.
    Host,
    Due,
    UnderWay,
}

/// Adds nothing, so that equal replicas have equal hashes with and without an allocator.
impl Hash for Encoder {
    fn hash<H: Hasher>(&self, _: &mut H) {}
}

/// A copy of everything that a snapshot contains. See [`Replica::freezing`].
#[derive(Debug)]
pub struct Frozen<S: StateMachine> {
    at: Position,
    configuration: Configuration,
    sessions: Sessions<S::Response>,
    roster: Roster,
    state: S,
    limit: usize,
}

impl<S: StateMachine> Frozen<S> {
    /// Encodes the snapshot, on any thread.
    #[must_use]
    pub fn encode(self) -> Encoded {
        let parts = (self.at, &self.configuration, &self.sessions, &self.roster);
        Encoded(self.at.entry.index, SnapshotBytes::encoded(parts, &self.state, self.limit))
    }
}

/// The result of [`Frozen::encode`].
#[derive(Debug)]
pub struct Encoded(Index, Option<SnapshotBytes>);

impl Encoded {
    /// The snapshot and its bytes. `None` if the state is too large.
    #[must_use]
    pub fn snapshot(&self) -> Option<(Snapshot, &[u8])> {
        self.1.as_ref().map(|it| (it.snapshot(), it.bytes()))
    }
}

impl<S: StateMachine> Replica<S> {
    /// The same replica, which leaves the encoding of large snapshots to its host:
    ///
    /// 1. After each step the host calls [`freeze`](Self::freeze).
    /// 2. On another thread it calls [`Frozen::encode`], and makes the snapshot durable.
    /// 3. It calls [`adopt`](Self::adopt), and passes the result on in [`Input::Stored`](super::Input::Stored).
    #[must_use]
    pub fn freezing(mut self) -> Self {
        self.encoder = Encoder::Host;
        self
    }

    /// The parts of a snapshot, if one is due. `copy` should take little time, for example because the copy shares its memory with the
    /// state. If it returns `None`, the replica encodes its snapshots itself from now on.
    #[inline]
    pub fn freeze(&mut self, copy: impl FnOnce(&S) -> Option<S>) -> Option<Frozen<S>> {
        if self.encoder != Encoder::Due {
            return None;
        }
        let state = copy(&self.state);
        self.encoder = if state.is_some() { Encoder::UnderWay } else { Encoder::Step };
        Some(Frozen {
            state: state?,
            at: self.applied,
            configuration: *self.raft.log().configuration_at(self.applied.entry.index),
            sessions: self.sessions.clone(),
            roster: self.roster.clone(),
            limit: self.longest_snapshot(),
        })
    }

    /// Takes a snapshot that is durable, or that the host stores next. Returns it, unless the state was too large or a leader's snapshot has overtaken it. Only
    /// events are output.
    pub fn adopt<X: Outbox<Output> + ?Sized>(
        &mut self,
        encoded: Encoded,
        out: &mut X,
    ) -> Option<Snapshot> {
        self.encoder = Encoder::Host;
        let Encoded(at, bytes) = encoded;
        if self.pending_snapshot.is_some() || at <= self.raft.log().start().index {
            return None;
        }
        let snapshot = bytes.as_ref().map(SnapshotBytes::snapshot);
        self.note_snapshot(at, snapshot.map(|it| it.size), out);
        self.pending_snapshot = bytes;
        snapshot
    }

    /// Asks the host for the next snapshot, if that is not small. Returns whether the host encodes it.
    pub(super) fn leaves_snapshot_to_host(&mut self) -> bool {
        let last = self.raft.snapshot().map_or(0, |it| it.size);
        if self.encoder == Encoder::Host
            && self.window.bytes().saturating_add(last.into()) >= SMALL as u64
        {
            self.encoder = Encoder::Due;
        }
        matches!(self.encoder, Encoder::Due | Encoder::UnderWay)
    }
}
