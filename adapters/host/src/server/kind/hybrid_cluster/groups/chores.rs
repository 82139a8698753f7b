//! The turns that no message asks for: timers, sweeps, news about other nodes, and reports of the disk.
//!
//! Messages and reports finish work, while each of the other turns may cause more messages. So only those are limited. A turn of
//! thousands of groups would take so long that the other nodes would take this one for silent, and that wakes thousands of groups there.

use super::{DIRECTORY, Groups, Io, Outlet, Replica, requeue};
use quorate::time::{Now, Span};

/// How often each group takes a turn although it is idle. It then saves what it has applied, and looks at the clocks.
const SWEEP: Span = Span::secs(5);
/// A node with more groups than this sweeps so many at a time, so that the busy ones do not wait for thousands of idle ones.
const SWEPT: usize = 128;

/// How many groups get a turn at once for the timers of Raft, for those of PBFT, and for news.
const AT_ONCE: usize = 96;

impl Groups {
    /// Gives each group a turn soon.
    pub(in super::super) fn tell_all(&mut self) {
        self.stirred.insert(DIRECTORY);
        self.all.keys().for_each(|it| self.untold.join(*it));
    }

    /// Tells each group which of its records have become durable. A steady follower acknowledges its entries at once, and any other
    /// member gets a turn. Returns how many followers have needed no turn.
    pub(super) fn acknowledge(&mut self, io: &mut Io, out: &mut Outlet) -> usize {
        let mut acknowledged = 0;
        while let Some(&(_, group)) = self.awaited.first().filter(|it| it.0 <= out.journal.durable)
        {
            self.awaited.pop_first();
            let Some(entry) = self.all.get_mut(&group) else { continue };
            entry.awaits = None;
            if !self.stirred.contains(&group) && entry.replica.acknowledge(io, out) {
                let next = entry.replica.awaits(out.journal.durable);
                requeue(&mut self.awaited, group, &mut entry.awaits, next);
                acknowledged += 1;
            } else {
                self.stirred.insert(group);
            }
        }
        acknowledged
    }

    /// Adds the groups that are due to those that have messages. The directory never waits.
    pub(super) fn stir_due(&mut self, now: Now) {
        let mut is_behind = false;
        for (nth, time) in [now.mono, self.gate.council_time()].into_iter().enumerate() {
            let is_due =
                self.all.get(&DIRECTORY).and_then(|it| it.timers[nth]).is_some_and(|at| at <= time);
            self.stirred.extend(is_due.then_some(DIRECTORY));
            let all = self.timers[nth].iter().take_while(|it| it.0 <= time);
            let mut due = all.filter(|it| !self.stirred.contains(&it.1));
            let first = Vec::from_iter(due.by_ref().take(AT_ONCE).map(|it| it.1));
            is_behind |= due.next().is_some();
            self.stirred.extend(first);
        }
        self.stirred.extend(std::iter::from_fn(|| self.untold.next()).take(AT_ONCE));
        self.intake.is_behind = is_behind || self.gate.lacks_leaders();
        self.sweep(now);
    }

    fn sweep(&mut self, now: Now) {
        if now.mono < self.sweep_at {
            return;
        }
        let mut rest = self.all.range(self.sweep_from..).map(|it| *it.0);
        let due = Vec::from_iter(rest.by_ref().take(SWEPT));
        self.sweep_from = rest.next().unwrap_or(DIRECTORY);
        self.sweep_at = now.mono.after(SWEEP.divided(self.all.len().div_ceil(SWEPT) as u64));
        due.into_iter().for_each(|it| self.get_mut(it).into_iter().for_each(Replica::sweep));
    }
}
