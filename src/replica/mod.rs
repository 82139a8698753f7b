//! A replicated state machine on Raft: Raft orders the entries, and the replica stores their payloads and
//! applies them.
//!
//! A leader's message arrives as a header, which goes down to Raft, and entries, which stay here. The replica
//! stores an entry's payload in its window in the same step in which Raft outputs the write of that entry,
//! under the identity that Raft gave it. So a host cannot store a payload at the wrong index.
//!
//! **State:** the [`Raft`] machine, a window with exactly the entries of Raft's log, the clock, the sessions,
//! the roster, the state machine with the last applied index, and at most two snapshots: the durable one at
//! the log start, and one that is being received or stored.
//!
//! **Rules,** each in one place:
//!
//! - A follower accepts no entry whose timestamp is too far ahead of its clock, unless the entry is
//!   committed: `receive`.
//! - Timestamps do not outrun monotonic time while the state measures time: `pace`.
//! - Entries are applied in order, once, when Raft reports them as committed: `Replica::apply`.
//! - A command takes effect once for its session and number: `session`.
//! - A read is served once everything is applied that was committed when its round ended:
//!   `Replica::report_reads`.
//! - The configuration follows the roster: `members`.
//! - A snapshot is the state exactly at its last entry, with the sessions: `snapshot`.
//!
//! [`detached`] has the form of a replica whose host owns the state.
//!
//! The host must encode each output before the next step: [`Output::Persist`] with [`Replica::entries`] (or
//! [`Replica::image`] for a rebase), [`Output::Send`] with [`Replica::entries_of`] and [`Replica::chunk_of`],
//! [`Output::Store`] with [`Replica::bytes_of`].

mod backup;
pub mod detached;
mod duplicate;
mod entry;
mod evicted;
#[cfg(feature = "alloc")]
mod large;
mod liars;
mod log_bytes;
mod members;
mod oldest;
mod pace;
#[cfg(feature = "alloc")]
mod packet;
mod raft_outbox;
mod receive;
mod session;
mod snapshot;
pub mod witness;

pub use backup::base_of;
pub(crate) use duplicate::Duplicate;
pub use entry::{Body, Entry, Request};
#[cfg(feature = "alloc")]
pub use large::{Encoded, Frozen};
#[cfg(feature = "alloc")]
pub use packet::Packet;
pub(crate) use session::client_behind;
pub use session::{Outcome, session_of};
pub use witness::Witness;

use crate::codec::{Codec, Malformed, NoRoom, Sink};
use crate::event::{Event, Stopped};
use crate::hlc::{self, Clock, Stamp};
use crate::id::{ClientId, EntryId, Incarnation, Index, Members, Slot, Term};
use crate::limits::Limit;
use crate::machine::{Machine, Outbox, Refused, check_outbox};
use crate::membership::Address;
use crate::membership::roster::{self, MemberId, Roster};
use crate::quorum::Vote;
use crate::raft::{self, Raft, Read, Receipt, Snapshot, Write};
use crate::state_machine::{Position, StateMachine};
use crate::time::{Instant, Now, Span, Wall};
use entry::Window;
use evicted::Evicted;
use pace::Pace;
use raft_outbox::{RaftOutbox, Source};
use session::Sessions;
use snapshot::SnapshotBytes;

/// The configuration of a replica.
///
/// ```
/// # use quorate::{id::{Members, Slot}, raft, replica::Config};
/// let raft = raft::Config::lan(Slot::new(0), Members::first(3), 1);
/// let config = Config { raft, clock: Default::default(), roster: Default::default() };
/// ```
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Config {
    /// The configuration of the Raft member. [`Limits::sessions`](crate::limits::Limits::sessions) must be
    /// the same for all members and must never change, because it decides which session is evicted, and
    /// sessions are part of the replicated state.
    pub raft: raft::Config,
    /// The configuration of the clock. It needs no `reserve`, because the log stores every timestamp.
    pub clock: hlc::Config,
    /// The aims of the group's [roster], such as the number of voters. If no node is ever admitted, the
    /// roster stays empty, and only the host changes the configuration.
    pub roster: roster::Config,
}

/// The header of a message between replicas. Entries and snapshot bytes travel beside it.
///
/// ```
/// # use quorate::{codec::{Codec, NoRoom}, lease::Table, replica::{Header, Replica}};
/// /// The bytes of a message that has no part of a snapshot.
/// fn frame(replica: &Replica<Table>, header: &Header) -> Result<Vec<u8>, NoRoom> {
///     let mut bytes = Vec::new();
///     header.encode(&mut bytes)?;
///     replica.entries_of(header).try_for_each(|entry| entry.encode(&mut bytes))?;
///     Ok(bytes)
/// }
/// ```
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "arbitrary", derive(arbitrary::Arbitrary))]
pub struct Header {
    /// Raft's message.
    pub message: raft::Message,
    /// The sender refuses the receiver's newest entries for now, because their timestamps are too far ahead
    /// of its clock.
    pub early: bool,
    /// The entries themselves are left out, and only Raft's message is sent, because the receivers are
    /// witnesses.
    pub bare: bool,
}

