//! A replica whose host owns the state: a database that is larger than memory, or a state machine that is slow.
//!
//! A [`Detached`] replica hands out committed entries, and learns later how far the host has applied them and how far that is durable. So
//! no step waits for the state. Its snapshots are *manifests*: they have a position and the members, and neither state nor sessions.
//!
//! The host keeps the [`Sessions`] in the same transaction as the state. A host that is told to [fetch](Output::Fetch) takes the state
//! of any other member that has applied at least that index. So a member makes a copy of its state only when another one asks for it.
//!
//! **Rules,** each in one place:
//!
//! - A manifest is stored only once the state is durable up to it, so the log has every entry that a crash can take from the state:
//!   `Detached::release_manifest`.
//! - A state may be ahead of the log, because it has only committed entries. These are not handed out again: `Detached::hand_out`.
//! - A read is served once the host has applied everything that was committed when its round ended: `Detached::report`.
//! - A leader takes no requests, and a follower no entries, while the state is too far behind: [`Detached::room_for_requests`],
//!   `Detached::without_excess`.
//!
//! ```
//! use quorate::replica::detached::{Commands, Detached, Input, Output, Sessions};
//! use quorate::replica::{self, Config, Replica, Request};
//! use quorate::{Machine, id::*, raft, time::{Now, Wall}};
//!
//! let raft = raft::Config::lan(Slot::new(0), Members::first(1), 1);
//! let config = Config { raft, clock: Default::default(), roster: Default::default() };
//! let mut machine = Detached::new(Replica::new(config, Commands::<u64>::new())?, Index::ZERO)?;
//! let (mut sum, mut sessions) = (0, Sessions::new(machine.replica().raft().config().limits.sessions));
//!
//! let client = ClientId::new(7);
//! let add = Request::Command { client, sequence: 1, command: 5 };
//! let requests = [Request::Open { client }, add.clone(), add]; // The client has sent its command twice.
//! let now = |millis: u64| Now { wall: Some(Wall::from_micros(1_000 * millis)), ..Now::mono(1_000 * millis) };
//! for millis in 1..1_000 {
//!     let first = if millis == 900 { replica::Input::Submit { requests: &requests } } else { replica::Input::Tick };
//!     let mut inputs = vec![Input::Replica(first)];
//!     while let Some(input) = inputs.pop() {
//!         for output in machine.step_vec(now(millis), input)? {
//!             match output {
//!                 Output::Replica(replica::Output::Persist { receipt, .. }) => {
//!                     inputs.push(Input::Replica(replica::Input::Persisted(receipt)));
//!                 }
//!                 // A real host does this on another thread, in one transaction.
//!                 Output::Apply { first, last } => {
//!                     for (at, body) in machine.entries(first, last) {
//!                         sessions.apply(at, body, |amount| { sum += amount; Ok::<_, std::fmt::Error>(sum) })?;
//!                     }
//!                     inputs.push(Input::Applied { index: last, durable: last });
//!                 }
//!                 _ => {}
//!             }
//!         }
//!     }
//! }
//! assert_eq!((sum, sessions.outcome(client, 1)), (5, replica::Outcome::Done(&5)));
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod commands;
mod sessions;

pub use commands::Commands;
pub use sessions::Sessions;

use super::{Body, Header, Replica};
use crate::event::{Event, Ignored};
use crate::id::{EntryId, Index};
use crate::limits::Limit;
use crate::machine::{Machine, Outbox, Refused, check_outbox};
use crate::raft::{Message, Read, Snapshot};
use crate::state_machine::{Position, StateMachine};
use crate::time::{Instant, Now, Span};
use core::fmt;

/// How long the host should take for the entries of one [`Output::Apply`]. The first of their clients waits that long.
const BATCH_TIME: Span = Span::millis(100);
/// How many entries the first one has at most.
const FIRST_BATCH: u64 = 64;
/// How many such batches may wait for a leader's state, and how many bytes for any member's.
const BACKLOG_BATCHES: u64 = 16;
const BACKLOG_BYTES: u64 = 8 << 20;

