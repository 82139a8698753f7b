//! The trait that came before [`Application`](crate::service::application::Application). Its groups have another log.

use crate::service::Service;
use crate::service::codec::{Serde, encode};
use postcard::ser_flavors::Size;
use quorate::codec::{Codec, Malformed, NoRoom, Sink, decode_all};
use quorate::{Position, StateMachine};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fmt::Debug;
use std::hash::Hash;

/// A replicated state machine whose state serde can encode. [`Replicated`] makes a [`Service`] of it.
///
/// Implement [`StateMachine`] and [`Service`] instead if the state machine needs
/// [commands that are due at some time](StateMachine::due), or a snapshot format of its own. The limits of
/// [`Serde`] hold for all types here.
#[doc(hidden)]
pub trait App: Serialize + DeserializeOwned + Send + 'static {
    /// A change that clients ask for. Nodes refuse one whose encoding is longer than their `max_command_bytes`, by default
    /// [`MAX_COMMAND_BYTES`](super::MAX_COMMAND_BYTES).
    type Command: Serialize + DeserializeOwned + Clone + Eq + Hash + Debug + Send + 'static;
    /// The response to a command. Wrap a type that does not implement [`Codec`] in [`Serde`].
    type Response: Codec + Serialize + DeserializeOwned + Clone + Eq + Hash + Debug + Send + 'static;
    /// A question about the state.
    type Query: Serialize + DeserializeOwned + Clone + Send + 'static;
    /// The answer to a query.
    type Answer: Serialize + DeserializeOwned + Send + 'static;

    /// See [`Service::KIND`].
    const KIND: &'static str = "unnamed";

    /// Applies a committed command. Every node applies the same commands in the same order, and must reach
    /// the same state. So the result must not depend on a clock, a random number or the order of a `HashMap`.
    /// Use `at.stamp` as the time.
    fn apply(&mut self, at: Position, command: &Self::Command) -> Self::Response;

    /// Answers a query from the present state.
    fn answer(&self, query: &Self::Query) -> Self::Answer;
}

/// Makes a [`Service`] of an [`App`].
#[derive(Clone, PartialEq, Eq, Debug, Default)]
#[doc(hidden)]
pub struct Replicated<A>(pub A);

impl<A: App> StateMachine for Replicated<A> {
    type Command = A::Command;
    type Response = A::Response;

    fn apply(&mut self, at: Position, command: &A::Command) -> A::Response {
        self.0.apply(at, command)
    }

    /// The encoded size, so that the limits in bytes count the text and the lists of a command.
    fn weight(command: &A::Command) -> u64 {
        postcard::serialize_with_flavor(command, Size::default())
            .map_or(u64::MAX, |size| size as u64)
    }

    fn snapshot<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        encode(&self.0, sink)
    }

    fn restore(&mut self, bytes: &[u8]) -> Result<(), Malformed> {
        let Serde(state) = decode_all(bytes)?;
        self.0 = state;
        Ok(())
    }
}

impl<A: App> Service for Replicated<A> {
    type Query = A::Query;
    type Answer = A::Answer;

    const KIND: &'static str = A::KIND;

    fn answer(&self, query: &A::Query) -> A::Answer {
        self.0.answer(query)
    }

    fn duplicate(&self) -> Option<Self> {
        postcard::from_bytes(&postcard::to_stdvec(&self.0).ok()?).ok().map(Self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sorted::SortedMap;
    use quorate::hlc::Stamp;
    use quorate::id::EntryId;
    use serde::Deserialize;

    #[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
    struct Words(SortedMap<String, u32>);

    impl App for Words {
        type Command = String;
        type Response = u32;
        type Query = String;
        type Answer = Option<u32>;

        fn apply(&mut self, _: Position, word: &String) -> u32 {
            let count = self.0.entry(word.clone()).or_default();
            *count += 1;
            *count
        }
        fn answer(&self, word: &String) -> Option<u32> {
            self.0.get(word).copied()
        }
    }

    const AT: Position = Position { entry: EntryId::ZERO, stamp: Stamp::ZERO };

    #[test]
    fn a_snapshot_restores_the_state_and_malformed_bytes_change_nothing() {
        let mut words = Replicated::<Words>::default();
        assert_eq!(words.apply(AT, &"one".to_owned()), 1);
        assert_eq!(words.apply(AT, &"one".to_owned()), 2);
        let mut bytes = Vec::new();
        words.snapshot(&mut bytes).unwrap();

        let mut other = Replicated::<Words>::default();
        other.restore(&bytes).unwrap();
        assert_eq!(other.answer(&"one".to_owned()), Some(2));
        let longer = [&bytes[..], &[0]].concat();
        for wrong in [&bytes[..bytes.len() - 1], &longer] {
            assert_eq!(other.restore(wrong), Err(Malformed));
            assert_eq!(other, words);
        }
    }

    #[test]
    fn the_weight_of_a_command_is_its_encoded_size() {
        let text = "a".repeat(100_000);
        assert_eq!(Replicated::<Words>::weight(&text), 100_003, "the text and its length");
    }
}
