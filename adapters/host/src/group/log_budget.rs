//! One budget for the logs that the groups of a node hold in memory. Both kinds of cluster use it.
//!
//! Each group has a limit of entries, but hundreds of full logs would take gigabytes. So the node looks at all logs from time to time,
//! and has these shortened before their limits do that:
//!
//! | log | if it has at least |
//! |---|---|
//! | the heaviest, while all together take more than half of the budget | [`LEAST`] |
//! | one that another node wants shortened | [`LEAST`] |
//! | one that has not changed for [`REST`] | [`LEAST_AT_REST`] |
//!
//! The other half of the budget is for the room that a log takes ahead, and for the entries that arrive until it is short. Only the bytes
//! count that a log has beyond those of its snapshot: a snapshot for fewer would write more than it frees.
//!
//! **Rejected designs**
//!
//! - *An equal share for each group.* A busy group among thousands of quiet ones would take a snapshot every few hundred commands.
//! - *Refusing commands beyond the budget.* Groups without a quorum cannot shorten their logs, and would stop all others.

use crate::sorted::SortedMap;
use quorate::__private::LogMemory;
use quorate::id::{GroupId, Index};
use quorate::time::{Instant, Span};
use std::cmp::Reverse;

/// The bytes that all logs of a node may take.
pub(crate) const BUDGET: u64 = 256 << 20;
/// No lighter log is worth a snapshot.
const LEAST: u64 = 32 << 10;
/// The same while memory is not short. Two epochs of a hybrid group cost about a quarter of what so many short commands do.
const LEAST_AT_REST: u64 = 256 << 10;
const REST: Span = Span::secs(30);
/// How many logs at rest are shortened after one look.
const AT_ONCE: usize = 128;
/// The time between two looks while logs change, and while none does.
const SOON: Span = Span::secs(1);
const SELDOM: Span = Span::secs(5);
/// The node also looks when it has written the budget divided by this. An entry takes several times as much in memory as on the disk.
const LOOKS: u64 = 64;

/// The log of one group.
pub(crate) struct Log {
    pub(crate) group: GroupId,
    pub(crate) memory: LogMemory,
    /// Whether another node may want it shortened, and needs this one for that.
    pub(crate) is_wanted: bool,
}

impl Log {
    const fn bytes(&self) -> u64 {
        self.memory.bytes.saturating_sub(self.memory.snapshot)
    }
}

/// Since when a log has had this last entry.
#[derive(Clone, Copy)]
struct Unchanged {
    last: Index,
    since: Instant,
}

pub(crate) struct LogBudget {
    bytes: u64,
    looked_at: Instant,
    /// The bytes of the records that the logs have written since.
    written: u64,
    /// The logs that had [`LEAST_AT_REST`] then.
    heavy: SortedMap<GroupId, Unchanged>,
}

impl LogBudget {
    pub(crate) const fn new(bytes: u64) -> Self {
        Self { bytes, looked_at: Instant::ORIGIN, written: 0, heavy: SortedMap::new() }
    }

    /// Counts a record of a log.
    pub(crate) const fn count(&mut self, record: &[u8]) {
        self.written = self.written.saturating_add(record.len() as u64);
    }

    /// When to look, unless nothing is to be expected of that.
    pub(crate) fn deadline(&self) -> Option<Instant> {
        (self.written > 0 || !self.heavy.is_empty()).then(|| self.looked_at.after(SOON))
    }

    pub(crate) fn is_due(&self, now: Instant) -> bool {
        self.written > self.bytes / LOOKS
            || now >= self.deadline().unwrap_or(self.looked_at.after(SELDOM))
    }

    /// Looks at all logs. `shorten` returns `false` if the group cannot begin that now.
    pub(crate) fn look(
        &mut self,
        now: Instant,
        mut logs: Vec<Log>,
        mut shorten: impl FnMut(GroupId) -> bool,
    ) {
        self.looked_at = now;
        self.written = 0;
        self.watch(now, &logs);
        let mut excess = logs.iter().map(Log::bytes).sum::<u64>().saturating_sub(self.bytes / 2);
        let mut at_rest = 0;
        logs.retain(|it| it.bytes() >= LEAST);
        logs.sort_by_key(|it| Reverse(it.bytes()));
        for log in logs {
            let rests = self.heavy.get(&log.group).is_some_and(|it| now >= it.since.after(REST));
            let is_due = excess > 0 || log.is_wanted || (rests && at_rest < AT_ONCE);
            if is_due && shorten(log.group) {
                excess = excess.saturating_sub(log.bytes());
                at_rest += usize::from(rests);
            }
        }
    }

    fn watch(&mut self, now: Instant, logs: &[Log]) {
        let unchanged = |log: &Log| {
            let last = log.memory.last;
            let before = self.heavy.get(&log.group).filter(|it| it.last == last);
            (log.group, before.copied().unwrap_or(Unchanged { last, since: now }))
        };
        self.heavy = logs.iter().filter(|it| it.bytes() >= LEAST_AT_REST).map(unchanged).collect();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The groups that are asked at this second. Group 0 cannot shorten its log. Each log is given by its KiB and those of its snapshot.
    fn asked(budget: &mut LogBudget, second: u64, logs: &[[u64; 2]]) -> Vec<u64> {
        let log = |(group, [bytes, snapshot]): (u64, &[u64; 2])| Log {
            group: GroupId::new(group),
            memory: LogMemory {
                bytes: bytes << 10,
                snapshot: snapshot << 10,
                last: Index::new(*bytes),
            },
            is_wanted: false,
        };
        let now = Instant::ORIGIN.after(Span::secs(second));
        let mut asked = Vec::new();
        budget.look(now, (0..).zip(logs).map(log).collect(), |group| {
            asked.push(group.number());
            group != GroupId::ZERO
        });
        asked
    }

    #[test]
    fn the_heaviest_logs_are_shortened_until_the_rest_fits() {
        let budget = &mut LogBudget::new(2_000 << 10);
        assert!(asked(budget, 0, &[[500, 0], [500, 0], [9_000, 9_000]]).is_empty());
        assert_eq!(asked(budget, 1, &[[600, 0], [200, 0], [400, 0], [300, 0]]), [0, 2, 3]);
        assert_eq!(asked(budget, 2, &[[5_000, 0], [31, 0], [32, 0]]), [0, 2]);
    }

    #[test]
    fn a_heavy_log_is_shortened_once_it_rests_and_light_ones_need_no_timer() {
        let budget = &mut LogBudget::new(BUDGET);
        assert!(asked(budget, 0, &[[255, 0], [256, 0], [300, 0]]).is_empty());
        assert_eq!(asked(budget, 30, &[[255, 0], [256, 0], [301, 0]]), [1]);
        assert!(asked(budget, 99, &[[255, 0]]).is_empty());
        assert_eq!(budget.deadline(), None);
    }
}