impl Codec for Header {
    fn encode<K: Sink + ?Sized>(&self, sink: &mut K) -> Result<(), NoRoom> {
        self.message.encode(sink)?;
        self.early.encode(sink)?;
        self.bare.encode(sink)
    }
    fn decode(bytes: &mut &[u8]) -> Result<Self, Malformed> {
        let message = Codec::decode(bytes)?;
        Ok(Self { message, early: Codec::decode(bytes)?, bare: Codec::decode(bytes)? })
    }
}

/// What a host gives a replica.
///
/// ```
/// # use quorate::{id::Slot, replica::{Entry, Header, Input}};
/// fn received(from: Slot, header: Header, entries: &[Entry<u64>]) -> Input<'_, u64> {
///     Input::Message { from, header, entries, chunk: &[] }
/// }
/// ```
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Input<'a, C> {
    /// The deadline has passed. Early and late ticks do no harm.
    Tick,
    /// A message from another member. The host must have verified the sender.
    Message {
        /// Who sent it.
        from: Slot,
        /// The header.
        header: Header,
        /// The entries in the message.
        entries: &'a [Entry<C>],
        /// The snapshot chunk in the message.
        chunk: &'a [u8],
    },
    /// Requests of clients. All of them are refused unless this member is the leader.
    Submit {
        /// The requests.
        requests: &'a [Request<C>],
    },
    /// Begin a linearizable read. Refused unless this member is the leader or knows the leader.
    Read,
    /// The write with this receipt, and every write before it, are durable.
    Persisted(Receipt),
    /// A write failed. The replica stops for good.
    PersistFailed,
    /// The snapshot of [`Output::Store`] is durable.
    Stored(raft::Snapshot),
    /// The host suspects that this member has failed. A follower of a quiesced group wakes up if that is its
    /// leader.
    Suspect(Slot),
    /// Stop leading. Refused unless this member is the leader.
    StepDown,
    /// Transfer leadership to this member. Refused unless this member is the leader and the other can become
    /// it.
    Transfer(Slot),
    /// Admit a node to the group. Refused unless this member is the leader and the roster allows it. A
    /// repeated request does no harm, and updates the node's address. Once the entry of [`Output::Submitted`]
    /// is applied, [`Replica::roster`] has the node's slot. If it has none, another request was faster: try
    /// again.
    Admit {
        /// The node, with its incarnation.
        life: MemberId,
        /// The address at which other nodes reach it.
        address: Address,
        /// Its slot in the configuration, if it founded the group and is not in the roster yet.
        founder: Option<Slot>,
        /// The incarnation of the same node that it replaces.
        replaces: Option<Incarnation>,
    },
    /// Remove this incarnation of a node from the group. Refused unless this member is the leader and the
    /// roster allows it. The node has left once a configuration without it ([`raft::Configuration::members`])
    /// is committed.
    Dismiss(MemberId),
    /// Change the configuration to this one, by one of the transitions of [`raft::Configuration`]. Refused
    /// unless this member is the leader and earlier changes are committed.
    Reconfigure(raft::Configuration),
}

/// What a host must do. It may perform the outputs in any order once they are encoded, except that writes
/// keep their order.
///
/// ```
/// # use quorate::replica::{Input, Output};
/// /// The input with which the host answers an output, once that is durable.
/// fn confirmation(output: Output) -> Option<Input<'static, u64>> {
///     match output {
///         Output::Persist { receipt, .. } => Some(Input::Persisted(receipt)),
///         Output::Store { snapshot } => Some(Input::Stored(snapshot)),
///         _ => None,
///     }
/// }
/// ```
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Output {
    /// Make the write durable, with its entries, then return the receipt in [`Input::Persisted`].
    Persist {
        /// The receipt to return.
        receipt: Receipt,
        /// What to write.
        write: Write,
    },
    /// Send the message to each of these members, with its entries or chunk. The protocol tolerates its loss.
    Send {
        /// The receivers.
        to: Members,
        /// What to send.
        header: Header,
    },
    /// Make a snapshot's bytes durable, then send [`Input::Stored`].
    Store {
        /// The snapshot.
        snapshot: raft::Snapshot,
    },
    /// The requests of this step are in the log, beginning at this entry. Each is answered once
    /// [`Output::Applied`] reaches it. If [`Output::Following`] comes first, their results are unknown.
    Submitted {
        /// The first of them.
        first: EntryId,
        /// The number of requests.
        count: u32,
    },
    /// Every entry up to this index is applied: get the results from [`Replica::outcome`].
    Applied {
        /// The last of them.
        index: Index,
    },
    /// This member has become the leader.
    Leading,
    /// This member is not the leader. Requests and reads that it accepted and did not answer may or may not
    /// take effect: their clients must ask the new leader, in the same session.
    Following {
        /// The leader, if it is known.
        leader: Option<Slot>,
    },
    /// A leadership transfer timed out. This member accepts requests again.
    NotTransferred {
        /// The member that should have become the leader.
        to: Slot,
    },
    /// A read was accepted. [`Output::Readable`], [`Output::Unreadable`] or [`Output::Following`] ends it.
    Reading {
        /// The name of the read.
        read: Read,
    },
    /// Reads timed out: for an election timeout the leader did not reply, or the entries that its reply
    /// requires did not arrive. No read up to this one will be served, except those already reported as
    /// readable. Ask another member.
    Unreadable {
        /// The newest of these reads.
        read: Read,
    },
    /// Every read up to this one may be served now, from [`Replica::state`].
    Readable {
        /// The newest of these reads.
        read: Read,
    },
}

