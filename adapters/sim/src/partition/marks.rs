//! Counters of situations that should occur in some run. A counter of 0 over many runs means that the simulator does
//! not test that situation.

/// A situation.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[expect(missing_docs, reason = "`WORDS` describes each")]
pub enum Mark {
    Crash,
    CrashBetween,
    DiskLost,
    Joined,
    Split,
    ClockSet,
    Elected,
    Degraded,
    Recovered,
    Answered,
    AnsweredAlone,
    Repeated,
    Full,
    Refused,
    Merged,
    Healed,
}

/// A situation at one of the limits. Its words follow those of [`Mark`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Limit {
    ManyParts,
    CutOffInMerge,
    LostInMerge,
    BusyMerge,
    LossyMerge,
    Forgotten,
    Restored,
    DiskFull,
    WrongClock,
    DocumentFull,
    Forged,
    RepeatedWithQuorum,
    Raised,
    Retired,
    Overflow,
    BusyTransfer,
    LossyTransfer,
    RestoredTransfer,
    TwoPeers,
}

const WORDS: [&str; 35] = [
    "members crashed",
    "crashes between two outputs of one step",
    "disks lost",
    "members that joined again with an empty disk",
    "splits of the network",
    "clocks set to another time",
    "leaders elected",
    "members that had no quorum and began to take changes",
    "members that had a quorum again",
    "requests answered by the log",
    "requests answered without a quorum",
    "requests repeated",
    "changes refused because a member had taken too many, or for too long",
    "commands refused because they need a quorum",
    "merge commands submitted",
    "runs in which everything was merged in the end",
    "parts that a leader received, and that were not the last",
    "members cut off in the middle of a merge",
    "disks lost in the middle of a merge",
    "merges after the faults, while the group went on writing",
    "the same, over links that lose a tenth",
    "parts from a sender that had forgotten removals",
    "members that started with changes on their disks",
    "records that waited because the disk was full",
    "texts written without a quorum by a clock that was seconds or hours off",
    "changes refused because the document was full",
    "merge commands with the highest timestamp",
    "requests repeated at the same member when the quorum was back",
    "rules raised while a member had changes that the log lacked",
    "times that actors retired",
    "additions refused because the counter would overflow",
    "transfers of a document from replicas that went on writing",
    "transfers over links that lose a tenth",
    "transfers from restored replicas",
    "transfers from two replicas at once",
];

/// How often each situation occurred.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Marks([u64; WORDS.len()]);

impl Default for Marks {
    fn default() -> Self {
        Self([0; WORDS.len()])
    }
}

impl Marks {
    /// Counts a situation.
    pub fn hit(&mut self, mark: Mark) {
        self.0[mark as usize] += 1;
    }

    /// Counts a situation at a limit.
    pub(super) fn reach(&mut self, limit: Limit) {
        self.0[Mark::Healed as usize + 1 + limit as usize] += 1;
    }

    /// How often a situation occurred.
    pub fn count(&self, mark: Mark) -> u64 {
        self.0[mark as usize]
    }

    /// Adds the counts of another run.
    pub fn add(&mut self, other: &Self) {
        self.0.iter_mut().zip(other.0).for_each(|(all, of)| *all += of);
    }

    /// One line for each situation.
    pub fn lines(&self) -> String {
        let hit = self.0.iter().filter(|count| **count > 0).count();
        let lines = WORDS.iter().zip(self.0);
        let lines = lines.map(|(words, count)| format!("\n  {count:>10}  {words}"));
        format!("marks       {hit} hit of {}{}", WORDS.len(), lines.collect::<String>())
    }
}
