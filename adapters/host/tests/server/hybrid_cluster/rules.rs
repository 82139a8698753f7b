//! The rules K1 to K6. `tests/planted` removes each, and names the test that must fail then.

use super::{plan, start_lying, with_groups};
use quorate::id::{ClientId, GroupId, Members};
use quorate::replica;
use quorate::time::Span;
use quorate_host::client::group::SignedRequest;
use quorate_host::group::hybrid::Packet;
use quorate_host::group::hybrid_cluster::directory::{self, DIRECTORY, Directory};
use quorate_host::group::hybrid_cluster::wire::ToNode;
use quorate_host::server::Liar;
use quorate_host::wire::frame::{self, Kind};
use quorate_host::wire::inbox::Inbox;
use quorate_host::wire::protocol::{Ask, Hello, Request};
use quorate_kit::simulated::hybrid_cluster::{Command, Response, WITHIN, acquire, group};
use quorate_kit::simulated::programs::Both;
use quorate_kit::simulated::{ANN, BOB, Line, Wires, World, port};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

fn restart_as(world: &mut World, id: u8, liar: Liar) {
    world.kill(id);
    start_lying(world, id, Some(liar));
}

#[test]
fn k1_a_client_changes_no_directory() {
    let mut world = with_groups(4, 4, 1);
    let request =
        SignedRequest::critical::<Directory>(directory::Command::Remove(group(1), group(1)))
            .unwrap();
    assert_eq!(world.ask_signed(ANN, DIRECTORY, request), Ok(directory::Response::Invalid));
    assert!((1..=4).all(|id| world.directory(id).groups.len() == 1));
}

/// The groups 1 and 5 have the same nodes at the same slots.
#[test]
fn k3_a_request_for_one_group_counts_in_no_other() {
    let mut world = with_groups(4, 4, 5);
    let (mut client, mut wires) = (world.signing_client(ANN, 1), Wires::default());
    let ask = |client: &mut quorate_host::client::hybrid_cluster::Client<Both>, now| {
        let request =
            SignedRequest::<Response>::critical::<Both>(acquire(ANN, Span::secs(3_600))).unwrap();
        client.ask(now, group(1), (request.kind, request.asked), WITHIN)
    };
    let ticket = ask(&mut client, world.now());
    client.finish(&mut Line(&mut world, &mut wires), ticket).unwrap();

    ask(&mut client, world.now());
    let mut frames = client.take_frames();
    assert_eq!(frames.len(), 4);
    for bytes in frames.values_mut() {
        let mut inbox = Inbox::default();
        inbox.room().extend_from_slice(bytes);
        let (_, request) =
            inbox.take::<(GroupId, ToNode)>(Kind::Request, DIRECTORY).unwrap().unwrap();
        assert!(matches!(request, ToNode::Request(..)));
        *bytes = frame::encode(Kind::Request, DIRECTORY, &(group(5), request)).unwrap();
    }
    wires.put(&mut world, frames);
    world.pass(1_000);
    assert!(world.acquires(BOB, 5));
}

/// Node 3 is down, so each quorum needs node 4.
#[test]
fn k4_an_item_that_is_no_packet_hides_no_other() {
    let mut world = with_groups(4, 4, 2);
    restart_as(
        &mut world,
        4,
        Box::new(|_, to, bytes| vec![(to, vec![0xff; 9]), (to, bytes.to_vec())]),
    );
    world.kill(3);
    assert!(world.acquires(ANN, 1) && world.acquires(BOB, 2));
}

/// The new node learns of its seats while the founders run without it.
#[test]
fn k5_a_node_with_a_later_seat_founds_nothing() {
    let mut world = with_groups(4, 4, 3);
    (1..=3).for_each(|number| assert!(world.acquires(ANN, number)));
    world.add_node(5).unwrap();
    world.remove_node(4).unwrap();
    world.kill_each(3..=4);
    (1..=3).for_each(|number| assert!(!world.acquires(BOB, number)));
}

fn is_idle(world: &World, among: impl IntoIterator<Item = u8>) -> bool {
    among.into_iter().all(|id| world[id].server.raft_in(group(1)).unwrap().is_quiesced())
}

#[test]
fn k6_an_idle_group_replaces_a_dead_leader_and_is_idle_again_without_it() {
    let mut world = with_groups(4, 4, 1);
    world.pass(2_000);
    assert!(is_idle(&world, 1..=4));
    let dead = world.leader_in(group(1)).unwrap();
    world.kill(dead);
    let others = (1..=4).filter(move |it| *it != dead);
    world.pass(2_000);
    assert!(world.leader_in(group(1)).is_some() && is_idle(&world, others.clone()));

    world.start(dead);
    world.pass(2_000);
    let last = |id: u8| world[id].server.raft_in(group(1)).unwrap().log().last();
    assert!(is_idle(&world, 1..=4) && others.into_iter().all(|id| last(id) == last(dead)));
}

/// An idle group and the node of its leader. That sends no message of Raft to the members whose bits the number has.
fn with_lossy_leader() -> (World, u8, Arc<AtomicU32>) {
    let mut world = World::new(plan(4, 4));
    let all = [(); 4].map(|()| Arc::new(AtomicU32::new(0)));
    for (id, missed) in (1..).zip(all.clone()) {
        let liar: Liar = Box::new(move |config, to, bytes| {
            let is_raft = config.node.group.id == 1
                && matches!(Packet::<Command>::from_bytes(bytes), Some(Packet::Log(_)));
            let missed = if is_raft { missed.load(Ordering::Relaxed) } else { 0 };
            vec![(to.minus(Members::from_bits(missed)), bytes.to_vec())]
        });
        start_lying(&mut world, id, Some(liar));
    }
    world.operate(1, |it| it.create(group(1), group(1))).unwrap();
    world.pass(2_000);
    assert!(is_idle(&world, 1..=4));
    let leader = world.leader_in(group(1)).unwrap();
    (world, leader, Arc::clone(&all[usize::from(leader) - 1]))
}

/// Gives a node a normal request for group 1, and waits for two seconds.
fn submit(world: &mut World, id: u8) {
    let end = world.connect(port(id));
    end.send(Kind::Hello, group(1), &Hello::Client);
    let open = replica::Request::<Command>::Open { client: ClientId::new(1_000) };
    end.send(Kind::Request, group(1), &Request { number: 1, ask: Ask::<_, ()>::Submit(open) });
    world.pass(2_000);
}

/// The leader's node still sends frames, so only a request can show that the leader does nothing.
#[test]
fn k6_a_request_wakes_the_followers_of_a_mute_leader() {
    let (mut world, liar, missed) = with_lossy_leader();
    missed.store(u32::MAX, Ordering::Relaxed);
    submit(&mut world, liar % 4 + 1);
    assert!(world.leaders(group(1)).iter().any(|it| *it != liar));
}

#[test]
fn k6_an_idle_follower_gets_the_entries_that_it_has_missed() {
    let (mut world, leader, missed) = with_lossy_leader();
    let (follower, last) = (leader % 4 + 1, |world: &World, id: u8| {
        world[id].server.raft_in(group(1)).unwrap().log().last()
    });
    missed.store(
        Members::only(world[follower].server.raft_in(group(1)).unwrap().config().me).bits(),
        Ordering::Relaxed,
    );
    submit(&mut world, leader);
    assert!(last(&world, follower) < last(&world, leader) && is_idle(&world, 1..=4));
    missed.store(0, Ordering::Relaxed);
    world.pass(6_000);
    assert!(last(&world, follower) == last(&world, leader) && is_idle(&world, 1..=4));
}
