//! A group whose members may lie: Raft orders normal commands, and PBFT critical ones.
//!
//! Every member runs a [`Replica`] and, beside it, a member of a [`Council`](crate::council::Council) whose state
//! machine is the [`Charter`]. Raft orders normal commands at its usual speed. The charter decides when an **epoch**
//! of Raft's log ends, from which entry the next one continues (its **base**), and which critical commands stand at its
//! beginning. That decision is the epoch's [`Opening`]. [`Group`] makes the replica follow it.
//!
//! | with | what holds |
//! |---|---|
//! | crashes, restarts, lost messages | Every answered command stays. |
//! | up to `f` liars of `3f + 1` members, critical commands | Each is applied exactly once, at the same place in every log, and stays. No leader is needed. |
//! | up to `f` liars, normal commands | Nothing, until an opening covers them: a lying leader can lose them, forge them and deceive readers. |
//!
//! A client that needs certainty sends a critical command, or waits until an opening covers its normal one. A state
//! machine that accepts some commands only as critical ones checks
//! [`Position::is_certified`](crate::Position::is_certified).
//!
//! **State:** the replica; the last opening, the certified states and whether the epoch is to end, as the charter says;
//! the last certified point of the log. Nothing is durable except the logs of Raft and PBFT, and the snapshots.
//!
//! **Modes:** see [`Mode`]. A member hears Raft's messages only while it is [`Mode::Open`].
//!
//! **Rules,** each in one place:
//!
//! - **C1** If no entry after the last opening has the reports of `f + 1` members, the next epoch continues from that
//!   opening's end: [`Charter::select_base`].
//! - **C2** A member votes, acknowledges and leads only in an epoch whose opening it holds: `Group::mode`.
//! - **C3** A member leaves an epoch only if it holds its opening: `Group::close`.
//! - **C4** A report is sent again until it is executed, and only once the member's new term is durable:
//!   `Group::next_decree`.
//! - **C5** The council makes a checkpoint at every position: [`council_interval`].
//! - **C6** A leader commits only whole proposals, and accepts one only while fewer than half of [`WINDOW`] are uncommitted, so that a
//!   report shows the end of each: [`Group::room_for_requests`].
//! - **C7** What an opening certified stays committed, also after a restart: `Group::certify`.
//! - **C8** Critical commands have sessions of their own: [`session_of`].
//! - **C9** No leader can send entries of an epoch's first term, which PBFT orders, or raise the rules number: `forged`.
//! - **C10** The log is compacted only at certified states: `Group::compact`.
//! - **C11** A quorum has `n - f` members, and there are at least four: `raft::byzantine`, [`Group::new`].
//! - **C12** A member that was misled goes back, and keeps its certified log: `Group::go_back`.
//! - **C13** A quorum of an epoch's members were members before: `Charter::plan_change`.
//! - **C14** A member reports a state only once it is on its disk: `Group::must_leave`.
//! - **C15** A member takes entries as certified only if the digest of its own log is that of an opening's end: `Group::has_point`.
//! - **C16** A report counts only if its member knew of the commands that are due, so none is stamped before it was sent:
//!   `Group::next_decree`, [`Decree::EarlyReport`], [`Decree::ReportForRequests`], `Charter::known_to_all`.
//! - **C17** Only openings use the last part of the log, so a state can always be certified: `Raft::last_index_with_room`.
//! - **C18** A member that has reported and gets no opening asks for another view of the council: `Group::watch_council`.
//! - **C19** No timestamp is decided before the steady clock of a correct member has reached it: `Group::watch_time`.
//! - **C20** Only the operator or `f + 1` members together list a client: [`Clients`].
//! - **C21** A signed read shows the state at an opening, which no liar can change: [`CertifiedState`].
//! - **C22** Only the operator lists a member, and a slot has one node and one key for a whole generation: `Charter::seat`, `Charter::change_members`.
//! - **C23** A member that has started takes the time of `f + 1` others: [`Group::is_time_in_doubt`].
//! - **C24** A member replaces a leader whose timestamps make leases longer: `Words::is_time_withheld`.
//! - **C25** The first term after an opening belongs to the leader that the opening appoints, and only until it restarts: `Group::appoint`.
//! - **C26** Each command of a batch has a number of its own in its client's session: [`StateMachine::entries_taken_by`], `Charter::queue_batch`.
//! - **C27** A [pending](Charter::pending) node counts only once `f + 1` members have seen that it runs with its key: `Charter::witness`.
//! - **C28** A member reports early only in an epoch that the others end for its wish alone. That is the first epoch, and each whose opening
//!   has commands: `Group::allows_early_reports`.
//!
//! **Changing the members** ends an epoch, and the opening of the next one puts the new members into force. The council
//! ends there too ([`Council::has_ended`](crate::council::Council::has_ended)). The next council has the new members, and
//! continues from the last checkpoint of the old one. A host may stop a removed member only when a quorum of the new
//! members holds the opening: before that, the removed one may be the only correct member that has it.
//!
//! There are no learners and witnesses, and no leader serves reads by its lease alone.
//!
//! # What the host must do
//!
//! The duties of a [replica](crate::replica#what-the-host-must-do), those of a [council](crate::council#what-the-host-must-do), and these:
//!
//! | duty | otherwise |
//! |---|---|
//! | Run the council with [`council_interval`]. | A restarted member may lack entries that it has reported. |
//! | Give [`Input::Charter`] whenever the council has executed something, and after a restart. | The member stays in an old epoch. |
//! | Send each [`Output::Decree`] to the whole council, and perform [`Output::EndTurn`]. | Epochs do not end, and the log fills. |
//! | Give [`Input::Newcomer`] when a pending node proves that it has its key. | The node never becomes a member. |
//! | Pass fetches, segments and states on. | A member that is behind stays behind. |
//! | Keep the snapshot at the log start, and recover from that one, not the newest. | The member continues from a state that is not certified. |
//! | Below rules 8, [pass questions about the time on](Group::asking_for_time). | A restarted member believes its wall clock, and leases can end early. |
//! | Give the log [enough entries](crate::limits::Limits::entries_for_group). | Few normal commands are applied, or none. |
//!
//! A [`Member`](crate::member::Member) keeps these duties itself. Its host authenticates peers, syncs before it confirms, and supplies clocks and randomness.

