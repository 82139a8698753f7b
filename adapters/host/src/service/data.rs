//! What `quorate serve` replicates: a lease table, and beside it [`quorate::data`] that members can change without a
//! quorum.

use super::Service;
use super::either::Extended;
use quorate::bounded::List;
use quorate::codec::{Codec, Malformed, NoRoom, Sink};
use quorate::crdt::{Delta, Document};
use quorate::data::{self, Data, Place, Text};
use quorate::group::Mergeable;
use quorate::hlc::Stamp;
use quorate::id::{ClientId, Index, Members};
use quorate::lease::Name;
use quorate::limits::SERVER;
use quorate::rules::RulesNumber;
use quorate::{Position, StateMachine};
use serde::{Deserialize, Serialize};

/// A state machine with data beside it. As long as there are no data and the [rules number](crate::service::rules) is 1,
/// everything that travels or is stored has the form that the state machine alone has.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub struct Beside<L> {
    first: L,
    data: Data,
}

impl<L> Beside<L> {
    /// The state machine, with no data yet.
    #[must_use]
    pub const fn new(first: L) -> Self {
        Self { first, data: NO_DATA }
    }

    /// The state machine.
    #[must_use]
    pub const fn first(&self) -> &L {
        &self.first
    }
}

/// A query of the data.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Query {
    /// What a name has.
    One {
        /// The name.
        name: Name,
    },
    /// The names with this prefix.
    List {
        /// The prefix. Empty for all names.
        prefix: String,
    },
}

/// The answer to a [`Query`].
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Answer {
    /// To [`Query::One`].
    Entry(Entry),
    /// To [`Query::List`].
    Names(Vec<Name>),
}

/// What a name has.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Entry {
    /// The counter.
    pub count: i64,
    /// The text. Several if members have written it at the same time; the last one counts.
    pub texts: Vec<Text>,
    /// The elements of the set.
    pub elements: Vec<Text>,
}

/// The data of a snapshot that has none.
const NO_DATA: Data = Data::with_rules(RulesNumber::FIRST);

/// Ends a snapshot with data. No snapshot of a lease table ends with these bytes: they would be a lease of thousands of years.
const MARK: [u8; 8] = *b"+quodata";

impl<L: StateMachine> Beside<L> {
    fn change(&mut self, at: Position, command: &data::Command) -> data::Response {
        match command {
            data::Command::Resize { room } if self.first.resize(*room as usize) => {
                data::Response::Done
            }
            data::Command::RaiseRules { to } => {
                if self.first.rules_number().is_some_and(|it| it < *to) {
                    self.first.set_rules_number(*to);
                }
                self.data.apply(at, command)
            }
            _ => self.data.apply(at, command),
        }
    }
}

impl<L: StateMachine> StateMachine for Beside<L> {
    type Command = Extended<L::Command, data::Command>;
    type Response = Extended<L::Response, data::Response>;

    const MEASURES_TIME: bool = L::MEASURES_TIME;
    const IGNORES_TIME: bool = L::IGNORES_TIME && Data::IGNORES_TIME;

    fn apply(&mut self, at: Position, command: &Self::Command) -> Self::Response {
        match command {
            Extended::First(command) => Extended::First(self.first.apply(at, command)),
            Extended::Second(command) => Extended::Second(self.change(at, command)),
        }
    }

    #[inline]
    fn apply_for(
        &mut self,
        client: ClientId,
        at: Position,
        command: &Self::Command,
    ) -> Self::Response {
        match command {
            Extended::First(command) => Extended::First(self.first.apply_for(client, at, command)),
            Extended::Second(command) => Extended::Second(self.change(at, command)),
        }
    }

    fn apply_request(
        &mut self,
        request: (ClientId, u64),
        at: Position,
        command: &Self::Command,
    ) -> Self::Response {
        match command {
            Extended::First(it) => Extended::First(self.first.apply_request(request, at, it)),
            Extended::Second(it) => Extended::Second(self.change(at, it)),
        }
    }

    fn answer_query(&self, query: &Self::Command) -> Option<Self::Response> {
        match query {
            Extended::First(query) => self.first.answer_query(query).map(Extended::First),
            Extended::Second(query) => self.data.answer_query(query).map(Extended::Second),
        }
    }

