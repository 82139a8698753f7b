//! Snapshots of the state at openings. Once members have certified one, the log begins there.

use super::outbox::GroupOutbox;
use super::point::digest_of;
use super::room::Fill;
use super::{Checkpoint, Command, Group, HashFunction, Output, Point};
use crate::event::Event;
use crate::id::{Digest, Index};
use crate::machine::{Machine, Outbox, Refused};
use crate::raft::Snapshot;
use crate::replica::{self, Replica};
use crate::state_machine::StateMachine;
use crate::time::{Instant, Now};
use core::hash::{Hash, Hasher};

/// After so many checkpoints in a row that were not certified, a member reports that the states differ. One or two can also fail because
/// members are behind.
const UNCERTIFIED: u8 = 3;

/// A snapshot that this member has taken at an opening, or fetched.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) struct Taken {
    snapshot: Snapshot,
    /// The digest of the state.
    pub(super) state: Digest,
    is_stored: bool,
}

impl Taken {
    /// Whether the snapshot is of the state at that point.
    pub(super) fn is_at(&self, point: &Point) -> bool {
        self.snapshot.boundary == point.entry
    }
}

/// What the host does for the checkpoints of a large state. On a board this has no size.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Host {
    Idle,
    /// It encodes the state after this entry, and has time until then.
    #[cfg(feature = "alloc")]
    Encodes {
        at: Index,
        until: Instant,
        has_clone: bool,
    },
    /// It has not given the last snapshot back.
    #[cfg(feature = "alloc")]
    HasFailed,
}

/// Adds nothing, so that equal members have equal hashes with and without an allocator.
impl Hash for Host {
    fn hash<H: Hasher>(&self, _: &mut H) {}
}

impl Host {
    pub(super) const fn entry(self) -> Option<Index> {
        match self {
            #[cfg(feature = "alloc")]
            Self::Encodes { at, .. } => Some(at),
            _ => None,
        }
    }

    pub(super) const fn deadline(self) -> Option<Instant> {
        match self {
            #[cfg(feature = "alloc")]
            Self::Encodes { until, .. } => Some(until),
            _ => None,
        }
    }
}

/// The snapshot that waits to be certified, and what decides whether a member takes the next one.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Snapshots {
    taken: Option<Taken>,
    /// The earliest epoch whose state a backup accepts. It only rises.
    wanted_epoch: u32,
    /// The last entry after which the state was found larger than a snapshot may be. The log fills up, and then leaders refuse requests.
    too_large_at: Option<Index>,
    /// How many of this member's snapshots in a row were not certified, up to [`UNCERTIFIED`].
    uncertified: u8,
    pub(super) host: Host,
    /// The host [wants](super::wiring::shorten_log) the log to begin at this entry or later.
    #[cfg(feature = "alloc")]
    pub(super) shortens_to: crate::bounded::Unhashed<Index>,
}

impl Snapshots {
    pub(super) const NONE: Self = Self {
        taken: None,
        wanted_epoch: 0,
        too_large_at: None,
        uncertified: 0,
        host: Host::Idle,
        #[cfg(feature = "alloc")]
        shortens_to: crate::bounded::Unhashed(Index::ZERO),
    };

