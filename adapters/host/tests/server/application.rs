//! The state of an application without a quorum, in snapshots, and with merges that no correct node sends.

use crate::harness::files::{raft_config, raft_file};
use crate::harness::{Computer, Elsewhere, GROUP, World};
use quorate::hlc::Stamp;
use quorate::id::{ClientId, EntryId, Index, Term};
use quorate::{Position, StateMachine, replica};
use quorate_host::config::{ServerConfig, settings::Settings};
use quorate_host::server::Builder;
use quorate_host::service::Service as _;
use quorate_host::service::application::laws::without_quorum;
use quorate_host::service::application::{
    Application, Class, Command, Counter, Hosted, MERGEABLE_BYTES, Register, Response,
};
use quorate_host::wire::degraded::accepting;
use quorate_host::wire::frame::Kind;
use quorate_host::wire::protocol::{Ask, Reply, ReplyBody, Request};
use serde::{Deserialize, Serialize};

/// A lower command is critical, and is added to the sum. This one and all higher ones count a visit.
pub(crate) const VISIT: u32 = 1_000;
/// Sets a label that serde encodes and cannot decode. A higher command writes a note of that length.
const LABEL: u32 = 1_001;

#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Board {
    sum: u32,
    visits: Counter,
    note: Register<String>,
    label: Register<Option<Label>>,
}

#[derive(Clone, Default, Serialize, Deserialize)]
struct Label {
    #[serde(default, skip_serializing_if = "String::is_empty")]
    text: String,
}

/// The sum; and the visits and the length of the note.
pub(crate) type Seen = (u32, (i64, usize));

impl Application for Board {
    type Command = u32;
    type Response = u32;
    type Query = ();
    type Answer = Seen;

    fn apply(&mut self, at: Position, command: &u32) -> u32 {
        match *command {
            ..VISIT => self.sum += command,
            VISIT => {}
            LABEL => self.label.set(at, Some(Label::default())),
            length => self.note.set(at, "x".repeat(length as usize)),
        }
        if *command >= VISIT {
            self.visits.add(at, 1);
        }
        self.sum
    }

    fn answer(&self, (): &()) -> Seen {
        (self.sum, (self.visits.get(), self.note.get().len()))
    }

    fn class(command: &u32) -> Class {
        if *command < VISIT { Class::Critical } else { Class::Mergeable }
    }

    fn merge(&mut self, other: &Self) {
        self.visits.merge(&other.visits);
        self.note.merge(&other.note);
        self.label.merge(&other.label);
    }
}

type Said = ReplyBody<Response<Board>, Seen>;

/// Sends requests that accept an answer without a quorum, and returns the reply to the last one.
fn ask<const N: usize>(world: &mut World, id: u8, all: [Ask<Command<Board>, ()>; N]) -> Said {
    let end = world.client(7_000 + u16::from(id));
    let replies = all.map(|ask| {
        end.send(Kind::Request, GROUP, &Request { number: accepting(1), ask });
        world.pass(50);
        end.take::<Reply<_, _>>(Kind::Reply, GROUP).body
    });
    replies.into_iter().last().unwrap()
}

/// Sends the only command of a new client to one node.
pub(crate) fn submit(world: &mut World, id: u8, command: Command<Board>) -> Said {
    let client = ClientId::new(world.millis());
    let command = replica::Request::Command { client, sequence: 1, command };
    ask(world, id, [replica::Request::Open { client }, command].map(Ask::Submit))
}

/// Whether the node acknowledges the command.
pub(crate) fn takes(world: &mut World, id: u8, command: u32) -> bool {
    matches!(submit(world, id, Command::Own(command)), ReplyBody::Done(Response::Own(_)))
}

#[track_caller]
pub(crate) fn board_of(world: &mut World, id: u8) -> (i64, usize) {
    match ask(world, id, [Ask::Query(())]) {
        ReplyBody::Answer((_, merged)) => merged,
        other => panic!("{other:?}"),
    }
}

fn raft(members: u8) -> World {
    let mut world = World::new(Elsewhere::Refuses);
    for id in 1..=members {
        let config = ServerConfig::Raft(raft_config(&raft_file(id, members)), Settings::default());
        let (builder, computer) =
            (Builder::<Hosted<Board>, _>::application(config), Computer::new(id));
        world.add(id, builder.open_on(&computer, world.now()).unwrap(), computer);
    }
    world.pass(3_000);
    world
}

/// The state with which a group begins.
fn first() -> Hosted<Board> {
    raft(1)[1].server.replica::<Hosted<Board>>().unwrap().state().clone()
}

fn in_log(index: u64) -> Position {
    let entry = EntryId::new(Term::new(1), Index::new(index));
    Position { entry, stamp: Stamp::at_millis(index) }
}

fn restored(state: &Hosted<Board>) -> Hosted<Board> {
    let (mut bytes, mut other) = (Vec::new(), first());
    state.snapshot(&mut bytes).unwrap();
    other.restore(&bytes).unwrap();
    other
}

#[test]
fn a_change_that_is_refused_as_too_large_is_not_seen_and_hinders_no_other() {
    let mut state = first();
    let long = Command::Own(3 * MERGEABLE_BYTES as u32);
    assert_eq!(state.apply(without_quorum(1, 1), &long), Response::TooLarge);
    assert_eq!(state.answer(&()).1, (0, 0));
    assert_eq!(state.apply(without_quorum(1, 2), &Command::Own(VISIT)), Response::Own(0));
    assert_eq!(state.answer(&()).1, (1, 0));
}

#[test]
fn a_change_that_no_other_node_could_decode_is_refused() {
    let mut state = first();
    let response = state.apply(without_quorum(1, 1), &Command::Own(LABEL));
    assert!(response.own().unwrap_err().contains("serde"));
    assert_eq!(state.answer(&()).1, (0, 0));
}

#[test]
fn a_state_that_cannot_be_restored_has_no_snapshot_for_which_the_log_would_be_dropped() {
    let mut state = first();
    state.apply(in_log(1), &Command::Own(VISIT));
    assert_eq!(restored(&state).answer(&()).1, (1, 0));
    state.apply(in_log(2), &Command::Own(LABEL));
    assert!(state.snapshot(&mut Vec::new()).is_err());
}

#[test]
fn the_longest_changes_of_all_nodes_of_a_raft_group_are_merged() {
    let (mut world, length) = (raft(3), 2 * MERGEABLE_BYTES - 100);
    world.cut(1, [2, 3]);
    world.cut(2, [3]);
    world.pass(4_000);
    assert!((1..=3).all(|id| takes(&mut world, id, length as u32)));
    world.cuts.clear();
    world.pass(6_000);
    let leader = world.leader();
    assert_eq!(board_of(&mut world, leader), (3, length));
}
