//! Which member an opening appoints as the leader (C25). Any choice is safe, so this file is only about progress.

use super::{Charter, Command, Notes};
use crate::group::point::HashFunction;
use crate::id::{Members, Slot};
use crate::rules::RulesNumber;

impl<C: Command, H: HashFunction> Charter<C, H> {
    /// The leader that `f + 1` reports want to keep, unless as many call it unfit. Otherwise the next in turn of the members that have
    /// reported, because these run.
    ///
    /// New members elect their leader: a host may restart all of them after the opening, and no leader resumes its term.
    pub(super) fn select_leader(&self) -> Option<Slot> {
        if self.rules < RulesNumber::SEVENTH || self.change.is_some() {
            return None;
        }
        let fit = self.members.minus(self.named_by_enough(|it| it.unfit));
        let wanted = self.named_by_enough(|it| it.leader.into_iter().collect());
        let running = self.reported().shared(fit);
        let later = running.iter().filter(|it| Some(*it) > self.leader);
        wanted.shared(fit).iter().chain(later).chain(running.iter()).next()
    }

    /// The members that `f + 1` notes name, so that a correct member does.
    fn named_by_enough(&self, names: fn(&Notes) -> Members) -> Members {
        let count = |member| self.notes.iter().filter(|it| names(it.1).contains(member)).count();
        self.members.iter().filter(|it| count(*it) >= self.weak()).collect()
    }
}
