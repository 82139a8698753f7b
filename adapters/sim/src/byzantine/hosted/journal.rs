//! The replicated state machine of these runs: a list of all commands in the order in which they
//! took effect, so that every difference between members is visible.

use quorate::codec::{Codec, Malformed, NoRoom, Sink};
use quorate::{Position, StateMachine};
use quorate_host::service::Service;

/// The commands, in order.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub(super) struct Journal(pub(super) Vec<u64>);

impl StateMachine for Journal {
    type Command = u64;
    type Response = u64;

    const MEASURES_TIME: bool = true;

    fn apply(&mut self, _: Position, command: &u64) -> u64 {
        self.0.push(*command);
        self.0.len() as u64
    }

    fn snapshot<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        self.0.iter().try_for_each(|it| it.encode(sink))
    }

    fn restore(&mut self, mut bytes: &[u8]) -> Result<(), Malformed> {
        let mut commands = Vec::new();
        while !bytes.is_empty() {
            commands.push(u64::decode(&mut bytes)?);
        }
        self.0 = commands;
        Ok(())
    }
}

impl Service for Journal {
    /// The number of commands.
    type Query = ();
    type Answer = u64;

    fn answer(&self, (): &()) -> u64 {
        self.0.len() as u64
    }
}
