//! Large states in memory: a snapshot that is encoded outside of the step.
//!
//! Boards have none of this.

use super::{Output, Replica, Sessions, SnapshotBytes};
use crate::codec::Count;
use crate::id::Index;
use crate::machine::Outbox;
use crate::membership::Roster;
use crate::raft::{Configuration, Snapshot};
use crate::state_machine::{Position, StateMachine};
use core::hash::{Hash, Hasher};

/// For so many election timeouts a member waits for what its host encodes.
pub(crate) const HOST_PATIENCE: u64 = 64;

/// Who encodes the next snapshot.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Encoder {
    Step,
    /// The host does, and none is due.
    Host,
    Due,
    UnderWay,
    /// The state must be [measured](super::size) between two snapshots.
    CountIsDue,
    Counting,
    /// A snapshot has become due meanwhile.
    CountingAndDue,
}

/// Adds nothing, so that equal replicas have equal hashes with and without an allocator.
impl Hash for Encoder {
    fn hash<H: Hasher>(&self, _: &mut H) {}
}

/// A copy of everything that a snapshot contains. See [`Replica::freezing`].
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Frozen<S: StateMachine> {
    at: Position,
    configuration: Configuration,
    sessions: Sessions<S::Response>,
    roster: Roster,
    state: S,
    limit: usize,
    only_counts: bool,
}

impl<S: StateMachine> Frozen<S> {
    /// Encodes the snapshot, on any thread. Between the snapshots of a [long log](Replica#the-length-of-the-log), it may only measure the state.
    #[must_use]
    pub fn encode(self) -> Encoded {
        let parts = (self.at, &self.configuration, &self.sessions, &self.roster);
        let outcome = if self.only_counts {
            let mut count = Count::default();
            let counted = super::snapshot::encode(parts, &self.state, &mut count);
            Outcome::Size(counted.ok().map(|()| count.0).filter(|it| *it <= self.limit))
        } else {
            Outcome::Bytes(SnapshotBytes::encoded(parts, &self.state, self.limit))
        };
        Encoded { at: self.at.entry.index, outcome }
    }
}

/// The result of [`Frozen::encode`].
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Encoded {
    at: Index,
    outcome: Outcome,
}

/// Each has `None` if the state fits no snapshot.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
enum Outcome {
    Bytes(Option<SnapshotBytes>),
    Size(Option<usize>),
}

impl Encoded {
    /// The last entry that the state had.
    pub(crate) const fn at(&self) -> Index {
        self.at
    }

    /// The snapshot and its bytes. `None` if the state is too large, or was only measured.
    #[must_use]
    pub fn snapshot(&self) -> Option<(Snapshot, &[u8])> {
        let Outcome::Bytes(bytes) = &self.outcome else { return None };
        bytes.as_ref().map(|it| (it.snapshot(), it.bytes()))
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
        let next = match self.encoder {
            Encoder::Due => Encoder::UnderWay,
            Encoder::CountIsDue => Encoder::Counting,
            _ => return None,
        };
        let state = copy(&self.state);
        self.encoder = if state.is_some() { next } else { Encoder::Step };
        Some(Frozen { only_counts: next == Encoder::Counting, ..self.frozen(state?) })
    }

    /// The parts of a snapshot, with this copy of the state.
    pub(crate) fn frozen(&self, state: S) -> Frozen<S> {
        Frozen {
            state,
            at: self.applied,
            configuration: *self.raft.log().configuration_at(self.applied.entry.index),
            sessions: self.sessions.clone(),
            roster: self.roster.clone(),
            limit: self.longest_snapshot(),
            only_counts: false,
        }
    }

