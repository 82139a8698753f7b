//! Keeps the logs of all groups within the node's [budget](crate::group::log_budget).

use super::{Groups, Outlet};
use quorate::time::Instant;

impl Groups {
    /// The sweeps cause enough turns for this, so it needs no timer.
    #[cold]
    pub(super) fn look_at_memory(&mut self, now: Instant, out: &mut Outlet) {
        let members = self.all.values_mut().filter_map(|it| it.replica.member_mut());
        let logs = members.map(|it| it.shrink_log()).collect();
        out.own.log_budget.look(now, logs, |group| {
            let member = self.all.get_mut(&group).and_then(|it| it.replica.member_mut());
            let has_begun = member.is_some_and(|it| it.shorten_log());
            self.stirred.extend(has_begun.then_some(group));
            has_begun
        });
    }
}
