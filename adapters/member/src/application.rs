//! Commands and states through serde.

use quorate::codec::{Codec, Malformed, NoRoom, Sink};
use quorate::{Position, StateMachine};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fmt::Debug;
use std::hash::Hash;

/// A value that travels and is stored as [postcard](https://postcard.jamesmunns.com/wire-format). Around an [`Application`] it is a
/// [`StateMachine`]. Around any other type it is a [`Codec`], also for a state machine of your own.
///
/// Postcard has no names. So add variants only at the end of an enum, change no struct, and use no attribute that skips or flattens fields.
/// Members of a hybrid group compare their bytes, so use a `BTreeMap` there, and no `HashMap`.
///
/// ```
/// # use quorate_member::{Serde, quorate::codec::{Codec, decode_all}};
/// let mut bytes = Vec::new();
/// Serde(vec![1.5_f32]).encode(&mut bytes)?;
/// assert_eq!(decode_all(&bytes), Ok(Serde(vec![1.5_f32])));
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default)]
pub struct Serde<T>(pub T);

fn bytes_of(value: &impl Serialize) -> Result<Vec<u8>, NoRoom> {
    postcard::to_stdvec(value).map_err(|_| NoRoom)
}

fn value_of<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, Malformed> {
    match postcard::take_from_bytes(bytes) {
        Ok((value, [])) => Ok(value),
        _ => Err(Malformed),
    }
}

impl<T: Serialize + DeserializeOwned> Codec for Serde<T> {
    fn encode<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        bytes_of(&self.0)?.encode(sink)
    }

    fn decode(bytes: &mut &[u8]) -> Result<Self, Malformed> {
        value_of(&Vec::<u8>::decode(bytes)?).map(Self)
    }
}

impl<T> std::ops::Deref for Serde<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.0
    }
}

/// A state whose snapshots, commands and responses go through serde. [`Serde`] makes it a [`StateMachine`], whose rules for `apply` it has.
///
/// ```
/// use quorate_member::{Application, Error, Handle, Serde};
/// use quorate_member::quorate::{Position, member::Raft};
///
/// #[derive(Clone, Default, serde::Serialize, serde::Deserialize)]
/// struct Counter(i64);
///
/// impl Application for Counter {
///     type Command = i64;
///     type Response = i64;
///
///     fn apply(&mut self, _: Position, amount: &i64) -> i64 {
///         self.0 = self.0.saturating_add(*amount);
///         self.0
///     }
/// }
///
/// fn add_one(member: &Handle<Raft<Serde<Counter>>>) -> Result<i64, Error> {
///     Ok(*member.propose(Serde(1)).wait()?)
/// }
/// ```
pub trait Application: Serialize + DeserializeOwned {
    /// What changes the state.
    type Command: Serialize + DeserializeOwned + Clone + Eq + Hash + Debug + 'static;
    /// What a command returns.
    type Response: Serialize + DeserializeOwned + Clone + Eq + Hash + Debug;

    /// See [`StateMachine::apply`].
    fn apply(&mut self, at: Position, command: &Self::Command) -> Self::Response;

    /// See [`StateMachine::answer_query`].
    fn answer_query(&self, _query: &Self::Command) -> Option<Self::Response> {
        None
    }

    /// See [`StateMachine::newest_version`].
    #[must_use]
    fn newest_version() -> u32 {
        1
    }

    /// See [`StateMachine::command_version`].
    #[must_use]
    fn command_version(_: &Self::Command) -> u32 {
        1
    }
}

impl<A: Application> StateMachine for Serde<A> {
    type Command = Serde<A::Command>;
    type Response = Serde<A::Response>;

    fn apply(&mut self, at: Position, command: &Self::Command) -> Self::Response {
        Serde(self.0.apply(at, command))
    }

    fn answer_query(&self, query: &Self::Command) -> Option<Self::Response> {
        self.0.answer_query(query).map(Serde)
    }

    fn newest_version() -> u32 {
        A::newest_version()
    }

    fn command_version(command: &Self::Command) -> u32 {
        A::command_version(command)
    }

    fn snapshot<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        sink.put(&bytes_of(&self.0)?)
    }

    fn restore(&mut self, bytes: &[u8]) -> Result<(), Malformed> {
        self.0 = value_of(bytes)?;
        Ok(())
    }
}
