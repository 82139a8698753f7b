//! How much of the log is used, and whether a leader may append more.

use super::{Command, Group, HashFunction};
use crate::id::Index;
use crate::raft::RESERVED;
use crate::state_machine::StateMachine;

impl<S: StateMachine<Command: Command>, H: HashFunction> Group<S, H> {
    /// Whether one part in `parts` of the log is used that Raft may use. The rest is for openings: without room for the
    /// next ones, no state could be certified any more, and the log could not be compacted.
    pub(super) fn uses_log(&self, parts: usize) -> bool {
        let (log, limits) = (self.replica.raft().log(), &self.replica.raft().config().limits);
        let runs = limits.runs.saturating_sub(RESERVED);
        log.last().index >= self.part_of_log(parts)
            || log.runs().len() >= runs.checked_div(parts).unwrap_or(runs)
    }

    /// The index at which so much of the log's entries is used.
    pub(super) fn part_of_log(&self, parts: usize) -> Index {
        let (log, limits) = (self.replica.raft().log(), &self.replica.raft().config().limits);
        // Raft keeps one entry free for each run.
        let reserved = limits.runs.saturating_add(limits.batch.saturating_mul(RESERVED));
        let all = limits.entries.saturating_sub(reserved);
        log.start().index.plus(all.checked_div(parts).unwrap_or(all) as u64)
    }

    /// Whether a leader of this epoch may append more entries.
    pub(super) fn has_room(&self) -> bool {
        !self.uses_log(1) && !self.has_many_failed_leaders()
    }

    /// Whether so many leaders in a row have committed nothing that the next one might leave more proposals than a report
    /// shows. Each has left one entry. The last leader that committed may have left half a window of proposals, and a command of its own.
    pub(super) fn has_many_failed_leaders(&self) -> bool {
        let runs = self.replica.raft().log().runs();
        let commit = self.replica.raft().commit();
        let failed = runs.iter().rev().take_while(|it| it.first == it.last && it.first > commit);
        failed.count() >= (self.window() / 2).saturating_sub(1).max(1)
    }
}
