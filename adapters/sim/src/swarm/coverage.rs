//! Events that must happen in at least one run of a batch. A batch in which one never happens does
//! not test it.

use super::counters::{counters, situations};
use super::run::Machine;
use quorate::Refused;
use quorate::client::Reply;
use quorate::event::{Event, Ignored, SteppedDown, Stopped};
use quorate::lease;
use quorate::limits::Limit;
use quorate::raft::Message;

situations! {
    /// An event that must happen in at least one run.
    #[derive(PartialOrd, Ord)]
    pub enum Mark {
        Elected = "a leader is elected",
        SecondTerm = "a leader is elected in a later term than the first",
        HigherTerm = "a leader steps down because it sees a higher term",
        QuorumSilent = "a leader steps down because it does not hear from a quorum",
        SteppedDownAsked = "a leader steps down on request",
        Overslept = "a member notices that its process was suspended",
        Truncated = "a follower's entries are replaced by those of a new leader",
        Installed = "a follower installs a snapshot",
        Compacted = "a log is compacted",
        WriteFailed = "a member stops because a write failed",
        StaleMessage = "an outdated message is ignored",
        PromisedVote = "a vote is refused because the voter still hears from a leader",
        NoRoomLeft = "a message is ignored because a limit leaves no room for its content",
        PreVoteSent = "a member starts a pre-vote",
        PreVoteDenied = "a pre-vote is denied",
        VoteDenied = "a vote is denied",
        ConflictSent = "a follower reports that its log does not match",
        ChunkSent = "a chunk of a snapshot is sent",
        ReceivedSent = "a chunk of a snapshot is acknowledged",
        MixedTerms = "a leader sends entries of an earlier term",
        FullBatch = "one message carries three entries or more",
        ReadServed = "a read is served",
        ReadByLease = "a leader serves a read by its lease, without a round of heartbeats",
        ReadAtFollower = "a follower serves a read",
        ReadInVain = "a follower's read fails because its leader does not respond in time",
        Rested = "an idle group quiesces",
        Doubted = "a host suspects the leader of a quiesced group to be dead",
        LaggardRefused = "a change is refused because a new voter lacks too many entries",
        DiskSilent = "a leader steps down because its disk does not respond",
        ReadWaited = "a read waits until the leader has committed its no-op entry",
        LogFull = "a proposal is refused because the log is full",
        NotLeader = "a proposal is refused because the member is not the leader",
        CommitTwoTerms = "entries of two terms are committed in one step",
        CrashBetween = "a member crashes between two outputs of a step",
        CrashLate = "a member crashes after the fourth output of a step, or later",
        CrashPower = "a member loses power",
        CrashKill = "the process of a member is killed",
        CrashWorking = "power fails during a write",
        CrashKeeping = "power fails while a snapshot is being stored",
        SyncFailed = "a sync fails",
        DiskFull = "a disk is full",
        Rotted = "a bit on a disk is damaged",
        RotRefused = "a member refuses to start from a damaged disk",
        MoreThanDurable = "a disk returns writes that it had not yet confirmed",
        SnapshotAhead = "after a crash, the disk has a newer snapshot than the log mentions",
        Paused = "a process is paused for several election timeouts",
        Partitioned = "a partition splits the group in two",
        OneWay = "a link works in one direction only",
        Bridged = "one member connects two halves that are cut off from each other",
        Isolated = "a member is isolated",
        Swizzled = "several members are isolated one after another, and reconnected in another order",
        Flapped = "a link fails and recovers again and again",
        Clogged = "a link is slow",
        Lost = "a message is lost",
        Duplicated = "a message is duplicated",
        Replayed = "a message is delivered again much later",
        OldLife = "a message arrives that its sender sent before a restart",
        Corrupted = "a damaged frame is refused",
        OtherGroup = "a frame of another group is refused",
        ClockStepped = "a wall clock jumps",
        ClockBackAtStart = "a member restarts with its wall clock behind the time of its crash",
        ClockFrozen = "a wall clock stops",
        ClockDrifts = "a monotonic clock drifts",
        ClockStalls = "a monotonic clock stops",
        StepDownAsked = "a member is asked to step down",
        LateCompletion = "a disk reports several completions together",
        SickLeader = "the disk of a member stops responding",
        Unrecoverable = "the surviving members can never elect a leader",
        JointEntered = "a joint configuration is entered",
        JointLeft = "a joint configuration is left on request",
        AutoLeft = "a joint configuration is left automatically",
        AutoLeftByAnother = "a joint configuration is left automatically under a later leader than the one that entered it",
        Interrupted = "a leader crashes during a configuration change, without any other fault",
        RolledBack = "a configuration is rolled back because its entry is replaced",
        Joined = "a member joins",
        CameBack = "a removed member joins again with its old log",
        JoinedBySnapshot = "a joining member receives a snapshot",
        LearnerPromoted = "a learner is promoted to voter",
        LearnerNext = "a voter becomes a learner when the joint configuration is left",
        WitnessAdded = "a witness joins",
        LeaderRemoved = "a leader accepts a change that removes its own vote",
        Retired = "a leader steps down because it is no longer a voter",
        HeardOfItsRemoval = "a removed member learns of its removal",
        StrangerAsks = "a removed member starts a pre-vote",
        ChangeTooEarly = "a change is refused because an earlier change, or the leader's no-op entry, is not committed",
        ChangeRefused = "a change is refused because it needs more than one step",
        ChangeImpossible = "a change is not requested because the current configuration does not permit it",
        ChangesFull = "a change is refused because the log holds too many configurations",
        TransferRefused = "a leadership transfer is refused because the target cannot lead",
        TransferTold = "a leader tells a follower to start an election at once",
        TransferDone = "a leadership transfer succeeds",
        TransferInVain = "a leadership transfer times out",
        TransferBusy = "a request is refused during a leadership transfer",
        OutOfRoom = "no member can lead or commit because the logs are full",
        Outsider = "a member stays half connected while the others recover",
        Lagging = "a member that lacks many entries reconnects under load",
        StampTooEarly = "a timestamp is too far ahead of a member's clock",
        ClockRefused = "a leader does not take its wall clock for the group's time",
        LateAttempt = "a client's request arrives much later, or never",
        ClientsApart = "some clients are cut off from the whole group",
        SessionEvicted = "a session is evicted",
        SessionLost = "a client's session is unknown to the group",
        ReplyUnknown = "a member cannot tell whether a request will take effect",
        OutcomeUnknown = "a client gives up a request whose outcome is unknown",
        OutcomeNotTaken = "a client gives up a request that no member accepted",
        LeaseGranted = "a lease is granted",
        LeaseHeld = "a lease is refused because another client holds it",
        LeaseExpired = "a lease is refused because the guard time after an expired one has not passed",
        LeaseReleased = "a lease is released",
        LeaseSwept = "expired leases are removed",
        LeaseRegranted = "an expired lease is granted to another holder",
        LeasesFull = "a lease is refused because the table is full",
        RenewalFailed = "a renewal fails because the lease is no longer held",
        FenceClosed = "a fence rejects an old fencing token",
        Undecided = "the linearizability checker gives up on a register",
        CasFailed = "a compare-and-swap fails",
        Introduced = "a founder is entered in the roster",
        NodeJoined = "an admitted node becomes a voter under load",
        Swapped = "a standby replaces a leaving voter in one change",
        LifeReplaced = "a node that lost its disk returns as a new incarnation",
        CameAgain = "a node that has left is admitted as a new incarnation",
        SlotGivenTwice = "a slot is reused by another node",
        Evicted = "a silent member is evicted",
        LeaderLeft = "a leaving leader is removed",
        Vacated = "a slot is freed",
        OtherLife = "a message from or to an earlier owner of a slot is dropped",
        Unfit = "a change of the roster is refused because it is invalid",
        StandsBy = "a member stays a standby because there are enough voters",
    }
}

