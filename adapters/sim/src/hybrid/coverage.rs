//! The situations that should occur in some run of a group with Raft and PBFT, and their counters.

use crate::world::{counters, coverage_lines, situations};

situations! {
    /// A situation.
    pub enum Mark {
        Crash = "members crashed",
        CrashBetween = "crashes between two outputs of one step",
        Parted = "links cut",
        Elected = "leaders elected",
        Answered = "normal commands answered",
        AnsweredCritical = "critical commands answered",
        Read = "reads served",
        Opened = "openings installed by members",
        Reported = "reports sent",
        Wished = "wishes of members that an epoch ends",
        Segment = "answers with entries that a member lacked",
        State = "answers with a certified state",
        Compacted = "logs compacted at a certified state",
        Installed = "logs replaced by a certified state",
        Misled = "members that went back because a leader had lied",
        Lied = "lies",
        Equivocated = "positions at which a lying primary proposed two values",
        Succeeded = "members that entered the next council",
        Joined = "members that joined",
        Healed = "runs in which the group worked in the end",
    }
}

counters!(Mark);

impl Marks {
    /// One line for each situation.
    pub fn lines(&self) -> String {
        coverage_lines(&[Mark::WORDS], &self.0, &[])
    }
}
