//! The turn of a *steady* member: its council has no work, and only Raft has had inputs since its last whole turn.
//!
//! Such a turn does not touch the council. On a node with hundreds of groups, that memory is in no cache.

use super::HybridMember;
use crate::group::Stopped;
use crate::group::hybrid::core::GroupHolder;
use crate::group::raft::member::{Host, Inbox};
use crate::service::Service;
use crate::service::rules::Edition;
use crate::storage::store::Done;
use quorate::Machine as _;
use quorate::codec::Codec;
use quorate::raft::Receipt;
use quorate::time::{Instant, Now};

/// What a steady member remembers of its council. Everything that steps the council removes this.
#[derive(Clone, Copy)]
pub(crate) struct Steady {
    pub(crate) deadline: Option<Instant>,
    known: Option<Edition>,
}

impl<S: Service<Command: Codec>, M: GroupHolder<S>, H: Host> HybridMember<S, M, H> {
    /// Whether nothing waits for the council, or for an entry to be applied.
    fn is_settled(&self) -> bool {
        let council = self.council.council();
        council.waiting() == 0
            && !council.has_ended()
            && !self.council.is_joining()
            && !self.council.doubts_node()
            && self.has_all_clients()
            && !self.may_offer()
            && self.accepted.is_empty()
            && self.reads.is_idle()
            && self.held_wish.is_none()
            && self.wiring.gathers_until.is_none()
            && self.node.driver.core().inner().needs_only_raft()
    }

    /// Call this at the end of a whole turn.
    pub(crate) fn note_steady(&mut self) {
        self.steady = None;
        self.steady = self
            .is_settled()
            .then(|| Steady { deadline: self.council.deadline(), known: self.known_rules() });
    }

    /// The highest rules that its council has, or has begun to take.
    pub(crate) fn known_rules(&self) -> Option<Edition> {
        self.steady.map_or_else(|| self.council.rules().map(|it| it.known), |it| it.known)
    }

    /// Lets a steady follower acknowledge what it has written. Returns whether that was all, so that it needs no turn.
    pub(crate) fn acknowledge(&mut self, now: Now, receipt: Receipt) -> bool {
        let progress = |it: &Self| (it.group().replica().applied().entry, it.group().deadline());
        let before = progress(self);
        self.node.driver.take_report(now, Done::Persisted(receipt), &mut self.node.host);
        self.steady = self.steady.filter(|_| self.node.driver.core().inner().needs_only_raft());
        self.steady.is_some() && progress(self) == before
    }

    /// As [`turn`](Self::turn). `None` if a whole turn must follow.
    pub(crate) fn steady_turn(
        &mut self,
        now: Now,
        inbox: &mut Inbox<S>,
    ) -> Result<Option<bool>, Stopped> {
        let Some(Steady { deadline, known }) = self.steady else { return Ok(None) };
        debug_assert_eq!(deadline, self.council.deadline());
        debug_assert!(self.node.driver.core().inner().needs_only_raft());
        debug_assert!(self.is_settled());
        debug_assert!(known == self.council.rules().map(|it| it.known));
        if deadline.is_some_and(|at| at <= self.clock.at(now).mono) {
            return Ok(None);
        }
        self.give_backups(inbox);
        let goes_on = self.node.turn(now, inbox)?;
        Ok(self.node.driver.core().inner().needs_only_raft().then_some(goes_on))
    }
}
