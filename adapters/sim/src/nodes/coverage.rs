//! The situations that should occur in some run of whole nodes, and their counters.

use crate::world::{counters, coverage_lines, situations};

situations! {
    /// A situation.
    pub enum Mark {
        Killed = "processes killed",
        LostPower = "processes that lost power",
        Parted = "partitions",
        Answered = "requests answered",
        Unanswered = "requests without a known outcome",
        Granted = "leases granted or renewed",
        Emptied = "data folders emptied",
        RolledBack = "data folders replaced by an older copy",
        Copied = "data folders copied to another machine, where a second process starts",
        Refused = "nodes that refused to start or ended, for a good reason",
        Replaced = "nodes replaced by the operator",
        NotReplaced = "attempts of the operator to replace a node that failed",
        WrongGroup = "requests of the operator that were about to reach another group",
        Moved = "nodes moved to another address",
        TookAddress = "nodes of another group at the former address of a member",
        FoundElsewhere = "members found at an address that the configuration file does not have",
        Misconfigured = "founders whose configuration file names other members",
        ClocksForward = "times at which all civil clocks were set forward",
        ClockOff = "civil clocks that were set a little wrong",
        Healed = "runs in which all groups worked in the end",
    }
}

situations! {
    /// A situation that only servers on simulated sockets and disks meet.
    #[non_exhaustive]
    pub enum ServerMark {
        StoppedInOrder = "nodes that stopped when they were asked to",
        StartInterrupted = "starts during which the power failed",
        Frozen = "processes that took no step for seconds",
        Absent = "nodes that stayed away for seconds",
        Outage = "times at which all nodes were off for hours",
        Fetched = "nodes that caught up from a snapshot",
        JobHung = "jobs that hung",
        DiskFailed = "nodes that ended or did not start because their disk was full or failed",
        Reset = "connections reset by the network",
        TimedOut = "connections that broke in a partition",
        Blocked = "writes that found a connection full",
        SlowReaderDropped = "clients that read nothing and were disconnected",
        StrangerDropped = "strangers that said nothing and were disconnected",
        CopyKeptOut = "copies put back that the platform missed, and that the members had to refuse",
        NoticedCopy = "copies put back that the platform noticed",
        CopyAccepted = "such copies that all members accepted",
        ChangedAlone = "changes taken without a quorum",
        Signed = "signed requests answered",
        Lied = "packets that a liar changed, delayed or invented",
        Convicted = "lies that a member proved",
        DirectoryChanged = "changes of the directory of a cluster",
        TookPlace = "nodes of a cluster that took the place of one that lost its data",
        Restored = "nodes on which a backup was restored",
        GaveWay = "restored nodes that gave way to another one",
        Forked = "runs in which restored nodes that could not reach each other both led",
        Renewed = "renewals of leases that can migrate",
        Succeeded = "nodes that were replaced by one with another id",
        Died = "nodes that were dead before they were replaced",
        Interrupted = "commands of the operator that were interrupted or failed during faults",
        Abandoned = "new nodes that were switched off while they were being added",
        WrongNodeLeft = "nodes that were removed instead of a dead one",
        WrongNodeStayed = "such removals that were refused or did not end",
        RulesHeld = "commands that were refused because the rules were held back",
        RulesRaised = "times at which the operator had to raise the rules",
        Merged = "parts that a restored group has merged from former data folders",
        Arrived = "nodes that were started to join a cluster during faults",
        Departed = "nodes that left such a cluster, or were evicted",
        GroupRestored = "single groups of a cluster that were restored",
        GroupRecovered = "single groups of a cluster that were recovered",
        FormerReturned = "nodes that returned with a former replica of such a group",
    }
}

counters!(Mark, ServerMark);

impl Marks {
    pub(super) fn note(&mut self, mark: ServerMark) {
        self.note_times(mark, 1);
    }

    pub(super) fn note_times(&mut self, mark: ServerMark, times: u64) {
        self.0[Mark::ALL.len() + mark as usize] += times;
    }

    /// How often a situation of servers occurred.
    pub fn count_of(&self, mark: ServerMark) -> u64 {
        self.0[Mark::ALL.len() + mark as usize]
    }

    /// One line for each situation. Those of a lifetime are left out unless one was run.
    pub fn lines(&self) -> String {
        let place = |it: ServerMark| Mark::ALL.len() + it as usize;
        let of_life = (place(ServerMark::Succeeded)..=place(ServerMark::Merged))
            .chain(place(ServerMark::GroupRestored)..=place(ServerMark::FormerReturned));
        let never = Vec::from_iter(of_life.filter(|_| self.count_of(ServerMark::Succeeded) == 0));
        coverage_lines(&[Mark::WORDS, ServerMark::WORDS], &self.0, &never)
    }
}
