//! The state of a plant with Raft alone. It merges nothing, so a number takes the place of the document.

use crate::plant::Command;
use quorate::codec::{Codec, Malformed, NoRoom, Sink, decode_all};
use quorate::{Position, StateMachine};

#[derive(Clone)]
pub struct Tally(pub i64);

impl StateMachine for Tally {
    type Command = Command;
    type Response = bool;

    fn apply(&mut self, _: Position, command: &Command) -> bool {
        let counts = matches!(command, Command::Count { .. });
        self.0 = self.0.saturating_add(counts.into());
        counts
    }

    fn snapshot<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        self.0.encode(sink)
    }

    fn restore(&mut self, bytes: &[u8]) -> Result<(), Malformed> {
        decode_all(bytes).map(|it| self.0 = it)
    }
}
