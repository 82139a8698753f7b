//! The state machine that `group.rs` fuzzes. It stands for your own crate.

use quorate::codec::{Codec, Malformed, NoRoom, Sink, decode_all};
use quorate::{Position, StateMachine};

/// A number of items.
#[derive(Clone)]
pub struct Stock(pub i64);

impl StateMachine for Stock {
    /// So many items come or go.
    type Command = i64;
    /// Whether there were enough.
    type Response = bool;

    fn apply(&mut self, _: Position, change: &i64) -> bool {
        self.0.checked_add(*change).filter(|it| *it >= 0).map(|it| self.0 = it).is_some()
    }

    fn snapshot<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        self.0.encode(sink)
    }

    fn restore(&mut self, bytes: &[u8]) -> Result<(), Malformed> {
        decode_all(bytes).map(|it| self.0 = it)
    }
}
