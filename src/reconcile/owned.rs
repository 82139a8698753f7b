//! The input that owns its data.

use super::{Input, Message};
use crate::id::Slot;
use crate::machine::owned::owned_input;

owned_input! {
    /// ```
    /// # use quorate::reconcile::{Input, OwnedInput};
    /// let queued = OwnedInput::<u8, u64>::Tick;
    /// assert!(matches!(queued.input(), Input::Tick));
    /// ```
    #[cfg_attr(feature = "arbitrary", arbitrary(bound = "K: super::Part + arbitrary::Arbitrary<'arbitrary>"))]
    #[cfg_attr(feature = "arbitrary", arbitrary(bound = "T: super::Part + arbitrary::Arbitrary<'arbitrary>"))]
    enum OwnedInput<K, T> {
        Tick,
        Message { from: Slot, message: Message<K, T> },
        Stored(it: u64),
    }
}
