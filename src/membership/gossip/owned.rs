//! The input that owns its data.

use super::{Input, Message, Update};
use crate::machine::owned::owned_input;
use crate::membership::Address;
use alloc::vec::Vec;

owned_input! {
    /// ```
    /// # use quorate::membership::gossip::{Input, OwnedInput};
    /// let queued = OwnedInput::Tick;
    /// assert!(matches!(queued.input(), Input::Tick));
    /// ```
    enum OwnedInput {
        Join { seeds: Vec<Address> },
        Leave,
        Message { from: Address, message: Message, updates: Vec<Update> },
        Tick,
    }
}