mod certified;
mod charter;
mod checkpoint;
mod clients;
mod decided;
mod decree;
pub mod degraded;
mod digests;
mod epoch;
mod fetch;
mod forged;
mod input;
mod interruption;
#[cfg(feature = "alloc")]
mod large;
mod leader;
mod older;
mod opening;
mod outbox;
mod output;
#[cfg(feature = "alloc")]
mod owned;
mod point;
mod progress;
mod proposals;
mod reading;
mod room;
mod schedule;
mod seats;
mod serving;
mod step;
mod time;
pub(crate) mod wiring;

pub use crate::mergeable::Mergeable;
pub use crate::replica::session_of;
pub use charter::{
    Answer, BATCHED, Charter, Command, Decree, Newcomer, Notes, PENDING, Report, WINDOW,
};
pub use clients::{Clients, Listed, Listing, OFFERED, Offer};
pub use degraded::Degraded;
pub use fetch::{Fetch, Segment};
pub use input::Input;
#[cfg(feature = "alloc")]
pub(crate) use large::EncodedCheckpoint;
pub use older::HeldBack;
pub use opening::{COMMANDS, Checkpoint, Critical, OPERATOR, Opening, client_of, lister_of};
pub(crate) use outbox::UNDRAINED;
pub use output::Output;
#[cfg(feature = "alloc")]
pub use owned::OwnedInput;
pub use point::{HashFunction, Point};
pub use reading::CertifiedState;
pub use seats::{Seat, Seats};

use crate::id::{ClientId, EntryId, Index, Members, Slot};
use crate::replica::{Outcome, Replica};
use crate::state_machine::StateMachine;
use crate::steady::{Reading, Words};
use crate::time::Span;
use certified::CertifiedLog;
use checkpoint::Snapshots;
use core::fmt;
use core::marker::PhantomData;
use decided::Decided;
use decree::Decrees;
use epoch::Epoch;
use fetch::Fetcher;
use interruption::Interruption;
use leader::Leaders;
use older::Older;
use point::digest_of;
use progress::Progress;
use proposals::Proposals;
use schedule::Schedule;

/// The interval of checkpoints that the council of a group must use (C5). A restarted member could otherwise execute
/// the reports of an epoch without the entries that it had reported.
#[must_use]
pub const fn council_interval() -> u32 {
    1
}

/// What a member does at present.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[non_exhaustive]
pub enum Mode {
    /// It takes part in Raft, which orders normal commands.
    Open,
    /// It has left the epoch and reported its log. The charter decides how the next epoch begins.
    Closed,
    /// It does not hold the newest opening yet, or its log is full for lack of a certified state. It fetches what it lacks.
    Behind,
    /// It is no member any more. It holds the opening from which the others went on, and serves those that lack it.
    Removed,
}

