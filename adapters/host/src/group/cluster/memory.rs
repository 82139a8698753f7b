//! Keeps the logs of all groups within the node's [budget](crate::group::log_budget), and frees the buffers of idle groups.

use super::Io;
use super::driver::Driver;
use crate::group::log_budget::{Log, LogBudget};
use crate::service::Service;
use quorate::__private::node::{shorten_log, shrink_log};
use quorate::id::GroupId;

impl<S: Service> Driver<S> {
    #[cold]
    pub(super) fn look_at_memory(&mut self, io: &mut impl Io) {
        let mut logs = Vec::with_capacity(self.groups.len());
        for (&group, it) in &mut self.groups {
            if self.node.group(group).is_some_and(|it| it.raft().is_quiesced()) {
                it.queues.shrink();
                it.clients.shrink();
            }
            let memory = shrink_log(&mut self.node, group);
            logs.extend(memory.map(|memory| Log { group, memory, is_wanted: false }));
        }
        // A snapshot writes no record of a log before it is durable, so the budget misses nothing meanwhile.
        let mut budget = std::mem::replace(&mut self.log_budget, LogBudget::new(0));
        budget.look(self.now.mono, logs, |group| self.shorten_log(group, io));
        self.log_budget = budget;
    }

    fn shorten_log(&mut self, group: GroupId, io: &mut impl Io) -> bool {
        let has_begun = self.floors.is_none()
            && shorten_log(&mut self.node, group, &mut self.outbox.collect(&self.observer.totals));
        self.conclude_step(Some(group), io);
        has_begun
    }
}
