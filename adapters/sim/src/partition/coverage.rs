//! The situations that should occur in some run of a group that takes changes without a quorum, and their counters.

use crate::world::{counters, coverage_lines, situations};

situations! {
    /// A situation.
    pub enum Mark {
        Crash = "members crashed",
        CrashBetween = "crashes between two outputs of one step",
        DiskLost = "disks lost",
        Joined = "members that joined again with an empty disk",
        Split = "splits of the network",
        ClockSet = "clocks set to another time",
        Elected = "leaders elected",
        Degraded = "members that had no quorum and began to take changes",
        Recovered = "members that had a quorum again",
        Answered = "requests answered by the log",
        AnsweredAlone = "requests answered without a quorum",
        Repeated = "requests repeated",
        Full = "changes refused because a member had taken too many, or for too long",
        Refused = "commands refused because they need a quorum",
        Merged = "merge commands that the log applied",
        Healed = "runs in which everything was merged in the end",
    }
}

situations! {
    /// A situation at one of the limits.
    pub(super) enum Limit {
        ManyParts = "parts that a leader received, and that were not the last",
        CutOffInMerge = "members cut off in the middle of a merge",
        LostInMerge = "disks lost in the middle of a merge",
        BusyMerge = "merges after the faults, while the group went on writing",
        LossyMerge = "the same, over links that lose a tenth",
        Forgotten = "parts from a sender that had forgotten removals",
        Restored = "members that started with changes on their disks",
        DiskHangs = "changes that waited because the disk hung",
        WrongClock = "texts written without a quorum by a clock that was seconds or hours off",
        DocumentFull = "changes refused because the document was full",
        Forged = "merge commands with the highest timestamp",
        RepeatedWithQuorum = "requests repeated at the same member when the quorum was back",
        Raised = "rules raised while a member had changes that the log lacked",
        Retired = "times that actors retired",
        Overflow = "additions refused because the counter would overflow",
        BusyTransfer = "transfers of a document from replicas that went on writing",
        LossyTransfer = "transfers over links that lose a tenth",
        RestoredTransfer = "transfers from restored replicas",
        TwoPeers = "transfers from two replicas at once",
    }
}

counters!(Mark, Limit);

impl Marks {
    /// Counts a situation at a limit.
    pub(super) fn reach(&mut self, limit: Limit) {
        self.0[Mark::ALL.len() + limit as usize] += 1;
    }

    /// One line for each situation.
    pub fn lines(&self) -> String {
        coverage_lines(&[Mark::WORDS, Limit::WORDS], &self.0, &[])
    }
}