    /// The entry that the next certified state should have. Once the states differ, further attempts would only use up the room for openings.
    #[cfg_attr(
        not(feature = "alloc"),
        expect(clippy::unused_self, reason = "a board has one group")
    )]
    const fn wanted_entry(&self) -> Index {
        #[cfg(feature = "alloc")]
        if self.uncertified < UNCERTIFIED && !self.is_state_too_large() {
            return self.shortens_to.0;
        }
        Index::ZERO
    }

    /// Holds a snapshot that is on the disk from before a restart, if it is intact.
    pub(super) fn recover(&mut self, snapshot: Option<Snapshot>, state: Digest) {
        self.taken = snapshot.map(|snapshot| Taken { snapshot, state, is_stored: true });
    }

    /// Holds a snapshot that the host must store, in the place of the earlier one.
    pub(super) const fn hold(&mut self, snapshot: Snapshot, state: Digest) {
        self.taken = Some(Taken { snapshot, state, is_stored: false });
        self.host = Host::Idle;
    }

    /// Until when the member waits for a snapshot that its host encodes.
    pub(super) const fn host_deadline(&self) -> Option<Instant> {
        self.host.deadline()
    }

    /// Whether the host encodes the state at this point.
    pub(super) fn is_encoded_at(&self, point: &Point) -> bool {
        self.host.entry() == Some(point.entry.index)
    }

    /// The host has stored this snapshot.
    pub(super) fn confirm(&mut self, snapshot: Snapshot) {
        if let Some(taken) = self.taken.as_mut().filter(|it| it.snapshot == snapshot) {
            taken.is_stored = true;
        }
    }

    const fn release(&mut self) {
        self.taken = None;
        self.uncertified = 0;
    }

    /// The next checkpoint replaces the snapshot. Returns its last entry if too many in a row were not certified.
    fn give_up(&mut self, certified: &Checkpoint) -> Option<Index> {
        let at = self.stored()?.snapshot.boundary.index;
        let has_failed = at > certified.at.entry.index;
        self.uncertified =
            if has_failed { self.uncertified.saturating_add(1).min(UNCERTIFIED) } else { 0 };
        (self.uncertified == UNCERTIFIED).then_some(at)
    }

    /// The snapshot, once it is on the disk.
    pub(super) fn stored(&self) -> Option<Taken> {
        self.taken.filter(|it| it.is_stored)
    }

    pub(super) fn waits_for_disk(&self) -> bool {
        self.taken.is_some_and(|it| !it.is_stored) || self.host_deadline().is_some()
    }

    /// Whether the snapshot is this certified state, on the disk or on its way there.
    pub(super) fn holds(&self, checkpoint: &Checkpoint) -> bool {
        self.taken.is_some_and(|it| it.is_at(&checkpoint.at) && it.state == checkpoint.state)
    }

    pub(super) const fn is_state_too_large(&self) -> bool {
        self.too_large_at.is_some()
    }

    fn want(&mut self, epoch: u32) {
        self.wanted_epoch = self.wanted_epoch.max(epoch);
    }

    /// Whether the state of this epoch is too old for a backup that waits.
    const fn is_too_old(&self, epoch: u32) -> bool {
        epoch < self.wanted_epoch
    }

    /// Whether the state at this point was taken, or found too large.
    fn has_tried(&self, point: &Point) -> bool {
        self.taken.is_some_and(|it| it.is_at(point))
            || self.is_encoded_at(point)
            || self.too_large_at == Some(point.entry.index)
    }

    /// Holds a snapshot of this member's own state.
    pub(super) const fn take(&mut self, snapshot: Snapshot, state: Digest) {
        self.too_large_at = None;
        self.hold(snapshot, state);
    }

    /// The state after this entry fits no snapshot. The replica has dropped the earlier one, so the host may never finish storing that.
    pub(super) fn note_too_large(&mut self, at: Index) {
        self.too_large_at = Some(at);
        self.taken = self.stored();
        self.host = Host::Idle;
    }

    /// Finds out whether a state that was too large has become small enough.
    fn measure_again<S: StateMachine>(&mut self, replica: &Replica<S>) {
        let applied = replica.applied().entry.index;
        if self.too_large_at.is_some_and(|at| at != applied) {
            self.too_large_at = (!replica.fits_snapshot()).then_some(applied);
        }
    }
}

impl<S: StateMachine<Command: Command>, H: HashFunction> Group<S, H> {
    /// The newest certified state.
    #[must_use]
    pub const fn checkpoint(&self) -> &Checkpoint {
        self.decided.checkpoint()
    }

    pub(super) fn want_state(&mut self, epoch: u32) {
        self.snapshots.measure_again(&self.replica);
        self.snapshots.want(epoch.min(self.opening().epoch.saturating_add(1)));
    }

    /// Whether a backup waits for a state that can be certified.
    pub(super) fn is_state_wanted(&self) -> bool {
        self.snapshots.is_too_old(self.checkpoint().at.entry.term.epoch())
            && !self.snapshots.is_state_too_large()
    }

