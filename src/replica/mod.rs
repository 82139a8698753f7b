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
//! - Timestamps do not outrun monotonic time while the state measures time: `timestamps`, `words`.
//! - Entries are applied in order, once, when Raft reports them as committed: `apply`.
//! - A command takes effect once for its session and number: `session`.
//! - A read is served once everything is applied that was committed when its round ended:
//!   `Replica::report_reads`.
//! - The configuration follows the roster: `members`.
//! - A snapshot is the state exactly at its last entry, with the sessions: `snapshot`.
//! - A group whose state is too large can still shrink it: `size`, `responses`.
//!
//! [`detached`] has the form of a replica whose host owns the state.
//!
//! The host must encode each output before the next step: [`Output::Persist`] with [`Replica::entries`] (or
//! [`Replica::image`] for a rebase), [`Output::Send`] with [`Replica::entries_of`] and [`Replica::chunk_of`],
//! [`Output::Store`] with [`Replica::bytes_of`].
//!
//! # What the host must do
//!
//! The duties of [Raft](crate::raft#what-the-host-must-do), and these:
//!
//! | duty | otherwise |
//! |---|---|
//! | Encode each output before the next step, as above. | Its entries or bytes may be gone. |
//! | Sync a snapshot before [`Input::Stored`]. Restart with [`Replica::recover`] from the newest, then [`Replica::replay`]. | The compacted entries are lost. |
//! | Take a slot's messages only from the incarnation that the [roster](Replica::roster) names. | An erased member votes, and answered commands are lost. |
//! | Give all members the same first state, and the same limits of sessions and leases. | States differ, and nothing reports it. |
//! | Raise the [rules number](crate::rules) only when all members know it, and never for a client. | Older members cannot follow. |
//!
//! A [`Member`](crate::member::Member) keeps these duties itself. Its host authenticates peers, syncs before it confirms, and supplies clocks and randomness.
//! `examples/group.rs` runs three replicas.
//!
//! # Outputs
//!
//! | output | what the host does | input that answers it |
//! |---|---|---|
//! | `Persist { receipt, write }` | appends `write`, with its entries, to the log, then syncs | `Persisted(receipt)` |
//! | `Store { snapshot }` | makes the snapshot's bytes durable | `Stored(snapshot)` |
//! | `Send { to, header }` | sends the header, its entries and its bytes to these members; may lose them | `Message` at the receiver |
//! | `Submitted { first, count }` | remembers at which log positions its requests are | |
//! | `Applied { index }` | answers the clients whose requests are at or below `index` | |
//! | `Reading`, `Readable`, `Unreadable` | answers reads, or asks again | |
//! | `Leading`, `Following { leader }` | tells clients whom to ask | |
//! | `NotTransferred` | reports that a leadership transfer did not happen | |
//!
//! Two choices save steps and messages when requests come one after another:
//!
//! - If the outbox returns true from `writes_are_durable`, no `Persisted` is needed. A host may do that if its storage is memory, or
//!   if it performs the other outputs of a step, and answers clients, only after the writes of that step are durable.
//! - `Replica::deferring_commits` sends commits with the next entries, and no message for them alone. The state of the followers of
//!   an idle group is then up to a heartbeat older.
//!
//! **Rejected designs**
//!
//! - *A replica with a flag that makes it a witness.* It would carry a state machine, sessions and a window without use. A witness is
//!   `Raft` with an outbox.
//! - *Raising the log start without a durable snapshot.* It would need a third kind of write, and a restart would depend on how far
//!   one had got.
//! - *Reading old entries from the disk for a slow follower.* A state in memory has one way to catch up: the entries in memory, then a
//!   snapshot. Only a node with a database keeps older entries, in files beside its log.
//! - *Refusing a committed entry because of its timestamp.* A node with a slow clock could never catch up.

mod apply;
pub(crate) mod backup;
mod byzantine;
pub mod detached;
mod duplicate;
mod entry;
mod evicted;
mod eviction;
mod header;
mod input;
#[cfg(feature = "alloc")]
mod large;
#[cfg(feature = "alloc")]
pub(crate) mod length;
mod log_bytes;
mod members;
#[cfg(feature = "alloc")]
pub(crate) mod memory;
mod output;
#[cfg(feature = "alloc")]
mod owned;
#[cfg(feature = "alloc")]
mod packet;
mod propose;
mod raft_outbox;
mod receive;
mod recovery;
mod responses;
mod session;
mod size;
mod snapshot;
mod step;
mod timestamps;
pub mod witness;
mod words;

pub use backup::base_of;
pub(crate) use duplicate::Duplicate;
pub use entry::{Body, Entry, Request};
pub use header::Header;
pub use input::Input;
#[cfg(feature = "alloc")]
pub(crate) use large::HOST_PATIENCE;
#[cfg(feature = "alloc")]
pub use large::{Encoded, Frozen};
pub use output::Output;
#[cfg(feature = "alloc")]
pub use owned::OwnedInput;
#[cfg(feature = "alloc")]
pub use packet::Packet;
pub use recovery::RecoverError;
pub(crate) use session::client_behind;
pub use session::{Outcome, session_of};
pub(crate) use size::{EMPTY_SESSION, MEMBER_IN_ROSTER};
pub use witness::Witness;

