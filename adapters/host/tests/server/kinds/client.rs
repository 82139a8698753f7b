//! A running group of each kind, with one counter, and a client that speaks to all kinds alike.

use quorate::client::broadcast::Kind::StaleRead;
use quorate::data::{Command, Response};
use quorate::id::GroupId;
use quorate::lease::{self, Name};
use quorate_host::group::council::{Answered, Asked, MemberStatus};
use quorate_host::group::hybrid::Certified;
use quorate_host::server::Input;
use quorate_host::service::data::{Answer, Query};
use quorate_host::service::either::Extended;
use quorate_host::service::rules::Policy;
use quorate_host::signing;
use quorate_host::wire::diagnostics::{named_in, request_under};
use quorate_host::wire::frame::{self, Kind as Frame};
use quorate_host::wire::protocol::{Ask, Hello, Reply, ReplyBody, Request};
use quorate_kit::Kind;
use quorate_kit::simulated::hybrid_cluster::WITHIN;
use quorate_kit::simulated::peers::{client, open_and, signed_request};
use quorate_kit::simulated::{ANN, End, GROUP, Line, Wires, World, port, programs};
use serde::de::DeserializeOwned;

/// Something of the data beside the leases. Its encoding does not depend on the type of the leases.
pub(super) type Data<T> = Extended<lease::Response, T>;
pub(super) type Body = ReplyBody<Data<Response>, Data<Answer>>;

pub(super) fn add(amount: i64) -> Command {
    Command::Add { name: Name::new("visits").unwrap(), amount }
}

fn query() -> Data<Query> {
    Data::Second(Query::One { name: Name::new("visits").unwrap() })
}

pub(super) fn count_in(body: Option<Body>) -> Option<i64> {
    let Body::Answer(Data::Second(Answer::Entry(it))) = body? else { return None };
    Some(it.count)
}

pub(super) fn request(number: u64, ask: Ask<Data<Command>, Data<Query>>) -> Vec<u8> {
    frame::encode(Frame::Request, GROUP, &Request { number, ask }).unwrap()
}

/// The frame that asks for the counter.
pub(super) fn read(number: u64) -> Vec<u8> {
    request(number, Ask::Query(query()))
}

/// Four nodes whose group has counted to 5.
pub(super) fn counted_to_five(kind: Kind, rules: Policy) -> World {
    let plan = match kind {
        Kind::Raft => kind.founders(4).with(|it| it.read_lease_drift_ppm(1_000)),
        Kind::HybridCluster => crate::hybrid_cluster::plan(4, 4),
        _ => kind.founders(4),
    };
    let mut world = World::new(plan).with_program(programs::data);
    world.rules = rules;
    let mut world = world.founded();
    if kind.has_many() {
        world.create(1, 1);
    }
    world.pass(3_000);
    let added = submit(&mut world, add(5));
    assert!(matches!(added, Some(Body::Done(_))), "{added:?}");
    world
}

/// Sends requests without a signature to a node, and lets it answer. `None` if it takes no such client.
fn send(world: &mut World, id: u8, frames: &[u8]) -> Option<End> {
    let end = world.connect(port(id));
    end.send(Frame::Hello, GROUP, &Hello::Client);
    world.pass(2);
    end.frame().filter(|_| !end.is_closed())?;
    end.put(frames);
    world.pass(100);
    Some(end)
}

/// The replies of a node to these requests.
pub(super) fn ask<A: DeserializeOwned>(
    world: &mut World,
    id: u8,
    frames: &[u8],
) -> Vec<Reply<Data<Response>, A>> {
    let end = send(world, id, frames);
    let all = std::iter::from_fn(|| end.as_ref()?.frame());
    all.map(|it| frame::value_of(&it, Frame::Reply, GROUP).unwrap()).collect()
}

/// The last of them.
pub(super) fn reply(world: &mut World, id: u8, frames: &[u8]) -> Option<Body> {
    ask(world, id, frames).pop().map(|it| it.body)
}

/// `None` if the nodes take only requests with a signature.
pub(super) fn find_leader(world: &mut World) -> Option<u8> {
    send(world, 1, &[])?;
    let leads = |id: &u8| {
        let status = reply(world, *id, &request(1, Ask::Status));
        matches!(status, Some(Body::Status(it)) if it.role == "leader")
    };
    Some((1..=4).find(leads).expect("a node leads"))
}

/// Sends a signed request to all members of a council, and lets them answer.
fn broadcast(world: &mut World, asked: &[u8]) -> [End; 4] {
    let ends = [1, 2, 3, 4].map(|it| world.prove_to(it, client(11)));
    let frame = signed_request(world.plan.kind, 11, world.millis(), asked);
    ends.iter().for_each(|it| it.put(&frame));
    world.pass(100);
    ends
}

/// The reply of one member of a Byzantine group.
fn signed(world: &mut World, id: u8, asked: &Asked<Data<Command>, Data<Query>>) -> Option<Body> {
    let ends = broadcast(world, &asked.to_bytes().unwrap());
    let frame = ends[usize::from(id) - 1].frame()?;
    let reply: signing::Reply = frame::value_of(&frame, Frame::Reply, GROUP).unwrap();
    Some(match Answered::from_bytes(&reply.result).unwrap() {
        Answered::Done(it) => Body::Done(it),
        Answered::Read(it) => Body::Answer(it),
    })
}

pub(super) fn submit(world: &mut World, command: Command) -> Option<Body> {
    let command = Data::Second(command);
    let Some(leader) = find_leader(world) else {
        return signed(world, 1, &Asked::Command(command));
    };
    let requests = open_and(GROUP, world.millis(), command).concat();
    let all = ask(world, leader, &requests);
    all.into_iter().map(|it| it.body).find(|it| !matches!(it, Body::Opened))
}

/// The counter, if this node answers a linearizable read.
pub(super) fn count_at(world: &mut World, id: u8) -> Option<i64> {
    count_in(match world.plan.kind {
        Kind::Council => signed(world, id, &Asked::Read(query())),
        _ => reply(world, id, &read(1)),
    })
}

/// Lets a hybrid group sign its present state.
pub(super) fn certify(world: &mut World) {
    let epoch = world.raft(1, GROUP).unwrap().term().epoch();
    let asked = Certified::request_for_backup(epoch + 1).unwrap();
    if world.plan.kind == Kind::Hybrid {
        broadcast(world, &asked);
    } else {
        let mut client = world.signing_client(ANN, 1);
        let ticket = client.ask(world.now(), GROUP, (StaleRead, asked), WITHIN);
        client.finish(&mut Line(world, &mut Wires::default()), ticket).unwrap();
    }
    world.pass(3_000);
}

pub(super) fn isolate(world: &mut World, id: u8) {
    world.cut(id, (1..=4).filter(|it| *it != id));
}

/// What node 1 says of itself under a number. For that, a node of a cluster is asked in its directory.
pub(super) fn inquire(world: &mut World, number: u64) -> String {
    let group = if world.plan.kind.has_many() { GroupId::ZERO } else { GROUP };
    let end = send(world, 1, &request_under(number, group).unwrap()).unwrap();
    named_in(end.take::<Reply<(), ()>>(Frame::Reply, group).body).unwrap()
}

/// What member 1 of a Byzantine group tells its own process.
pub(super) fn monitor(world: &mut World) -> MemberStatus {
    let (tell, told) = std::sync::mpsc::channel();
    world[1].inputs.push(Input::status(Box::new(move |it| tell.send(it).unwrap())));
    world.pass(100);
    told.try_recv().unwrap()
}
