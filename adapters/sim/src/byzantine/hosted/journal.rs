//! The replicated state machine of these runs: a list of all commands in the order in which they
//! took effect, so that every difference between members is visible.

use quorate::codec::{Codec, Malformed, NoRoom, Sink};
use quorate::hlc::Stamp;
use quorate::rules::RulesNumber;
use quorate::{Position, StateMachine};
use quorate_host::service::Service;

/// The commands, in order.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub(super) struct Journal {
    pub(super) commands: Vec<u64>,
    /// With the newest rules, the members take their timestamps from steady clocks. Without a number, they use their wall clocks.
    pub(super) rules: Option<RulesNumber>,
}

impl StateMachine for Journal {
    type Command = u64;
    type Response = u64;

    const MEASURES_TIME: bool = true;

    fn apply(&mut self, _: Position, command: &u64) -> u64 {
        self.commands.push(*command);
        self.commands.len() as u64
    }

    fn rules_number(&self) -> Option<RulesNumber> {
        self.rules
    }

    /// From its first command on, the journal measures something that never ends.
    fn due(&self) -> Option<(Stamp, u64)> {
        self.commands.first().map(|_| (Stamp::MAX, 0))
    }

    fn snapshot<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        self.commands.iter().try_for_each(|it| it.encode(sink))
    }

    fn restore(&mut self, mut bytes: &[u8]) -> Result<(), Malformed> {
        let mut commands = Vec::new();
        while !bytes.is_empty() {
            commands.push(u64::decode(&mut bytes)?);
        }
        self.commands = commands;
        Ok(())
    }
}

impl Service for Journal {
    /// The number of commands.
    type Query = ();
    type Answer = u64;

    fn answer(&self, (): &()) -> u64 {
        self.commands.len() as u64
    }
}
