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
//! - **C11** A quorum has `n - f` members, and there are at least four: `raft::liars`, [`Group::new`].
//! - **C12** A member that was misled goes back, and keeps its certified log: `Group::go_back`.
//! - **C13** A quorum of an epoch's members were members before: `Charter::plan_change`.
//! - **C14** A member reports a state only once it is on its disk: `Group::must_leave`.
//! - **C15** A member takes entries as certified only if the digest of its own log is that of an opening's end: `Group::has_point`.
//! - **C16** A report counts only if its member knew of the commands that are due, so none is stamped before it was sent:
//!   `Group::next_decree`, [`Decree::EarlyReport`].
//! - **C17** Only openings use the last part of the log, so a state can always be certified: `Raft::last_index_with_room`.
//! - **C18** A member that has reported and gets no opening asks for another view of the council: `Group::watch_council`.
//! - **C19** While a lease is held, the group's time follows no civil clock that is set, also not after a restart:
//!   [`Group::with_time_held_back`], [`Decree::IdleReport`].
//! - **C20** Only the operator or `f + 1` members together list a client: [`Clients`].
//! - **C21** A signed read shows the state at an opening, which no liar can change: [`CertifiedState`].
//! - **C22** Only the operator lists a member, and a listed slot keeps its node and its key: `Charter::seat`.
//!
//! **Changing the members** ends an epoch, and the opening of the next one puts the new members into force. The council
//! ends there too ([`Council::has_ended`](crate::council::Council::has_ended)). The next council has the new members, and
//! continues from the last checkpoint of the old one. A host may stop a removed member only when a quorum of the new
//! members holds the opening: before that, the removed one may be the only correct member that has it.
//!
//! There are no learners and witnesses, and no leader serves reads by its lease alone.

mod certified;
mod charter;
mod checkpoint;
mod clients;
mod decided;
mod decree;
pub mod degraded;
mod epoch;
mod fetch;
mod forged;
mod mergeable;
mod opening;
mod outbox;
mod point;
mod proposals;
mod reading;
mod room;
mod schedule;
mod seats;
mod time;
mod watch;

pub use crate::replica::session_of;
pub use charter::{Answer, Charter, Command, Decree, Report, WINDOW};
pub use clients::{Clients, Listed, Listing, OFFERED, Offer};
pub use degraded::Degraded;
pub use fetch::{Fetch, Segment};
pub use mergeable::Mergeable;
pub use opening::{COMMANDS, Checkpoint, Critical, OPERATOR, Opening, client_of, lister_of};
pub use point::{HashFunction, Point};
pub use reading::CertifiedState;
pub use seats::{Seat, Seats};

use crate::bounded::List;
use crate::event::{Event, Ignored};
use crate::id::{ClientId, EntryId, Index, Members, Slot};
use crate::limits::MOST;
use crate::machine::{Machine, Outbox, Refused, check_outbox};
use crate::replica::{self, Entry, Outcome, Replica};
use crate::state_machine::StateMachine;
use crate::time::{Instant, Now, Span};
use certified::CertifiedLog;
use checkpoint::Snapshots;
use core::fmt;
use core::marker::PhantomData;
use decided::Decided;
use decree::Decrees;
use epoch::Epoch;
use fetch::Fetcher;
use forged::{is_forged, is_reserved_request};
use outbox::GroupOutbox;
use point::digest_of;
use proposals::Proposals;
use schedule::Schedule;
use time::Idleness;
use watch::Progress;

/// How many replica steps one step of the group takes at most.
const SUBSTEPS: usize = 8;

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
    /// It does not hold the newest opening yet, and fetches what it lacks.
    Behind,
    /// It is no member any more. It holds the opening from which the others went on, and serves those that lack it.
    Removed,
}

