//! How many entries may be uncommitted (C6). A report has room for [`WINDOW`] points, and must show the last committed entry.
//!
//! A *proposal* is the requests of one [`Submit`](crate::replica::Input::Submit), or one entry of the leader's own. A leader commits only whole
//! proposals, so a report needs only the last entry of each. The timestamps show where they end, also after a restart: those of one proposal
//! are consecutive, and the leader skips one after it.
//!
//! Programs that know no rules 6 commit any entry. Below these, and with a state that has no rules number, each entry therefore
//! counts as a proposal.

use super::{Command, Group, HashFunction, WINDOW};
use crate::bounded::List;
use crate::id::{EntryId, Index};
use crate::limits::Limit;
use crate::machine::{Outbox, Refused};
use crate::raft::Raft;
use crate::replica::{self, Body, Entry};
use crate::rules::RulesNumber;
use crate::state_machine::StateMachine;
use crate::time::Now;

/// The last entries of a leader's proposals of requests. The first ones may be committed.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Proposals(List<EntryId, { WINDOW / 2 }>);

impl Proposals {
    pub(super) const fn new() -> Self {
        Self(List::new())
    }

    /// Those of earlier terms count as committed.
    #[inline]
    fn committed(&self, raft: &Raft) -> usize {
        self.0.iter().take_while(|it| it.term != raft.term() || it.index <= raft.commit()).count()
    }

    #[inline]
    fn uncommitted(&self, raft: &Raft) -> usize {
        self.0.len().saturating_sub(self.committed(raft))
    }

    /// Notes that a proposal ends with the last entry of the log, and forgets the committed ones.
    #[inline]
    fn push_last(&mut self, raft: &Raft) {
        self.0.drop_front(self.committed(raft));
        // There was room for a proposal.
        let _ = self.0.push(raft.log().last());
    }
}

impl<S: StateMachine<Command: Command>, H: HashFunction> Group<S, H> {
    /// How many points before its last one a member reports at most.
    pub(super) fn window(&self) -> usize {
        WINDOW.min(self.most_uncommitted())
    }

    fn most_uncommitted(&self) -> usize {
        self.replica.raft().config().limits.entries / 8
    }

    /// Only an opening raises the number of the state, so all members agree on this for a whole epoch.
    fn counts_proposals(&self) -> bool {
        self.replica.state().rules_number().min(Some(self.decided.rules()))
            >= Some(RulesNumber::SIXTH)
    }

    /// Whether a leader may have committed the log up to this entry and no further.
    pub(super) fn ends_proposal(&self, index: Index) -> bool {
        let is_request = |it: &&Entry<S::Command>| matches!(it.body, Body::Request(_));
        let mut both = self.replica.entries(index, index.next()).filter(is_request);
        both.next().zip(both.next()).is_none_or(|(one, next)| next.stamp != one.stamp.plus(1))
    }

    /// The first entry that a report shows of those from `first` to `last`, and whether it leaves out those that end no proposal.
    /// It does so whenever it may, because each point costs the hash of a [block](super::digests).
    pub(super) fn reported_from(&self, first: Index, last: Index) -> (Index, bool) {
        let window = self.window();
        if !self.counts_proposals() {
            return (first.max(Index::new(last.number().saturating_sub(window as u64))), false);
        }
        let mut ends = (first.number()..last.number())
            .rev()
            .map(Index::new)
            .filter(|it| self.ends_proposal(*it));
        (ends.nth(window.saturating_sub(1)).unwrap_or(first), true)
    }

    /// How many requests this member takes in its next [`Submit`](replica::Input::Submit), because a report must show all uncommitted
    /// proposals (C6). None unless it leads. A host lets the other requests wait, and asks again after each step.
    #[must_use]
    pub fn room_for_requests(&self) -> Option<usize> {
        let (raft, half) = (self.replica.raft(), self.window() / 2);
        let uncommitted = usize::try_from(raft.log().last().index.above(raft.commit())).ok()?;
        // Until it has committed an entry, a leader does not know all uncommitted proposals.
        let knows_all = self.counts_proposals() && self.replica.applied().entry.term == raft.term();
        let most = match self.proposals.uncommitted(raft) {
            _ if self.drains_log || self.may_date_back() => 0,
            proposals if knows_all && proposals < half => self.most_uncommitted(),
            _ if knows_all => 0,
            _ => half,
        };
        raft.leads().then(|| most.saturating_sub(uncommitted).min(raft.config().limits.batch))
    }

    /// Gives the replica a proposal of so many requests.
    pub(super) fn propose<X: Outbox<replica::Output> + ?Sized>(
        &mut self,
        now: Now,
        (input, count): (&replica::Input<'_, S::Command>, usize),
        out: &mut X,
    ) -> Result<(), Refused> {
        if self.room_for_requests().is_some_and(|room| count > room) || !self.has_room() {
            return Err(Refused::Full(Limit::Entries));
        }
        self.replica.take_step(now, input, out)?;
        self.replica.skip_stamp();
        self.proposals.push_last(self.replica.raft());
        Ok(())
    }

    /// Commits the whole proposals among the entries that a quorum holds. Raft does so by itself only if a quorum holds all.
    #[inline(never)]
    pub(super) fn commit_proposals<X: Outbox<replica::Output> + ?Sized>(
        &mut self,
        now: Now,
        held: Index,
        out: &mut X,
    ) -> Result<(), Refused> {
        let raft = self.replica.raft();
        let end = (raft.commit().next().number()..=held.number())
            .rev()
            .map(Index::new)
            .find(|it| self.ends_proposal(*it));
        // The no-op entry ends a proposal, so this one is of the leader's term too.
        match end.map(|it| EntryId::new(raft.term(), it)) {
            Some(end) => self.replica.certify(now, end, out),
            None => Ok(()),
        }
    }
}