/// What a host gives a detached replica.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[non_exhaustive]
pub enum Input<'a, C> {
    /// As for any replica.
    Replica(super::Input<'a, C>),
    /// How far the state is, after the host has applied entries, synced, or installed another member's state. A report that is older than
    /// an earlier one does no harm.
    Applied {
        /// The last entry that the state contains.
        index: Index,
        /// The last one that it contains after a crash.
        durable: Index,
    },
}

/// What a host must do.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[non_exhaustive]
pub enum Output {
    /// As for any replica. `Applied` and `Readable` refer to the host's state and its [`Sessions`].
    Replica(super::Output),
    /// Apply those of these [entries](Detached::entries) that the state lacks. The next ones come after [`Input::Applied`].
    Apply {
        /// The first of them.
        first: Index,
        /// The last of them.
        last: Index,
    },
    /// Make the state durable, so that the log can be compacted.
    Sync,
    /// The leader's log no longer has the entries up to this index. Get a state that contains them from another member, for as long as
    /// [`Detached::lacks`] says so.
    Fetch {
        /// The least index that the state must reach.
        index: Index,
    },
}

/// Why a replica cannot go on with a state.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[non_exhaustive]
pub struct StateBehind {
    /// The last entry that the state contains.
    pub applied: Index,
    /// The entry after which the log begins.
    pub start: Index,
}

impl fmt::Display for StateBehind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { applied, start } = self;
        write!(
            f,
            "the state ends at entry {applied} and the log begins after {start}, so the state was lost or set back"
        )
    }
}

impl core::error::Error for StateBehind {}

/// A manifest that waits for the state.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
struct Held {
    manifest: Snapshot,
    since: Instant,
    is_fetched: bool,
    is_synced: bool,
}

/// The entries that the host is applying.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
struct Handed {
    last: Index,
    count: u64,
    since: Instant,
}

/// What waits for the state.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
struct Waiting {
    held: Option<Held>,
    /// The reads that are served next, and the newest ones. Each has the index that the state must reach.
    reads: [Option<(Read, Index)>; 2],
}

/// A replica without its state. `S` is [`Commands`].
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Detached<S: StateMachine> {
    replica: Replica<S>,
    applied: Index,
    durable: Index,
    handed: Option<Handed>,
    /// How many entries the host applies in about `BATCH_TIME`.
    batch: u64,
    /// The index in the last `Applied`.
    reported: Index,
    waiting: Waiting,
}

impl<S: StateMachine> Detached<S> {
    /// Takes a replica that is new or was just recovered. Its host's state contains the entries up to `durable`, also after a crash.
    ///
    /// # Errors
    /// [`StateBehind`] if the log lacks entries that the state lacks too.
    pub fn new(replica: Replica<S>, durable: Index) -> Result<Self, StateBehind> {
        const { assert!(S::IS_DETACHED, "the state machine of a detached replica must be `Commands`") };
        let start = replica.raft.log().start().index;
        if durable < start {
            return Err(StateBehind { applied: durable, start });
        }
        let (applied, handed, waiting) = (durable, None, Waiting::default());
        Ok(Self { replica, applied, durable, handed, batch: FIRST_BATCH, reported: start, waiting })
    }

    /// The replica, for its log and its members. What it has [applied](Replica::applied) is only committed.
    #[must_use]
    pub const fn replica(&self) -> &Replica<S> {
        &self.replica
    }

    /// As [`Replica::recall_commit`].
    #[doc(hidden)]
    pub fn recall_commit(&mut self, entry: EntryId) {
        self.replica.recall_commit(entry);
    }

    /// The last entry that the host has applied.
    #[must_use]
    pub const fn applied(&self) -> Index {
        self.applied
    }

    /// The last entry that the state contains after a crash.
    #[must_use]
    pub const fn durable(&self) -> Index {
        self.durable
    }