    /// Whether the host waits for a shorter log. A member that catches up goes first, and a liar may have sent the entry that is meant.
    pub(super) fn is_shortening(&self) -> bool {
        let wanted = self.snapshots.wanted_entry();
        self.checkpoint().at.entry.index < wanted
            && wanted <= self.replica.raft().log().last().index
            && self.serving.lagging(self.schedule.now()).is_none()
    }

    /// Whether the next opening should be a checkpoint.
    pub(super) fn needs_checkpoint(&self) -> bool {
        let opening = self.opening();
        let is_on_its_way = opening.is_checkpoint && !self.snapshots.is_too_old(opening.epoch);
        let shortens =
            opening.is_checkpoint && opening.end.entry.index >= self.snapshots.wanted_entry();
        (self.has_reached(Fill::Long) && !self.expects_compaction())
            || (self.is_shortening() && !shortens)
            || (self.is_state_wanted() && !is_on_its_way)
    }

    /// Takes a snapshot of the state at an opening that is a checkpoint.
    #[cfg_attr(
        not(feature = "alloc"),
        expect(unused_variables, reason = "a board waits for no host")
    )]
    pub(super) fn take_checkpoint<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        out: &mut GroupOutbox<'_, Self, X>,
    ) {
        #[cfg(feature = "alloc")]
        self.watch_host(now);
        if self.lacks_checkpoint() {
            // A state that is too large leaves the earlier snapshot in its place.
            if !self.snapshots.is_state_too_large()
                && let Some(at) = self.snapshots.give_up(self.decided.checkpoint())
            {
                out.event(Event::StatesDiffer { at });
            }
            #[cfg(feature = "alloc")]
            if self.leaves_checkpoint_to_host(now) {
                return;
            }
            match self.replica.take_checkpoint(out) {
                Some(it) => self.snapshots.take(it, digest_of::<H>(self.replica.bytes_of(&it))),
                None => self.snapshots.note_too_large(self.replica.applied().entry.index),
            }
        } else if self.snapshots.is_state_too_large()
            && (!self.replica.overflows()
                || self.uses_log(Fill::Full)
                || self.replica.has_no_bytes_left())
        {
            // Normal commands may have made the state smaller before the log was full.
            self.snapshots.measure_again(&self.replica);
        }
    }

    /// Whether the snapshot of a large state is on its way to the disk, which takes many election timeouts.
    pub(super) fn is_storing_large_state(&self) -> bool {
        #[cfg(feature = "alloc")]
        let is_large = |it: Taken| !self.replica.is_small(it.snapshot.size.into());
        #[cfg(not(feature = "alloc"))]
        let is_large = |_| false;
        self.snapshots.taken.filter(|it| !it.is_stored).is_some_and(is_large)
            || self.snapshots.host_deadline().is_some()
    }

    pub(super) fn lacks_checkpoint(&self) -> bool {
        let end = self.opening().end;
        self.opening().is_checkpoint
            && self.certified.ends_at(&end)
            && self.replica.applied().entry == end.entry
            && !self.snapshots.has_tried(&end)
    }

    /// Lets the log begin at a state that is certified and durable (C10).
    pub(super) fn compact<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        out: &mut GroupOutbox<'_, Self, X>,
    ) -> Result<(), Refused> {
        let newest = *self.checkpoint();
        let Some(taken) = self.snapshots.stored().filter(|it| it.is_at(&newest.at)) else {
            return Ok(());
        };
        self.snapshots.release();
        if taken.state != newest.state {
            out.event(Event::StatesDiffer { at: newest.at.entry.index });
            self.certified.forget();
            self.fetch_state(now, out);
            return Ok(());
        }
        if let Some(member) = self.serving.lagging(now.mono)
            && self.has_reached(Fill::Long)
        {
            out.event(Event::TooSlow { member });
        }
        self.make_room(out);
        self.replica.step(now, replica::Input::Stored(taken.snapshot), out)?;
        let start = self.replica.raft().log().start().index;
        if self.certified.end().is_none_or(|it| it.entry.index < start) {
            // The state came from another member.
            self.certified.set_end(self.log_start());
            self.fetcher.stop();
            return self.install(now, out);
        }
        Ok(())
    }
}
