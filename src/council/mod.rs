//! A council: a Byzantine fault-tolerant replicated state machine.
//!
//! It joins [`Pbft`], which orders digests, with the payloads that the digests name and with the
//! user's state machine. The host has the keys and the hash function: it verifies signatures, and
//! it checks that payloads and states match their digests.
//!
//! **State**: the [`Pbft`] machine; the newest waiting request of each client; the payloads in the
//! window; the committed values that are not executed yet; the user's state machine, the last
//! answer to each client, and the last position executed.
//!
//! **Rules**
//!
//! - Committed values are executed in order, each as soon as its payload is available. See
//!   `Council::execute`.
//! - A request takes effect once, even if it is ordered several times. See `session`.
//! - Stamps rise from one command to the next, whatever the primary proposes. See
//!   `Council::execute_one`.
//! - No stamp is decided before the steady clock of a correct member has reached it. See `time`.
//! - Before each request, the state machine executes what has come due, such as the expiry of a
//!   lease. No client has to request this. See `Council::execute_one`.
//! - The host is asked for a snapshot exactly at checkpoint positions. See `Council::execute`.
//! - A member whose state is proved to be wrong executes nothing until the state is replaced. See
//!   `Council::execute`.
//! - A council ends at the position at which its state names other members. Its last checkpoint is the
//!   [`pbft::Config::floor`] of the next council. See [`Council::has_ended`].
//!
//! # What the host must do
//!
//! The duties of [PBFT](crate::pbft#what-the-host-must-do) for signatures, disks and ticks, and these:
//!
//! | duty | otherwise |
//! |---|---|
//! | Verify the client's signature of every request, also in payloads. | A primary forges commands. |
//! | Check payloads and fetched states against their digests. | States differ. |
//! | Sync a payload before the step that gives it. | A crash loses committed requests. |
//! | Ask [`Council::to_propose`] after each step, and give [`Input::Propose`]. | Nothing is ordered. |
//! | Sync the state of [`Output::Snapshot`], and give [`Input::Stored`]. | The window fills, and ordering stops. |
//! | Restart with [`Council::replay`], then [`Council::recover`], then the new-view message. | The member forgets its votes, its state or its view. |
//! | Refuse a client's command that raises the [rules number](crate::rules). | Older members cannot follow. |

mod backlog;
mod execute;
mod input;
pub(crate) mod member;
mod older;
mod outbox;
mod output;
#[cfg(feature = "alloc")]
mod owned;
mod payloads;
mod propose;
mod request;
mod session;
mod snapshot;
mod step;
#[cfg(test)]
#[cfg(feature = "alloc")] // The tests collect outputs in a `Vec`.
mod tests;
mod time;

pub use input::Input;
pub use output::Output;
#[cfg(feature = "alloc")]
pub use owned::OwnedInput;
pub use request::{Batch, Request, Work};
pub use session::Answer;

use crate::bounded::Map;
use crate::hlc::{self, Clock};
use crate::id::{ClientId, Digest, EntryId, Index};
use crate::limits::SLOTS;
use crate::pbft::{self, MOST_STAMPS, Pbft, Stable, Value};
use crate::state_machine::{Position, StateMachine};
use crate::time::Instant;
use backlog::Backlog;
use payloads::Payloads;
use request::Pool;
use session::{Answers, term_of};
use time::Time;

/// The number of stamps that a request takes: one for what has come due before it, and its own.
const STAMPS: u64 = 2;

const _: () = assert!(STAMPS * crate::limits::MOST.batch as u64 <= MOST_STAMPS);

/// The configuration of a council member.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Config {
    /// The configuration of the protocol.
    pub pbft: pbft::Config,
    /// The clock that gives a primary's proposals their stamps. It needs no reserve, since the log
    /// holds every stamp.
    pub clock: hlc::Config,
    /// The epoch. Positions of different epochs are different, even with equal indices.
    pub epoch: u32,
    /// How many positions the primary may have in progress at a time. Requests that arrive
    /// meanwhile are ordered together in one batch.
    pub depth: u32,
}

/// A council member with its state machine.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Council<S: StateMachine> {
    pbft: Pbft,
    /// The latest time given in a step.
    now: Instant,
    /// Gives the stamps until the steady clock does.
    clock: Clock,
    time: Time,
    epoch: u32,
    depth: u32,
    machine: S,
    answers: Answers<S::Response>,
    pool: Pool<S::Command>,
    payloads: Payloads<S::Command>,
    /// The committed values above the stable checkpoint; or above the last position executed, or
    /// the state that is being fetched, if that is lower. At most as many as the window has
    /// positions.
    committed: Map<Index, Value, SLOTS>,
    backlog: Backlog<S::Command>,
    /// The last position executed, and the log position of the last command.
    executed: Index,
    at: Position,
    /// The last position whose payload was requested.
    payload_requested: Index,
    /// The state that was requested to replace this one.
    fetching: Option<Stable>,
    /// The checkpoint at which this member's state was proved to be wrong.
    diverged_at: Option<Index>,
    /// More positions can be executed, in further steps.
    has_more: bool,
}