    /// The committed entries from `first` to `last`, as far as they are in the log.
    pub fn entries(
        &self,
        first: Index,
        last: Index,
    ) -> impl Iterator<Item = (Position, &Body<S::Command>)> {
        let (log, last) = (self.replica.raft.log(), last.min(self.replica.applied.entry.index));
        let first = first.max(log.start().index.next());
        self.replica.entries(first, last).zip(0..).map_while(move |(entry, nth)| {
            let index = first.plus(nth);
            Some((
                Position { entry: EntryId::new(log.term_at(index)?, index), stamp: entry.stamp },
                &entry.body,
            ))
        })
    }

    /// The index of the last [`Output::Fetch`], while the state must still reach it with another member's help.
    #[must_use]
    pub fn lacks(&self) -> Option<Index> {
        let index = self.waiting.held?.manifest.boundary.index;
        (index > self.applied.max(self.replica.applied.entry.index)).then_some(index)
    }

    /// How many requests a leader takes at present. Further ones wait for nothing but its state, so it refuses them.
    #[must_use]
    pub fn room_for_requests(&self) -> usize {
        let last = self.replica.raft.log().last().index;
        let room =
            self.batch.saturating_mul(BACKLOG_BATCHES).saturating_sub(last.above(self.applied));
        match () {
            () if !self.replica.raft.leads() => usize::MAX,
            () if self.bytes_up_to(last) >= BACKLOG_BYTES => 0,
            () => usize::try_from(room).unwrap_or(usize::MAX),
        }
    }

    /// The bytes of the entries up to this one that the state lacks.
    fn bytes_up_to(&self, last: Index) -> u64 {
        if last > self.applied { self.replica.window.weight(self.applied.next(), last) } else { 0 }
    }

    /// A follower whose state is far behind takes a leader's message without its entries. Its log would otherwise fill its memory.
    fn without_excess<'a, X: Outbox<Output> + ?Sized>(
        &self,
        input: super::Input<'a, S::Command>,
        out: &mut X,
    ) -> super::Input<'a, S::Command> {
        let super::Input::Message { from, header, chunk, .. } = input else { return input };
        let Message::Append { term, prev, commit, round, count, .. } = header.message else {
            return input;
        };
        if self.bytes_up_to(self.replica.applied.entry.index) < BACKLOG_BYTES {
            return input;
        }
        if count > 0 {
            out.event(Event::Ignored { from, why: Ignored::NoRoom });
        }
        // A rejection would make the leader send its window again. Its log has every committed entry, so the message may follow one.
        let follows = self.replica.raft.log().term_at(prev.index) == Some(prev.term);
        let prev = if follows { prev } else { self.replica.applied.entry };
        let message = Message::Append { term, prev, entries: prev.term, count: 0, commit, round };
        super::Input::Message { from, header: Header { message, ..header }, entries: &[], chunk }
    }

    fn take_progress(&mut self, now: Instant, index: Index, durable: Index) {
        self.applied = self.applied.max(index);
        self.durable = self.durable.max(durable.min(index));
        if let Some(Handed { count, since, .. }) = self.handed.take_if(|it| it.last <= index) {
            let fitting = count
                .saturating_mul(BATCH_TIME.as_micros())
                .checked_div(now.since(since).as_micros());
            // One slow sync must not make the leader refuse requests.
            let most = self.replica.raft.config().limits.batch as u64;
            self.batch = fitting.unwrap_or(most).max(self.batch / 2).min(most).max(1);
        }
    }

    fn hand_out<X: Outbox<Output> + ?Sized>(&mut self, now: Instant, out: &mut X) {
        let (first, last) = (
            self.applied.next(),
            self.replica.applied.entry.index.min(self.applied.plus(self.batch)),
        );
        if self.handed.is_none() && first <= last {
            self.handed = Some(Handed { last, count: last.above(self.applied), since: now });
            out.push(Output::Apply { first, last });
        }
    }

    fn release_manifest<X: Outbox<Output> + ?Sized>(&mut self, now: Instant, out: &mut X) {
        // The replica may have dropped it for a leader's.
        self.waiting
            .held
            .take_if(|it| self.replica.bytes_of(&it.manifest).len() != it.manifest.size as usize);
        let lacks = self.lacks();
        let Some(held) = &mut self.waiting.held else { return };
        let (raft, boundary) = (&self.replica.raft, held.manifest.boundary.index);
        // A follower that is a little behind should get these entries from the log.
        let is_awaited = now.since(held.since) < raft.config().election_timeout
            && raft.peers().any(|it| (raft.log().start().index..boundary).contains(&it.1.matched));
        if boundary <= self.durable && !is_awaited {
            out.push(Output::Replica(super::Output::Store { snapshot: held.manifest }));
            self.waiting.held = None;
        } else if boundary <= self.applied {
            if boundary > self.durable && !core::mem::replace(&mut held.is_synced, true) {
                out.push(Output::Sync);
            }
        } else if let Some(index) =
            lacks.filter(|_| !core::mem::replace(&mut held.is_fetched, true))
        {
            out.push(Output::Fetch { index });
        }
    }

    fn report<X: Outbox<Output> + ?Sized>(&mut self, out: &mut X) {
        let index = self.applied.min(self.replica.applied.entry.index);
        if index > self.reported {
            self.reported = index;
            out.push(Output::Replica(super::Output::Applied { index }));
        }
        let [next, newest] = &mut self.waiting.reads;
        for _ in 0..2 {
            *next = next.or_else(|| newest.take());
            if let Some((read, _)) = next.take_if(|it| it.1 <= self.applied) {
                out.push(Output::Replica(super::Output::Readable { read }));
            }
        }
    }
}

