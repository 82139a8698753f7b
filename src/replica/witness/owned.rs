//! The input that owns its data.

use super::{Header, Input, Receipt, Slot};
use crate::machine::owned::owned_input;
use alloc::vec::Vec;

owned_input! {
    /// ```
    /// # use quorate::replica::witness::{Input, OwnedInput};
    /// let queued = OwnedInput::Tick;
    /// assert!(matches!(queued.input(), Input::Tick));
    /// ```
    enum OwnedInput {
        Tick,
        Message { from: Slot, header: Header, chunk: Vec<u8> },
        Persisted(it: Receipt),
        PersistFailed,
        Suspect(it: Slot),
    }
}
