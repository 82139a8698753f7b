//! What a node needs of a state machine, beside applying commands.

use super::round_trip::Value;
use super::sealed::Sealed;
use super::vitals::{StateHash, Vitals};
use quorate::StateMachine;
use quorate::id::ClientId;
use quorate::rules::RulesNumber;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// A state machine that can be served: what travels has a form in bytes, and it answers queries.
///
/// Implement [`Application`](super::application::Application) instead, unless the state
/// [measures time](StateMachine::MEASURES_TIME) or needs a snapshot format of its own.
///
/// ```
/// # use quorate::codec::{Codec, Malformed, NoRoom, Sink, decode_all};
/// # use quorate::{Position, StateMachine};
/// # use quorate_host::service::Service;
/// # struct Sum(u64);
/// # impl StateMachine for Sum {
/// #     type Command = u64;
/// #     type Response = ();
/// #     fn apply(&mut self, _: Position, amount: &u64) { self.0 = self.0.saturating_add(*amount) }
/// #     fn snapshot<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> { self.0.encode(sink) }
/// #     fn restore(&mut self, bytes: &[u8]) -> Result<(), Malformed> { decode_all(bytes).map(|it| self.0 = it) }
/// # }
/// // `Sum` is the example of `StateMachine`.
/// impl Service for Sum {
///     type Query = ();
///     type Answer = u64;
///
///     fn answer(&self, (): &()) -> u64 {
///         self.0
///     }
/// }
/// ```
pub trait Service:
    StateMachine<
        Command: Serialize + DeserializeOwned + Send + 'static,
        Response: Serialize + DeserializeOwned + Send + 'static,
    > + Send
    + 'static
{
    /// What can be asked without changing anything.
    type Query: Serialize + DeserializeOwned + Clone + Send + 'static;
    /// What a query is answered.
    type Answer: Serialize + DeserializeOwned + Send + 'static;

    /// What recordings call it: a replay refuses those of another kind. It changes when equal
    /// commands come to mean something else.
    const KIND: &'static str = "unnamed";

    /// How many bytes of a command's encoding the library has added to the user's. They do not count against `max_command_bytes`.
    #[doc(hidden)]
    const WRAPPING: usize = 0;

    /// Whether this is an [`Application`](super::application::Application).
    #[doc(hidden)]
    const IS_APPLICATION: Sealed<bool> = Sealed(false);

    /// Answers a query from the present state.
    fn answer(&self, query: &Self::Query) -> Self::Answer;

    /// The answer to a query for a page of leases, if this is one. It is no part of [`answer`](Self::answer), which must be
    /// the same on all members of a council, whatever their programs.
    #[doc(hidden)]
    fn answer_page(&self, _query: &Self::Query) -> Option<Self::Answer> {
        None
    }

    /// Whether the answer to a query is known to fit no frame, so that the node need not make it.
    #[doc(hidden)]
    fn is_too_long(&self, _query: &Self::Query) -> bool {
        false
    }

    /// A second state with the same configuration. Its content does not matter. In a group with Raft and PBFT it stays at the last
    /// opening, and answers signed reads. Without one, each such read ends an epoch.
    fn duplicate(&self) -> Option<Self>
    where
        Self: Sized,
    {
        None
    }

    /// A copy of the state. A node that tolerates crashes encodes a large snapshot from it on another thread, and is not stopped by that.
    /// It waits for the copy, which should therefore share its memory with the state.
    fn frozen(&self) -> Option<Self>
    where
        Self: Sized,
    {
        None
    }

    /// As [`StateMachine::shrinks_state`], which is its default. The limit of the state is 256 MiB.
    #[must_use]
    fn shrinks(command: &Self::Command) -> Option<bool> {
        Self::shrinks_state(command)
    }

    /// Whether the last snapshot has failed because it could not be decoded, and not because of its size.
    #[doc(hidden)]
    fn is_unreadable(&self, _: Sealed) -> bool {
        false
    }

    /// Refuses a value of an application that would not decode as itself.
    #[doc(hidden)]
    #[inline]
    fn check_encoding(_: Value<'_, Self>, _: Sealed) -> Result<(), String>
    where
        Self: Sized,
    {
        Ok(())
    }

    /// The command that says for which holder of leases a client speaks, if the state has holders: see
    /// [`Clients`](quorate::group::Clients). A state that contains one with holders passes this call on to it.
    #[must_use]
    fn list_client(_: ClientId, _: Option<quorate::lease::Name>) -> Option<Self::Command> {
        None
    }

    /// What a council executes for the command in the signed request with this name. `None` makes the request invalid.
    #[doc(hidden)]
    fn as_ordered(
        command: Self::Command,
        _name: quorate::id::Digest,
        _: Sealed,
    ) -> Option<Self::Command> {
        Some(command)
    }

    /// What a node tells its clients about the types of an application.
    #[doc(hidden)]
    #[must_use]
    fn interface(_: Sealed) -> Option<std::rc::Rc<[u8]>> {
        None
    }

    /// Whether microcontrollers in the group know this command. An entry that they do not know would stop them.
    fn is_for_boards(_: &Self::Command) -> bool {
        true
    }

    /// The version of the application in this program.
    #[doc(hidden)]
    #[must_use]
    fn program_version(_: Sealed) -> u32 {
        1
    }

    /// The command that raises both the rules number and the version.
    #[doc(hidden)]
    #[must_use]
    fn raise_version(_: RulesNumber, _: u32, _: Sealed) -> Option<Self::Command> {
        None
    }

    /// What the node keeps beside the state of an application in memory.
    #[doc(hidden)]
    fn vitals(&self, _: Sealed) -> Option<&Vitals> {
        None
    }

    /// The hash of such a state, if members can compare it.
    #[doc(hidden)]
    fn state_hash(&self, _budget: usize, _: Sealed) -> Option<StateHash> {
        None
    }

    /// Figures about the state for operators, such as how many leases are held and how many may be. Names have lower-case
    /// letters and underscores.
    fn figures(&self) -> Vec<(&'static str, u64)> {
        Vec::new()
    }
}