/// Why a replica cannot belong to a group whose members may lie.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[non_exhaustive]
pub enum ConfigError {
    /// Groups of fewer than four members tolerate no liar. Use Raft alone, which gives the same guarantees.
    TooFewMembers,
    /// A leader may not serve reads by its lease alone: set `clock_drift` to `None`.
    LeaderLeases,
    /// The state before the first entry is larger than a snapshot may be.
    StateTooLarge,
    /// Members of an idle group must go on checking their leader: leave `rests` off, or use [`Group::quiescing`].
    Quiesces,
    /// The log has no room for a normal command. See [`Limits::entries_for_group`](crate::limits::Limits::entries_for_group).
    LogTooShort,
}

impl fmt::Display for ConfigError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::TooFewMembers => {
                "a group of fewer than four members tolerates no liar; use Raft alone"
            }
            Self::LeaderLeases => {
                "a leader among liars may not serve reads by its lease; set `clock_drift` to `None`"
            }
            Self::Quiesces => {
                "members that quiesce do not notice that their leader lies; set `rests` to false"
            }
            Self::LogTooShort => {
                "the log has no room for commands; set `runs` to at least 16, and then `entries` to at least \
                 `Limits::entries_for_group()`"
            }
            Self::StateTooLarge => "the first state is larger than the limit for snapshots",
        })
    }
}

impl core::error::Error for ConfigError {}

/// A member of a group whose members may lie.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Group<S: StateMachine, H> {
    replica: Replica<S>,
    decided: Decided<S::Command>,
    certified: CertifiedLog,
    fetcher: Fetcher,
    serving: serving::Serving,
    snapshots: Snapshots,
    proposals: Proposals,
    epoch: Epoch,
    leaders: Leaders,
    interruption: Interruption,
    decrees: Decrees,
    progress: Progress,
    words: Words,
    /// Whether this member takes no request, so that the group can return to its wall clocks.
    drains_log: bool,
    /// Whether a successor has taken this member's slot.
    is_replaced: bool,
    /// What the steady clock showed when it last was at the wall clock.
    at_wall: Reading,
    older: Older,
    schedule: Schedule,
    hash: PhantomData<fn() -> H>,
}

impl<S: StateMachine<Command: Command>, H: HashFunction> Group<S, H> {
    /// A member, from its replica. After a restart, the replica must be recovered from the snapshot at its log start, and
    /// all writes replayed.
    ///
    /// # Errors
    /// [`ConfigError`] if the replica's configuration does not suit such a group.
    pub fn new(replica: Replica<S>) -> Result<Self, ConfigError> {
        let rests = replica.raft().config().rests;
        Self::quiescing(replica)
            .and_then(|it| if rests { Err(ConfigError::Quiesces) } else { Ok(it) })
    }

    /// As [`new`](Self::new), for a replica that may quiesce. A leader that lets the group quiesce gains nothing that it would not gain
    /// by heartbeats alone, and a critical command needs no leader.
    ///
    /// The host must wake a quiesced follower with [`Suspect`](crate::replica::Input::Suspect) of its leader when a client or the
    /// council has a request, and when the leader's node is silent. A leader quiesces without a follower that is silent. The host must
    /// wake that leader later, with a suspicion of itself, because the follower may be quiesced too.
    ///
    /// # Errors
    /// As [`new`](Self::new).
    pub fn quiescing(replica: Replica<S>) -> Result<Self, ConfigError> {
        let (members, me) = (replica.raft().config().voters, replica.raft().config().me);
        let mut group = Self::around(replica, members, me);
        group.found()?;
        Ok(group)
    }

    /// As [`Replica::reseat`].
    pub(crate) fn reseat(&mut self, raft: crate::raft::Raft) -> Result<(), ConfigError> {
        self.decided = Decided::first(raft.config().voters);
        self.fetcher = Fetcher::new(raft.config().me);
        self.serving = serving::Serving::NONE;
        self.replica.reseat(raft);
        self.found()
    }

    /// Another node has this member's slot from the next opening on that the member learns.
    pub(crate) const fn give_up_slot(&mut self) {
        self.is_replaced = true;
    }

    /// The replica, to recover it before [`found`](Self::found).
    pub(crate) const fn replica_mut(&mut self) -> &mut Replica<S> {
        &mut self.replica
    }

    /// Completes a member that was made [`around`](Self::around) its replica.
    pub(crate) fn found(&mut self) -> Result<(), ConfigError> {
        let replica = &mut self.replica;
        let config = replica.raft().config();
        if config.voters.len() < 4 {
            return Err(ConfigError::TooFewMembers);
        }
        if config.clock_drift.is_some() {
            return Err(ConfigError::LeaderLeases);
        }
        if room::is_too_short(&config.limits) {
            return Err(ConfigError::LogTooShort);
        }

        if replica.raft().log().start() == EntryId::ZERO {
            replica.keep_founding_state().map_err(|_| ConfigError::StateTooLarge)?;
        }
        replica.expect_liars();
        Ok(())
    }

