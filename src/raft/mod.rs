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
//! - A commit is reported up to what is on this member's disk, and waits for the ballot: `settle`.
//! - A read waits for a round that began after it, and until an entry of this term is committed (6.4):
//!   `read`. Or it is served at once while no other leader can be elected (6.4.1): `lease`.
//! - An idle group quiesces, and a member that receives a message wakes up: `quiesce`.
//! - A configuration is appended only after an entry of this term, and every earlier configuration, are
//!   committed: `change`.
//! - Only a follower installs a snapshot, and only if its log does not contain the snapshot's last entry:
//!   `snapshot`.
//!
//! The usual steps take a short way, which contains no rule: `short_way`.

mod change;
mod config;
pub mod configuration;
pub mod durability;
mod election;
mod encoding;
mod follower;
mod input;
mod leadership;
mod lease;
mod liars;
mod log;
mod message;
mod output;
mod quiesce;
mod read;
mod replication;
mod short_way;
mod snapshot;
mod transfer;

pub use config::{Config, ConfigError};
pub use configuration::{Change, Configuration, Unchangeable};
pub use durability::{Receipt, Write};
pub use input::Input;
pub use leadership::{Pace, Peer};
pub(crate) use liars::RESERVED;
pub use log::{Configured, Log, Run};
pub use message::{Base, Message, Snapshot};
pub use output::Output;
pub use read::Read;
pub use snapshot::Incoming;

use crate::event::{Event, Ignored, SteppedDown, Stopped};
use crate::id::{EntryId, Index, Members, Slot, Term};
use crate::limits::{Limit, Limits};
use crate::machine::{Machine, Outbox, Refused, check_outbox};
use crate::rng::Rng;
use crate::time::{Instant, Now, Span};
use durability::Disk;
use follower::Following;
use leadership::Leadership;
use liars::{Liars, Quorums};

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

    #[cfg(feature = "alloc")]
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

impl Machine for Raft {
    type Input<'a> = Input;
    type Output = Output;

    #[inline]
    fn step<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        input: Input,
        out: &mut X,
    ) -> Result<(), Refused> {
        check_outbox(out, self.max_outputs())?;
        self.take_step(now, &input, out)
    }

    #[inline]
    fn deadline(&self) -> Option<Instant> {
        match (&self.role, self.election_timer) {
            _ if self.stopped.is_some() => None,
            (_, None) => Some(Instant::ORIGIN),
            _ if self.is_quiesced() => None,
            (Role::Leader(leading), Some(timer)) => Some(timer.min(leading.next_deadline())),
            (_, timer) => timer,
        }
    }

    #[inline]
    fn max_outputs(&self) -> usize {
        // A leader sends each follower two messages and the reply to its read. Besides, a step makes at most three writes (a
        // ballot and two runs), a reply, a message that asks the successor to campaign, and outputs about the role, the
        // commit index, a transfer, a snapshot and reads. With fewer than two followers, a follower's outputs are more.
        self.config.limits.members.saturating_mul(3).saturating_add(10)
    }
}

