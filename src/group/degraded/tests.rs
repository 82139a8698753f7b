//! Tests of a board whose document has few free actors.

use super::{Config, Degraded, Happened, Input, Present};
use crate::bounded::List;
use crate::crdt::Actor;
use crate::data::{Command, Data, Text};
use crate::hlc::Stamp;
use crate::id::{ClientId, Index, Members, Slot};
use crate::lease::Name;
use crate::limits::ACTORS;
use crate::machine::{Collect, Refused};
use crate::rules::RulesNumber;
use crate::state_machine::StateMachine;
use crate::time::{Now, Span};

/// The entry with which the successor has got its slot.
const SINCE: Index = Index::new(30);

/// Asks the newest of so many successors for a change. It has applied the log up to this entry, and found six free actors there.
fn write_at(applied: Index, successors: usize) -> Result<(), Refused> {
    let command = Command::Write { name: Name::new("t").unwrap(), text: Text::new("x").unwrap() };
    let mut state = Data::with_rules(RulesNumber::NEWEST);
    for slot in (8..=u8::MAX).take(ACTORS.saturating_sub(6)) {
        let actor = Actor::new(Slot::new(slot), Index::ZERO);
        state.apply(actor.position(Stamp::at_millis(slot.into())), &command);
    }
    let me = Slot::new(0);
    let present = Present {
        state: &state,
        applied,
        me,
        others: Members::first(4).without(me),
        leader: None,
        leads: false,
        leader_expires_at: None,
    };
    let beside = super::Beside { successors: Some(successors), ..Default::default() };
    let config = Config { after: Span::ZERO, ..Config::new() };
    let happened = Happened::Write { client: ClientId::new(1), sequence: 1, command: &command };
    let mut outputs = List::<_, 4>::new();
    Degraded::new(config, Actor::new(me, SINCE)).step_beside(
        Now::mono(0),
        Input { present, happened },
        &beside,
        &mut Collect(&mut outputs, |_| ()),
    )
}

/// The entries that it lacks may have the changes of both former owners of its slot. With the other members and the log, those are six actors.
#[test]
fn a_second_successor_that_lacks_the_log_before_it_takes_no_change() {
    assert_eq!(write_at(SINCE.previous(), 2), Err(Refused::NeedsQuorum));
    assert_eq!(write_at(SINCE, 2), Ok(()));
}

#[test]
fn the_only_successor_needs_no_log_for_a_change() {
    assert_eq!(write_at(Index::ZERO, 1), Ok(()));
}
