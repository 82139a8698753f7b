//! A replica whose host owns the state: a database that is larger than memory, or a state machine that is slow.
//!
//! A [`Detached`] replica hands out committed entries, and learns later how far the host has applied them and how far that is durable. So
//! no step waits for the state. Its snapshots are *manifests*: they have a position and the members, and neither state nor sessions.
//!
//! The host keeps the [`Sessions`] in the same transaction as the state. A host that is told to [fetch](Output::Fetch) takes the state
//! of any other member that has applied at least that index. So a member makes a copy of its state only when another one asks for it.
//!
//! A host that steps the replica itself, for example in a [`Node`](crate::node::Node), keeps a [`Backlog`] beside it instead.
//!
//! **Rules,** each in one place:
//!
//! - A manifest is stored only once the state is durable up to it, so the log has every entry that a crash can take from the state:
//!   `Backlog::release_manifest`.
//! - A state may be ahead of the log, because it has only committed entries. These are not handed out again: `Backlog::hand_out`.
//! - A read is served once the host has applied everything that was committed when its round ended: `Backlog::report`.
//! - A leader takes no requests, and a follower no entries, while the state is too far behind: [`Backlog::admit`].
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

mod backlog;
mod commands;
#[cfg(feature = "alloc")]
mod owned;
mod sessions;

pub use backlog::Backlog;
pub use commands::Commands;
#[cfg(feature = "alloc")]
pub use owned::OwnedInput;
pub use sessions::Sessions;

use super::{Body, Replica};
use crate::event::Event;
use crate::id::{EntryId, Index};
use crate::machine::{Machine, Outbox, Refused, check_outbox};
use crate::state_machine::{Position, StateMachine};
use crate::time::{Instant, Now};
use core::fmt;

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
    /// [`Backlog::lacks`] says so.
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

impl StateBehind {
    /// Checks that a state which ends at `applied` can go on with a log that begins after `start`.
    ///
    /// # Errors
    /// It cannot.
    #[doc(hidden)]
    pub fn check(applied: Index, start: Index) -> Result<(), Self> {
        if applied < start { Err(Self { applied, start }) } else { Ok(()) }
    }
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

/// A replica without its state. `S` is [`Commands`].
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Detached<S: StateMachine> {
    replica: Replica<S>,
    backlog: Backlog,
}

impl<S: StateMachine> Detached<S> {
    /// Takes a replica that is new or was just recovered. Its host's state contains the entries up to `durable`, also after a crash.
    ///
    /// # Errors
    /// [`StateBehind`] if the log lacks entries that the state lacks too.
    pub fn new(replica: Replica<S>, durable: Index) -> Result<Self, StateBehind> {
        const { assert!(S::IS_DETACHED, "the state machine of a detached replica must be `Commands`") };
        Backlog::new(&replica, durable).map(|backlog| Self { replica, backlog })
    }

    /// The replica, for its log and its members. What it has [applied](Replica::applied) is only committed.
    #[must_use]
    pub const fn replica(&self) -> &Replica<S> {
        &self.replica
    }

    /// How far the host's state is behind the replica.
    #[must_use]
    pub const fn backlog(&self) -> &Backlog {
        &self.backlog
    }

    /// As [`Replica::recall_commit`].
    #[doc(hidden)]
    pub fn recall_commit(&mut self, entry: EntryId) {
        self.replica.recall_commit(entry);
    }

    /// The committed entries from `first` to `last`, as far as they are in the log.
    pub fn entries(
        &self,
        first: Index,
        last: Index,
    ) -> impl Iterator<Item = (Position, &Body<S::Command>)> {
        committed(&self.replica, first, last)
    }
}

/// The committed entries of a replica from `first` to `last`, as far as they are in its log.
pub fn committed<S: StateMachine>(
    replica: &Replica<S>,
    first: Index,
    last: Index,
) -> impl Iterator<Item = (Position, &Body<S::Command>)> {
    let (log, last) = (replica.raft.log(), last.min(replica.applied.entry.index));
    let first = first.max(log.start().index.next());
    replica.entries(first, last).zip(0..).map_while(move |(entry, nth)| {
        let index = first.plus(nth);
        let entry_id = EntryId::new(log.term_at(index)?, index);
        Some((Position { entry: entry_id, stamp: entry.stamp }, &entry.body))
    })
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
            Input::Applied { index, durable } => {
                self.backlog.applied_up_to(now.mono, index, durable);
            }
            Input::Replica(input) => {
                let input = self.backlog.admit(&self.replica, input, |it| out.event(it))?;
                let mut inner = Holding { backlog: &mut self.backlog, now: now.mono, out };
                self.replica.take_step(now, &input, &mut inner)?;
            }
        }
        self.backlog.settle(now.mono, &self.replica, out);
        Ok(())
    }

    fn deadline(&self) -> Option<Instant> {
        self.replica.deadline()
    }

    fn max_outputs(&self) -> usize {
        self.replica.max_outputs().saturating_add(Backlog::MAX_OUTPUTS)
    }
}

/// Passes on the outputs of the replica, except those that must wait for the state.
struct Holding<'a, X: ?Sized> {
    backlog: &'a mut Backlog,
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
        if !self.backlog.holds(self.now, output) {
            self.out.push(Output::Replica(output));
        }
    }

    fn writes_are_durable(&self) -> bool {
        self.out.writes_are_durable()
    }

    fn event(&mut self, event: Event) {
        self.out.event(event);
    }
}