impl Mark {
    /// The text that describes the mark.
    pub const fn words(self) -> &'static str {
        Self::WORDS[self as usize]
    }

    /// Whether the event can happen to Raft alone, without clients, leases and timestamps.
    pub fn is_of_raft(self) -> bool {
        self < Self::StampTooEarly
    }

    /// The marks that a machine can hit.
    pub fn of(machine: Machine) -> impl Iterator<Item = Self> {
        let all = Self::ALL.iter().copied();
        all.filter(move |mark| match machine {
            // The replica does not support witnesses, because a witness stores no payloads.
            Machine::Replica => *mark != Self::WitnessAdded,
            Machine::Raft => mark.is_of_raft(),
        })
    }
}

counters!(Mark);

impl Marks {
    /// The marks that the machine can hit, but has not.
    pub fn unhit(&self, machine: Machine) -> impl Iterator<Item = Mark> {
        Mark::of(machine).filter(|mark| self.count(*mark) == 0)
    }

    /// Counts an event that a machine reported.
    pub fn event(&mut self, event: &Event) {
        let mark = match event {
            Event::Ignored { why: Ignored::Stale, .. } => Mark::StaleMessage,
            Event::Ignored { why: Ignored::Promised, .. } => Mark::PromisedVote,
            Event::Ignored { why: Ignored::NoRoom, .. } => Mark::NoRoomLeft,
            Event::Elected { barrier } => {
                if barrier.term.number() > 1 {
                    self.hit(Mark::SecondTerm);
                }
                Mark::Elected
            }
            Event::SteppedDown { why: SteppedDown::HigherTerm, .. } => Mark::HigherTerm,
            Event::SteppedDown { why: SteppedDown::QuorumSilent, .. } => Mark::QuorumSilent,
            Event::SteppedDown { why: SteppedDown::Asked, .. } => Mark::SteppedDownAsked,
            Event::SteppedDown { why: SteppedDown::Removed, .. } => Mark::Retired,
            Event::SteppedDown { why: SteppedDown::DiskSilent, .. } => Mark::DiskSilent,
            Event::Overslept { .. } => Mark::Overslept,
            Event::Truncated { .. } => Mark::Truncated,
            Event::Installed { .. } => Mark::Installed,
            Event::Compacted { .. } => Mark::Compacted,
            Event::Stopped { why: Stopped::WriteFailed } => Mark::WriteFailed,
            Event::StampTooEarly { .. } => Mark::StampTooEarly,
            Event::SessionEvicted { .. } => Mark::SessionEvicted,
            _ => return,
        };
        self.hit(mark);
    }

