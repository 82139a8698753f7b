//! Raft (Ongaro and Ousterhout 2014) without payloads: it orders the identities of entries ([`EntryId`]) and
//! never sees a command. Section numbers refer to Ongaro's dissertation.
//!
//! **State:** the ballot (term and vote), the [`Log`], the commit index, a role with its own data, what is on
//! disk ([`durability`]), and what was last reported to the host. **Inputs:** [`Input`]. **Outputs:**
//! [`Output`]. Each step outputs only what has changed.
//!
//! **Rules,** each in one place:
//!
//! - A vote depends on the candidate's log, its term, and the promise to a live leader, never on the voter's
//!   role or configuration: `election::on_vote`.
//! - A candidate counts its own vote, and asks for others, only when its ballot is on disk:
//!   `election::promote`, `send_election_messages`.
//! - A follower truncates its log only where the leader's entry differs, and never at or below the commit
//!   index: `follower::on_append`.
//! - An acknowledgement covers entries that match *and* are on disk, and waits for the ballot:
//!   `follower::send_ack`.
//! - A leader commits by counting only entries of its own term (3.6.2): `replication::commit_held`.
//! - A commit is reported up to what is on this member's disk, and waits for the ballot: `step::report_commit`.
//! - A read waits for a round that began after it, and until an entry of this term is committed (6.4):
//!   `read`. Or it is served at once while no other leader can be elected (6.4.1): `lease`.
//! - An idle group quiesces, and a member that receives a message wakes up: `quiesce`.
//! - A configuration is appended only after an entry of this term, and every earlier configuration, are
//!   committed: `change`.
//! - Only a follower installs a snapshot, and only if its log does not contain the snapshot's last entry:
//!   `snapshot`.
//!
//! The usual steps take a fast path, which contains no rule: `fast_path`.
//!
//! # What the host must do
//!
//! | duty | otherwise |
//! |---|---|
//! | Write in order, with the payloads, and sync before [`Input::Persisted`]. Never retry a failed write. | A crash loses committed entries, or a term has two leaders. |
//! | After a restart, replay every write, and use a new [`Config::boot`]. | The same. |
//! | Never start a member in its old slot from an erased or older disk. Replace it. | The same. |
//! | Authenticate each sender, and check that it belongs to this group. | Logs differ, and nothing reports it. |
//! | Tick at the [deadline](crate::Machine::deadline), which each step can move. | No leader is elected, and lost messages stay lost. |
//!
//! A `Vec` or `List` as the outbox drops all [events](crate::Event), also [`LogLost`](crate::Event::LogLost).
//!
//! # Reasons
//!
//! - An acknowledgement waits until the term and vote are durable, not only the entries. Otherwise a member that forgot its term
//!   could let an older leader replace what it acknowledged.
//! - Raft does not know the size of entries and asks the outbox (`Outbox::weight`). Windows, messages and uncommitted entries are
//!   bounded both in number and in bytes.
//!
//! **Rejected designs**
//!
//! - *Generic entries in the Raft core.* Followers that fall behind need the host's log anyway. Without payloads an append of a
//!   thousand entries costs as much as one.
//! - *Configurations that count when they are applied.* Two members could use two configurations whose majorities do not overlap.
//!   With "on append" there is one rule, and no wait before a campaign.
//! - *A table of rounds with their times, for the read lease.* One round is timed at a time. The lease is renewed as often as rounds
//!   are answered, with two instants of state.
//! - *Naming every read after its round.* A read that only waits for the disk would be served together with an earlier one that
//!   needs less.

mod acknowledgements;
mod byzantine;
mod change;
mod config;
pub mod configuration;
pub mod durability;
mod election;
mod encoding;
mod fast_path;
mod follower;
mod input;
mod leadership;
mod lease;
mod length;
mod log;
mod message;
mod output;
mod quiesce;
mod read;
mod replication;
mod room;
mod sight;
pub(crate) mod skipping;
mod snapshot;
mod step;
mod timer;
mod transfer;

pub(crate) use byzantine::RESERVED;
pub use config::{Config, ConfigError};
pub use configuration::{Change, Configuration, Unchangeable};
pub use durability::{Receipt, Write};
pub(crate) use election::DISK_PATIENCE;
pub use input::Input;
pub use leadership::{Pace, Peer};
pub use log::{Configured, Log, Run};
pub use message::{Base, Message, Snapshot};
pub use output::Output;
pub use read::Read;
pub(crate) use sight::Sight;
pub use snapshot::Incoming;

use crate::event::{Event, Stopped};
use crate::id::{EntryId, Index, Members, Slot, Term};
use crate::rng::Rng;
use crate::time::{Instant, Span};
use byzantine::{Liars, Quorums};
use durability::Disk;
use follower::Following;
use leadership::Leadership;

/// A member's role, with the data that only this role has.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
#[repr(u8)] // Every step reads the tag several times, and a separate byte is fastest to read.
#[allow(
    clippy::large_enum_variant,
    reason = "without an allocator, the leader's progress table must be inline"
)]
enum Role {
    Follower(Following),
    /// Asks whether it would be elected, without raising its term.
    PreCandidate {
        granted: Members,
        requested: bool,
    },
    Candidate {
        granted: Members,
        requested: bool,
        /// The leader asked it to campaign (leadership transfer).
        asked_to: bool,
    },
    Leader(Leadership),
}

