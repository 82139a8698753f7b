//! A state with a normal, a critical and a mergeable command.

use quorate::codec::{Codec, Malformed, NoRoom, Sink, decode_all};
use quorate::crdt::{Delta, Document};
use quorate::{Position, StateMachine, group::Mergeable, rules::RulesNumber};

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Shop {
    stock: u64,
    owner: u64,
    likes: Document<String, ()>,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) enum Command {
    Stock(u64),
    SellTo(u64),
    Like(String),
    Merge(Delta<String, ()>),
}

quorate::impl_codec!(struct Shop { stock, owner, likes });
quorate::impl_codec!(enum Command { 0 => Stock(count), 1 => SellTo(owner), 2 => Like(by), 3 => Merge(part) });

impl Default for Shop {
    fn default() -> Self {
        Self { stock: 0, owner: 0, likes: Document::with_rules(RulesNumber::NEWEST) }
    }
}

impl Shop {
    pub(super) fn figures(&self) -> [u64; 3] {
        [self.stock, self.owner, self.likes.len() as u64]
    }
}

impl StateMachine for Shop {
    type Command = Command;
    /// The stock afterwards.
    type Response = u64;

    fn apply(&mut self, at: Position, command: &Command) -> u64 {
        match command {
            Command::Stock(count) => self.stock = self.stock.wrapping_add(*count),
            Command::SellTo(owner) if at.is_certified() => self.owner = *owner,
            Command::SellTo(_) => {}
            Command::Like(by) => {
                _ = self.likes.add(self.likes.dot_at(at), by, 1).and_then(|it| self.likes.join(&it))
            }
            Command::Merge(part) => _ = self.likes.join(part),
        }
        self.stock
    }

    fn snapshot<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        self.encode(sink)
    }

    fn restore(&mut self, bytes: &[u8]) -> Result<(), Malformed> {
        decode_all(bytes).map(|it| *self = it)
    }
}

impl Mergeable for Shop {
    type Place = String;
    type Data = ();

    fn document(&self) -> &Document<String, ()> {
        &self.likes
    }
    fn document_mut(&mut self) -> &mut Document<String, ()> {
        &mut self.likes
    }
    fn may_diverge(command: &Command) -> bool {
        matches!(command, Command::Like(_))
    }
    fn merge(part: Delta<String, ()>) -> Command {
        Command::Merge(part)
    }
}