/// How outdated a read of the local state may be.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct Staleness {
    /// The last applied entry, and the leader's clock when it appended that entry.
    pub as_of: Position,
    /// How many entries are known to be committed but are not applied yet.
    pub behind: u64,
    /// How long ago this member last received a message from its leader; for a leader, how long ago a quorum
    /// last answered. Entries committed since then, or while that message was in transit, may be unknown
    /// here. None if this member knows no leader.
    pub unheard: Option<Span>,
}

/// Why a replica cannot restart from what is on its disk.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[non_exhaustive]
pub enum RecoverError {
    /// The configuration is invalid.
    Config(raft::ConfigError),
    /// The snapshot's bytes do not match its digest, or are not a valid state within the limits.
    Snapshot,
    /// The log continues after a snapshot that is missing.
    SnapshotMissing {
        /// The last entry that the snapshot covers.
        boundary: EntryId,
    },
    /// A write of the log lacks its entries, or exceeds the limits.
    Entries,
}

impl core::fmt::Display for RecoverError {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        match self {
            Self::Config(error) => error.fmt(f),
            Self::Snapshot => {
                f.write_str("the snapshot is damaged, of another version or beyond the limits")
            }
            Self::SnapshotMissing { boundary } => {
                write!(f, "the log goes on from a snapshot of {boundary} that is missing")
            }
            Self::Entries => {
                f.write_str("the log's entries do not fit their writes, or the limits")
            }
        }
    }
}

impl core::error::Error for RecoverError {}

/// Is 1 in each replica. So the `None` of an `Option<Replica>` consists of zeros only, and an empty `static` takes no flash: the
/// compiler marks `None` in the field with the most invalid values, with zero if that is one of them.
#[cfg(not(feature = "alloc"))]
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[repr(u64)]
enum Exists {
    Yes = 1,
}

/// Adds nothing, so that equal replicas have equal hashes with and without an allocator.
#[cfg(not(feature = "alloc"))]
impl core::hash::Hash for Exists {
    fn hash<H: core::hash::Hasher>(&self, _: &mut H) {}
}

/// A replica of a state machine.
///
/// The [front page](crate) has a whole loop.
///
/// ```
/// # use quorate::{Machine, Refused, id::*, lease::Table, limits::SERVER, raft, replica::*, time::Now};
/// let raft = raft::Config::lan(Slot::new(0), Members::first(3), 1);
/// let config = Config { raft, clock: Default::default(), roster: Default::default() };
/// let mut replica = Replica::new(config, Table::new(Default::default(), SERVER))?;
/// let mut sent = Vec::new();
/// for millis in 0..1_000 {
///     for output in replica.step_vec(Now::mono(millis * 1_000), Input::Tick)? {
///         if let Output::Send { to, header } = output {
///             sent.push((to, replica.packet(&header)));
///         }
///     }
/// }
/// assert!(!sent.is_empty(), "it has heard no leader, and asks for votes");
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Replica<S: StateMachine> {
    #[cfg(not(feature = "alloc"))]
    exists: Exists,
    raft: Raft,
    window: Window<S::Command>,
    clock: Clock,
    /// The group's time, if the state measures time. Otherwise it stays unknown, and civil time counts.
    pace: Pace,
    sessions: Sessions<S::Response>,
    /// `None` unless members may lie.
    evicted: Option<Evicted<S::Response>>,
    state: S,
    applied: Position,
    /// The roster as of the last applied entry, and its aims.
    roster: Roster,
    roster_config: roster::Config,
    /// Until when this leader, which is to leave the group, does not transfer leadership again.
    no_transfer_until: Instant,
    /// The latest time that the host passed.
    now: Instant,
    from_raft: FromRaft,
    /// The durable snapshot at the log start, to be sent to followers.
    stored_snapshot: Option<SnapshotBytes>,
    /// A snapshot that is being received or stored.
    pending_snapshot: Option<SnapshotBytes>,
    #[cfg(feature = "alloc")]
    large: large::Large,
    /// Followers that refuse this leader's newest entries because of their timestamps.
    refused_by: Members,
    /// A session was evicted in the same step that applied one of its commands.
    evicted_in_step: bool,
    /// The last entry that this leader proposed itself in this term.
    last_own_entry: Index,
    /// When the state machine next has a command due, or must be measured; and until when a due command is not proposed again.
    due_at: Option<Instant>,
    due_retry_at: Instant,
}

/// The latest outputs of Raft that the replica still has to act on.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
struct FromRaft {
    committed: Index,
    /// Reads that may be served once this index is applied; and newer reads that were confirmed since.
    serving: Option<(Read, Index)>,
    confirmed: Option<(Read, Index)>,
    /// The term of the leader whose newest entries this member refuses because of their timestamps.
    refusing: Option<core::num::NonZeroU64>,
}

impl<S: StateMachine> Replica<S> {
    /// A replica that starts for the first time, with the initial state of its state machine.
    ///
    /// # Errors
    /// [`RecoverError::Config`].
    pub fn new(config: Config, state: S) -> Result<Self, RecoverError> {
        let raft = Raft::new(config.raft).map_err(RecoverError::Config)?;
        Ok(Self::with(raft, config.clock, config.roster, state))
    }