/// What a host gives a group.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[non_exhaustive]
pub enum Input<'a, C, H> {
    /// The deadline has passed. Early and late ticks do no harm.
    Tick,
    /// An input for the replica. [`replica::Input::Tick`] is the same as [`Input::Tick`].
    Replica(replica::Input<'a, C>),
    /// The charter, as the council has it now. Give it after every step of the council that executed something, and
    /// once after a restart.
    Charter(&'a Charter<C, H>),
    /// Does nothing, because it does not say which request has arrived. Give [`Input::Request`].
    #[doc(hidden)]
    Critical,
    /// Another member lacks entries.
    Fetch {
        /// The member.
        from: Slot,
        /// What it lacks.
        request: Fetch,
    },
    /// The entries that this member lacked, or some of them.
    Segment {
        /// The member that sent them.
        from: Slot,
        /// Which they are.
        segment: Segment,
        /// The entries.
        entries: &'a [Entry<C>],
    },
    /// The state that [`Output::State`] asked for. The group checks its digest.
    State(&'a [u8]),
    /// A client's critical request has arrived, its signature is valid, and the council has not executed it. With rules 2 the member
    /// leaves the epoch without waiting until the council has ordered the request, which saves three message delays.
    Request {
        /// The client.
        client: ClientId,
        /// The number that the client gave the request.
        sequence: u64,
    },
    /// A reader waits until everything that is committed is certified. The member wishes the present epoch to end.
    Wish,
    /// A backup waits for a certified state of this epoch or a later one. The member wishes epochs to end until there is one. Give this to
    /// all members, because one alone ends no epoch. An epoch beyond the next one counts as the next one.
    Certify {
        /// The epoch.
        epoch: u32,
    },
}

/// What a host must do.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[non_exhaustive]
pub enum Output {
    /// An output of the replica. The host must keep the snapshot at the log start when it stores another one, until a
    /// [`Write::Rebase`](crate::raft::Write::Rebase) names the new one.
    Replica(replica::Output),
    /// Sign [`Group::decree`] as the council's client [`client_of`]`(me)`, with this number, and send it to all members
    /// of the council. It is repeated until the council has executed it.
    Decree {
        /// The number of the request.
        sequence: u64,
    },
    /// Ask this member for entries.
    Fetch {
        /// The member.
        to: Slot,
        /// What this member lacks.
        request: Fetch,
    },
    /// Send these entries, with [`Group::entries_of`].
    Segment {
        /// The member that asked for them.
        to: Slot,
        /// Which they are.
        segment: Segment,
    },
    /// Fetch the state of this checkpoint from any member, which has it from [`Group::state_at`], and give
    /// [`Input::State`].
    State(Checkpoint),
    /// Call [`Council::end_turn`](crate::council::Council::end_turn). The epoch does not end although this
    /// member has reported. A correct member may be alone in a later view, and learn nothing until the others follow.
    EndTurn,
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
            Self::StateTooLarge => "the first state is larger than the limit for snapshots",
        })
    }
}

impl core::error::Error for ConfigError {}

/// A member of a group whose members may lie.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Group<S: StateMachine, H> {
    replica: Replica<S>,
    /// The state before the first entry.
    founded: List<u8, { MOST.snapshot }>,
    decided: Decided<S::Command>,
    certified: CertifiedLog,
    fetcher: Fetcher,
    snapshots: Snapshots,
    proposals: Proposals,
    epoch: Epoch,
    decrees: Decrees,
    progress: Progress,
    idleness: Idleness,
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
    /// The host must wake a quiesced follower with [`replica::Input::Suspect`] of its leader when a client or the council has a request,
    /// and when the leader's node is silent. A leader quiesces without a follower that is silent. The host must wake that leader later, with a
    /// suspicion of itself, because the follower may be quiesced too.
    ///
    /// # Errors
    /// As [`new`](Self::new).
    pub fn quiescing(replica: Replica<S>) -> Result<Self, ConfigError> {
        let config = replica.raft().config();
        if config.voters.len() < 4 {
            return Err(ConfigError::TooFewMembers);
        }
        if config.clock_drift.is_some() {
            return Err(ConfigError::LeaderLeases);
        }
        let (members, me) = (config.voters, config.me);
        let mut founded = List::new();
        if replica.raft().log().start() == EntryId::ZERO {
            replica.state().snapshot(&mut founded).map_err(|_| ConfigError::StateTooLarge)?;
        }
        Ok(Self {
            replica: replica.among_liars(),
            founded,
            decided: Decided::first(members),
            certified: CertifiedLog::UNKNOWN,
            fetcher: Fetcher::new(me),
            snapshots: Snapshots::NONE,
            proposals: Proposals::new(),
            epoch: Epoch::FIRST,
            decrees: Decrees::NONE,
            progress: Progress::UNWATCHED,
            idleness: Idleness::BUSY,
            schedule: Schedule::EMPTY,
            hash: PhantomData,
        })
    }

    /// The same member, with the newest snapshot on its disk. Give it after a restart, if the log does not begin there: it
    /// may be certified, and no other member may have it.
    #[must_use]
    pub fn with_snapshot(mut self, bytes: &[u8]) -> Self {
        let state = digest_of::<H>(bytes);
        let snapshot = self.replica.hold_snapshot(bytes);
        self.snapshots.recover(snapshot, state);
        self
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
        } else if !self.decided.members().contains(self.me()) {
            Mode::Removed
        } else if epoch > self.opening().epoch {
            Mode::Closed
        } else if self.replica.applied().entry.index < end {
            Mode::Behind
        } else {
            Mode::Open
        }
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

    const fn me(&self) -> Slot {
        self.replica.raft().config().me
    }

    const fn election_timeout(&self) -> Span {
        self.replica.raft().config().election_timeout
    }
}

impl<S: StateMachine<Command: Command>, H: HashFunction> Machine for Group<S, H> {
    type Input<'a> = Input<'a, S::Command, H>;
    type Output = Output;

