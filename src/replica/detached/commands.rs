//! What stands for the state in a detached replica.

use crate::codec::{Codec, Count, Malformed, NoRoom, Sink, decode_all};
use crate::state_machine::{Position, StateMachine};
use core::fmt::Debug;
use core::hash::Hash;
use core::marker::PhantomData;

/// The state machine of a [`Detached`](super::Detached) replica. It has no state, and only names the type of the commands.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct Commands<C>(PhantomData<fn() -> C>);

impl<C> Commands<C> {
    /// The only value.
    #[must_use]
    pub const fn new() -> Self {
        Self(PhantomData)
    }
}

impl<C> Default for Commands<C> {
    fn default() -> Self {
        Self::new()
    }
}

impl<C: Codec + Clone + Eq + Hash + Debug + 'static> StateMachine for Commands<C> {
    type Command = C;
    type Response = ();

    const IS_DETACHED: bool = true;

    fn apply(&mut self, _: Position, _: &C) {}

    fn weight(command: &C) -> u64 {
        let mut count = Count::default();
        command.encode(&mut count).map_or(u64::MAX, |()| count.0 as u64)
    }

    fn snapshot<S: Sink + ?Sized>(&self, _: &mut S) -> Result<(), NoRoom> {
        Ok(())
    }

    fn restore(&mut self, bytes: &[u8]) -> Result<(), Malformed> {
        decode_all(bytes)
    }
}
