//! Which member an opening appoints as the leader (C25). Any choice is safe, so this file is only about progress.

use super::{Charter, Command, Notes};
use crate::group::point::{HashFunction, Point};
use crate::id::{Members, Slot};
use crate::rules::RulesNumber;
use crate::time::Span;

/// What an opening decides for an epoch that begins without an election.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(in crate::group) struct Appointment {
    pub(in crate::group) leader: Slot,
    /// The members that have reported the base. Others fetch it from them.
    pub(in crate::group) holders: Members,
    /// How long an epoch takes to end. All members plan with the same time, because Raft stops once `f + 1` of them have left.
    pub(in crate::group) closing: Span,
}

crate::impl_codec!(struct Appointment { leader, holders, closing });

impl<C: Command, H: HashFunction> Charter<C, H> {
    pub(super) fn appoint(&self, base: &Point) -> Option<Appointment> {
        let leader = self.select_leader()?;
        let holders = self.reports.iter().filter(|it| it.1.same_index(base) == Some(base));
        // The shortest that `f + 1` members do not exceed, so liars move it in no direction.
        let spans = || self.notes.iter().map(|it| it.1.closing);
        let closing =
            spans().filter(|span| spans().filter(|it| it <= span).count() >= self.weak()).min();
        Some(Appointment {
            leader,
            holders: holders.map(|it| *it.0).collect(),
            closing: closing.unwrap_or(Span::ZERO),
        })
    }

    /// The leader that `f + 1` reports want to keep, unless as many call it unfit. Otherwise the next in turn of the members that have
    /// reported, because these run.
    ///
    /// New members elect their leader: a host may restart all of them after the opening, and no leader resumes its term.
    fn select_leader(&self) -> Option<Slot> {
        if self.rules < RulesNumber::SEVENTH || self.change.is_some() {
            return None;
        }
        let fit = self.members.minus(self.named_by_enough(|it| it.unfit));
        let wanted = self.named_by_enough(|it| it.leader.into_iter().collect());
        let running = self.reported().shared(fit);
        let later = running.iter().filter(|it| Some(*it) > self.leader());
        wanted.shared(fit).iter().chain(later).chain(running.iter()).next()
    }

    /// The members that `f + 1` notes name, so that a correct member does.
    fn named_by_enough(&self, names: fn(&Notes) -> Members) -> Members {
        let count = |member| self.notes.iter().filter(|it| names(it.1).contains(member)).count();
        self.members.iter().filter(|it| count(*it) >= self.weak()).collect()
    }
}
