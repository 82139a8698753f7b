//! How much of the log is used, and whether a leader may append more.

use super::{Command, Group, HashFunction};
use crate::id::Index;
use crate::limits::Limits;
use crate::raft::RESERVED;
use crate::state_machine::StateMachine;

/// A log of so many entries has room for many more openings than it has runs.
const AMPLE: usize = 1 << 16;

/// The entries that no leader may use: those for openings, and one that Raft keeps free for each run.
const fn reserved(limits: &Limits) -> usize {
    limits.runs.saturating_add(limits.batch.saturating_mul(RESERVED))
}

/// Whether no leader can ever accept a command: its no-op entry fills the log, or half of its window is no entry.
pub(super) const fn is_too_short(limits: &Limits) -> bool {
    limits.entries.saturating_sub(reserved(limits)) < 2
        || limits.runs.saturating_sub(RESERVED) < 2
        || limits.entries < 16
}

impl Limits {
    /// The least [`entries`](Self::entries) to give a [`Group`] with these other limits: `runs + 4 * batch + 8`, and at least 48.
    /// It also needs 16 [`runs`](Self::runs). A longer log is faster, because an epoch ends when half of the usable entries are used.
    ///
    /// With less, epochs may end before a normal command is committed, and even while the group is idle. [`Group::new`] refuses
    /// only limits that rule out every such command: fewer than 16 or than `runs + 4 * batch + 2` entries, or fewer than 6 runs.
    ///
    /// ```
    /// assert_eq!(quorate::limits::BOARD.entries_for_group(), 56);
    /// ```
    #[must_use]
    pub const fn entries_for_group(&self) -> usize {
        let least = reserved(&self.within()).saturating_add(8);
        // With a smaller window, each new leader counts as many that have failed.
        if least < 48 { 48 } else { least }
    }
}

/// How much of the log is used that Raft may use. The rest is for openings: without room for the next ones, no state could be certified
/// any more, and the log could not be compacted.
#[derive(Clone, Copy)]
pub(super) enum Fill {
    /// The next opening should be a checkpoint.
    Long,
    /// The epoch should end for a checkpoint.
    TooLong,
    Full,
}

impl<S: StateMachine<Command: Command>, H: HashFunction> Group<S, H> {
    /// A checkpoint makes a member that catches up begin again. So it comes later then. A liar gains only rarer checkpoints.
    fn eighths(&self, fill: Fill) -> usize {
        let is_awaited = self.serving.lagging(self.schedule.now()).is_some();
        match fill {
            Fill::Long if is_awaited => 5,
            Fill::Long => 2,
            Fill::TooLong if is_awaited => 6,
            Fill::TooLong => 4,
            Fill::Full => 8,
        }
    }

    /// Whether the entries, the runs or the bytes of the log have reached this mark.
    pub(super) fn has_reached(&self, fill: Fill) -> bool {
        self.uses_log(fill) || self.replica.weighs_quarters(self.eighths(fill) as u64)
    }

    /// Whether the entries or the runs have.
    pub(super) fn uses_log(&self, fill: Fill) -> bool {
        self.replica.raft().log().last().index >= self.part_of_log(fill) || self.uses_runs(fill)
    }

    fn uses_runs(&self, fill: Fill) -> bool {
        let (log, limits) = (self.replica.raft().log(), &self.replica.raft().config().limits);
        let runs = limits.runs.saturating_sub(RESERVED);
        log.runs().len() >= runs.saturating_mul(self.eighths(fill)) / 8
    }

    /// Whether the state that this member reports will shorten an ample log, so that a second checkpoint would only write the state
    /// and the later entries again. A liar can then keep the state from being certified. That uses up runs, so it ends long before the room for openings does.
    pub(super) fn expects_compaction(&self) -> bool {
        let opening = self.opening();
        let raft = self.replica.raft();
        (raft.is_lengthened() || raft.usual_entries() >= AMPLE)
            && opening.is_checkpoint
            && self.snapshots.stored().is_some_and(|it| it.is_at(&opening.end))
            && !self.uses_runs(Fill::Long)
            && !self.uses_log(Fill::Full)
    }

    /// The index at which so much of the log's entries is used.
    pub(super) fn part_of_log(&self, fill: Fill) -> Index {
        let (log, limits) = (self.replica.raft().log(), &self.replica.raft().config().limits);
        let all = self.replica.raft().usual_entries().saturating_sub(reserved(limits));
        log.start().index.plus((all as u64).saturating_mul(self.eighths(fill) as u64) / 8)
    }

    /// Whether the log has no room for another opening, and this member has no snapshot at the last one. It then sends no report. The
    /// council would decide an opening that nobody can append, and after that no member could ever take a state that can be certified.
    /// A member that has missed a compaction does report, because the others have more room.
    pub(super) fn must_report_with_state(&self) -> bool {
        let opening = self.opening();
        let has_state = self.snapshots.stored().is_some_and(|it| it.is_at(&opening.end));
        opening.is_checkpoint
            && !has_state
            && self.replica.raft().log().start().index >= self.checkpoint().at.entry.index
            && self.certified.ends_at(&opening.end)
            && !self.replica.raft().has_room_for_opening(opening.epoch.saturating_add(1))
    }

    /// Whether this member's log is full only because it has missed a compaction. The others have room, so they do not share its wish to
    /// end the epoch, and it fetches the certified state at once. It gives that up when the epoch ends, because they may need its report.
    pub(super) fn needs_state_for_room(&self) -> bool {
        self.decided.has_wished()
            && !self.must_leave()
            && self.uses_log(Fill::Full)
            && self.lacks_state()
            && !self.is_storing_state()
    }

    /// Whether a leader of this epoch may append more entries.
    pub(super) fn has_room(&self) -> bool {
        !self.uses_log(Fill::Full) && !self.has_many_failed_leaders()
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
