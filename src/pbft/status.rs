//! Retransmission: members send each other their status, and a member that has got further
//! retransmits what the sender lacks. `copies` has that answer.
//!
//! **An idle group is silent.** After each change a member sends its status once. It then repeats
//! it only to the members that have not answered with an equal one. If it lacks something itself,
//! it repeats its status to all.
//!
//! **Statuses become rarer** until something changes: see `pace`. So a member that is unreachable costs one message a minute, and when it
//! returns, it learns within a minute, or with the first request, that it is behind.
//!
//! **Only the status is repeated unasked.** Votes, payloads and the messages of a view change go to a member whose status shows that it lacks them.
//!
//! **Votes are retransmitted only to a member whose status shows no progress,** and then until it lacks less than one burst. Under load, the votes
//! that a member lacks are usually queued, and copies would add to the load.
//!
//! **A repeated status is a question**: its sender lacks this member's status, or what this member
//! would retransmit. So it is answered even by a member that is silent. An answer gets no answer,
//! since a member answers each other member with its status at most once in each timeout.

use super::copies::{BURST, Way};
use super::message::{Message, Phase, Status, Vote};
use super::pace::Need;
use super::{Output, Pbft, window};
use crate::event::Ignored;
use crate::id::{Index, Members, Slot};
use crate::machine::Outbox;
use crate::time::Instant;

/// The last status of another member, and how it was answered.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Heard {
    pub(super) from: Slot,
    pub(super) status: Status,
    pub(super) way: Way,
    /// When it was last sent this member's status as an answer.
    told: Option<Instant>,
    /// The last position for which this member had sent a vote when the status arrived.
    pub(super) voted: Index,
    /// Whether votes are retransmitted to it, and whether checkpoints are.
    pub(super) needs_votes: bool,
    pub(super) needs_checkpoints: bool,
}

/// What this member has, and what it waits for. After each change it sends its status to all.
#[derive(PartialEq, Eq)]
pub(super) struct Progress {
    status: Status,
    is_urgent: bool,
    lacks_something: bool,
    stage: Stage,
    voted: Index,
}

/// How far this member has got with the first position that it has not both prepared and committed.
#[derive(PartialEq, Eq)]
struct Stage {
    after: Index,
    has_voted: bool,
    has_prepared: bool,
}

impl Pbft {
    /// Sends this member's status.
    pub(super) fn retransmit<X: Outbox<Output> + ?Sized>(&mut self, out: &mut X) {
        if let Some(stable) = self.stable_ahead.filter(|it| !self.may_be_late(it.checkpoint.index))
        {
            // The commits up to there have not arrived, and the others may have discarded them.
            self.adopt_stable(stable, out);
        }
        // Request the missing payload again.
        self.announced.payload_requested = self.window.low();
        let to = self.status_receivers();
        if !to.is_empty() {
            out.push(Output::Send { to, message: Message::Status(self.status()) });
        }
        let need = match to {
            _ if self.is_urgent() => Need::Urgent,
            Members::NONE => Need::Nobody,
            _ => Need::Member,
        };
        self.pace.sent(self.now, need, &self.config);
    }

    /// The members that the next status is for: all after a change, or while this member lacks
    /// something; otherwise those whose last status differs from its own.
    fn status_receivers(&self) -> Members {
        if self.pace.repeats() == 0 || self.lacks_something() {
            return self.others();
        }
        let mine = self.status();
        let equal = self.heard.iter().filter(|it| it.status == mine).map(|it| it.from).collect();
        self.others().minus(equal)
    }

    /// Whether a client's request waits, or the host fetches the state of the stable checkpoint.
    fn is_urgent(&self) -> bool {
        !self.requests.is_empty() || self.is_fetching()
    }

    /// Whether this member waits for a message of another one.
    #[cfg_attr(feature = "alloc", inline(always))]
    fn lacks_something(&self) -> bool {
        let is_proposed = |it: &window::Instance| it.proposal.is_some();
        !self.is_active()
            || self.is_urgent()
            || self.committed < self.voted.max(self.proposed)
            || self.prepared < self.committed
            || self.window.at(self.voted.next()).is_some_and(is_proposed)
            || self.stable_ahead.is_some()
            || self.checkpoints.iter().any(|it| it.0 == self.config.me)
    }

