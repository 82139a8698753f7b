//! The input that owns its data.

use super::Input;
use crate::id::Index;
use crate::machine::owned::owned_input;
use crate::replica;

owned_input! {
    /// ```
    /// # use quorate::replica::detached::{Input, OwnedInput};
    /// let queued = OwnedInput::<u64>::Replica(quorate::replica::OwnedInput::Tick);
    /// assert!(matches!(queued.input(), Input::Replica(_)));
    /// ```
    enum OwnedInput<C> {
        Replica(it: replica::OwnedInput<C>),
        Applied { index: Index, durable: Index },
    }
}
