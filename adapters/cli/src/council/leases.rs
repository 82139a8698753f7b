//! What `quorate council serve` replicates: a lease table, and the rules number that a table alone does not have.

use quorate::codec::{Malformed, NoRoom, Sink};
use quorate::hlc::Stamp;
use quorate::lease::{Command, Response, Table};
use quorate::rules::RulesNumber;
use quorate::{Position, StateMachine};
use quorate_host::service::Service;
use quorate_host::service::either::Extended;
use quorate_host::service::lease::{Answer, Query};

/// Ends a snapshot with a rules number, which stands before it. No snapshot of a table ends with these bytes: they would be a
/// lease of thousands of years.
const MARK: [u8; 8] = *b"+quorule";

/// With rules 1, everything that travels or is stored has the form that the table alone has.
pub(super) struct Leases {
    table: Table,
    rules: RulesNumber,
}

impl Leases {
    pub(super) fn new() -> Self {
        Self { table: quorate_host::service::lease::table(), rules: RulesNumber::FIRST }
    }
}

impl StateMachine for Leases {
    type Command = Extended<Command, RulesNumber>;
    type Response = Extended<Response, ()>;

    const MEASURES_TIME: bool = Table::MEASURES_TIME;

    fn apply(&mut self, at: Position, command: &Self::Command) -> Self::Response {
        match command {
            Extended::First(command) => Extended::First(self.table.apply(at, command)),
            Extended::Second(to) => {
                self.rules = self.rules.max(*to);
                Extended::Second(())
            }
        }
    }

    fn due(&self) -> Option<(Stamp, Self::Command)> {
        self.table.due().map(|(at, command)| (at, Extended::First(command)))
    }

    fn rules_number(&self) -> Option<RulesNumber> {
        Some(self.rules)
    }

    fn set_rules_number(&mut self, rules: RulesNumber) {
        self.rules = rules;
    }

    fn raise_rules(to: RulesNumber) -> Option<Self::Command> {
        Some(Extended::Second(to))
    }

    fn rules_raised_by(command: &Self::Command) -> Option<RulesNumber> {
        if let Extended::Second(to) = command { Some(*to) } else { None }
    }

    fn snapshot<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        self.table.snapshot(sink)?;
        self.rules.encode_at_end(sink)?;
        if self.rules > RulesNumber::FIRST { sink.put(&MARK) } else { Ok(()) }
    }

    fn restore(&mut self, bytes: &[u8]) -> Result<(), Malformed> {
        let (table, rules) = match bytes.strip_suffix(&MARK) {
            Some(rest) => rest.split_at(rest.len().checked_sub(1).ok_or(Malformed)?),
            None => (bytes, &[][..]),
        };
        let rules = RulesNumber::decode_at_end(rules)?;
        self.table.restore(table)?;
        self.rules = rules;
        Ok(())
    }
}

impl Service for Leases {
    type Query = Query;
    type Answer = Answer;

    const KIND: &'static str = Table::KIND;

    fn answer(&self, query: &Query) -> Answer {
        self.table.answer(query)
    }

    fn figures(&self) -> Vec<(&'static str, u64)> {
        self.table.figures()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate::id::EntryId;

    fn snapshot(state: &impl StateMachine) -> Vec<u8> {
        let mut bytes = Vec::new();
        state.snapshot(&mut bytes).unwrap();
        bytes
    }

    #[test]
    fn a_snapshot_is_that_of_a_table_until_the_number_is_raised() {
        let (mut leases, mut table) = (Leases::new(), quorate_host::service::lease::table());
        let first = snapshot(&leases);
        assert_eq!(first, snapshot(&table));
        let at = Position { entry: EntryId::ZERO, stamp: Stamp::ZERO };
        leases.apply(at, &Extended::Second(RulesNumber::NEWEST));
        let raised = snapshot(&leases);
        assert_eq!(table.restore(&raised), Err(Malformed));
        for (bytes, rules) in [(first, RulesNumber::FIRST), (raised, RulesNumber::NEWEST)] {
            leases.restore(&bytes).unwrap();
            assert_eq!(leases.rules, rules);
        }
    }
}