    /// As [`new`](Self::new), for a replica in a `static`. It is made in its place, so the stack of a board need not hold it.
    ///
    /// # Errors
    /// As [`new`](Self::new).
    pub fn new_in(
        place: &mut Option<Self>,
        config: Config,
        state: S,
    ) -> Result<&mut Self, RecoverError> {
        let raft = Raft::new(config.raft).map_err(RecoverError::Config)?;
        Ok(place.insert(Self::with(raft, config.clock, config.roster, state)))
    }

    #[inline]
    fn with(raft: Raft, clock: hlc::Config, roster: roster::Config, state: S) -> Self {
        Self {
            #[cfg(not(feature = "alloc"))]
            exists: Exists::Yes,
            window: Window::new(raft.log().start().index),
            clock: Clock::new(clock),
            pace: Pace::new(clock.max_offset),
            sessions: Sessions::new(),
            evicted: None,
            state,
            applied: Position { entry: EntryId::ZERO, stamp: Stamp::ZERO },
            roster: Roster::new(),
            roster_config: roster,
            no_transfer_until: Instant::ORIGIN,
            now: Instant::ORIGIN,
            from_raft: FromRaft::default(),
            stored_snapshot: None,
            pending_snapshot: None,
            #[cfg(feature = "alloc")]
            large: large::Large::new(),
            refused_by: Members::NONE,
            evicted_in_step: false,
            last_own_entry: Index::ZERO,
            due_at: None,
            due_retry_at: Instant::ORIGIN,
            raft,
        }
    }

    /// A replica that restarts, with the newest durable snapshot, if there is one. Call
    /// [`replay`](Replica::replay) for each write of the log before the first step.
    ///
    /// # Errors
    /// [`RecoverError`], if no replica can be built.
    pub fn recover(
        config: Config,
        state: S,
        snapshot: Option<(raft::Snapshot, &[u8])>,
    ) -> Result<Self, RecoverError> {
        let mut replica = Self::new(config, state)?;
        if let Some((snapshot, bytes)) = snapshot {
            replica.resume(snapshot, bytes)?;
        }
        Ok(replica)
    }

    /// Lets a new replica continue from its newest durable snapshot, as [`recover`](Self::recover) does, but in place: the
    /// stack holds neither the replica nor the snapshot. Call [`replay`](Replica::replay) for each write of the log after that.
    ///
    /// # Errors
    /// [`RecoverError::Snapshot`]. The replica must not be used then.
    pub fn resume(&mut self, snapshot: raft::Snapshot, bytes: &[u8]) -> Result<(), RecoverError> {
        self.resume_from(snapshot, |sink| sink.put(bytes))
    }

    /// The same replica, whose Raft member [defers commits](Raft::deferring_commits).
    #[must_use]
    pub fn deferring_commits(mut self) -> Self {
        self.defer_commits(true);
        self
    }

    pub(crate) const fn defer_commits(&mut self, defers: bool) {
        self.raft.defer_commits(defers);
    }

    /// Restores a write from before the restart, with its entries. Call this for each, in the order of
    /// writing.
    ///
    /// # Errors
    /// [`RecoverError`]. The replica must not be used then.
    pub fn replay(
        &mut self,
        write: &Write,
        entries: &[Entry<S::Command>],
    ) -> Result<(), RecoverError> {
        self.raft.replay(write);
        if self.raft.stopped().is_some() {
            return Err(RecoverError::Entries);
        }
        match *write {
            Write::Ballot { .. } => {}
            Write::Rebase { base, .. } => {
                let boundary = base.snapshot.boundary;
                if boundary.index > self.applied.entry.index {
                    return Err(RecoverError::SnapshotMissing { boundary });
                }
                self.window = Window::new(self.raft.log().start().index);
            }
            Write::Append { term, first, last } => {
                self.replay_entries(term, first, last, entries)?;
            }
            Write::Configure { entry: EntryId { term, index }, .. } => {
                self.replay_entries(term, index, index, entries)?;
            }
        }
        let is_too_long = self.window.len() > self.raft.config().limits.entries;
        if is_too_long || self.window.last() != self.raft.log().last().index {
            return Err(RecoverError::Entries);
        }
        Ok(())
    }

    /// Takes an entry as committed that this member had applied before its restart, if the log has it. The next step applies
    /// the log up to it, so that a member without a quorum can answer from the state that it had.
    #[doc(hidden)]
    pub fn recall_commit(&mut self, entry: EntryId) {
        self.raft.certify(entry);
    }

    fn replay_entries(
        &mut self,
        term: Term,
        first: Index,
        last: Index,
        entries: &[Entry<S::Command>],
    ) -> Result<(), RecoverError> {
        if entries.len() as u64 != last.above(first.previous()) {
            return Err(RecoverError::Entries);
        }
        self.window.truncate_from(first);
        let mut index = first.previous();
        for entry in entries {
            index = index.next();
            let is_next = index == self.window.last().next();
            if is_next && self.raft.log().term_at(index) == Some(term) {
                self.clock.raise(entry.stamp);
                self.window.extend(core::iter::once(entry.clone()), S::weight);
            }
        }
        Ok(())
    }

