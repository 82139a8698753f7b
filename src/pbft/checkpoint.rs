//! Checkpoints: one that a quorum has signed becomes stable and advances the watermarks (section
//! 4.3 of the paper).
//!
//! A member stores only the newest checkpoint of each member. That is enough: the window holds two
//! checkpoint intervals, so the correct members reach the same newest checkpoint before the window
//! is full.

use super::message::{Checkpoint, Message, Stable, is_quorum};
use super::{Evidence, Output, Pbft, Write};
use crate::event::{Event, Ignored};
use crate::id::{Index, Members, Slot};
use crate::machine::Outbox;

impl Pbft {
    /// Records this member's own checkpoint: its state is durable up to there.
    pub(super) fn on_own_checkpoint(&mut self, checkpoint: Checkpoint) {
        self.has_state_at(checkpoint.index);
        if checkpoint.index > self.window.low() {
            self.store_checkpoint(self.config.me, checkpoint);
            // The state was executed, so everything up to there is committed; this member may have
            // learned that before a restart.
            self.committed = self.committed.max(checkpoint.index);
        }
    }

    /// Records that the host has the state of a position, its own or one that it has fetched.
    pub(crate) fn has_state_at(&mut self, index: Index) {
        self.stored = self.stored.max(index);
    }

    /// Handles another member's checkpoint.
    pub(super) fn on_checkpoint<X: Outbox<Output> + ?Sized>(
        &mut self,
        from: Slot,
        second: Checkpoint,
        out: &mut X,
    ) -> Result<(), Ignored> {
        if second.index <= self.window.low() {
            return Err(Ignored::Stale);
        }
        let known = self.checkpoint_of(from);
        if let Some(first) = known.filter(|it| it.index == second.index && *it != second) {
            self.accuse(Evidence::Checkpoints { by: from, first, second }, out);
            return Err(Ignored::Impossible);
        }
        self.store_checkpoint(from, second);
        Ok(())
    }

    fn checkpoint_of(&self, slot: Slot) -> Option<Checkpoint> {
        self.checkpoints.iter().find(|it| it.0 == slot).map(|it| it.1)
    }

    fn store_checkpoint(&mut self, from: Slot, checkpoint: Checkpoint) {
        match self.checkpoints.iter_mut().find(|it| it.0 == from) {
            Some(known) if known.1.index < checkpoint.index => known.1 = checkpoint,
            Some(_) => {}
            // There is room for one checkpoint of each member.
            None => drop(self.checkpoints.push((from, checkpoint))),
        }
    }

    /// Handles a stable checkpoint from any sender. It takes effect when this member has committed
    /// everything up to there. Otherwise it does with a status, unless the rest [may be late](Self::may_be_late).
    pub(super) fn on_stable(&mut self, stable: Stable) {
        let is_sound = stable.is_sound(self.config.members, &self.config.floor);
        let index = stable.checkpoint.index;
        let known = self.stable_ahead.map_or(self.window.low(), |it| it.checkpoint.index);
        if is_sound && index > known {
            self.stable_ahead = Some(stable);
        }
    }

    /// Checks whether a checkpoint has become stable, and whether this member's state differs from
    /// that of the others. If this member has not reached the stable checkpoint yet, it waits: the
    /// messages that it lacks may still arrive. Those beyond its window it has dropped, so it does not wait for them.
    pub(super) fn count_checkpoints<X: Outbox<Output> + ?Sized>(&mut self, out: &mut X) {
        let signers_of = |all: &[(Slot, Checkpoint)], it: Checkpoint| -> Members {
            all.iter().filter(|other| other.1 == it).map(|other| other.0).collect()
        };
        let mut at = 0;
        while let Some((_, checkpoint)) = self.checkpoints.get(at).copied() {
            let signers = signers_of(&self.checkpoints, checkpoint);
            if is_quorum(signers, self.config.members) {
                self.on_stable(Stable { checkpoint, signers });
            }
            if signers.len() >= self.config.weak_quorum() {
                self.check_divergence(checkpoint, out);
            }
            at = at.saturating_add(1);
        }
        let is_awaited = |index| self.reached() < index && index <= self.window.high();
        if let Some(stable) = self.stable_ahead.filter(|it| !is_awaited(it.checkpoint.index)) {
            self.adopt_stable(stable, out);
        }
    }