    #[cfg_attr(feature = "alloc", inline(always))]
    pub(super) fn progress(&self) -> Progress {
        let after = self.committed.min(self.prepared);
        Progress {
            status: self.status(),
            is_urgent: self.is_urgent(),
            lacks_something: self.lacks_something(),
            voted: self.announced.voted,
            stage: Stage {
                after,
                has_voted: self.announced.voted > after,
                has_prepared: self.prepared > after,
            },
        }
    }

    /// Sets the time of the next status by what a step has changed.
    #[cfg_attr(feature = "alloc", inline(always))]
    pub(super) fn plan_status(&mut self, before: &Progress) {
        let after = self.progress();
        if after == *before {
            return;
        }
        self.advanced_at = self.now;
        let view_of = |it: &Progress| (it.status.view, it.status.is_active);
        if view_of(&after) != view_of(before) {
            self.pace.forget_estimate(&self.config);
            // The first copy of the view-change or new-view message is under way.
            self.heard.iter_mut().for_each(|it| it.way.retry.begin(self.now));
            self.pace.hasten(self.now, &self.config);
        } else if after.stage != before.stage {
            self.pace.postpone(self.now, before.stage.has_voted, &self.config);
        } else {
            self.pace.hasten(self.now, &self.config);
        }
    }

    /// Whether this is the last status that a member has sent. Its signature then needs no check: anybody could replay the first copy.
    pub(crate) fn has_heard(&self, from: Slot, message: &Message) -> bool {
        self.heard.iter().any(|it| it.from == from && Message::Status(it.status) == *message)
    }

    #[cfg_attr(feature = "alloc", inline(always))]
    fn status(&self) -> Status {
        let here = self.view_changes.iter().filter(|it| it.1.view == self.view).map(|it| it.0);
        let changes = if self.is_active() { self.begun_by } else { here.collect() };
        Status {
            view: self.view,
            is_active: self.is_active(),
            changes,
            stable: self.window.low(),
            committed: self.committed,
            prepared: self.prepared,
        }
    }

    /// Answers a status with what its sender lacks, and a repeated one with this member's status.
    pub(super) fn on_status<X: Outbox<Output> + ?Sized>(
        &mut self,
        from: Slot,
        status: Status,
        out: &mut X,
    ) -> Result<(), Ignored> {
        let is_first = self.heard.iter().all(|it| it.from != from);
        let is_repeated = self.note_status(from, status);
        if !is_repeated && status != self.status() {
            self.pace.hasten(self.now, &self.config);
        }
        self.answer_status(from, is_first, &mut |it| out.push(it))?;
        if is_repeated && self.may_tell(from) {
            let message = Message::Status(self.status());
            out.push(Output::Send { to: Members::only(from), message });
        }
        Ok(())
    }

    /// Stores a member's status, and returns whether it is the same as its last one.
    fn note_status(&mut self, from: Slot, status: Status) -> bool {
        let mine = self.status();
        if let Some(known) = self.heard.iter_mut().find(|it| it.from == from) {
            let before = core::mem::replace(&mut known.status, status);
            let reached = |it: &Status| it.committed.min(it.prepared);
            // A missing vote counts as lost if this member had sent it before the peer's previous status arrived.
            // It also does if this member has made no progress for a whole interval.
            let is_late = reached(&status) < known.voted || self.pace.repeats() > 1;
            let has_advanced = reached(&status) > reached(&before);
            let catches_up =
                known.needs_votes && known.voted.above(reached(&before)) > BURST as u64;
            // A member that must skip to the stable checkpoint, or has just done so, has missed the votes after it too.
            let must_skip = mine.stable.above(status.stable) >= self.config.slots.into();
            let has_skipped = has_advanced && status.committed == status.stable;
            known.needs_votes =
                must_skip || has_skipped || (is_late && (catches_up || !has_advanced));
            if (has_advanced && (catches_up || reached(&status) >= known.voted)) || status == mine {
                known.way.retry.end_back_off();
            }
            known.voted = self.announced.voted;
            known.needs_checkpoints = status.stable <= before.stable;
            return before == status;
        }
        // There is room for one status of each member.
        let _ = self.heard.push(Heard {
            from,
            status,
            way: Way::new(&self.config),
            told: None,
            voted: self.announced.voted,
            needs_votes: true,
            needs_checkpoints: true,
        });
        false
    }

