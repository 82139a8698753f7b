//! The rules K1 to K6. `tests/planted` removes each, and names the test that must fail then.

use super::rig::{ANN, BOB, Command, Line, Response, Rig, WITHIN, Wires, acquire, group};
use crate::harness::Computer;
use crate::harness::files::Both;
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
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

fn restart_as(rig: &mut Rig, id: u8, liar: Liar) {
    let computer = rig.world.crash(id);
    rig.start_as(id, computer, Some(liar));
}

#[test]
fn k1_a_client_changes_no_directory() {
    let mut rig = Rig::with_groups(4, 4, 1);
    let request =
        SignedRequest::critical::<Directory>(directory::Command::Remove(group(1), group(1)))
            .unwrap();
    assert_eq!(rig.ask(ANN, DIRECTORY, request), Ok(directory::Response::Invalid));
    assert!((1..=4).all(|id| rig.directory(id).groups.len() == 1));
}

/// The groups 1 and 5 have the same nodes at the same slots.
#[test]
fn k3_a_request_for_one_group_counts_in_no_other() {
    let mut rig = Rig::with_groups(4, 4, 5);
    let (mut client, mut wires) = (rig.client(ANN, 1), Wires::default());
    let ask = |client: &mut quorate_host::client::hybrid_cluster::Client<Both>, now| {
        let request =
            SignedRequest::<Response>::critical::<Both>(acquire(ANN, Span::secs(3_600))).unwrap();
        client.ask(now, group(1), (request.kind, request.asked), WITHIN)
    };
    let ticket = ask(&mut client, rig.world.now());
    client.finish(&mut Line(&mut rig.world, &mut wires), ticket).unwrap();

    ask(&mut client, rig.world.now());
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
    wires.put(&mut rig.world, frames);
    rig.world.pass(1_000);
    assert!(rig.acquires(BOB, 5));
}

/// Node 3 is down, so each quorum needs node 4.
#[test]
fn k4_an_item_that_is_no_packet_hides_no_other() {
    let mut rig = Rig::with_groups(4, 4, 2);
    restart_as(
        &mut rig,
        4,
        Box::new(|_, to, bytes| vec![(to, vec![0xff; 9]), (to, bytes.to_vec())]),
    );
    rig.world.crash(3);
    assert!(rig.acquires(ANN, 1) && rig.acquires(BOB, 2));
}

/// The new node learns of its seats while the founders run without it.
#[test]
fn k5_a_node_with_a_later_seat_founds_nothing() {
    let mut rig = Rig::with_groups(4, 4, 3);
    (1..=3).for_each(|number| assert!(rig.acquires(ANN, number)));
    rig.add(5).unwrap();
    rig.remove(4).unwrap();
    (3..=4).for_each(|id| drop(rig.world.crash(id)));
    (1..=3).for_each(|number| assert!(!rig.acquires(BOB, number)));
}

fn is_idle(rig: &Rig, among: impl IntoIterator<Item = u8>) -> bool {
    among.into_iter().all(|id| rig.world[id].server.raft_in(group(1)).unwrap().is_quiesced())
}

#[test]
fn k6_an_idle_group_replaces_a_dead_leader_and_is_idle_again_without_it() {
    let mut rig = Rig::with_groups(4, 4, 1);
    rig.world.pass(2_000);
    assert!(is_idle(&rig, 1..=4));
    let dead = rig.leader(1, 1..=4).unwrap();
    let (computer, others) = (rig.world.crash(dead), (1..=4).filter(move |it| *it != dead));
    rig.world.pass(2_000);
    assert!(rig.leader(1, others.clone()).is_some() && is_idle(&rig, others.clone()));

    rig.start(dead, computer);
    rig.world.pass(2_000);
    let last = |id: u8| rig.world[id].server.raft_in(group(1)).unwrap().log().last();
    assert!(is_idle(&rig, 1..=4) && others.into_iter().all(|id| last(id) == last(dead)));
}

/// An idle group and the node of its leader. That sends no message of Raft to the members whose bits the number has.
fn with_lossy_leader() -> (Rig, u8, Arc<AtomicU32>) {
    let (mut rig, all) = (Rig::empty(4, 4), [(); 4].map(|()| Arc::new(AtomicU32::new(0))));
    for (id, missed) in (1..).zip(all.clone()) {
        let liar: Liar = Box::new(move |config, to, bytes| {
            let is_raft = config.node.group.id == 1
                && matches!(Packet::<Command>::from_bytes(bytes), Some(Packet::Log(_)));
            let missed = if is_raft { missed.load(Ordering::Relaxed) } else { 0 };
            vec![(to.minus(Members::from_bits(missed)), bytes.to_vec())]
        });
        rig.start_as(id, Computer::new(id), Some(liar));
    }
    rig.operate(1, |it| it.create(group(1), group(1))).unwrap();
    rig.world.pass(2_000);
    assert!(is_idle(&rig, 1..=4));
    let leader = rig.leader(1, 1..=4).unwrap();
    (rig, leader, Arc::clone(&all[usize::from(leader) - 1]))
}

/// Gives a node a normal request for group 1, and waits for two seconds.
fn submit(rig: &mut Rig, id: u8) {
    let end = rig.world.connect(7_000 + u16::from(id));
    end.send(Kind::Hello, group(1), &Hello::Client);
    let open = replica::Request::<Command>::Open { client: ClientId::new(1_000) };
    end.send(Kind::Request, group(1), &Request { number: 1, ask: Ask::<_, ()>::Submit(open) });
    rig.world.pass(2_000);
}

/// The leader's node still sends frames, so only a request can show that the leader does nothing.
#[test]
fn k6_a_request_wakes_the_followers_of_a_mute_leader() {
    let (mut rig, liar, missed) = with_lossy_leader();
    missed.store(u32::MAX, Ordering::Relaxed);
    submit(&mut rig, liar % 4 + 1);
    assert!(rig.leader(1, (1..=4).filter(|it| *it != liar)).is_some());
}

#[test]
fn k6_an_idle_follower_gets_the_entries_that_it_has_missed() {
    let (mut rig, leader, missed) = with_lossy_leader();
    let (follower, last) = (leader % 4 + 1, |rig: &Rig, id: u8| {
        rig.world[id].server.raft_in(group(1)).unwrap().log().last()
    });
    missed.store(
        Members::only(rig.world[follower].server.raft_in(group(1)).unwrap().config().me).bits(),
        Ordering::Relaxed,
    );
    submit(&mut rig, leader);
    assert!(last(&rig, follower) < last(&rig, leader) && is_idle(&rig, 1..=4));
    missed.store(0, Ordering::Relaxed);
    rig.world.pass(6_000);
    assert!(last(&rig, follower) == last(&rig, leader) && is_idle(&rig, 1..=4));
}