    /// Whether the host fetches the state of the stable checkpoint, or of an earlier one.
    pub(super) fn is_fetching(&self) -> bool {
        self.stored < self.window.low()
    }

    /// Up to where this member has what it needs. One that fetches a state keeps each committed payload, and has those that it has voted for.
    fn reached(&self) -> Index {
        if self.is_fetching() { self.committed.min(self.voted) } else { self.committed }
    }

    /// Whether a member that fetches a state still waits for the positions up to a stable checkpoint.
    ///
    /// Their messages wait in the same queues as the parts of the state, for longer than between two statuses. If the member skipped one
    /// position, it could not continue from that state, and its transfer would begin anew. It gives up when it lacks more than one
    /// interval, or when nothing has changed for a timeout.
    pub(super) fn may_be_late(&self, checkpoint: Index) -> bool {
        self.is_fetching()
            && checkpoint.above(self.reached()) <= self.config.interval.into()
            && self.now.since(self.advanced_at) < self.config.timeout
    }

    /// Reports that this member's state is wrong, if it differs from one that at least one correct
    /// member has signed.
    fn check_divergence<X: Outbox<Output> + ?Sized>(&mut self, theirs: Checkpoint, out: &mut X) {
        let mine = self.checkpoint_of(self.config.me);
        let differs = |mine: &Checkpoint| mine.index == theirs.index && *mine != theirs;
        if let Some(mine) = mine.filter(differs).filter(|it| it.index > self.announced.diverged) {
            self.announced.diverged = mine.index;
            // The host must fetch the right state.
            self.stored = self.config.floor.index;
            out.push(Output::Diverged { mine, theirs });
        }
    }

    /// Makes a checkpoint the stable one and advances the watermarks. If this member lacks commits
    /// below it, the host must fetch the state.
    pub(super) fn adopt_stable<X: Outbox<Output> + ?Sized>(&mut self, stable: Stable, out: &mut X) {
        self.check_divergence(stable.checkpoint, out);
        if self.committed < stable.checkpoint.index {
            out.push(Output::Fetch(stable));
        }
        self.advance_watermarks(stable);
        self.end_turn_at_checkpoint();
        self.write(Write::Stable(stable), out);
        out.push(Output::Stable(stable));
    }

    /// Discards everything up to a stable checkpoint.
    pub(super) fn advance_watermarks(&mut self, stable: Stable) {
        let low = stable.checkpoint.index;
        self.stable = stable;
        self.window.advance_watermarks(low);
        let positions = [
            &mut self.proposed,
            &mut self.voted,
            &mut self.prepared,
            &mut self.committed,
            &mut self.announced.voted,
            &mut self.announced.prepared,
            &mut self.announced.payload_requested,
            &mut self.opened,
        ];
        positions.into_iter().for_each(|position| *position = (*position).max(low));
        self.stamped = self.stamped.max(stable.checkpoint.stamp);
        self.stable_ahead = self.stable_ahead.filter(|it| it.checkpoint.index > low);
        let mut at = 0;
        while let Some((_, checkpoint)) = self.checkpoints.get(at) {
            if checkpoint.index <= low {
                self.checkpoints.remove(at);
            } else {
                at = at.saturating_add(1);
            }
        }
    }

    /// Sends this member's own checkpoint to the others.
    pub(super) fn send_checkpoint<X: Outbox<Output> + ?Sized>(&mut self, out: &mut X) {
        let mine = self.checkpoint_of(self.config.me);
        if let Some(mine) = mine.filter(|it| it.index > self.announced.checkpoint) {
            self.announced.checkpoint = mine.index;
            out.push(Output::Send { to: self.others(), message: Message::Checkpoint(mine) });
        }
    }

    /// Reports a faulty member to the host, at most once for each member.
    pub(super) fn accuse<X: Outbox<Output> + ?Sized>(&mut self, evidence: Evidence, out: &mut X) {
        let by = evidence.by();
        if !self.announced.accused.contains(by) {
            self.announced.accused = self.announced.accused.with(by);
            out.event(Event::Equivocated { by });
            out.push(Output::Accuse(evidence));
        }
    }
}
