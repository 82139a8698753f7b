//! The state of the simulated members: a list of numbers, and a counter for each change that needs no quorum.

use quorate::codec::{Codec, Malformed, NoRoom, Sink, decode_all};
use quorate::crdt::{Delta, Document};
use quorate::{Position, StateMachine, group::Mergeable, rules::RulesNumber};

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Ledger {
    /// Each with whether PBFT has ordered it.
    pub(super) list: Vec<(u64, bool)>,
    pub(super) counters: Document<u64, ()>,
}

/// Each command of a run has a number of its own.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) enum Command {
    /// The text only takes room.
    List(u64, String),
    Count(u64),
    Merge(Delta<u64, ()>),
}

quorate::impl_codec!(struct Ledger { list, counters });
quorate::impl_codec!(enum Command { 0 => List(number, text), 1 => Count(number), 2 => Merge(part) });

impl Ledger {
    pub(super) const fn new() -> Self {
        Self { list: Vec::new(), counters: Document::with_rules(RulesNumber::NEWEST) }
    }
}

impl StateMachine for Ledger {
    type Command = Command;
    /// The length of the list before the command.
    type Response = u64;

    fn apply(&mut self, at: Position, command: &Command) -> u64 {
        let (place, all) = (self.list.len() as u64, &mut self.counters);
        match command {
            Command::List(number, _) => self.list.push((*number, at.is_certified())),
            Command::Count(number) => {
                _ = all.add(all.dot_at(at), number, 1).and_then(|it| all.join(&it))
            }
            Command::Merge(part) => _ = all.join(part),
        }
        place
    }

    fn snapshot<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        self.encode(sink)
    }

    fn restore(&mut self, bytes: &[u8]) -> Result<(), Malformed> {
        decode_all(bytes).map(|it| *self = it)
    }
}

impl Mergeable for Ledger {
    type Place = u64;
    type Data = ();

    fn document(&self) -> &Document<u64, ()> {
        &self.counters
    }
    fn document_mut(&mut self) -> &mut Document<u64, ()> {
        &mut self.counters
    }
    fn may_diverge(command: &Command) -> bool {
        matches!(command, Command::Count(_))
    }
    fn merge(part: Delta<u64, ()>) -> Command {
        Command::Merge(part)
    }
}