    #[inline(always)]
    pub(crate) fn around(replica: Replica<S>, members: Members, me: Slot) -> Self {
        Self {
            replica,
            decided: Decided::first(members),
            certified: CertifiedLog::UNKNOWN,
            fetcher: Fetcher::new(me),
            serving: serving::Serving::NONE,
            snapshots: Snapshots::NONE,
            proposals: Proposals::new(),
            epoch: Epoch::FIRST,
            leaders: Leaders::NONE,
            interruption: Interruption::Lasting,
            decrees: Decrees::NONE,
            progress: Progress::UNWATCHED,
            words: Words::new(),
            drains_log: false,
            is_replaced: false,
            at_wall: Reading::NONE,
            older: Older::AT_START,
            schedule: Schedule::EMPTY,
            hash: PhantomData,
        }
    }

    /// The same member, with the newest snapshot on its disk. Give it after a restart, if the log does not begin there: it
    /// may be certified, and no other member may have it.
    #[must_use]
    pub fn with_snapshot(mut self, bytes: &[u8]) -> Self {
        self.hold_snapshot(bytes);
        self
    }

    pub(crate) fn hold_snapshot(&mut self, bytes: &[u8]) {
        let state = digest_of::<H>(bytes);
        let snapshot = self.replica.hold_snapshot(bytes);
        self.snapshots.recover(snapshot, state);
    }

    /// The replica.
    #[must_use]
    pub const fn replica(&self) -> &Replica<S> {
        &self.replica
    }

    /// The last opening that this member knows of.
    #[must_use]
    pub const fn opening(&self) -> &Opening<S::Command> {
        self.decided.opening()
    }

    /// The members of this epoch, and those of the one before.
    #[must_use]
    pub const fn members(&self) -> [Members; 2] {
        [self.decided.members(), self.decided.former()]
    }

    /// What this member does at present.
    #[must_use]
    pub fn mode(&self) -> Mode {
        let (raft, end) = (self.replica.raft(), self.opening().end.entry.index);
        let epoch = raft.term().epoch();
        if !self.holds_opening() || epoch < self.opening().epoch {
            Mode::Behind
        } else if self.is_replaced || !self.decided.members().contains(self.me()) {
            Mode::Removed
        } else if epoch > self.opening().epoch {
            Mode::Closed
        } else if self.replica.applied().entry.index < end || self.needs_state_for_room() {
            Mode::Behind
        } else {
            Mode::Open
        }
    }

    /// Whether this member takes part in Raft.
    fn takes_part(&self) -> bool {
        self.mode() == Mode::Open
    }

    /// Whether the last opening is in this member's log, on disk.
    fn holds_opening(&self) -> bool {
        let end = self.opening().end;
        self.certified.ends_at(&end) && self.replica.raft().durable() >= end.entry.index
    }

    /// The response to a critical command. `sequence` is the position at which the council has accepted it:
    /// [`council::Answer::at`](crate::council::Answer::at).
    #[must_use]
    pub fn outcome(&self, client: ClientId, sequence: Index) -> Outcome<'_, S::Response> {
        self.replica.outcome(session_of(client), sequence.number())
    }

    /// The response to one of a client's last critical commands whose [outcome](Self::outcome) is `Superseded`. Programs that share
    /// a key need it: one step can apply a command of each.
    #[doc(hidden)]
    #[must_use]
    pub fn earlier_response(&self, client: ClientId, sequence: Index) -> Option<&S::Response> {
        self.replica.earlier_response(session_of(client), sequence.number())
    }

    /// The responses to the commands of a batch, the last one first. `sequence` is the position at which the council has accepted the batch.
    /// There are none until the last command is applied. No snapshot has the earlier responses, so a member that began from one may lack them.
    pub fn responses(
        &self,
        client: ClientId,
        sequence: Index,
    ) -> impl Iterator<Item = &S::Response> {
        let numbers = (1..=sequence.number()).rev().take(BATCHED).map(Index::new);
        numbers.map_while(move |it| match self.outcome(client, it) {
            Outcome::Done(response) => Some(response),
            Outcome::Superseded => self.earlier_response(client, it),
            Outcome::Opened | Outcome::NoSession => None,
        })
    }

    const fn me(&self) -> Slot {
        self.replica.raft().config().me
    }

    pub(crate) fn take_wish_to_send(&mut self) -> bool {
        self.replica.take_wish_to_send()
    }

    pub(crate) const fn election_timeout(&self) -> Span {
        self.replica.raft().config().election_timeout
    }
}
