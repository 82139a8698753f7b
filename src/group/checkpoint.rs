//! Snapshots of the state at openings. Once members have certified one, the log begins there.

use super::outbox::GroupOutbox;
use super::point::digest_of;
use super::{Checkpoint, Command, Group, HashFunction, Output, Point};
use crate::id::Digest;
use crate::machine::{Machine, Outbox, Refused};
use crate::raft::Snapshot;
use crate::replica;
use crate::state_machine::StateMachine;
use crate::time::Now;

/// A snapshot that this member has taken at an opening, or fetched.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) struct Taken {
    pub(super) snapshot: Snapshot,
    /// The digest of the state.
    pub(super) state: Digest,
    pub(super) is_stored: bool,
}

impl Taken {
    /// Whether the snapshot is of the state at that point.
    pub(super) fn is_at(&self, point: &Point) -> bool {
        self.snapshot.boundary == point.entry
    }
}

impl<S: StateMachine<Command: Command>, H: HashFunction> Group<S, H> {
    /// The newest certified state.
    #[must_use]
    pub const fn checkpoint(&self) -> &Checkpoint {
        &self.checkpoints[0]
    }

    pub(super) fn want_state(&mut self, epoch: u32) {
        self.measure_state_again();
        self.wanted_epoch = self.wanted_epoch.max(epoch.min(self.opening.epoch.saturating_add(1)));
    }

    /// Whether a backup waits for a state that can be certified.
    pub(super) fn is_state_wanted(&self) -> bool {
        self.checkpoint().at.entry.term.epoch() < self.wanted_epoch && self.too_large_at.is_none()
    }

    /// Whether the next opening should be a checkpoint.
    pub(super) fn needs_checkpoint(&self) -> bool {
        let is_on_its_way = self.opening.is_checkpoint && self.opening.epoch >= self.wanted_epoch;
        self.uses_log(4) || self.replica.is_heavy(2) || (self.is_state_wanted() && !is_on_its_way)
    }

    /// Takes a snapshot of the state at an opening that is a checkpoint.
    pub(super) fn take_checkpoint<X: Outbox<Output> + ?Sized>(
        &mut self,
        out: &mut GroupOutbox<'_, X>,
    ) {
        if !self.lacks_checkpoint() {
            // Normal commands may have made the state smaller before the log was full.
            if self.too_large_at.is_some() && (self.uses_log(1) || self.replica.has_no_bytes_left())
            {
                self.measure_state_again();
            }
            return;
        }
        let snapshot = self.replica.take_checkpoint(out);
        self.too_large_at = snapshot.is_none().then_some(self.replica.applied().entry.index);
        if let Some(snapshot) = snapshot {
            let state = digest_of::<H>(self.replica.bytes_of(&snapshot));
            self.taken = Some(Taken { snapshot, state, is_stored: false });
        }
    }

    /// Finds out whether a state that was too large has become small enough.
    fn measure_state_again(&mut self) {
        let applied = self.replica.applied().entry.index;
        if self.too_large_at.is_some_and(|at| at != applied) {
            self.too_large_at = (!self.replica.fits_snapshot()).then_some(applied);
        }
    }

    pub(super) fn lacks_checkpoint(&self) -> bool {
        let end = self.opening.end;
        self.opening.is_checkpoint
            && self.certified == Some(end)
            && self.replica.applied().entry == end.entry
            && !self.taken.is_some_and(|it| it.is_at(&end))
            && self.too_large_at != Some(end.entry.index)
    }

    /// Lets the log begin at a state that is certified and durable (C10).
    pub(super) fn compact<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        out: &mut GroupOutbox<'_, X>,
    ) -> Result<(), Refused> {
        let newest = self.checkpoints[0];
        let Some(taken) = self.taken.filter(|it| it.is_stored && it.is_at(&newest.at)) else {
            return Ok(());
        };
        if taken.state != newest.state {
            (self.taken, self.certified, self.hashed) = (None, None, None);
            self.fetch_state(now, out);
            return Ok(());
        }
        self.taken = None;
        self.replica.step(now, replica::Input::Stored(taken.snapshot), out)?;
        let start = self.replica.raft().log().start().index;
        if self.certified.is_none_or(|it| it.entry.index < start) {
            // The state came from another member.
            (self.certified, self.fetching) = (self.log_start(), None);
            return self.install(now, out);
        }
        Ok(())
    }
}
