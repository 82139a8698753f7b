//! The input that owns its data.

use super::{Input, Kind, Reply};
use crate::machine::owned::owned_input;

owned_input! {
    /// ```
    /// # use quorate::client::{Input, OwnedInput};
    /// let queued = OwnedInput::<u64, u64>::Tick;
    /// assert!(matches!(queued.input(), Input::Tick));
    /// ```
    enum OwnedInput<W, R: Clone> {
        Tick,
        Ask { work: W, kind: Kind },
        Reply { node: u8, attempt: u64, reply: Reply<R> },
        Unreachable { node: u8 },
        Nodes { count: u8 },
    }
}