impl<S: StateMachine> Machine for Detached<S> {
    type Input<'a> = Input<'a, S::Command>;
    type Output = Output;

    fn step<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        input: Input<'_, S::Command>,
        out: &mut X,
    ) -> Result<(), Refused> {
        check_outbox(out, self.max_outputs())?;
        if self.replica.raft.stopped().is_some() {
            return Err(Refused::Stopped);
        }
        match input {
            Input::Applied { index, durable } => self.take_progress(now.mono, index, durable),
            Input::Replica(super::Input::Submit { .. }) if self.room_for_requests() == 0 => {
                return Err(Refused::Full(Limit::Entries));
            }
            Input::Replica(input) => {
                let input = self.without_excess(input, out);
                let mut inner =
                    Holding { waiting: &mut self.waiting, readable: None, now: now.mono, out };
                self.replica.take_step(now, &input, &mut inner)?;
                if let Some(read) = inner.readable {
                    self.waiting.reads[1] = Some((read, self.replica.applied.entry.index));
                }
            }
        }
        if self.replica.raft.stopped().is_none() {
            self.hand_out(now.mono, out);
            self.release_manifest(now.mono, out);
            self.report(out);
        }
        Ok(())
    }

    fn deadline(&self) -> Option<Instant> {
        self.replica.deadline()
    }

    fn max_outputs(&self) -> usize {
        // Entries, one output for the manifest, what is applied, and two reads.
        self.replica.max_outputs().saturating_add(5)
    }
}

/// Passes on the outputs of the replica, except those that must wait for the state.
struct Holding<'a, X: ?Sized> {
    waiting: &'a mut Waiting,
    readable: Option<Read>,
    now: Instant,
    out: &'a mut X,
}

impl<X: Outbox<Output> + ?Sized> Outbox<super::Output> for Holding<'_, X> {
    fn is_empty(&self) -> bool {
        true
    }

    fn room(&self) -> usize {
        usize::MAX
    }

    fn push(&mut self, output: super::Output) {
        match output {
            super::Output::Applied { .. } => {}
            super::Output::Readable { read } => self.readable = Some(read),
            super::Output::Store { snapshot: manifest } => {
                self.waiting.held =
                    Some(Held { manifest, since: self.now, is_fetched: false, is_synced: false });
            }
            super::Output::Following { .. } => {
                (self.waiting.reads, self.readable) = ([None; 2], None);
                self.out.push(Output::Replica(output));
            }
            _ => self.out.push(Output::Replica(output)),
        }
    }

    fn writes_are_durable(&self) -> bool {
        self.out.writes_are_durable()
    }

    fn event(&mut self, event: Event) {
        self.out.event(event);
    }
}
