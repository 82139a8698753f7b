//! One trait for a replicated state machine in every kind of group: [`Application`].
//!
//! [`Counter`], [`Register`] and [`Set`] are fields that nodes can change without a quorum, and [`laws`] tests a `merge` of your own.
//! The crates `quorate-tokio` and `quorate-std` export this module as `application`.
//!
//! `due` returns a time and a command, such as the end of the oldest reservation. A node asks after each command, so it must be quick. The leader proposes that command once the time has passed,
//! also after a restart. The command may arrive twice or too late, so `apply` must check it, and must change what is due. With PBFT alone,
//! members apply one such command before each later request.
//!
//! - The state machine names the class of each command. A replica of a hybrid group applies a critical one only if PBFT has ordered it.
//! - An application's version rises with the questions, decrees and command of the rules number. Until then its state is stored in the former
//!   form, and the raise drops what that form leaves out (`forms.rs`).
//! - After a panic of `apply` the entry counts as not applied, and the state gives no response, answer or snapshot (`hosted.rs`).

mod fields;
pub(crate) mod former;
mod forms;
mod hosted;
pub mod laws;
mod messages;
pub(crate) mod shape;
mod transcript;

pub use fields::{Counter, Register, Set};
pub use former::Former;
pub use hosted::{Hosted, MERGEABLE_BYTES};
#[doc(hidden)]
pub use messages::{Command, Response};

use quorate::Position;
use quorate::hlc::Stamp;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fmt::Debug;

/// How a group takes a command. The state machine says that, so a caller cannot choose the wrong way.
///
/// ```
/// # use quorate_host::service::application::Class;
/// enum Command { Deliver, Sell, Visit }
///
/// /// The body of `Application::class`.
/// fn class(command: &Command) -> Class {
///     match command {
///         Command::Deliver => Class::Critical, // No liar may invent stock.
///         Command::Sell => Class::Normal,      // No item may be sold twice.
///         Command::Visit => Class::Mergeable,  // Visits add up in any order.
///     }
/// }
/// ```
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[non_exhaustive]
pub enum Class {
    /// A quorum orders it. In a group with Raft and PBFT, Raft does.
    Normal,
    /// No lying member can forge it or take it back. In a group with Raft and PBFT, PBFT orders it, and a client must sign it. Every
    /// other group has one protocol, which orders all commands.
    Critical,
    /// A node without a quorum may apply it, and the group [merges](Application::merge) the change later. So its response is no promise,
    /// and it may change only what `merge` takes over. With a quorum it is a normal command.
    Mergeable,
}

