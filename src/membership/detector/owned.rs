//! The input that owns its data.

use super::{Input, Message};
use crate::id::{Incarnation, NodeId};
use crate::machine::owned::owned_input;
use alloc::vec::Vec;

owned_input! {
    /// ```
    /// # use quorate::membership::detector::{Input, OwnedInput};
    /// let queued = OwnedInput::Tick;
    /// assert!(matches!(queued.input(), Input::Tick));
    /// ```
    enum OwnedInput {
        Tick,
        Heard { from: NodeId, incarnation: Incarnation },
        Message { from: NodeId, message: Message },
        Peers(it: Vec<NodeId>),
    }
}