    /// The state machine, as of [`applied`](Replica::applied).
    #[must_use]
    pub const fn state(&self) -> &S {
        &self.state
    }

    /// The last entry applied.
    #[must_use]
    pub const fn applied(&self) -> Position {
        self.applied
    }

    /// How outdated a read of [`state`](Self::state) is if it waits neither for a leader nor for entries
    /// still to be applied.
    #[must_use]
    pub fn staleness(&self, now: Now) -> Staleness {
        let now = self.now.max(now.mono);
        let behind = self.raft.commit().above(self.applied.entry.index);
        Staleness {
            as_of: self.applied,
            behind,
            unheard: self.raft.last_heard().map(|at| now.since(at)),
        }
    }

    /// The members and their slots, as of [`applied`](Self::applied).
    #[must_use]
    pub const fn roster(&self) -> &Roster {
        &self.roster
    }

    /// The roster as of the last entry in the log, committed or not. It says which node may send messages for
    /// a slot. Like the configuration, it counts from the moment its entry is in the log.
    #[must_use]
    pub fn roster_of_log(&self) -> Roster {
        let mut roster = self.roster.clone();
        let mut index = self.applied.entry.index;
        for entry in self.window.range(index.next(), self.window.last()) {
            index = index.next();
            if let Body::Roster(command) = &entry.body {
                roster.apply(index, command);
            }
        }
        roster
    }

    /// The aims of the roster.
    #[must_use]
    pub const fn roster_config(&self) -> &roster::Config {
        &self.roster_config
    }

    /// The Raft machine.
    #[must_use]
    pub const fn raft(&self) -> &Raft {
        &self.raft
    }

    /// The clock.
    #[must_use]
    pub const fn clock(&self) -> &Clock {
        &self.clock
    }

    /// How far this member's timestamps would be behind its civil clock, because that was set forward while
    /// the state measures time ([`StateMachine::MEASURES_TIME`]). Zero if they follow the civil clock.
    #[must_use]
    pub fn held_back(&self, now: Now) -> Span {
        let micros = |now: Now| now.wall.map_or(0, Wall::as_micros);
        let now = self.monotonic(now);
        Span::micros(micros(now).saturating_sub(micros(self.pace.steady(now))))
    }

    /// The result of a request. Ask after the step that applied its entry and before the next one, because
    /// sessions can be evicted. A request to open a session has the number zero.
    #[must_use]
    pub fn outcome(&self, client: ClientId, sequence: u64) -> Outcome<'_, S::Response> {
        let evicted = self.evicted.as_ref().filter(|_| client_behind(client).is_some());
        match self.sessions.outcome(client, sequence) {
            Outcome::NoSession if evicted.is_some() => {
                let response = evicted.and_then(|it| it.response(client, sequence));
                response.map_or(Outcome::NoSession, Outcome::Done)
            }
            // The command may have taken effect just before its session was evicted.
            Outcome::NoSession if self.evicted_in_step && sequence > 0 => Outcome::Superseded,
            outcome => outcome,
        }
    }

    /// The response to a critical command that is [superseded](Outcome::Superseded), while it is kept.
    pub(crate) fn earlier_response(
        &self,
        session: ClientId,
        sequence: u64,
    ) -> Option<&S::Response> {
        self.evicted.as_ref()?.response(session, sequence)
    }

    /// The entries from `first` to `last`, as far as they are in the log.
    pub fn entries(
        &self,
        first: Index,
        last: Index,
    ) -> impl Iterator<Item = &Entry<S::Command>> + Clone {
        self.window.range(first, last)
    }

    /// The entries to send with a message.
    pub fn entries_of(&self, header: &Header) -> impl Iterator<Item = &Entry<S::Command>> + Clone {
        let (first, last) = match header.message {
            _ if header.bare => (Index::new(1), Index::ZERO),
            raft::Message::Append { prev, count, .. } => {
                (prev.index.next(), prev.index.plus(u64::from(count)))
            }
            raft::Message::Configure { prev, .. } => (prev.index.next(), prev.index.next()),
            _ => (Index::new(1), Index::ZERO),
        };
        self.window.range(first, last)
    }

    /// The whole state of the log as a series of writes, without the snapshot: what a rebase replaces the old
    /// writes with.
    pub fn image(&self) -> impl Iterator<Item = Write> {
        self.raft.image()
    }
}

impl<S: StateMachine> Machine for Replica<S> {
    type Input<'a> = Input<'a, S::Command>;
    type Output = Output;

    #[cfg_attr(feature = "alloc", inline(always))]
    fn step<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        input: Input<'_, S::Command>,
        out: &mut X,
    ) -> Result<(), Refused> {
        check_outbox(out, self.max_outputs())?;
        if self.raft.stopped().is_some() {
            return Err(Refused::Stopped);
        }
        self.take_step(now, &input, out)
    }

    fn deadline(&self) -> Option<Instant> {
        match (self.raft.deadline(), self.due_at) {
            (of_raft, Some(due_at)) if self.raft.stopped().is_none() => {
                Some(of_raft.map_or(due_at, |at| at.min(due_at)))
            }
            (of_raft, _) => of_raft,
        }
    }

    fn max_outputs(&self) -> usize {
        // Raft steps for the input. It steps again if the leader proposes an entry of its own or changes the configuration: that
        // makes two more messages to each follower, and up to four other outputs. Reads are not answered again. If the leader
        // steps down after that, it reports its role. Then: requests submitted; and snapshot stored, entries applied and reads
        // served, each for at most two reasons.
        let followers = self.raft.config().limits.members.saturating_sub(1);
        self.raft.max_outputs().saturating_add(followers.saturating_mul(2)).saturating_add(12)
    }
}

