//! The state of an application without a quorum, in snapshots, and with merges that no correct node sends.

use crate::writer::{Asked, Said};
use quorate::hlc::Stamp;
use quorate::id::{ClientId, EntryId, Index, Term};
use quorate::{Position, StateMachine as _, replica};
use quorate_host::service::Service as _;
use quorate_host::service::application::laws::without_quorum;
use quorate_host::service::application::{Command, Hosted, MERGEABLE_BYTES, Response};
use quorate_host::wire::degraded::accepting;
use quorate_host::wire::frame::Kind;
use quorate_host::wire::protocol::{Ask, Reply, ReplyBody, Request};
use quorate_kit::Kind::Raft;
use quorate_kit::shop::{Command as Order, Shop, Summary};
use quorate_kit::simulated::{GROUP, World, programs};

pub(crate) const VISIT: Order = Order::Visit(1);

/// Sends requests that accept an answer without a quorum, and returns the reply to the last one.
fn ask(world: &mut World, id: u8, all: Vec<Asked>) -> Said {
    let end = world.client(id);
    let replies = all.into_iter().map(|ask| {
        end.send(Kind::Request, GROUP, &Request { number: accepting(1), ask });
        world.pass(50);
        end.take::<Reply<_, _>>(Kind::Reply, GROUP).body
    });
    Vec::from_iter(replies).pop().unwrap()
}

/// Sends the only command of a new client to one node.
pub(crate) fn submit(world: &mut World, id: u8, command: Command<Shop>) -> Said {
    let client = ClientId::new(world.millis());
    let command = replica::Request::Command { client, sequence: 1, command };
    ask(world, id, [replica::Request::Open { client }, command].map(Ask::Submit).into())
}

/// Whether the node acknowledges the command.
pub(crate) fn takes(world: &mut World, id: u8, command: Order) -> bool {
    matches!(submit(world, id, Command::Own(command)), ReplyBody::Done(Response::Own(_)))
}

/// The visits, and the length of the note.
const fn merged(summary: &Summary) -> (i64, usize) {
    (summary.visits, summary.note)
}

#[track_caller]
pub(crate) fn merged_at(world: &mut World, id: u8) -> (i64, usize) {
    match ask(world, id, vec![Ask::Query(None)]) {
        ReplyBody::Answer(summary) => merged(&summary),
        other => panic!("{other:?}"),
    }
}

fn raft(members: u8) -> World {
    World::new(Raft.founders(members)).with_program(programs::shop).founded()
}

/// The state with which a group begins.
fn first() -> Hosted<Shop> {
    raft(1)[1].server.replica::<Hosted<Shop>>().unwrap().state().clone()
}

fn in_log(index: u64) -> Position {
    let entry = EntryId::new(Term::new(1), Index::new(index));
    Position { entry, stamp: Stamp::at_millis(index) }
}

fn restored(state: &Hosted<Shop>) -> Hosted<Shop> {
    let (mut bytes, mut other) = (Vec::new(), first());
    state.snapshot(&mut bytes).unwrap();
    other.restore(&bytes).unwrap();
    other
}

#[test]
fn a_change_that_is_refused_as_too_large_is_not_seen_and_hinders_no_other() {
    let mut state = first();
    let long = Command::Own(Order::Note(3 * MERGEABLE_BYTES));
    assert_eq!(state.apply(without_quorum(1, 1), &long), Response::TooLarge);
    assert_eq!(merged(&state.answer(&None)), (0, 0));
    assert_eq!(state.apply(without_quorum(1, 2), &Command::Own(VISIT)), Response::Own(0));
    assert_eq!(merged(&state.answer(&None)), (1, 0));
}

#[test]
fn a_change_that_no_other_node_could_decode_is_refused() {
    let mut state = first();
    let response = state.apply(without_quorum(1, 1), &Command::Own(Order::Label));
    assert!(response.own().unwrap_err().contains("serde"));
    assert_eq!(merged(&state.answer(&None)), (0, 0));
}

#[test]
fn a_state_that_cannot_be_restored_has_no_snapshot_for_which_the_log_would_be_dropped() {
    let mut state = first();
    state.apply(in_log(1), &Command::Own(VISIT));
    assert_eq!(merged(&restored(&state).answer(&None)), (1, 0));
    state.apply(in_log(2), &Command::Own(Order::Label));
    assert!(state.snapshot(&mut Vec::new()).is_err());
}

#[test]
fn the_longest_changes_of_all_nodes_of_a_raft_group_are_merged() {
    let (mut world, length) = (raft(3), 2 * MERGEABLE_BYTES - 100);
    world.cut(1, [2, 3]);
    world.cut(2, [3]);
    world.pass(4_000);
    assert!((1..=3).all(|id| takes(&mut world, id, Order::Note(length))));
    world.cuts.clear();
    world.pass(6_000);
    let leader = world.leader();
    assert_eq!(merged_at(&mut world, leader), (3, length));
}