/// What was last reported to the host.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
struct Reported {
    commit: Index,
    /// The term and its leader, which may be this member itself.
    leader: Option<(Term, Option<Slot>)>,
}

/// A member of a Raft group.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Raft {
    config: Config,
    rng: Rng,
    now: Instant,
    term: Term,
    vote: Option<Slot>,
    log: Log,
    #[cfg(feature = "alloc")]
    length: crate::bounded::Unhashed<length::Length>,
    commit: Index,
    role: Role,
    /// The election timer. When it expires, a follower or candidate starts an election, and a leader checks
    /// whether it still has a quorum. None before the first step.
    election_timer: Option<Instant>,
    /// Until when this member votes for no other candidate than its leader.
    promised_until: Instant,
    /// How often since the last commit this member was the leader and committed nothing, or was a candidate
    /// until its timer expired and had not written its ballot. Each doubles its next election timeout.
    terms_without_commit: u8,
    /// The number of the last read that this member numbered itself: as a follower, or with a read lease.
    last_read: u64,
    disk: Disk,
    /// The durable snapshot at the log start.
    snapshot: Option<Snapshot>,
    incoming: Option<snapshot::Incoming>,
    reported: Reported,
    stopped: Option<Stopped>,
    /// Whether members of the group may lie.
    liars: Liars,
    /// Whether a leader sends no message only to report a commit.
    defers_commits: bool,
}

impl Raft {
    /// A member that starts for the first time.
    ///
    /// # Errors
    /// [`ConfigError`] if the configuration is invalid.
    pub fn new(mut config: Config) -> Result<Self, ConfigError> {
        config.limits = config.limits.within();
        config.limits.runs = config.limits.runs.min(config.limits.entries / 2);
        if config.me.position() >= config.limits.members {
            return Err(ConfigError::NoSuchSlot);
        }
        if config.voters.iter().any(|slot| slot.position() >= config.limits.members) {
            return Err(ConfigError::TooManyVoters);
        }
        if config.heartbeat == Span::ZERO || config.heartbeat.times(2) > config.election_timeout {
            return Err(ConfigError::Timeouts);
        }
        Ok(Self {
            rng: Rng::new(config.seed),
            now: Instant::ORIGIN,
            term: Term::ZERO,
            vote: None,
            log: Log::new(EntryId::ZERO, Configuration::of(config.voters)),
            #[cfg(feature = "alloc")]
            length: crate::bounded::Unhashed(length::Length::new(
                config.limits.entries,
                config.limits.entries,
            )),
            commit: Index::ZERO,
            role: Role::Follower(Following::no_leader()),
            election_timer: None,
            promised_until: Instant::ORIGIN,
            terms_without_commit: 0,
            last_read: 0,
            disk: Disk::new(config.boot, Index::ZERO),
            snapshot: None,
            incoming: None,
            reported: Reported { commit: Index::ZERO, leader: None },
            stopped: None,
            liars: Liars::None,
            defers_commits: false,
            config,
        })
    }

    /// A member that restarts. `base` is the newest durable snapshot. Call [`replay`](Raft::replay) for each
    /// write of the log, in the order of writing, before the first step.
    ///
    /// # Errors
    /// [`ConfigError`] if the configuration is invalid.
    pub fn recover(config: Config, base: Option<Base>) -> Result<Self, ConfigError> {
        let mut raft = Self::new(config)?;
        base.into_iter().for_each(|base| raft.begin_after(base));
        Ok(raft)
    }

    /// Lets a new member continue after a durable snapshot.
    pub(crate) fn begin_after(&mut self, base: Base) {
        let start = base.snapshot.boundary;
        self.log = Log::new(start, base.configuration);
        (self.term, self.commit) = (start.term, start.index);
        self.disk = Disk::new(self.config.boot, start.index);
        self.snapshot = Some(base.snapshot);
        self.reported.commit = start.index;
    }

    /// The same member, but as a leader it sends no message only to report a commit. Followers learn the commit
    /// index with the next entries, or else with the next heartbeat. That saves a message to each follower for
    /// every commit of a group that receives one request after another. The state of an idle group's followers
    /// is then up to a heartbeat older; a linearizable read of a follower waits no longer than before.
    #[must_use]
    pub const fn deferring_commits(mut self) -> Self {
        self.defers_commits = true;
        self
    }

    pub(crate) const fn allow_snapshots_of(&mut self, bytes: usize) {
        self.config.limits.snapshot = bytes;
    }

    pub(crate) const fn defer_commits(&mut self, defers: bool) {
        self.defers_commits = defers;
    }

    /// The current term.
    #[must_use]
    pub const fn term(&self) -> Term {
        self.term
    }