impl<S: StateMachine> Replica<S> {
    /// Takes a step of a replica that has not stopped, into an outbox that was checked. The commonest inputs have functions of
    /// their own. Where the host's input is known, the compiler removes this choice and the copy of the input.
    #[cfg_attr(feature = "alloc", inline(always))]
    pub(crate) fn take_step<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        input: &Input<'_, S::Command>,
        out: &mut X,
    ) -> Result<(), Refused> {
        match *input {
            Input::Message { from, ref header, entries, chunk } => {
                self.take_message(now, from, header, (entries, chunk), out)
            }
            Input::Persisted(ref receipt) => self.take_receipt(now, receipt, out),
            Input::Submit { requests } => self.take_requests(now, requests, out),
            _ => self.take_other(now, input, out),
        }
    }

    /// Takes the step for a durable write.
    #[inline(never)]
    fn take_receipt<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        receipt: &Receipt,
        out: &mut X,
    ) -> Result<(), Refused> {
        let (raft, mut raft_out) = self.raft_with_outbox(now, Source::Nothing, out);
        if !raft.usual_step(raft_out.now, &raft::Input::Persisted(*receipt), &mut raft_out) {
            raft.unusual_step(raft_out.now, raft::Input::Persisted(*receipt), &mut raft_out)?;
        }
        self.match_log();
        self.finish(now, out);
        Ok(())
    }

    #[inline(never)]
    fn take_other<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        input: &Input<'_, S::Command>,
        out: &mut X,
    ) -> Result<(), Refused> {
        match *input {
            // `take_step` passes these to their own functions.
            Input::Message { .. } | Input::Persisted(_) | Input::Submit { .. } => {}
            Input::Tick => self.tick(now, out)?,
            Input::Read => self.step_raft(now, raft::Input::Read, Source::Nothing, out)?,
            Input::PersistFailed => {
                self.step_raft(now, raft::Input::PersistFailed, Source::Nothing, out)?;
            }
            Input::Stored(snapshot) => {
                self.stored(now, snapshot, out)?;
                // Only a snapshot makes room in a full log. Under load the clients fill it again before the
                // next heartbeat, so the leader's own entries go first.
                self.due_retry_at = Instant::ORIGIN;
                self.propose_own(now, out)?;
            }
            Input::Suspect(slot) => {
                self.step_raft(now, raft::Input::Suspect(slot), Source::Nothing, out)?;
            }
            Input::StepDown => self.step_raft(now, raft::Input::StepDown, Source::Nothing, out)?,
            Input::Transfer(to) => {
                self.step_raft(now, raft::Input::Transfer(to), Source::Nothing, out)?;
            }
            Input::Admit { life, address, founder, replaces } => {
                self.admit_member(now, (life, address), founder, replaces, out)?;
            }
            Input::Dismiss(life) => {
                self.propose_roster_change(now, roster::Command::Dismiss(life), out)?;
            }
            Input::Reconfigure(to) => {
                self.step_raft(now, raft::Input::Reconfigure(to), Source::Nothing, out)?;
            }
        }
        self.finish(now, out);
        Ok(())
    }

    /// Ends a step.
    #[cfg_attr(feature = "alloc", inline(always))]
    fn finish<X: Outbox<Output> + ?Sized>(&mut self, now: Now, out: &mut X) {
        let now = self.monotonic(now);
        self.now = now.mono;
        self.settle(now, out);
    }

    /// The time as the replica uses it: it never goes back. If the host's clock does, Raft is told, because
    /// of the rounds that it has timed.
    fn monotonic(&self, now: Now) -> Now {
        Now { mono: now.mono.max(self.now), wall: now.wall }
    }

    /// The time that the next timestamp is made from.
    fn stamping_time(&self, now: Now) -> Now {
        self.pace.steady(self.monotonic(now))
    }

    /// Lets Raft take a step, and adapts the window to its log.
    fn step_raft<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        input: raft::Input,
        source: Source<'_, S::Command>,
        out: &mut X,
    ) -> Result<(), Refused> {
        if now.mono < self.now {
            self.raft.check(&input)?; // A refusal must not end the read lease.
        }
        let (raft, mut out) = self.raft_with_outbox(now, source, out);
        if let raft::Input::Reconfigure(next) = &input {
            out.witnesses = out.witnesses.and(next.witnesses());
        }
        raft.unusual_step(out.now, input, &mut out)?;
        self.match_log();
        Ok(())
    }

    /// Prepares a step of Raft. The caller must call `match_log` after any step that may remove entries or move the log start.
    #[cfg_attr(feature = "alloc", inline(always))]
    fn raft_with_outbox<'a, X: ?Sized>(
        &'a mut self,
        now: Now,
        source: Source<'a, S::Command>,
        out: &'a mut X,
    ) -> (&'a mut Raft, RaftOutbox<'a, S, X>) {
        let forward = self.monotonic(now);
        if now.mono < forward.mono {
            self.raft.clock_went_back(forward.mono);
        }
        let out = RaftOutbox {
            follows_entries: !self.distrusts_timestamps(forward),
            window: &mut self.window,
            clock: &mut self.clock,
            pace: &mut self.pace,
            from_raft: &mut self.from_raft,
            source,
            witnesses: self.raft.configuration().witnesses(),
            now: forward,
            out,
        };
        (&mut self.raft, out)
    }

    #[inline]
    fn match_log(&mut self) {
        self.window.match_log(self.raft.log().start().index, self.raft.log().last().index);
    }

    #[inline(never)]
    fn tick<X: Outbox<Output> + ?Sized>(&mut self, now: Now, out: &mut X) -> Result<(), Refused> {
        self.step_raft(now, raft::Input::Tick, Source::Nothing, out)?;
        self.propose_own(now, out)
    }

    /// Proposes what this leader has to propose itself: the next step of the roster, or else a due command.
    #[inline(never)]
    fn propose_own<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        out: &mut X,
    ) -> Result<(), Refused> {
        let now = self.monotonic(now);
        let has_changed = self.take_roster_step(now, out)?;
        let is_due = self.next_due(now).is_some_and(|at| at <= now.mono);
        let Some((_, command)) = self.state.due().filter(|_| is_due) else { return Ok(()) };
        // If the command cannot be proposed now, it is tried again a heartbeat later.
        self.due_retry_at = now.mono.after(self.raft.config().heartbeat);
        if has_changed { Ok(()) } else { self.propose(now, &Body::Due(command), out) }
    }

    /// Proposes an entry of the leader's own, if that is possible now.
    fn propose<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        body: &Body<S::Command>,
        out: &mut X,
    ) -> Result<(), Refused> {
        let propose = raft::Input::Propose { count: 1 };
        if self.raft.check(&propose).is_ok() && self.clock.stamps(self.pace.steady(now), 1).is_ok()
        {
            let stamp = self.clock.last();
            self.step_raft(now, propose, Source::Own(stamp, body), out)?;
            self.last_own_entry = self.raft.log().last().index;
        }
        Ok(())
    }

    /// Takes the step for requests of clients.
    #[inline(never)]
    fn take_requests<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        requests: &[Request<S::Command>],
        out: &mut X,
    ) -> Result<(), Refused> {
        let count = u32::try_from(requests.len()).map_err(|_| Refused::Full(Limit::Batch))?;
        let propose = raft::Input::Propose { count };
        self.raft.check(&propose)?;
        self.check_weight(requests)?;
        let stamps = self.clock.stamps(self.stamping_time(now), u64::from(count));
        let stamp = stamps.map_err(Refused::Clock)?;
        let index = self.raft.log().last().index.next();
        let source = Source::Requests(stamp, index, requests);
        let (raft, mut raft_out) = self.raft_with_outbox(now, source, out);
        if !raft.usual_step(raft_out.now, &propose, &mut raft_out) {
            raft.unusual_step(raft_out.now, propose, &mut raft_out)?;
        }
        self.match_log();
        let first = EntryId::new(self.raft.term(), index);
        out.push(Output::Submitted { first, count });
        self.finish(now, out);
        Ok(())
    }

    /// Refuses requests that are too large for a message, or that would exceed the limit of uncommitted bytes
    /// (backpressure). If everything is committed, it accepts a batch of any size, because a large batch
    /// would otherwise be refused forever.
    fn check_weight(&self, requests: &[Request<S::Command>]) -> Result<(), Refused> {
        let limits = &self.raft.config().limits;
        let mut all = 0_u64;
        for request in requests {
            let Request::Command { command, .. } = request else { continue };
            let weight = S::weight(command);
            if weight > u64::from(limits.batch_bytes) {
                return Err(Refused::Full(Limit::BatchBytes));
            }
            all = all.saturating_add(weight);
        }
        if all > 0 && self.has_no_bytes_left() {
            return Err(Refused::Full(Limit::Entries));
        }
        let (committed, last) = (self.raft.commit(), self.raft.log().last().index);
        let waiting = if committed < last { self.window.weight(committed.next(), last) } else { 0 };
        if waiting > 0 && waiting.saturating_add(all) > u64::from(limits.uncommitted_bytes) {
            return Err(Refused::Full(Limit::UncommittedBytes));
        }
        Ok(())
    }

    /// Acts on Raft's latest outputs, and outputs every difference between the state and what the host was
    /// last told.
    #[cfg_attr(feature = "alloc", inline(always))]
    fn settle<X: Outbox<Output> + ?Sized>(&mut self, now: Now, out: &mut X) {
        let before = self.applied.entry.index;
        self.apply(out);
        if self.raft.stopped().is_some() {
            return;
        }
        self.step_down_if_clock_is_wrong(now, out);
        self.take_snapshot(out);
        if before < self.applied.entry.index {
            self.shorten_heavy_log(before, out);
        }
        self.report_reads(out);
        if S::MEASURES_TIME {
            self.follow_civil_time(now);
        }
        self.due_at = self.next_due(now);
        #[cfg(feature = "alloc")]
        if self.is_too_large() {
            self.measure_again(out);
        }
    }

    /// Lets timestamps follow the civil clock. If nothing is measured, the leader may go to civil time at once. Where members may
    /// lie, only an opening does that.
    fn follow_civil_time(&mut self, now: Now) {
        if self.raft.leads() && !self.raft.has_liars() && self.measures_nothing() {
            self.pace.release();
        }
        self.pace.follow(now);
    }

    /// Whether the state measures no time, and no entry that waits could change that.
    pub(crate) fn measures_nothing(&self) -> bool {
        self.applied.entry.index == self.raft.log().last().index && self.state.due().is_none()
    }

    /// Stops for good, and reports it to clients whose requests or reads wait. (If Raft itself stops, it does
    /// the same.)
    fn stop<X: Outbox<Output> + ?Sized>(&mut self, out: &mut X) {
        self.raft.stop(Stopped::Corrupt, |event| out.event(event));
        out.push(Output::Following { leader: None });
    }

    /// Applies committed entries in order, each once.
    #[cfg_attr(feature = "alloc", inline(always))]
    fn apply<X: Outbox<Output> + ?Sized>(&mut self, out: &mut X) {
        let before = self.applied.entry.index;
        if before >= self.from_raft.committed || self.raft.stopped().is_some() {
            return;
        }
        self.evicted_in_step = false;
        let most = self.raft.config().limits.sessions;
        let (mut run_end, mut next_session) = (EntryId::ZERO, 0);
        for entry in self.window.range(before.next(), self.from_raft.committed) {
            let index = self.applied.entry.index.next();
            if index > run_end.index {
                let Some(run) = self.raft.log().run_at(index) else { break };
                run_end = EntryId::new(run.term, run.last);
            }
            let at = Position { entry: EntryId::new(run_end.term, index), stamp: entry.stamp };
            if let Body::Roster(command) = &entry.body {
                if self.roster.apply(index, command) {
                    out.event(Event::RosterChanged { at: index });
                }
            } else if self.state.is_detached() {
                // The host has the state and the sessions.
            } else if let Some((client, session)) = self.sessions.apply(
                &mut self.state,
                at,
                &entry.body,
                most,
                &mut next_session,
                &mut self.evicted,
            ) {
                self.evicted_in_step |= session.used > before;
                if let (Some(evicted), Some(_), Some((sequence, response))) =
                    (&mut self.evicted, client_behind(client), session.into_last())
                {
                    evicted.keep(client, sequence, response);
                }
                out.event(Event::SessionEvicted { client });
            }
            self.applied = at;
        }
        if self.applied.entry.index < self.from_raft.committed {
            self.stop(out); // An entry is missing.
        }
        if self.applied.entry.index > before {
            out.push(Output::Applied { index: self.applied.entry.index });
        }
    }

    /// Steps down if so many followers refuse this leader's timestamps that the others are no quorum. Then
    /// this member's clock is wrong.
    #[cfg_attr(feature = "alloc", inline(always))]
    fn step_down_if_clock_is_wrong<X: Outbox<Output> + ?Sized>(&mut self, now: Now, out: &mut X) {
        if !self.raft.leads() {
            (self.refused_by, self.last_own_entry) = (Members::NONE, Index::ZERO);
            return;
        }
        if self.refused_by.is_empty() {
            return;
        }
        let takes_them = |slot| Some(!self.refused_by.contains(slot));
        if self.raft.vote_of(takes_them) == Vote::Lost {
            self.refused_by = Members::NONE;
            // This member is the leader, so the request is not refused.
            let _ = self.step_raft(now, raft::Input::StepDown, Source::Nothing, out);
        }
    }

    #[cfg_attr(feature = "alloc", inline(always))]
    fn report_reads<X: Outbox<Output> + ?Sized>(&mut self, out: &mut X) {
        let from_raft = &mut self.from_raft;
        if from_raft.serving.is_none() && from_raft.confirmed.is_none() {
            return;
        }
        for _ in 0..2 {
            if from_raft.serving.is_none() {
                from_raft.serving = from_raft.confirmed.take();
            }
            let applied = self.applied.entry.index;
            if let Some((read, _)) = from_raft.serving.take_if(|(_, index)| *index <= applied) {
                out.push(Output::Readable { read });
            }
        }
    }

    /// When the state machine next has a command due. None unless this member is the leader and its own last
    /// proposal is applied.
    #[cfg_attr(feature = "alloc", inline(always))]
    fn next_due(&self, now: Now) -> Option<Instant> {
        if !self.raft.leads() || self.applied.entry.index < self.last_own_entry {
            return None;
        }
        let (stamp, _) = self.state.due()?;
        // A leader that commits nothing leaves one entry, as a group counts (C6).
        if self.raft.has_liars() && self.applied.entry.term != self.raft.term() {
            return None;
        }
        // Without a timestamp the command cannot be proposed. The next heartbeat tries again.
        let here = self.clock.clone().stamp(self.pace.steady(now)).ok()?;
        let wait = if stamp < here { Span::ZERO } else { stamp.since(here).plus(Span::millis(1)) };
        Some(now.mono.after(wait).max(self.due_retry_at))
    }
}
