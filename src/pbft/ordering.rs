//! Normal-case operation (section 4.2 of the paper).
//!
//! A member votes, prepares and commits in order of positions. So three indices tell how far it has
//! got in the present view: `voted`, `prepared` and `committed`.

use super::message::{Message, Phase, Prepared, Value, Vote, is_quorum};
use super::{Output, Pbft, Write};
use crate::event::{Event, Ignored, ViewLeft};
use crate::id::{Digest, Index, Slot};
use crate::machine::Outbox;

impl Pbft {
    /// Proposes a value at the next position, as primary. The proposal is the primary's `Prepare`
    /// vote.
    pub(super) fn propose(&mut self, value: Value) {
        self.proposed = self.proposed.next();
        self.stamped = value.stamp;
        if let Some(instance) = self.window.at_mut(self.proposed) {
            instance.propose(value, true);
        }
    }

    /// Handles a vote of another member.
    pub(super) fn on_vote<X: Outbox<Output> + ?Sized>(
        &mut self,
        from: Slot,
        vote: Vote,
        is_here: bool,
        out: &mut X,
    ) -> Result<(), Ignored> {
        if vote.view != self.view || !self.is_active() || vote.index <= self.window.low() {
            return Err(Ignored::Stale);
        }
        let Vote { phase, index, value, .. } = vote;
        // The null request stands only where a new-view message put it.
        if value.is_null() && index > self.opened {
            return Err(Ignored::Malformed);
        }
        let is_proposal = phase == Phase::Prepare && from == self.primary() && index > self.opened;
        let instance = self.window.at_mut(index).ok_or(Ignored::NoRoom)?;
        let known = instance.votes.first(phase, from, instance.proposal);
        if let Some(first) = known.filter(|first| *first != value) {
            let first = Vote { value: first, ..vote };
            return self.on_contradiction(from, first, vote, is_proposal, out);
        }
        if is_proposal && instance.proposal.is_none() {
            instance.propose(value, is_here);
        }
        instance.take(phase, from, value, self.config.members);
        Ok(())
    }

    /// Handles a second, different vote: the first one still counts, and the two together are
    /// evidence. If the primary has made two proposals, this member leaves the view at once.
    fn on_contradiction<X: Outbox<Output> + ?Sized>(
        &mut self,
        by: Slot,
        first: Vote,
        second: Vote,
        is_proposal: bool,
        out: &mut X,
    ) -> Result<(), Ignored> {
        self.accuse(super::Evidence::Votes { by, first, second }, out);
        if is_proposal {
            self.leave_view(self.view.next(), ViewLeft::Equivocation, out);
        }
        Err(Ignored::Impossible)
    }

    /// Marks a payload as available.
    pub(super) fn on_available(&mut self, digest: Digest) {
        self.window.proposals_of(digest).for_each(|it| it.has_payload = true);
    }

    /// Votes for the proposals in order of positions, and sends the votes that are durable.
    ///
    /// A member votes only if it has stored the payload, since otherwise a value could be committed
    /// whose payload no member has. It votes only if its clock allows the stamp, since otherwise the
    /// primary could choose the time.
    pub(super) fn vote<X: Outbox<Output> + ?Sized>(&mut self, out: &mut X) {
        while let Some((index, value)) = self.next_vote(out) {
            let write = Write::Accepted { view: self.view, index, value };
            let number = self.write(write, out);
            if let Some(instance) = self.window.at_mut(index) {
                instance.voted_at = number;
            }
            (self.voted, self.stamped) = (index, self.stamped.max(value.stamp));
        }
        while self.announced.voted < self.voted {
            let (me, others, index) = (self.config.me, self.others(), self.announced.voted.next());
            let members = self.config.members;
            let Some(instance) = self.window.at_mut(index) else { break };
            let Some(value) = instance.proposal.filter(|_| self.disk.is_durable(instance.voted_at))
            else {
                break;
            };
            instance.take(Phase::Prepare, me, value, members);
            self.announced.voted = index;
            let vote = Vote { phase: Phase::Prepare, view: self.view, index, value };
            out.push(Output::Send { to: others, message: Message::Vote(vote) });
        }
    }

    /// The next proposal to vote for, if this member has all that a vote requires.
    fn next_vote<X: Outbox<Output> + ?Sized>(&mut self, out: &mut X) -> Option<(Index, Value)> {
        let index = self.voted.next();
        let instance = self.window.at(index)?;
        let value = instance.proposal?;
        if !instance.has_payload {
            if self.announced.payload_requested < index {
                self.announced.payload_requested = index;
                out.push(Output::Want { index, value });
            }
            return None;
        }
        // For a value that is committed or that the new-view message determines, the stamp is not
        // checked: this member votes late, so that it can go on to later positions.
        let is_settled = index <= self.opened.max(self.committed);
        let is_allowed = is_settled || self.allows_stamp(index, value.stamp);
        let is_early = !is_allowed && self.doubts_stamp(index, value.stamp);
        if is_early && self.announced.stamp_rejected < index {
            self.announced.stamp_rejected = index;
            out.event(Event::StampTooEarly { index });
        }
        is_allowed.then_some((index, value))
    }

    /// Stores prepared certificates in order of positions, and sends `Commit` votes for those that
    /// are durable.
    pub(super) fn prepare<X: Outbox<Output> + ?Sized>(&mut self, out: &mut X) {
        while self.prepared < self.voted {
            let index = self.prepared.next();
            let Some(instance) = self.window.at(index) else { break };
            let signers = instance.votes.of(Phase::Prepare);
            let Some(value) = instance.proposal else { break };
            if !is_quorum(signers, self.config.members) {
                break;
            }
            if self.wait_for(index, value.stamp).is_some() {
                break;
            }
            self.prepared = index;
            let claim = Prepared { view: self.view, index, value, signers };
            let number = self.write(Write::Prepared(claim), out);
            if let Some(instance) = self.window.at_mut(index) {
                instance.certificate = Some((claim.view, value, signers));
                instance.prepared_at = number;
            }
        }
        while self.announced.prepared < self.prepared {
            let (me, others, index) =
                (self.config.me, self.others(), self.announced.prepared.next());
            let members = self.config.members;
            let Some(instance) = self.window.at_mut(index) else { break };
            let Some(value) =
                instance.proposal.filter(|_| self.disk.is_durable(instance.prepared_at))
            else {
                break;
            };
            instance.take(Phase::Commit, me, value, members);
            self.announced.prepared = index;
            let vote = Vote { phase: Phase::Commit, view: self.view, index, value };
            out.push(Output::Send { to: others, message: Message::Vote(vote) });
        }
    }

    /// Outputs committed values in order of positions.
    pub(super) fn commit<X: Outbox<Output> + ?Sized>(&mut self, out: &mut X) {
        loop {
            let index = self.committed.next();
            let committed = self.window.at(index).and_then(|it| it.committed);
            let Some(value) = committed else { break };
            self.committed = index;
            if !value.is_null() && self.failed_views > 0 {
                self.shorten_timeout();
            }
            if self.is_active() && index > self.opened && self.turn_ends.is_none() {
                self.turn_ends = self.config.turn.map(|turn| self.now.after(turn));
            }
            out.push(Output::Committed { index, value });
        }
    }
}