    /// Counts a message that was sent.
    pub fn message(&mut self, message: &Message) {
        let mark = match message {
            Message::PreVote { .. } => Mark::PreVoteSent,
            Message::PreVoteReply { granted: false, .. } => Mark::PreVoteDenied,
            Message::VoteReply { granted: false, .. } => Mark::VoteDenied,
            // One of term zero tells the time.
            Message::Conflict { term, .. } if term.number() > 0 => Mark::ConflictSent,
            Message::Chunk { .. } => Mark::ChunkSent,
            Message::Received { .. } => Mark::ReceivedSent,
            Message::Campaign { .. } => Mark::TransferTold,
            Message::Rest { .. } => Mark::Rested,
            Message::Append { term, entries, count: 1.., .. } if entries < term => Mark::MixedTerms,
            Message::Append { count: 3.., .. } => Mark::FullBatch,
            _ => return,
        };
        self.hit(mark);
    }

    /// Counts a refused request.
    pub fn refused(&mut self, refused: &Refused) {
        match refused {
            Refused::NotLeader { .. } => self.hit(Mark::NotLeader),
            Refused::Full(Limit::Configurations) => self.hit(Mark::ChangesFull),
            Refused::Full(_) => self.hit(Mark::LogFull),
            Refused::Changing => self.hit(Mark::ChangeTooEarly),
            Refused::Lagging { .. } => self.hit(Mark::LaggardRefused),
            Refused::Transferring => self.hit(Mark::TransferBusy),
            Refused::Unfit(_) => self.hit(Mark::Unfit),
            _ => {}
        }
    }

    /// Counts a reply to a client.
    pub fn reply<R>(&mut self, reply: &Reply<R>) {
        match reply {
            Reply::NoSession => self.hit(Mark::SessionLost),
            Reply::Unknown => self.hit(Mark::ReplyUnknown),
            _ => {}
        }
    }

    /// Counts a response of the lease table.
    pub fn lease(&mut self, response: &lease::Response) {
        let mark = match response {
            lease::Response::Granted { .. } => Mark::LeaseGranted,
            lease::Response::Held { .. } => Mark::LeaseHeld,
            lease::Response::Expired { .. } => Mark::LeaseExpired,
            lease::Response::Released => Mark::LeaseReleased,
            lease::Response::Full => Mark::LeasesFull,
            lease::Response::NotHeld => Mark::RenewalFailed,
            _ => return,
        };
        self.hit(mark);
    }
}