    #[inline]
    fn weight(command: &Self::Command) -> u64 {
        match command {
            Extended::First(command) => L::weight(command),
            Extended::Second(command) => Data::weight(command),
        }
    }

    fn group_begins(&mut self, at: Index) {
        self.first.group_begins(at);
        self.data.group_begins(at);
    }

    fn leader_changed(&mut self, at: Position) {
        self.first.leader_changed(at);
    }

    fn due(&self) -> Option<(Stamp, Self::Command)> {
        self.first.due().map(|(at, command)| (at, Extended::First(command)))
    }

    fn resize(&mut self, room: usize) -> bool {
        self.first.resize(room)
    }

    fn shrinks_state(command: &Self::Command) -> Option<bool> {
        match command {
            Extended::First(command) => L::shrinks_state(command),
            Extended::Second(command) => Data::shrinks_state(command),
        }
    }

    fn council(&self) -> Option<Members> {
        self.first.council()
    }

    fn has_new_owner(&self, client: ClientId) -> bool {
        self.first.has_new_owner(client)
    }

    fn entries_taken_by(command: &Self::Command) -> u64 {
        if let Extended::First(command) = command { L::entries_taken_by(command) } else { 1 }
    }

    fn newest_version() -> u32 {
        L::newest_version()
    }

    fn group_version(&self) -> u32 {
        self.first.group_version()
    }

    fn set_group_version(&mut self, version: u32) {
        self.first.set_group_version(version);
    }

    #[inline]
    fn command_version(command: &Self::Command) -> u32 {
        if let Extended::First(command) = command { L::command_version(command) } else { 1 }
    }

    #[inline]
    fn has_failed(&self) -> bool {
        self.first.has_failed()
    }

    fn rules_number(&self) -> Option<RulesNumber> {
        self.data.rules_number()
    }

    fn set_rules_number(&mut self, rules: RulesNumber) {
        self.first.set_rules_number(rules);
        self.data.set_rules_number(rules);
    }

    /// Raises the numbers of both parts.
    fn raise_rules(to: RulesNumber) -> Option<Self::Command> {
        Data::raise_rules(to).map(Extended::Second)
    }

    #[inline]
    fn rules_raised_by(command: &Self::Command) -> Option<RulesNumber> {
        match command {
            Extended::First(command) => L::rules_raised_by(command),
            Extended::Second(command) => Data::rules_raised_by(command),
        }
    }

    #[inline]
    fn rules_needed_by(command: &Self::Command) -> RulesNumber {
        match command {
            Extended::First(command) => L::rules_needed_by(command),
            Extended::Second(command) => Data::rules_needed_by(command),
        }
    }

    fn snapshot<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        self.first.snapshot(sink)?;
        if self.data == NO_DATA {
            return Ok(());
        }
        let mut bytes = List::<u8, { SERVER.snapshot }>::new();
        self.data.snapshot(&mut bytes)?;
        sink.put(&bytes)?;
        u32::try_from(bytes.len()).map_err(|_| NoRoom)?.encode(sink)?;
        sink.put(&MARK)
    }

    fn restore(&mut self, bytes: &[u8]) -> Result<(), Malformed> {
        let (first, data) = split(bytes)?;
        let mut restored = NO_DATA;
        if let Some(data) = data {
            restored.restore(data)?;
        }
        self.first.restore(first)?;
        self.data = restored;
        Ok(())
    }
}

/// The two parts of a snapshot.
fn split(bytes: &[u8]) -> Result<(&[u8], Option<&[u8]>), Malformed> {
    let Some((rest, &MARK)) = bytes.split_last_chunk() else { return Ok((bytes, None)) };
    let (rest, length) = rest.split_last_chunk().ok_or(Malformed)?;
    let length = u32::from_le_bytes(*length) as usize;
    let (first, data) = rest.split_at(rest.len().checked_sub(length).ok_or(Malformed)?);
    Ok((first, Some(data)))
}