    /// Takes a snapshot that is durable, or that the host stores next. Returns it, unless the state was too large or only measured, or a leader's snapshot has overtaken it. Only
    /// events are output.
    pub fn adopt<X: Outbox<Output> + ?Sized>(
        &mut self,
        encoded: Encoded,
        out: &mut X,
    ) -> Option<Snapshot> {
        let is_due = matches!(self.encoder, Encoder::Due | Encoder::CountingAndDue);
        self.encoder = if is_due { Encoder::Due } else { Encoder::Host };
        let Encoded { at, outcome } = encoded;
        let bytes = match outcome {
            _ if at < self.raft.log().start().index => return None,
            Outcome::Size(size) => {
                self.note_count(at, size, out);
                return None;
            }
            _ if self.pending_snapshot.is_some() || at == self.raft.log().start().index => {
                return None;
            }
            Outcome::Bytes(bytes) => bytes,
        };
        self.hold_encoded(at, bytes, out)
    }

    /// As [`take_checkpoint`](Self::take_checkpoint), for a state that the host has encoded.
    pub(crate) fn adopt_checkpoint<X: Outbox<Output> + ?Sized>(
        &mut self,
        encoded: Encoded,
        out: &mut X,
    ) -> Option<Snapshot> {
        let Outcome::Bytes(bytes) = encoded.outcome else { return None };
        let snapshot = self.hold_encoded(encoded.at, bytes, out)?;
        out.push(Output::Store { snapshot });
        Some(snapshot)
    }

    fn hold_encoded<X: Outbox<Output> + ?Sized>(
        &mut self,
        at: Index,
        bytes: Option<SnapshotBytes>,
        out: &mut X,
    ) -> Option<Snapshot> {
        let snapshot = bytes.as_ref().map(SnapshotBytes::snapshot);
        self.note_snapshot(at, snapshot.map(|it| it.size), out);
        self.pending_snapshot = bytes;
        snapshot
    }

    /// Whether the next snapshot is small, as far as the last one and the log show. `founded` is the size of the first state.
    fn expects_small_snapshot(&self, founded: usize) -> bool {
        let last = self.raft.snapshot().map_or(founded as u64, |it| it.size.into());
        self.is_small(self.window.bytes().saturating_add(last))
    }

    /// Whether the host would encode a checkpoint now.
    pub(crate) fn may_leave_checkpoint_to_host(&self) -> bool {
        self.encoder != Encoder::Step && !self.expects_small_snapshot(self.founding_state().len())
    }

    /// Asks the host for the next snapshot, if that is not small. Returns whether the host encodes it.
    pub(super) fn leaves_snapshot_to_host(&mut self) -> bool {
        self.encoder = match self.encoder {
            Encoder::Host if self.expects_small_snapshot(0) => Encoder::Host,
            Encoder::Host | Encoder::CountIsDue => Encoder::Due,
            Encoder::Counting => Encoder::CountingAndDue,
            other => other,
        };
        self.waits_for_host()
    }

    /// Asks the host to measure a state whose snapshots are rare. Returns whether the host does so.
    pub(super) fn leaves_count_to_host(&mut self) -> bool {
        if !self.raft.is_lengthened() {
            return false;
        }
        if self.encoder == Encoder::Host {
            self.encoder = Encoder::CountIsDue;
        }
        self.waits_for_host()
    }

    /// As [`freezing`](Self::freezing).
    #[inline]
    pub(crate) fn leave_snapshots_to_host(&mut self) {
        if self.encoder == Encoder::Step {
            self.encoder = Encoder::Host;
        }
    }

    #[inline]
    pub(crate) const fn waits_for_host(&self) -> bool {
        !matches!(self.encoder, Encoder::Step | Encoder::Host)
    }

    /// Stops waiting for the host, and does what was left to it. Returns the snapshot, if there is one to store.
    pub(crate) fn encode_without_host<X: Outbox<Output> + ?Sized>(
        &mut self,
        out: &mut X,
    ) -> Option<Snapshot> {
        let former = core::mem::replace(&mut self.encoder, Encoder::Step);
        if matches!(former, Encoder::CountIsDue | Encoder::Counting) {
            self.count_in_step(out);
            return None;
        }
        let is_due = self.applied.entry.index > self.raft.log().start().index;
        if is_due && self.may_take_snapshot() { self.write_snapshot(out) } else { None }
    }
}
