//! Counters of situations that should occur in some run. A counter of 0 over many runs means that the simulator
//! does not test that situation.

/// A situation.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[expect(missing_docs, reason = "`WORDS` describes each")]
pub enum Mark {
    Killed,
    LostPower,
    Parted,
    Answered,
    Unanswered,
    Granted,
    Emptied,
    RolledBack,
    Copied,
    Refused,
    Replaced,
    NotReplaced,
    WrongGroup,
    Moved,
    TookAddress,
    FoundElsewhere,
    Misconfigured,
    ClocksForward,
    ClockOff,
    Healed,
}

const WORDS: [&str; 20] = [
    "processes killed",
    "processes that lost power",
    "partitions",
    "requests answered",
    "requests without a known outcome",
    "leases granted or renewed",
    "data folders emptied",
    "data folders replaced by an older copy",
    "data folders copied to another machine, where a second process starts",
    "nodes that refused to start or ended, for a good reason",
    "nodes replaced by the operator",
    "attempts of the operator to replace a node that failed",
    "requests of the operator that were about to reach another group",
    "nodes moved to another address",
    "nodes of another group at the former address of a member",
    "members found at an address that the configuration file does not have",
    "founders whose configuration file names other members",
    "times at which all civil clocks were set forward",
    "civil clocks that were set a little wrong",
    "runs in which all groups worked in the end",
];

/// A situation that only servers on simulated sockets and disks meet.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
#[expect(missing_docs, reason = "`SERVER_WORDS` describes each")]
pub enum ServerMark {
    StoppedInOrder,
    StartInterrupted,
    Frozen,
    Absent,
    Outage,
    Fetched,
    JobHung,
    DiskFailed,
    Reset,
    TimedOut,
    Blocked,
    SlowReaderDropped,
    StrangerDropped,
    CopyKeptOut,
    NoticedCopy,
    CopyAccepted,
    ChangedAlone,
    Signed,
    Lied,
    Convicted,
    DirectoryChanged,
    TookPlace,
    Restored,
    GaveWay,
    Forked,
}

const SERVER_WORDS: [&str; 25] = [
    "nodes that stopped when they were asked to",
    "starts during which the power failed",
    "processes that took no step for seconds",
    "nodes that stayed away for seconds",
    "times at which all nodes were off for hours",
    "nodes that caught up from a snapshot",
    "jobs that hung",
    "nodes that ended or did not start because their disk was full or failed",
    "connections reset by the network",
    "connections that broke in a partition",
    "writes that found a connection full",
    "clients that read nothing and were disconnected",
    "strangers that said nothing and were disconnected",
    "copies put back that the platform missed, and that the members had to refuse",
    "copies put back that the platform noticed",
    "such copies that all members accepted",
    "changes taken without a quorum",
    "signed requests answered",
    "packets that a liar changed, delayed or invented",
    "lies that a member proved",
    "changes of the directory of a cluster",
    "nodes of a cluster that took the place of one that lost its data",
    "nodes on which a backup was restored",
    "restored nodes that gave way to another one",
    "runs in which restored nodes that could not reach each other both led",
];

const COUNT: usize = WORDS.len() + SERVER_WORDS.len();

/// How often each situation occurred.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Marks([u64; COUNT]);

impl Default for Marks {
    fn default() -> Self {
        Self([0; COUNT])
    }
}

impl Marks {
    /// Counts a situation.
    pub fn hit(&mut self, mark: Mark) {
        self.0[mark as usize] += 1;
    }

    /// How often a situation occurred.
    pub fn count(&self, mark: Mark) -> u64 {
        self.0[mark as usize]
    }

    pub(super) fn note(&mut self, mark: ServerMark) {
        self.note_times(mark, 1);
    }

    pub(super) fn note_times(&mut self, mark: ServerMark, times: u64) {
        self.0[WORDS.len() + mark as usize] += times;
    }

    /// How often a situation of servers occurred.
    pub fn count_of(&self, mark: ServerMark) -> u64 {
        self.0[WORDS.len() + mark as usize]
    }

    /// Adds the counts of another run.
    pub fn add(&mut self, other: &Self) {
        self.0.iter_mut().zip(other.0).for_each(|(all, of)| *all += of);
    }

    /// One line for each situation.
    pub fn lines(&self) -> String {
        let hit = self.0.iter().filter(|count| **count > 0).count();
        let lines = WORDS.iter().chain(&SERVER_WORDS).zip(self.0);
        let lines = lines.map(|(words, count)| format!("\n  {count:>10}  {words}"));
        format!("marks       {hit} hit of {COUNT}{}", lines.collect::<String>())
    }
}
