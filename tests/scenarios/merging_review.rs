//! Faults of merging that the simulator has found, or an attempt to break the code.

use crate::merging::world::{add, delete, encode, name, write};
use quorate::codec::decode_all;
use quorate::crdt::{Actor, Document, Part, Wanted};
use quorate::data::{Command, Data, Response};
use quorate::group::degraded::{self, Happened, Input, Output, Present};
use quorate::group::{Degraded, Mergeable};
use quorate::hlc::Stamp;
use quorate::id::{ClientId, EntryId, Index, Members, Slot, Term};
use quorate::limits::ACTORS;
use quorate::reconcile::{self, Reconciler};
use quorate::replica::{self, Replica};
use quorate::rules::RulesNumber;
use quorate::time::Now;
use quorate::{Machine, Position, StateMachine, raft};

const fn actor(slot: u8, since: u64) -> Actor {
    Actor::new(Slot::new(slot), Index::new(since))
}

fn commit(state: &mut Data, command: &Command) -> Response {
    state.apply(Position { entry: EntryId::ZERO, stamp: Stamp::at_millis(1) }, command)
}

/// A merge command that adds nothing to a counter, with this timestamp.
fn forged(stamp: Stamp) -> Command {
    let (mut state, empty) = (Data::default(), Document::default());
    commit(&mut state, &add("forged", 1));
    let part = state.document().missing(&Wanted::default(), 100).unwrap();
    let mut dot = empty.next(actor(9, 0), stamp);
    dot.stamp = stamp;
    Command::Merge(empty.add(dot, &part.delta.values().next().unwrap().1, 0).unwrap())
}

/// Rules 1 take such a command and then refuse every change, also after a raise. They must stay as they are, so hosts keep it out
/// of the log.
#[test]
fn a_merge_that_uses_up_the_timestamps_needs_the_rules_that_refuse_it() {
    let command = forged(Stamp::at_millis(1 << 47));
    let mut state = Data::with_rules(Data::rules_needed_by(&command));
    commit(&mut state, &command);
    assert_eq!(commit(&mut state, &add("visits", 1)), Response::Count(1));
    assert_eq!(Data::rules_needed_by(&forged(Stamp::at_millis(1 << 46))), RulesNumber::FIRST);
}
