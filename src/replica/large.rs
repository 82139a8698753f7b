//! Large states in memory: a snapshot that is encoded outside of the step, and a state that has outgrown its limit.
//!
//! Boards have none of this.

use super::{Output, Replica, Sessions, SnapshotBytes};
use crate::event::Event;
use crate::id::Index;
use crate::limits::SNAPSHOT_RESERVE;
use crate::machine::Outbox;
use crate::membership::Roster;
use crate::raft::{Configuration, Snapshot};
use crate::state_machine::{Position, StateMachine};
use crate::time::Instant;
use alloc::boxed::Box;
use core::hash::{Hash, Hasher};

/// A snapshot is encoded in the step if the last one and the log have fewer bytes than this together.
const SMALL: u64 = 1 << 20;
/// How many election timeouts pass before a state that was too large is encoded again.
const PAUSE: u64 = 20;

/// Who encodes the next snapshot.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
enum Encoder {
    #[default]
    Step,
    /// The host does, and none is due.
    Host,
    Due,
    UnderWay,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
struct Facts {
    encoder: Encoder,
    has_reserve: bool,
    /// Whether the last encoding has given no snapshot.
    has_failed: bool,
    /// The entry after which the state was too large, and from when on it may be encoded again.
    too_large: Option<(Index, Instant)>,
}

/// Most replicas have the default, which takes no memory on the heap.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Large(Option<Box<Facts>>);

/// Adds nothing, so that equal replicas have equal hashes with and without an allocator.
impl Hash for Large {
    fn hash<H: Hasher>(&self, _: &mut H) {}
}

impl Large {
    pub(super) const fn new() -> Self {
        Self(None)
    }

    fn get(&self) -> Facts {
        self.0.as_deref().copied().unwrap_or_default()
    }

    fn set(&mut self, facts: Facts) {
        self.0 = (facts != Facts::default()).then(|| Box::new(facts));
    }

    fn set_encoder(&mut self, encoder: Encoder) {
        self.set(Facts { encoder, ..self.get() });
    }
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
        self.large.set_encoder(Encoder::Host);
        self
    }

    /// The same replica, which goes on compacting its log while its state is [too large](Self::is_too_large). Its snapshots may have
    /// [`SNAPSHOT_RESERVE`] times the limit, so the group still has room for the commands that shrink the state. Call this after
    /// recovery, for all members of a group. Where members may lie it has no effect.
    #[must_use]
    pub fn with_reserve(mut self) -> Self {
        let (facts, limit) = (self.large.get(), self.state_limit());
        if !self.raft.has_liars() {
            self.raft.allow_snapshots_of(limit.saturating_mul(SNAPSHOT_RESERVE));
            let stored = self.raft.snapshot().filter(|it| it.size as usize > limit);
            let too_large = stored.map(|it| (it.boundary.index, Instant::ORIGIN));
            self.large.set(Facts { has_reserve: true, too_large, ..facts });
        }
        self
    }

    /// The bytes above which the state is [too large](Self::is_too_large).
    #[must_use]
    pub fn state_limit(&self) -> usize {
        let most = self.raft.config().limits.snapshot;
        if self.large.get().has_reserve { most / SNAPSHOT_RESERVE } else { most }
    }

    /// The parts of a snapshot, if one is due. `copy` should take little time, for example because the copy shares its memory with the
    /// state. If it returns `None`, the replica encodes its snapshots itself from now on.
    #[inline]
    pub fn freeze(&mut self, copy: impl FnOnce(&S) -> Option<S>) -> Option<Frozen<S>> {
        self.large.0.as_ref().filter(|it| it.encoder == Encoder::Due)?;
        let state = copy(&self.state);
        self.large.set_encoder(if state.is_some() { Encoder::UnderWay } else { Encoder::Step });
        Some(Frozen {
            state: state?,
            at: self.applied,
            configuration: *self.raft.log().configuration_at(self.applied.entry.index),
            sessions: self.sessions.clone(),
            roster: self.roster.clone(),
            limit: self.raft.config().limits.snapshot,
        })
    }