    /// Whether it is time to answer a member with this member's status again.
    fn may_tell(&mut self, from: Slot) -> bool {
        let is_due =
            |it: &Heard| it.told.is_none_or(|at| self.now >= at.after(self.config.timeout));
        let known = self.heard.iter_mut().find(|it| it.from == from && is_due(it));
        known.map(|it| it.told = Some(self.now)).is_some()
    }

    /// Whether a message could change anything. Ask this before verifying its signature, which is
    /// by far the most expensive step. Votes are not wanted if a quorum has sent the same, or if
    /// they belong to another view or lie outside the window.
    #[must_use]
    pub fn wants(&self, from: Slot, message: &Message) -> bool {
        if self.stopped.is_some() || !self.others().contains(from) {
            return false;
        }
        let Message::Vote(Vote { phase, view, index, value }) = *message else {
            return match message {
                Message::Checkpoint(it) => it.index > self.window.low(),
                Message::Vote(_) | Message::Status(_) => true,
            };
        };
        let is_unexpected_null = value.is_null() && index > self.opened;
        if view != self.view
            || !self.is_active()
            || index <= self.window.low()
            || is_unexpected_null
        {
            return false;
        }
        let Some(instance) = self.window.at(index) else { return index <= self.window.high() };
        let me = self.config.me;
        let first = instance.votes.first(phase, from, instance.proposal);
        if let Some(first) = first {
            // A contradicting vote is wanted once for each member, as evidence. Two proposals of
            // the primary are always wanted, since they end the view.
            let is_proposed = phase == Phase::Prepare && from == self.primary();
            let ends_view = is_proposed && index > self.opened;
            return first != value && (ends_view || !self.announced.accused.contains(from));
        }
        if phase == Phase::Prepare && from == self.primary() && instance.proposal.is_none() {
            return true; // Without the proposal this member cannot vote, however many others have.
        }
        // Count this member's own vote, even if it is not sent yet. The exception is a `Commit`
        // vote after a position at which another value is committed than was proposed: this member
        // never prepares that position in this view, nor any later one.
        let has_conflict =
            |it: &window::Instance| it.committed.is_some_and(|of| it.proposal != Some(of));
        let counts_own_vote = match phase {
            Phase::Prepare => index <= self.voted,
            Phase::Commit => {
                let is_stuck = self.window.at(self.prepared.next()).is_some_and(has_conflict);
                index <= self.voted && instance.proposal == Some(value) && !is_stuck
            }
        };
        let is_settled = match phase {
            Phase::Prepare => index <= self.prepared,
            Phase::Commit => index <= self.committed,
        };
        let voters = instance.votes.for_value(phase, value, instance.proposal).without(me);
        !is_settled
            && voters.len().saturating_add(usize::from(counts_own_vote)) < self.config.quorum()
    }

    /// The last position up to which everything is committed in the group, as far as this member
    /// knows from itself and from `f + 1` others, of which one is correct.
    #[must_use]
    pub fn known_committed(&self) -> Index {
        let others = || self.heard.iter().map(|it| it.status.committed);
        let enough = self.config.weak_quorum();
        let is_supported = |it: &Index| others().filter(|other| other >= it).count() >= enough;
        others().filter(is_supported).max().map_or(self.committed, |it| it.max(self.committed))
    }

    /// The number of other members' messages that this member stores, whatever they send: never
    /// more than [`Config::most_held`](super::Config::most_held).
    #[must_use]
    pub fn held(&self) -> usize {
        let votes = self.window.iter_from(self.window.low()).map(|it| it.1.votes.count()).sum();
        let claims: usize = self.view_changes.iter().map(|it| it.1.claims.len()).sum();
        let lists = [self.view_changes.len(), self.checkpoints.len(), self.heard.len()];
        lists.into_iter().fold(claims.saturating_add(votes), usize::saturating_add)
    }

    /// The state without times, for state-space exploration. Two members with equal results take
    /// equal steps, as long as each receives a tick when its deadline passes and not before.
    #[must_use]
    pub fn without_time(mut self) -> Self {
        (self.now, self.wall, self.failed_views) = (Instant::ORIGIN, None, 0);
        self.requests.restart_timers(Instant::ORIGIN);
        self.new_view_due = self.new_view_due.map(|_| Instant::ORIGIN);
        self.turn_ends = self.turn_ends.map(|_| Instant::ORIGIN);
        if self.pace.due().is_some() {
            self.pace.start(Instant::ORIGIN, &self.config);
        }
        self.advanced_at = Instant::ORIGIN;
        self.heard.clear();
        self
    }
}
