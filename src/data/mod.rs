//! Counters, texts and sets under names, which members can change without a quorum: a [`Mergeable`] state machine that is
//! ready to use.
//!
//! A name can have a counter, a text and a set at the same time. They do not affect each other, so no two changes contradict
//! in what a name stands for. A text that two members write at the same time, each without knowing of the other, becomes the
//! one with the later timestamp; [`Data::texts`] shows both until the next one is written.

mod command;
mod text;

pub use command::{Command, Response};
pub use text::{Text, TooLong};

use crate::codec::{Codec, Malformed, NoRoom, Sink};
use crate::crdt::{Delta, Document, Error};
use crate::id::Index;
use crate::lease::Name;
use crate::mergeable::Mergeable;
use crate::rules::RulesNumber;
use crate::state_machine::{Position, StateMachine};

/// Where a value stands.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
#[cfg_attr(feature = "arbitrary", derive(arbitrary::Arbitrary))]
pub struct Place {
    name: Name,
    field: Field,
}

/// What it belongs to.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
#[cfg_attr(feature = "arbitrary", derive(arbitrary::Arbitrary))]
enum Field {
    Counter,
    Text,
    Element(Text),
}

crate::impl_codec!(enum Field { 0 => Counter, 1 => Text, 2 => Element(element) });

impl Place {
    const fn counter(name: Name) -> Self {
        Self { name, field: Field::Counter }
    }

    const fn text(name: Name) -> Self {
        Self { name, field: Field::Text }
    }

    const fn element(name: Name, element: Text) -> Self {
        Self { name, field: Field::Element(element) }
    }
}

/// Counters, texts and sets under names.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub struct Data {
    document: Document<Place, Text>,
    rules: RulesNumber,
}

impl Data {
    /// Nothing under any name. A new log begins with [`RulesNumber::NEWEST`], and is always replayed with the number that it
    /// began with.
    #[must_use]
    pub const fn with_rules(rules: RulesNumber) -> Self {
        Self { document: Document::with_rules(rules), rules }
    }

    /// Nothing under any name, with rules 1.
    #[deprecated(
        note = "begins with rules 1, so that old logs replay as they did; use `with_rules`"
    )]
    #[doc(hidden)]
    #[must_use]
    pub const fn new() -> Self {
        Self::with_rules(RulesNumber::FIRST)
    }

    /// The counter of a name. Zero if there is none.
    #[must_use]
    pub fn count(&self, name: Name) -> i64 {
        self.document.count(&Place::counter(name))
    }

    /// The text of a name.
    #[must_use]
    pub fn text(&self, name: Name) -> Option<&Text> {
        self.document.latest(&Place::text(name))
    }

    /// The texts of a name that were written at the same time, oldest first.
    pub fn texts(&self, name: Name) -> impl Iterator<Item = &Text> {
        self.document.all(&Place::text(name))
    }

    /// The elements of the set of a name, in order.
    pub fn elements(&self, name: Name) -> impl Iterator<Item = &Text> {
        let mut last = None;
        let places = self.document.places(&Place::counter(name)).map(|it| it.0);
        places.take_while(move |it| it.name == name).filter_map(move |place| match &place.field {
            // Members that have added an element at the same time have each left a mark.
            Field::Element(text) if last != Some(text) => {
                last = Some(text);
                last
            }
            _ => None,
        })
    }

    /// The names from one on that have something, in order.
    pub fn names(&self, from: Name) -> impl Iterator<Item = Name> {
        let mut last = None;
        let places = self.document.places(&Place::counter(from)).map(|it| it.0.name);
        places.filter(move |name| last.replace(*name) != Some(*name))
    }

    fn change(&mut self, at: Position, command: &Command) -> Result<Response, Error> {
        let document = &mut self.document;
        match command {
            Command::Add { name, amount } => {
                return document.add_at(at, &Place::counter(*name), *amount).map(Response::Count);
            }
            Command::Write { name, text } => {
                let delta = document.write_at(at, &Place::text(*name), text.clone())?;
                document.join(&delta)?;
            }
            Command::Insert { name, element } => {
                let place = Place::element(*name, element.clone());
                let delta = document.insert(document.dot_at(at), &place)?;
                document.join(&delta)?;
            }
            Command::Remove { name, element } => {
                let place = Place::element(*name, element.clone());
                document.remove_all(at, &place, |it| *it == place)?;
            }
            Command::Delete { name } => {
                document.remove_all(at, &Place::counter(*name), |it| it.name == *name)?;
            }
            Command::Merge(delta) if delta.rules_needed() > self.rules => return Err(Error::Gap),
            Command::Merge(delta) => {
                document.join(delta)?;
            }
            Command::SetLimit { bytes } if document.set_limit(*bytes as usize) => {}
            Command::SetLimit { .. } | Command::Resize { .. } => return Err(Error::Full),
            Command::RaiseRules { to } => self.set_rules_number(self.rules.max(*to)),
        }
        Ok(Response::Done)
    }
}

impl StateMachine for Data {
    type Command = Command;
    type Response = Response;

    fn apply(&mut self, at: Position, command: &Command) -> Response {
        self.change(at, command).unwrap_or_else(Response::Refused)
    }

    fn weight(command: &Command) -> u64 {
        crate::codec::Count::of(command) as u64
    }

    fn group_begins(&mut self, _: Index) {
        self.document.group_begins();
    }

    fn rules_number(&self) -> Option<RulesNumber> {
        Some(self.rules)
    }

    fn set_rules_number(&mut self, rules: RulesNumber) {
        self.rules = rules;
        self.document.raise_rules(rules);
    }

    fn rules_needed_by(command: &Command) -> RulesNumber {
        match command {
            // Earlier rules would take it, and then refuse every change for good.
            Command::Merge(delta) if delta.uses_up_timestamps() => RulesNumber::THIRD,
            Command::Merge(delta) => delta.rules_needed(),
            Command::SetLimit { .. } => RulesNumber::THIRD,
            _ => RulesNumber::FIRST,
        }
    }

    fn raise_rules(to: RulesNumber) -> Option<Self::Command> {
        Some(Command::RaiseRules { to })
    }

    fn rules_raised_by(command: &Self::Command) -> Option<RulesNumber> {
        if let Command::RaiseRules { to } = command { Some(*to) } else { None }
    }

    fn snapshot<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        self.document.encode(sink)?;
        self.rules.encode_at_end(sink)
    }

    fn restore(&mut self, mut bytes: &[u8]) -> Result<(), Malformed> {
        let Ok(document) = &mut Document::decode(&mut bytes) else { return Err(Malformed) };
        let rules = RulesNumber::decode_at_end(bytes)?;
        core::mem::swap(&mut self.document, document);
        self.set_rules_number(rules);
        Ok(())
    }
}

impl Mergeable for Data {
    type Place = Place;
    type Data = Text;

    fn document(&self) -> &Document<Place, Text> {
        &self.document
    }

    fn document_mut(&mut self) -> &mut Document<Place, Text> {
        &mut self.document
    }

    fn may_diverge(command: &Command) -> bool {
        match command {
            Command::Add { .. }
            | Command::Write { .. }
            | Command::Insert { .. }
            | Command::Remove { .. }
            | Command::Delete { .. } => true,
            Command::Merge(_)
            | Command::Resize { .. }
            | Command::RaiseRules { .. }
            | Command::SetLimit { .. } => false,
        }
    }

    fn merge(part: Delta<Place, Text>) -> Command {
        Command::Merge(part)
    }
}

crate::impl_codec!(struct Place { name, field });