impl<L: StateMachine + Clone + 'static> Mergeable for Beside<L> {
    type Place = Place;
    type Data = Text;

    fn document(&self) -> &Document<Place, Text> {
        self.data.document()
    }

    fn document_mut(&mut self) -> &mut Document<Place, Text> {
        self.data.document_mut()
    }

    /// Leases are promises, so they need a quorum.
    fn may_diverge(command: &Self::Command) -> bool {
        match command {
            Extended::First(_) => false,
            Extended::Second(command) => Data::may_diverge(command),
        }
    }

    fn merge(part: Delta<Place, Text>) -> Self::Command {
        Extended::Second(Data::merge(part))
    }
}

impl<L: Service + Clone> Service for Beside<L> {
    type Query = Extended<L::Query, Query>;
    type Answer = Extended<L::Answer, Answer>;

    const KIND: &'static str = L::KIND;

    fn frozen(&self) -> Option<Self> {
        Some(Self { first: self.first.frozen()?, data: self.data.clone() })
    }

    fn duplicate(&self) -> Option<Self> {
        Some(Self::new(self.first.clone()))
    }

    fn list_client(client: ClientId, holder: Option<Name>) -> Option<Self::Command> {
        L::list_client(client, holder).map(Extended::First)
    }

    /// Boards keep no data.
    fn is_for_boards(command: &Self::Command) -> bool {
        matches!(command, Extended::First(command) if L::is_for_boards(command))
    }

    fn is_too_long(&self, query: &Self::Query) -> bool {
        matches!(query, Extended::First(query) if self.first.is_too_long(query))
    }

    fn answer(&self, query: &Self::Query) -> Self::Answer {
        let query = match query {
            Extended::First(query) => {
                let page = self.first.answer_page(query);
                return Extended::First(page.unwrap_or_else(|| self.first.answer(query)));
            }
            Extended::Second(query) => query,
        };
        Extended::Second(match query {
            Query::One { name } => Answer::Entry(Entry {
                count: self.data.count(*name),
                texts: self.data.texts(*name).cloned().collect(),
                elements: self.data.elements(*name).cloned().collect(),
            }),
            Query::List { prefix } => {
                // The lowest name that begins with the prefix. An empty one stands for all names.
                let first = if prefix.is_empty() { "\0" } else { prefix };
                let names = Name::new(first).ok().into_iter().flat_map(|it| self.data.names(it));
                Answer::Names(names.take_while(|it| it.as_str().starts_with(prefix)).collect())
            }
        })
    }

    fn figures(&self) -> Vec<(&'static str, u64)> {
        let (mut figures, document) = (self.first.figures(), self.data.document());
        figures.extend([
            ("data_bytes", document.bytes() as u64),
            ("data_limit_bytes", document.limit() as u64),
        ]);
        figures
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::service::lease::table;
    use quorate::id::{EntryId, Index, Term};

    fn at(index: u64) -> Position {
        let entry = EntryId::new(Term::new(1), Index::new(index));
        Position { entry, stamp: Stamp::at_millis(1_000 + index) }
    }

    #[test]
    fn a_snapshot_without_data_is_that_of_the_leases_alone() {
        let (scope, holder) = (Name::new("db").unwrap(), Name::new("ann").unwrap());
        let duration = quorate::time::Span::secs(10);
        let acquire = quorate::lease::Command::Acquire { scope, holder, duration };
        let (mut alone, mut both) = (table(), Beside::new(table()));
        alone.apply(at(1), &acquire);
        both.apply(at(1), &Extended::First(acquire));
        let bytes_of = |state: &dyn Fn(&mut Vec<u8>)| {
            let mut bytes = Vec::new();
            state(&mut bytes);
            bytes
        };
        let old = bytes_of(&|to| alone.snapshot(to).unwrap());
        assert_eq!(bytes_of(&|to| both.snapshot(to).unwrap()), old);

        let name = Name::new("visits").unwrap();
        let add = data::Command::Add { name, amount: 3 };
        both.apply(at(2), &Extended::Second(add));
        let new = bytes_of(&|to| both.snapshot(to).unwrap());
        let mut restored = Beside::new(table());
        restored.restore(&new).unwrap();
        assert_eq!(bytes_of(&|to| restored.snapshot(to).unwrap()), new);
        assert_eq!(restored.data.count(name), 3);
        restored.restore(&old).unwrap();
        assert_eq!(restored.data, NO_DATA);
    }
}