/// A replicated state machine.
///
/// A group begins with the [`Default`]. serde encodes the state and all four types, within the limits of
/// [`Serde`](super::codec::Serde). All may also have a `HashMap` or a `HashSet`. No value is sent or stored
/// that would not decode as itself. A node clones a large state for each snapshot, and encodes the clone on another thread. A state that is slow, or above 256 MiB, is a
/// [`Database`](super::database::Database).
/// Only [`apply`](Self::apply) and [`answer`](Self::answer) are required.
///
/// ```
/// # use quorate::Position;
/// # use quorate_host::service::application::{self, Application, Class};
/// use application::{Counter, laws};
/// use serde::{Deserialize, Serialize};
///
/// #[derive(Clone, Default, Serialize, Deserialize)]
/// struct Shop {
///     stock: u32,
///     visits: Counter,
/// }
///
/// #[derive(Clone, Debug, Serialize, Deserialize)]
/// enum Command {
///     Deliver(u32),
///     Sell,
///     Visit,
/// }
///
/// impl Application for Shop {
///     type Command = Command;
///     type Response = ();
///     type Query = ();
///     type Answer = (u32, i64);
///
///     fn apply(&mut self, at: Position, command: &Command) {
///         match command {
///             Command::Deliver(count) => self.stock = self.stock.saturating_add(*count),
///             Command::Sell => self.stock = self.stock.saturating_sub(1),
///             Command::Visit => self.visits.add(at, 1),
///         }
///     }
///     fn answer(&self, (): &()) -> (u32, i64) {
///         (self.stock, self.visits.get())
///     }
///     fn class(command: &Command) -> Class {
///         match command {
///             Command::Deliver(_) => Class::Critical,
///             Command::Sell => Class::Normal,
///             Command::Visit => Class::Mergeable,
///         }
///     }
///     fn merge(&mut self, other: &Self) {
///         self.visits.merge(&other.visits);
///     }
/// }
///
/// laws::check::<Shop>(&[Command::Deliver(3), Command::Sell, Command::Visit]).unwrap();
/// ```
pub trait Application: Clone + Default + Serialize + DeserializeOwned + Send + 'static {
    /// A change that clients ask for. Its encoding may have [`MAX_COMMAND_BYTES`](super::MAX_COMMAND_BYTES), or 15,897 bytes if PBFT
    /// orders it.
    type Command: Clone + Debug + Serialize + DeserializeOwned + Send + 'static;
    /// The response to a command.
    type Response: Clone + Debug + Serialize + DeserializeOwned + Send + 'static;
    /// A question about the state.
    type Query: Clone + Serialize + DeserializeOwned + Send + 'static;
    /// The answer to a query.
    type Answer: Serialize + DeserializeOwned + Send + 'static;

    /// See [`Service::KIND`](super::Service::KIND).
    const KIND: &'static str = "unnamed application";

    /// As [`StateMachine::IS_DETACHED`](quorate::StateMachine::IS_DETACHED).
    #[doc(hidden)]
    const IS_DETACHED: bool = false;

    /// Applies a command. Every node applies the same commands in the same order, and must reach the same state. So the result must
    /// not depend on a clock, a random number or the order of a `HashMap`. Use `at.stamp` as the time.
    fn apply(&mut self, at: Position, command: &Self::Command) -> Self::Response;

    /// Answers a query from the present state.
    fn answer(&self, query: &Self::Query) -> Self::Answer;

    /// How the group takes this command. Logs are replayed with it, so it must never change for a command.
    #[must_use]
    fn class(_: &Self::Command) -> Class {
        Class::Normal
    }

    /// As [`Service::shrinks`](super::Service::shrinks).
    #[must_use]
    fn shrinks(_: &Self::Command) -> Option<bool> {
        None
    }

    /// Takes over what [mergeable](Class::Mergeable) commands have changed in another state, and leaves all other fields alone.
    ///
    /// A node merges states in any order and more than once, so neither may matter. [`Counter`], [`Register`] and [`Set`] have such a
    /// function, and [`laws::check`] tests one of your own. These fields may take [`MERGEABLE_BYTES`] in all.
    ///
    /// A lying member can give these fields any value. So keep what a [critical](Class::Critical) command decides in other fields.
    fn merge(&mut self, _other: &Self) {}

    /// The version of this program's commands, state and rules, from 1 on. Count it up whenever one of them changes.
    ///
    /// Every group begins with version 1. It raises its version through the log once the programs of all members have a higher one.
    /// Until then a node can return to the earlier program.
    #[must_use]
    fn version() -> u32 {
        1
    }

    /// The first version that has this command. A group refuses the command until it has that version.
    #[must_use]
    fn version_needed_by(_: &Self::Command) -> u32 {
        1
    }

    /// The state of an earlier version, unless it has the fields of `Self`.
    #[must_use]
    fn former_state(_version: u32) -> Option<Former<Self>> {
        None
    }

    /// Takes the place of [`apply`](Self::apply) while the group has an earlier version, and for the entries from that time. It must
    /// do what the program of that version did.
    fn apply_former(
        &mut self,
        _version: u32,
        at: Position,
        command: &Self::Command,
    ) -> Self::Response {
        self.apply(at, command)
    }

    /// A command that the group applies by itself once its time has passed the timestamp. Applying it must change what is due. It
    /// may arrive twice, or after another command has made it needless, so `apply` must check it.
    ///
    /// A node asks after each command, so this must be quick. What a later version makes due in another way must be a
    /// [new command](Self::version_needed_by), because members with both programs must agree on it.
    fn due(&self) -> Option<(Stamp, Self::Command)> {
        None
    }

    /// A hash of the state, which members compare to notice that they differ. Equal states must have equal hashes in all programs that
    /// run one version. A node asks once in 4,096 entries and every few seconds, on its event loop.
    ///
    /// With `None` a node hashes what serde shows of a small state, and ignores the order in every collection.
    fn digest(&self) -> Option<u64> {
        None
    }
}

/// The fields of a state that merge.
fn mergeable_part<A: Application>(state: &A) -> A {
    let mut part = A::default();
    part.merge(state);
    part
}