impl Raft {
    /// Takes any step. [`step`](Machine::step) does the same, but takes the usual steps by a [short
    /// way](short_way). Outside of this crate only tests call this, to compare the two.
    ///
    /// # Errors
    /// As [`step`](Machine::step), except that the outbox is not checked.
    #[doc(hidden)]
    #[inline(never)]
    pub fn step_in_full<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        input: Input,
        out: &mut X,
    ) -> Result<(), Refused> {
        self.check(&input)?;
        self.update_time(now, out);
        if self.is_quiesced() {
            self.unquiesce(&input);
        }
        match input {
            Input::Tick => self.tick(out),
            Input::Message { from, message } => {
                if let Some(reply) = self.receive(from, &message, out) {
                    out.push(Output::Send { to: Members::only(from), message: reply });
                }
            }
            Input::Propose { count } => self.log.append(self.term, u64::from(count)),
            Input::Read => self.read(out),
            Input::Persisted(receipt) => self.disk.confirm(receipt, self.now),
            Input::PersistFailed => self.stop(Stopped::WriteFailed, |event| out.event(event)),
            Input::Stored(snapshot) => self.stored(snapshot, out),
            Input::Discard => self.incoming = None,
            Input::Suspect(_) => {}
            Input::StepDown => self.step_down(SteppedDown::Asked, out),
            Input::Reconfigure(configuration) => self.reconfigure(configuration),
            Input::Transfer(to) => self.transfer(to),
        }
        self.settle(out);
        Ok(())
    }

    /// Refuses a request of the host that is not allowed now, before anything changes.
    #[cfg_attr(feature = "alloc", inline(always))]
    pub(crate) fn check(&self, input: &Input) -> Result<(), Refused> {
        let not_leader = || Err(Refused::NotLeader { leader: self.leader() });
        if self.stopped.is_some() {
            return Err(Refused::Stopped);
        }
        match input {
            Input::Propose { .. }
            | Input::StepDown
            | Input::Reconfigure(_)
            | Input::Transfer(_)
                if !self.leads() =>
            {
                not_leader()
            }
            Input::Read if self.leader().is_none() => not_leader(),
            Input::Stored(base) if !base.is_coherent(self.term) => Err(Refused::Meaningless),
            Input::Transfer(to) => self.check_transfer(*to),
            Input::Reconfigure(configuration) => self.check_change(configuration),
            Input::Propose { count } => self.check_proposal(*count),
            _ => Ok(()),
        }
    }

    #[cfg_attr(feature = "alloc", inline(always))]
    fn check_proposal(&self, count: u32) -> Result<(), Refused> {
        let last = self.log.last().index;
        if self.is_transferring() {
            Err(Refused::Transferring)
        } else if count == 0 {
            Err(Refused::Meaningless)
        } else if count as usize > self.config.limits.batch {
            Err(Refused::Full(Limit::Batch))
        } else if self.last_index_with_room(self.term, last, None).above(last) < u64::from(count) {
            Err(Refused::Full(Limit::Entries))
        } else {
            Ok(())
        }
    }

    /// The highest index up to which the log has room for entries of `term` after the entry at `before`.
    ///
    /// One entry is kept free for each run that can still begin, on every member alike. So a member that has
    /// room for another run also has room for its first entry. Otherwise a member with a full log could
    /// neither campaign nor compact after a restart, because it does not know then which entries are
    /// committed.
    ///
    /// Where members may lie, the entries of leaders also leave room for openings (C17).
    #[cfg_attr(feature = "alloc", inline(always))]
    fn last_index_with_room(
        &self,
        term: Term,
        before: Index,
        configuration: Option<&Configuration>,
    ) -> Index {
        let Limits { runs, entries, .. } = self.config.limits;
        if !self.has_room_for(before, term, configuration) {
            return before;
        }
        let future_runs = runs.saturating_sub(self.log.runs_with(before, term));
        let mut entries = entries.saturating_sub(future_runs);
        if self.has_liars() {
            let openings = self.openings_reserved(term);
            if future_runs < openings {
                return before;
            }
            entries = entries.saturating_sub(self.config.limits.batch.saturating_mul(openings));
        }
        let end = self.log.start().index.plus(entries as u64);
        end.min(message::LAST_POSITION).max(before)
    }

    /// Updates the time. If the timer is long overdue, this member was suspended, so it restarts the timer
    /// instead of suspecting the leader.
    fn update_time<X: Outbox<Output> + ?Sized>(&mut self, now: Now, out: &mut X) {
        if now.mono < self.now {
            self.clock_went_back(self.now);
        }
        self.now = self.now.max(now.mono);
        let timeout = self.config.election_timeout;
        match self.election_timer {
            None => {
                // This member may have restarted just after it received a message from a leader. Then its
                // promise to that leader still holds.
                self.promised_until = self.now.after(timeout);
                self.reset_election_timer();
            }
            Some(_) if self.is_quiesced() => {}
            Some(timer) if self.now.since(timer) > timeout => {
                out.event(Event::Overslept { late: self.now.since(timer) });
                self.reset_election_timer();
            }
            Some(_) => {}
        }
    }

    /// Restarts the election timer. A random jitter makes it unlikely that two members campaign at the same
    /// time.
    #[cfg_attr(feature = "alloc", inline(always))]
    fn reset_election_timer(&mut self) {
        let timeout = self.config.election_timeout;
        let wait = if self.leads() {
            timeout
        } else {
            let base = timeout.times(1 << self.terms_without_commit.min(5));
            let jitter = Span::micros(self.rng.below(base.as_micros()));
            base.plus(jitter)
        };
        self.election_timer = Some(self.now.after(wait));
    }

    fn tick<X: Outbox<Output> + ?Sized>(&mut self, out: &mut X) {
        if self.is_quiesced() {
            return;
        }
        let has_expired = self.election_timer.is_some_and(|timer| self.now >= timer);
        if self.may_quiesce() {
            return self.quiesce(out);
        }
        match &mut self.role {
            Role::Leader(leading) => {
                leading.heartbeat_if_due(self.now, self.config.heartbeat);
                if has_expired {
                    self.check_quorum(out);
                }
                self.end_transfer(out);
            }
            _ if has_expired => self.start_pre_vote(out),
            _ => {}
        }
    }

    /// Handles a message from another member. The returned reply makes no promise, so it can be sent at once.
    /// Everything else is sent by `settle`.
    fn receive<X: Outbox<Output> + ?Sized>(
        &mut self,
        from: Slot,
        message: &Message,
        out: &mut X,
    ) -> Option<Message> {
        if let Err(why) = self.validate(from, message) {
            out.event(Event::Ignored { from, why });
            return None;
        }
        match *message {
            Message::PreVote { term, last } => Some(self.on_pre_vote(from, term, last)),
            Message::PreVoteReply { term, proposed, granted } => {
                self.on_pre_vote_reply(from, term, proposed, granted, out)
            }
            Message::Vote { term, last, asked_to } => self.on_vote(from, term, last, asked_to, out),
            Message::Campaign { term, last } => self.on_campaign(from, term, last, out),
            Message::VoteReply { term, granted } => self.on_vote_reply(from, term, granted, out),
            Message::Append { .. } | Message::Configure { .. } => {
                self.on_append(from, message, out)
            }
            Message::Matched { term, matched, round } => {
                self.on_matched(from, term, matched, round, out)
            }
            Message::Conflict { term, rejected, hint, round } => {
                self.on_conflict(from, (term, round), rejected, hint, out)
            }
            Message::Chunk { .. } => self.on_chunk(from, message, out),
            Message::Received { term, digest, received, round } => {
                self.on_received(from, (term, round), digest, received, out)
            }
            Message::ReadIndex { term, life, number } => {
                self.on_read_index(from, term, (life, number), out)
            }
            Message::ReadIndexReply { term, life, number, index } => {
                self.on_read_index_reply(from, term, (life, number), index, out)
            }
            Message::Rest { term, last } => self.on_quiesce(from, term, last, out),
            Message::Stale { term } => self.adopt(term, out),
        }
    }

    /// Whether a slot can belong to another member.
    #[inline]
    fn is_other_member(&self, slot: Slot) -> bool {
        slot != self.config.me && slot.position() < self.config.limits.members
    }

    #[inline]
    fn validate(&self, from: Slot, message: &Message) -> Result<(), Ignored> {
        if !self.is_other_member(from) {
            Err(Ignored::Stranger)
        } else if message.term().epoch() != self.term.epoch() {
            Err(Ignored::WrongEpoch)
        } else if !message.is_coherent() {
            Err(Ignored::Malformed)
        } else {
            Ok(())
        }
    }

    /// Outputs every difference between the state and what the host was last told.
    fn settle<X: Outbox<Output> + ?Sized>(&mut self, out: &mut X) {
        if self.stopped.is_some() {
            return self.report_role(out);
        }
        loop {
            self.promote(out);
            if self.leads() {
                self.advance_commit();
                self.leave_joint();
            }
            // A write that is durable at once can elect this member, or commit entries.
            if !self.persist(out) {
                break;
            }
        }
        if self.leads() {
            self.send_entries(out);
            self.send_campaign(out);
            self.step_down_if_removed(out);
        } else {
            self.send_election_messages(out);
            self.send_ack(out);
        }
        self.report_role(out);
        if self.leads() {
            self.settle_leader_reads(out);
        } else {
            self.settle_follower_reads(out);
        }
        self.report_commit(out);
    }

    /// Reports the commit index, as far as the entries are on disk. The host may store what it applies. So this
    /// waits for the ballot, because the member must not keep what it learned in a term and forget the term.
    #[cfg_attr(feature = "alloc", inline(always))]
    fn report_commit<X: Outbox<Output> + ?Sized>(&mut self, out: &mut X) {
        let committed = self.commit.min(self.disk.durable());
        if committed > self.reported.commit && self.disk.has_ballot() {
            self.reported.commit = committed;
            out.push(Output::Committed { index: committed });
        }
    }

    fn report_role<X: Outbox<Output> + ?Sized>(&mut self, out: &mut X) {
        let (term, leader) = (self.term, self.leader());
        if self.reported.leader == Some((term, leader)) {
            return;
        }
        self.reported.leader = Some((term, leader));
        out.push(match &self.role {
            Role::Leader(leading) => {
                Output::Leading { barrier: EntryId::new(term, leading.noop_index()) }
            }
            _ => Output::Following { term, leader },
        });
    }
}