use crate::hlc::{self, Clock, Stamp};
use crate::id::{EntryId, Index, Members};
use crate::membership::roster::{self, Roster};
use crate::raft::{self, Raft, Read, Write};
use crate::state_machine::{Position, StateMachine};
use crate::time::{Instant, Now, Span};
use entry::Window;
use evicted::Evicted;
use session::Sessions;
pub(crate) use snapshot::SnapshotBytes;
use timestamps::Timestamps;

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
/// `examples/group.rs` has a whole loop.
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
///
/// # The length of the log
///
/// A snapshot is due when half of [`Limits::entries`](crate::limits::Limits::entries) are used, or when the entries have about as many
/// bytes as the last snapshot. A large state would thus be written far more often than its commands. So the log may have one entry for each 64 bytes of the
/// snapshot at its start, up to [`LOG_ENTRIES`](crate::limits::LOG_ENTRIES). That needs the default limit of entries with `alloc`, and a
/// snapshot whose state has [rules 8](crate::rules).
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Replica<S: StateMachine> {
    #[cfg(not(feature = "alloc"))]
    exists: Exists,
    raft: Raft,
    window: Window<S::Command>,
    /// Has the last timestamp.
    clock: Clock,
    timestamps: Timestamps,
    sessions: Sessions<S::Response>,
    /// `None` unless members may lie.
    evicted: Option<Evicted<S::Response>>,
    state: S,
    applied: Position,
    /// The roster as of the last applied entry, and its aims.
    roster: Roster,
    roster_config: roster::Config,
    reuses_founders_slots: bool,
    /// Until when this leader, which is to leave the group, does not transfer leadership again.
    no_transfer_until: Instant,
    /// The latest time that the host passed.
    now: Instant,
    from_raft: FromRaft,
    /// The durable snapshot at the log start, to be sent to followers.
    stored_snapshot: Option<snapshot::StoredSnapshot>,
    /// A snapshot that is being received or stored.
    pending_snapshot: Option<SnapshotBytes>,
    #[cfg(feature = "alloc")]
    encoder: large::Encoder,
    #[cfg(feature = "alloc")]
    length: length::Length,
    #[cfg(feature = "alloc")]
    scale: crate::bounded::Unhashed<length::Scale>,
    size: size::Size,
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

    #[inline(always)]
    pub(crate) fn with(raft: Raft, clock: hlc::Config, roster: roster::Config, state: S) -> Self {
        Self {
            #[cfg(not(feature = "alloc"))]
            exists: Exists::Yes,
            window: Window::new(raft.log().start().index),
            clock: Clock::new(clock),
            timestamps: Timestamps::new(clock.max_offset, S::MEASURES_TIME),
            sessions: Sessions::new(),
            evicted: None,
            state,
            applied: Position { entry: EntryId::ZERO, stamp: Stamp::ZERO },
            roster: Roster::new(),
            roster_config: roster,
            reuses_founders_slots: false,
            no_transfer_until: Instant::ORIGIN,
            now: Instant::ORIGIN,
            from_raft: FromRaft::default(),
            stored_snapshot: None,
            pending_snapshot: None,
            #[cfg(feature = "alloc")]
            encoder: large::Encoder::Step,
            #[cfg(feature = "alloc")]
            length: length::Length::default(),
            #[cfg(feature = "alloc")]
            scale: crate::bounded::Unhashed(length::Scale::Usual),
            size: size::Size::UNKNOWN,
            refused_by: Members::NONE,
            evicted_in_step: false,
            last_own_entry: Index::ZERO,
            due_at: None,
            due_retry_at: Instant::ORIGIN,
            raft,
        }
    }

    /// The same replica, whose Raft member [defers commits](Raft::deferring_commits).
    #[must_use]
    pub fn deferring_commits(mut self) -> Self {
        self.defer_commits(true);
        self
    }

    pub(crate) fn excuse_delay(&mut self, now: crate::time::Now) {
        self.raft.excuse_delay(now);
    }

    pub(crate) fn count_as_heartbeat(
        &mut self,
        now: Instant,
        before: Index,
        skipping: &mut crate::raft::skipping::Skipping,
    ) {
        self.raft.count_as_heartbeat(now, before, skipping);
    }

    /// Whether a tick would send more entries or chunks now. A board sends few at a time anyway.
    pub(crate) fn take_wish_to_send(&mut self) -> bool {
        !crate::limits::IS_INLINE && self.raft.take_wish_to_send()
    }

    pub(crate) fn set_election_timeout(&mut self, now: Instant, timeout: crate::time::Span) {
        self.raft.set_election_timeout(now, timeout);
    }

    pub(crate) const fn defer_commits(&mut self, defers: bool) {
        self.raft.defer_commits(defers);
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

    /// A clock whose last timestamp is that of the log. New timestamps come from the [group's time](Self::time).
    #[must_use]
    pub const fn clock(&self) -> &Clock {
        &self.clock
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
