//! The input that owns its data.

use super::Input;
use crate::id::{GroupId, Incarnation, NodeId};
use crate::machine::owned::owned_input;
use crate::membership::detector;
use crate::replica::{self, Entry, Header};
use alloc::vec::Vec;

owned_input! {
    /// ```
    /// # use quorate::node::{Input, OwnedInput};
    /// let queued = OwnedInput::<u64>::Tick;
    /// assert!(matches!(queued.input(), Input::Tick));
    /// ```
    enum OwnedInput<C> {
        Tick,
        Group { group: GroupId, input: replica::OwnedInput<C> },
        Message {
            from: NodeId,
            incarnation: Incarnation,
            group: GroupId,
            header: Header,
            entries: Vec<Entry<C>>,
            chunk: Vec<u8>,
        },
        Detector { from: NodeId, message: detector::Message },
    }
}