    fn step<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        input: Input<'_, S::Command, H>,
        out: &mut X,
    ) -> Result<(), Refused> {
        check_outbox(out, self.max_outputs())?;
        if self.replica.raft().stopped().is_some() {
            return Err(Refused::Stopped);
        }
        let is_steady = self.is_steady(now, &input);
        if !is_steady {
            self.schedule.unsettle();
        }
        let mode = if is_steady { Mode::Open } else { self.mode() };
        let out = &mut GroupOutbox { out, is_silent: mode != Mode::Open };
        match (&input, mode) {
            (Input::Charter(charter), _) => self.learn(now, charter),
            (&Input::Request { client, sequence }, _) => self.expect(client, sequence),
            (Input::Wish, _) => self.epoch.ask_to_close(),
            (&Input::Certify { epoch }, _) => self.want_state(epoch),
            (&Input::Fetch { from, request }, _) => self.send_segment(from, request, out),
            (&Input::Segment { from, segment, entries }, Mode::Behind) => {
                self.receive_segment(now, from, (segment, entries), out)?;
            }
            (Input::State(bytes), Mode::Behind) => self.receive_state(now, bytes, out),
            (Input::Tick | Input::Replica(replica::Input::Tick), Mode::Open) => {
                // After too many leaders that failed, one more would leave entries that no report can show (C6).
                if self.has_room() {
                    self.replica.step(now, replica::Input::Tick, out)?;
                }
            }
            // Not needed any more, or nothing to do: the rest of the step looks at the time.
            (
                Input::Critical
                | Input::Segment { .. }
                | Input::State(_)
                | Input::Tick
                | Input::Replica(replica::Input::Tick),
                _,
            ) => {}
            (Input::Replica(input), _) => self.step_replica(now, mode, input, out)?,
        }
        if let Some(held) = self.replica.take_held() {
            self.commit_proposals(now, held, out)?;
        }
        if is_steady {
            return Ok(());
        }
        let now = self.schedule.advance(now);
        self.settle(now, out)
    }

    fn deadline(&self) -> Option<Instant> {
        if self.replica.raft().stopped().is_some() {
            return None;
        }
        self.schedule.deadline(self.replica.deadline())
    }

    fn max_outputs(&self) -> usize {
        self.replica.max_outputs().saturating_mul(SUBSTEPS).saturating_add(5)
    }
}

impl<S: StateMachine<Command: Command>, H: HashFunction> Group<S, H> {
    /// Takes over what the charter says.
    #[inline(never)]
    fn learn(&mut self, now: Now, charter: &Charter<S::Command, H>) {
        let news = self.decided.learn(charter, self.me());
        if news.has_opening {
            self.follow_opening(now, charter.returned_in());
            self.epoch.end();
            self.decrees.forget_time();
            self.progress.trust_council();
        }
        if news.has_checkpoint {
            self.fetcher.stop_waiting_for_state();
        }
    }

    /// Passes an input to the replica. Only the disk is heard in all modes (C2).
    #[cfg_attr(feature = "alloc", inline(always))]
    fn step_replica<X: Outbox<replica::Output> + ?Sized>(
        &mut self,
        now: Now,
        mode: Mode,
        input: &replica::Input<'_, S::Command>,
        out: &mut X,
    ) -> Result<(), Refused> {
        use replica::Input as In;
        match *input {
            In::Persisted(_) | In::PersistFailed => self.replica.take_step(now, input, out),
            In::Stored(snapshot) => {
                self.snapshots.confirm(snapshot);
                Ok(())
            }
            In::Message { from, ref header, entries, .. } => {
                let end = self.opening().end.entry.index;
                if is_forged::<S>(header, entries, (end, self.decided.rules())) {
                    out.event(Event::Ignored { from, why: Ignored::Impossible });
                } else if !entries.is_empty() && !self.schedule.is_steady() && !self.has_room() {
                    out.event(Event::Ignored { from, why: Ignored::NoRoom });
                } else if mode == Mode::Open {
                    self.replica.take_step(now, input, out)?;
                }
                Ok(())
            }
            In::Admit { .. } | In::Dismiss(_) | In::Reconfigure(_) => Err(Refused::Meaningless),
            In::Submit { requests }
                if requests.iter().any(|it| is_reserved_request::<S>(it, self.decided.rules())) =>
            {
                Err(Refused::Meaningless)
            }
            _ if mode != Mode::Open => Err(Refused::NotLeader { leader: None }),
            In::Submit { requests } => self.propose(now, (input, requests.len()), out),
            _ => self.replica.take_step(now, input, out),
        }
    }

    /// Makes the replica follow the charter, and outputs every difference that the host must know.
    #[inline(never)]
    fn settle<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        out: &mut GroupOutbox<'_, X>,
    ) -> Result<(), Refused> {
        out.is_silent = self.mode() != Mode::Open;
        if self.replica.raft().term().epoch() < self.opening().epoch {
            // First, so that this member proposes nothing more in the epoch before.
            self.replica.enter_epoch(now, self.opening().epoch, out)?;
        }
        self.compact(now, out)?;
        if !self.certified.ends_at(&self.opening().end) {
            match self.fetcher.retry_at() {
                None => self.install(now, out)?,
                Some(at) if at <= now.mono => self.fetch_again(now, out)?,
                Some(_) => {}
            }
        }
        self.take_checkpoint(out);
        self.certified.hash::<S, H>(&self.replica);
        self.close(now, out)?;
        self.watch_time(now);
        self.campaign(now, out)?;
        self.watch_progress(now);
        self.watch_council(now, out);
        self.send_decree(now, out);
        self.look_ahead(now);
        Ok(())
    }
}
