//! A state with a normal, a critical and a mergeable command.

use quorate::codec::{Codec, Malformed, NoRoom, Sink, decode_all};
use quorate::crdt::{Delta, Document};
use quorate::{Position, StateMachine, group::Mergeable, rules::RulesNumber};
use std::cell::Cell;

/// The program of the member or client that takes a step.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Release {
    /// It cannot decode [`Command::Bonus`], and fails at [`Command::Risky`].
    First = 1,
    /// It has version 2.
    Second,
    /// The second release, whose author has forgotten to declare its version.
    Undeclared,
}

thread_local! {
    static RELEASE: Cell<Release> = const { Cell::new(Release::Undeclared) };
}

pub(super) fn select_release(number: u32) {
    RELEASE.set(match number {
        1 => Release::First,
        2 => Release::Second,
        _ => Release::Undeclared,
    });
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Shop {
    stock: u64,
    owner: u64,
    likes: Document<String, ()>,
    /// The group's version.
    pub(super) version: u32,
    has_failed: bool,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) enum Command {
    Stock(u64),
    SellTo(u64),
    Like(String),
    Unlike(String),
    Merge(Delta<String, ()>),
    Bonus(u64),
    Risky(u64),
}

impl Codec for Command {
    fn encode<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        match self {
            Self::Stock(count) => (0_u8, *count).encode(sink),
            Self::SellTo(owner) => (1_u8, *owner).encode(sink),
            Self::Like(by) => (2_u8, by.clone()).encode(sink),
            Self::Unlike(by) => (9_u8, by.clone()).encode(sink),
            Self::Merge(part) => (3_u8, part.clone()).encode(sink),
            Self::Bonus(count) => (4_u8, *count).encode(sink),
            Self::Risky(count) => (5_u8, *count).encode(sink),
        }
    }

    fn decode(bytes: &mut &[u8]) -> Result<Self, Malformed> {
        match u8::decode(bytes)? {
            0 => Codec::decode(bytes).map(Self::Stock),
            1 => Codec::decode(bytes).map(Self::SellTo),
            2 => Codec::decode(bytes).map(Self::Like),
            9 => Codec::decode(bytes).map(Self::Unlike),
            3 => Codec::decode(bytes).map(Self::Merge),
            4 if RELEASE.get() != Release::First => Codec::decode(bytes).map(Self::Bonus),
            5 => Codec::decode(bytes).map(Self::Risky),
            _ => Err(Malformed),
        }
    }
}

impl Default for Shop {
    fn default() -> Self {
        let likes = Document::with_rules(RulesNumber::NEWEST);
        Self { stock: 0, owner: 0, likes, version: 1, has_failed: false }
    }
}

impl Shop {
    /// A shop whose document has this limit.
    pub(super) fn with_limit(bytes: usize) -> Self {
        let mut shop = Self::default();
        assert!(shop.likes.set_limit(bytes));
        shop
    }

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
            Command::Risky(_) if RELEASE.get() == Release::First => {
                self.apply(at, &Command::Like("half done".into()));
                self.has_failed = true;
            }
            Command::Stock(count) | Command::Bonus(count) | Command::Risky(count) => {
                self.stock = self.stock.wrapping_add(*count)
            }
            Command::SellTo(owner) if at.is_certified() => self.owner = *owner,
            Command::SellTo(_) => {}
            Command::Like(by) => {
                _ = self.likes.add(self.likes.dot_at(at), by, 1).and_then(|it| self.likes.join(&it))
            }
            Command::Unlike(by) => _ = self.likes.remove_all(at, by, |it| it == by),
            Command::Merge(part) => _ = self.likes.join(part),
        }
        self.stock
    }

    /// The stock, or the number of likes.
    fn answer_query(&self, query: &Command) -> Option<u64> {
        match query {
            Command::Stock(0) => Some(self.stock),
            Command::Unlike(by) if by.is_empty() => Some(self.likes.len() as u64),
            _ => None,
        }
    }

    fn group_begins(&mut self, _: quorate::id::Index) {
        self.likes.group_begins();
    }

    fn newest_version() -> u32 {
        if RELEASE.get() == Release::Second { 2 } else { 1 }
    }

    fn set_group_version(&mut self, version: u32) {
        self.version = version;
    }

    fn command_version(command: &Command) -> u32 {
        if matches!(command, Command::Bonus(_)) { 2 } else { 1 }
    }

    fn has_failed(&self) -> bool {
        self.has_failed
    }

    fn snapshot<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        (self.stock, self.owner).encode(sink)?;
        self.likes.encode(sink)
    }

    fn restore(&mut self, bytes: &[u8]) -> Result<(), Malformed> {
        (self.stock, self.owner, self.likes) = decode_all(bytes)?;
        Ok(())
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
        matches!(command, Command::Like(_) | Command::Unlike(_) | Command::Risky(_))
    }
    fn merge(part: Delta<String, ()>) -> Command {
        Command::Merge(part)
    }
}
