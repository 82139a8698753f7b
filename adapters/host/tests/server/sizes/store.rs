//! A state machine whose commands have any size and any weight, in every kind of group.

use quorate::codec::{Codec as _, Malformed, NoRoom, Sink, decode_all};
use quorate::id::ClientId;
use quorate::{Position, StateMachine, replica};
use quorate_host::config::ServerConfig;
use quorate_host::server::Builder;
use quorate_host::service::Service;
use quorate_host::service::codec::Serde;
use quorate_host::wire::frame::Kind;
use quorate_host::wire::protocol::{Ask, Reply, ReplyBody, Request, Status};
use quorate_kit::Plan;
use quorate_kit::simulated::{End, GROUP, Launch, Parts as _, World, programs};
use serde::{Deserialize, Serialize};
use std::cell::Cell;

thread_local! {
    /// How many snapshots the nodes of this test have refused to write, and how many they have restored.
    pub(super) static REFUSED: Cell<u32> = const { Cell::new(0) };
    pub(super) static RESTORED: Cell<u32> = const { Cell::new(0) };
}

#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub(super) enum Put {
    /// It weighs what its encoding has.
    Text(String),
    /// It weighs so much.
    Weighing(u64, String),
    /// The state is too large for a snapshot from now on.
    Bloat,
    /// Its response has so many bytes.
    Echo(usize),
}

/// A command whose encoding has so many bytes.
pub(super) fn text(size: usize) -> Put {
    let it = Put::Text("x".repeat(size - if size < 16_388 { 3 } else { 4 }));
    assert_eq!(Store::weight(&Serde(it.clone())), size as u64);
    it
}

/// The sum of the weights of all commands, and whether it is bloated.
#[derive(Default)]
pub(super) struct Store(u64, bool);

impl StateMachine for Store {
    type Command = Serde<Put>;
    type Response = Serde<String>;

    fn apply(&mut self, _: Position, command: &Serde<Put>) -> Serde<String> {
        self.0 += Self::weight(command);
        self.1 |= command.0 == Put::Bloat;
        Serde("x".repeat(if let Put::Echo(length) = command.0 { length } else { 0 }))
    }

    fn weight(command: &Serde<Put>) -> u64 {
        match command.0 {
            Put::Weighing(weight, _) => weight,
            _ => postcard::to_stdvec(command).unwrap().len() as u64,
        }
    }

    fn snapshot<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        if self.1 {
            REFUSED.set(REFUSED.get() + 1);
            return Err(NoRoom);
        }
        self.0.encode(sink)
    }

    fn restore(&mut self, bytes: &[u8]) -> Result<(), Malformed> {
        RESTORED.set(RESTORED.get() + 1);
        *self = Self(decode_all(bytes)?, false);
        Ok(())
    }
}

impl Service for Store {
    /// How many bytes are added to the answer, and padding.
    type Query = (usize, String);
    type Answer = (u64, String);

    fn answer(&self, query: &(usize, String)) -> (u64, String) {
        (self.0, "x".repeat(query.0))
    }
}

pub(super) type Body = ReplyBody<String, (u64, String)>;

fn open(launch: Launch) -> programs::Opened {
    let state = Store::default;
    launch.open(|config| match config {
        ServerConfig::Raft(config, settings) => Builder::raft(config, settings, state()),
        ServerConfig::Hybrid(config, settings) => Builder::hybrid(*config, settings, state()),
        ServerConfig::Council(config, settings) => Builder::council(config, settings, state()),
        ServerConfig::Cluster(config) => Builder::cluster(config, state),
        _ => unreachable!("no test has this kind"),
    })
}

/// Gives `max_command_bytes` to each node that starts from now on. No configuration has checked the value.
pub(super) fn set_limit(world: &mut World, limit: Option<usize>) {
    world.adjust(move |_, config| match config {
        ServerConfig::Cluster(config) => config.max_command_bytes = limit,
        other => other.settings().max_command_bytes = limit,
    });
}

/// No node runs yet.
pub(super) fn with_store(plan: impl Into<Plan>, limit: Option<usize>) -> World {
    let mut world = World::new(plan).with_program(open);
    set_limit(&mut world, limit);
    world
}

/// The founders of a group, or of a cluster with one group.
pub(super) fn running(plan: impl Into<Plan>, limit: Option<usize>) -> World {
    let mut world = with_store(plan, limit).founded();
    if world.plan.kind.has_many() {
        world.create(1, 1);
        world.pass(1_000);
    }
    world
}

/// Sends a frame, and waits for the reply.
#[track_caller]
pub(super) fn exchange(world: &mut World, end: &End, frame: &[u8]) -> Body {
    end.put(frame);
    world.pass(10);
    body(end)
}

pub(super) fn ask(world: &mut World, id: u8, ask: Ask<Put, (usize, String)>) -> Body {
    let end = world.client(id);
    exchange(world, &end, &Request { number: 1, ask }.encode(GROUP).unwrap())
}

pub(super) fn status(world: &mut World, id: u8) -> Status {
    let Body::Status(status) = ask(world, id, Ask::Status) else { panic!("no status") };
    status
}

pub(super) fn find_leader(world: &mut World) -> u8 {
    for _ in 0..100 {
        if let Some(id) = world.live().into_iter().find(|it| status(world, *it).role == "leader") {
            return id;
        }
    }
    panic!("no node leads");
}

pub(super) fn follower(world: &mut World) -> u8 {
    let leader = find_leader(world);
    world.live().into_iter().find(|it| *it != leader).unwrap()
}

/// Opens a session at the leader, and returns the frame of its first command.
pub(super) fn prepare(world: &mut World, command: Put) -> Vec<u8> {
    let client = ClientId::new(world.millis());
    let leader = find_leader(world);
    assert_eq!(ask(world, leader, Ask::Submit(replica::Request::Open { client })), Body::Opened);
    let ask = Ask::<_, ()>::Submit(replica::Request::Command { client, sequence: 1, command });
    Request { number: u64::MAX >> 1, ask }.encode(GROUP).unwrap()
}

pub(super) fn submit(world: &mut World, command: Put) -> Body {
    let frame = prepare(world, command);
    let leader = find_leader(world);
    let end = world.client(leader);
    exchange(world, &end, &frame)
}

/// The sum in the state of the group.
pub(super) fn sum(world: &mut World) -> u64 {
    let leader = find_leader(world);
    match ask(world, leader, Ask::Query((0, String::new()))) {
        Body::Answer(answer) => answer.0,
        other => panic!("{other:?}"),
    }
}

/// Checks that a node has applied all that the leader has.
#[track_caller]
pub(super) fn has_caught_up(world: &mut World, id: u8) {
    world.pass(3_000);
    let leader = find_leader(world);
    assert_eq!(status(world, id).applied, status(world, leader).last, "{:?}", world.plan.kind);
}

#[track_caller]
pub(super) fn body(end: &End) -> Body {
    end.take::<Reply<_, _>>(Kind::Reply, GROUP).body
}