impl<S: StateMachine> Council<S> {
    /// Creates a member at the start of its group. After a restart, first restore it: call
    /// [`replay`](Self::replay) with each stored record, then [`recover`](Self::recover) with the
    /// newest durable state. Then give the stored new-view message as [`Input::NewView`]. A member that gets
    /// it neither from its host nor from another member leaves the view after one timeout.
    ///
    /// # Errors
    /// [`pbft::ConfigError`] if the configuration is invalid.
    pub fn new(config: Config, machine: S) -> Result<Self, pbft::ConfigError> {
        config.pbft.check()?;
        Ok(Self::around(config, machine))
    }

    /// For a configuration that was checked.
    #[inline(always)]
    pub(crate) fn around(config: Config, machine: S) -> Self {
        let floor = config.pbft.floor;
        let mut pbft = Pbft::checked(config.pbft);
        if S::MEASURES_TIME {
            pbft.measure_time();
        } else if S::IGNORES_TIME {
            pbft.ignore_time();
        }
        Self {
            now: Instant::ORIGIN,
            clock: Clock::new(config.clock),
            time: Time::new(pbft.config().max_offset, floor.stamp),
            epoch: config.epoch,
            depth: config.depth.max(1),
            machine,
            answers: Answers::new(),
            pool: Pool::new(),
            payloads: Payloads::new(),
            committed: Map::new(),
            backlog: Backlog::new(),
            executed: floor.index,
            at: Position {
                entry: EntryId::new(term_of(config.epoch), Index::ZERO),
                stamp: floor.stamp,
            },
            payload_requested: floor.index,
            fetching: None,
            diverged_at: None,
            has_more: false,
            pbft,
        }
    }

    /// Restores the protocol state from a record of an earlier run. Give all records in the order
    /// of writing, before the first step.
    pub fn replay(&mut self, write: &pbft::Write) {
        self.pbft.replay(write);
        self.clock.raise(self.pbft.stamped().plus(MOST_STAMPS));
    }

    /// The protocol state.
    #[must_use]
    pub const fn pbft(&self) -> &Pbft {
        &self.pbft
    }

    /// The user's state machine. What the host reads from it is stale, except in the step that
    /// outputs the [`Output::Reply`] to a [`Work::Read`]: then the read is linearizable.
    #[must_use]
    pub const fn state(&self) -> &S {
        &self.machine
    }

    /// The last position executed.
    #[must_use]
    pub const fn executed(&self) -> Index {
        self.executed
    }

    /// The log position of the last command executed.
    #[must_use]
    pub const fn at(&self) -> Position {
        self.at
    }

    /// Whether this member may answer clients: its state is not proved to be wrong.
    #[must_use]
    pub const fn is_sound(&self) -> bool {
        self.diverged_at.is_none()
    }

    /// The last answer to a client. The host answers reads itself: it must read the state in the
    /// step that outputs [`Output::Reply`], and at no other time.
    #[must_use]
    pub fn answer(&self, client: ClientId) -> Option<&Answer<S::Response>> {
        self.answers.last(client)
    }

    /// Each client with the sequence number of its last executed request.
    pub fn clients(&self) -> impl Iterator<Item = (ClientId, u64)> {
        self.answers.iter()
    }

    /// The payload of the last position executed; `None` if the position had none, or if a checkpoint
    /// beyond it has become stable since.
    #[must_use]
    pub fn executed_payload(&self) -> Option<Digest> {
        let value = self.committed.get(&self.executed).filter(|value| !value.is_null());
        value.map(|value| value.digest)
    }

    /// The payload with that digest, if it is stored here. The host must have its bytes on disk,
    /// because other members may request a payload that this member has voted for.
    #[must_use]
    pub fn payload(&self, digest: Digest) -> Option<&[Request<S::Command>]> {
        self.payloads.get(digest).map(|batch| &**batch)
    }

    /// Whether the state names other members than this council has ([`StateMachine::council`]). Then this member
    /// executes nothing more. It goes on helping others to get here, and the host replaces it by a member of the next
    /// council once the last checkpoint is [stable](Pbft::stable).
    #[must_use]
    pub fn has_ended(&self) -> bool {
        self.machine.council().is_some_and(|it| it != self.pbft.config().members)
            || self.machine.council_epoch().is_some_and(|it| it != self.epoch)
    }

    /// Ends the turn of the primary, if its view has begun. A tick is due at once, and in it this member leaves the view.
    pub fn end_turn(&mut self) {
        self.pbft.end_turn();
    }

    /// Whether more positions can be executed. Then the next step is due at once.
    #[must_use]
    pub const fn has_more(&self) -> bool {
        self.has_more
    }
}