    /// Takes a snapshot that is durable, or that the host stores next. Returns it, unless the state was too large or a leader's snapshot has overtaken it. Only
    /// events are output.
    pub fn adopt<X: Outbox<Output> + ?Sized>(
        &mut self,
        encoded: Encoded,
        out: &mut X,
    ) -> Option<Snapshot> {
        self.large.set_encoder(Encoder::Host);
        let Encoded(at, bytes) = encoded;
        if self.pending_snapshot.is_some() || at <= self.raft.log().start().index {
            return None;
        }
        let snapshot = bytes.as_ref().map(SnapshotBytes::snapshot);
        self.note_size_at(at, snapshot.map(|it| it.size), out);
        self.pending_snapshot = bytes;
        snapshot
    }

    /// Whether the state was larger than [its limit](crate::limits::Limits::snapshot) when it was last encoded. The host of a leader
    /// should then take only commands that make the state smaller. Without a [reserve](Self::with_reserve) the log fills up meanwhile.
    #[must_use]
    #[inline]
    pub fn is_too_large(&self) -> bool {
        self.large.0.as_ref().is_some_and(|it| it.too_large.is_some())
    }

    /// Only a new snapshot shows that a state has shrunk. It waits while a follower receives the former one, whose transfer it would end.
    #[cold]
    pub(super) fn measure_again<X: Outbox<Output> + ?Sized>(&mut self, out: &mut X) {
        match self.next_measure().filter(|_| self.may_take_snapshot()) {
            Some(at) if self.now < at => {
                self.due_at = Some(self.due_at.map_or(at, |it| it.min(at)));
            }
            Some(_) if !self.raft.is_sending() => self.begin_snapshot(out),
            _ => {}
        }
    }

    /// When a state that was too large may be encoded again, if it has changed since.
    fn next_measure(&self) -> Option<Instant> {
        self.large.get().too_large.filter(|it| it.0 != self.applied.entry.index).map(|it| it.1)
    }

    /// Writes a snapshot, or asks the host for one.
    pub(super) fn begin_snapshot<X: Outbox<Output> + ?Sized>(&mut self, out: &mut X) {
        let Facts { encoder, has_failed, .. } = self.large.get();
        if has_failed && self.next_measure().is_none_or(|at| self.now < at) {
            return;
        }
        let last = self.raft.snapshot().map_or(0, |it| it.size);
        match encoder {
            Encoder::Due | Encoder::UnderWay => {}
            Encoder::Host if self.window.bytes().saturating_add(last.into()) >= SMALL => {
                self.large.set_encoder(Encoder::Due);
            }
            Encoder::Step | Encoder::Host => drop(self.write_snapshot(out)),
        }
    }

    /// Takes the size of the present state. `None` if it is too large.
    pub(super) fn note_size<X: Outbox<Output> + ?Sized>(&mut self, size: Option<u32>, out: &mut X) {
        self.note_size_at(self.applied.entry.index, size, out);
    }

    fn note_size_at<X: Outbox<Output> + ?Sized>(
        &mut self,
        at: Index,
        size: Option<u32>,
        out: &mut X,
    ) {
        let config = self.raft.config();
        let limit = u32::try_from(self.state_limit()).unwrap_or(u32::MAX);
        let (has_failed, size) = (size.is_none(), size.filter(|it| *it <= limit));
        match (size, self.is_too_large()) {
            (None, false) => out.event(Event::StateTooLarge { limit }),
            (Some(_), true) => out.event(Event::StateFits),
            _ => {}
        }
        if let Some(bytes) = size.filter(|it| *it >= (limit / 5).saturating_mul(4)) {
            out.event(Event::StateLarge { bytes, limit });
        }
        let retry_at = self.now.after(config.election_timeout.times(PAUSE));
        let too_large = size.is_none().then_some((at, retry_at));
        self.large.set(Facts { has_failed, too_large, ..self.large.get() });
    }
}