    /// The leader of the current term, if this member knows it.
    #[must_use]
    pub const fn leader(&self) -> Option<Slot> {
        match &self.role {
            Role::Follower(following) => following.leader(),
            Role::PreCandidate { .. } | Role::Candidate { .. } => None,
            Role::Leader(_) => Some(self.config.me),
        }
    }

    /// When this member last received a message from its leader. On the leader: when a quorum last answered.
    #[must_use]
    pub fn last_heard(&self) -> Option<Instant> {
        match &self.role {
            Role::Leader(leading) => {
                let quorums = Quorums { configuration: self.configuration(), liars: self.liars };
                Some(leading.quorum_heard(quorums, self.config.me, self.now))
            }
            Role::Follower(following) => following.heard(),
            Role::PreCandidate { .. } | Role::Candidate { .. } => None,
        }
    }

    /// Whether this member is the leader.
    #[must_use]
    pub const fn leads(&self) -> bool {
        matches!(self.role, Role::Leader(_))
    }

    /// Whether this member leads, or has asked for votes in its term.
    pub(crate) const fn leads_or_campaigns(&self) -> bool {
        matches!(self.role, Role::Leader(_) | Role::Candidate { .. })
    }

    /// The role in one word: `leader`, `candidate`, `canvasser` (a pre-candidate), `follower` or `stopped`.
    #[must_use]
    pub const fn role(&self) -> &'static str {
        match &self.role {
            _ if self.stopped.is_some() => "stopped",
            Role::Follower(_) => "follower",
            Role::PreCandidate { .. } => "canvasser",
            Role::Candidate { .. } => "candidate",
            Role::Leader(_) => "leader",
        }
    }

    /// The member that received this member's vote in the current term.
    #[must_use]
    pub const fn vote(&self) -> Option<Slot> {
        self.vote
    }

    /// The log.
    #[must_use]
    pub const fn log(&self) -> &Log {
        &self.log
    }

    /// The commit index. The entries up to it may not be on this member's disk yet.
    #[must_use]
    pub const fn commit(&self) -> Index {
        self.commit
    }

    /// The highest index up to which entries are on disk.
    #[must_use]
    pub const fn durable(&self) -> Index {
        self.disk.durable()
    }

    /// The configuration, with the limits that apply.
    #[must_use]
    pub const fn config(&self) -> &Config {
        &self.config
    }

    /// Why this member has stopped for good, if it has.
    #[must_use]
    pub const fn stopped(&self) -> Option<Stopped> {
        self.stopped
    }

    /// The protocol state without time and randomness, for exploring all states. The clock is at its origin,
    /// the random number generator at its seed, every timeout restarts, and every promise to a leader has
    /// expired.
    ///
    /// Two members that are equal after this take equal steps, if each is stepped only after its promise has
    /// expired, and receives a tick exactly when its timer expires.
    #[must_use]
    pub fn without_time(mut self) -> Self {
        self.rng = Rng::new(self.config.seed);
        (self.now, self.promised_until, self.terms_without_commit) =
            (Instant::ORIGIN, Instant::ORIGIN, 0);
        self.election_timer =
            self.election_timer.map(|_| Instant::ORIGIN.after(self.config.election_timeout));
        match &mut self.role {
            Role::Leader(leading) => leading.without_time(Instant::ORIGIN, self.config.heartbeat),
            Role::Follower(following) => following.without_time(Instant::ORIGIN),
            Role::PreCandidate { .. } | Role::Candidate { .. } => {}
        }
        self.disk.restart_waits(Instant::ORIGIN);
        self
    }

    /// The configuration in use: the newest in this member's log.
    #[must_use]
    pub const fn configuration(&self) -> &Configuration {
        &self.log.configured().configuration
    }

    /// The members to which a leader sends its log: those of every configuration that may still be in use. A
    /// member that is being removed receives the log until its removal is committed.
    #[inline]
    fn log_receivers(&self) -> Members {
        let newest = self.log.configured();
        if newest.at <= self.commit {
            return newest.configuration.members().without(self.config.me);
        }
        self.log_receivers_during_change()
    }

    #[cold]
    fn log_receivers_during_change(&self) -> Members {
        let newest = self.log.configurations().rev();
        let mut may_count = true;
        let counted =
            newest.take_while(|it| core::mem::replace(&mut may_count, it.at > self.commit));
        let all = counted.fold(Members::NONE, |all, it| all.and(it.configuration.members()));
        all.without(self.config.me)
    }

    /// Stops for good. The member makes no further promise, and keeps those it has made.
    pub(crate) fn stop(&mut self, why: Stopped, mut event: impl FnMut(Event)) {
        self.stopped = Some(why);
        self.role = Role::Follower(Following::no_leader());
        event(Event::Stopped { why });
    }

    /// Whether a different entry is known to be committed at this entry's index.
    fn contradicts_commit(&self, entry: EntryId) -> bool {
        let is_other = |term| term != entry.term;
        entry.index <= self.commit && self.log.term_at(entry.index).is_some_and(is_other)
    }

    /// Raises the commit index.
    #[inline]
    fn commit_to(&mut self, index: Index) {
        if index > self.commit {
            self.commit = index;
            self.terms_without_commit = 0;
        }
    }
}
