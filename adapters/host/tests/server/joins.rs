//! A new node asks a follower, which forwards its request.

use quorate::id::{Incarnation, NodeId};
use quorate::membership::roster::MemberId;
use quorate_host::client::admin::Next;
use quorate_host::client::join::Joining;
use quorate_host::disk::folder::Identity;
use quorate_host::storage::platform::Platform as _;
use quorate_host::wire::address_book::address_of;
use quorate_host::wire::frame::{self, Kind};
use quorate_host::wire::protocol::{Ask, Reply, ReplyBody, Request};
use quorate_kit::Kind::Raft;
use quorate_kit::simulated::{Computer, End, GROUP, Parts as _, World};
use std::time::Duration;

/// Three nodes, their leader, and the two followers.
fn three() -> (World, u8, [u8; 2]) {
    let world = World::running(Raft);
    let leader = world.leader();
    (world, leader, [leader % 3 + 1, (leader + 1) % 3 + 1])
}

fn send(world: &mut World, to: u8, ask: Ask<(), ()>) -> End {
    let end = world.client(to);
    end.send(Kind::Request, GROUP, &Request { number: 9, ask });
    world.settle();
    end
}

fn joining(node: u64) -> Ask<(), ()> {
    let life = MemberId { node: NodeId::new(node), incarnation: Incarnation::new(5) };
    let address = address_of(format!("127.0.0.1:{}", 7_000 + node).parse().unwrap());
    Ask::Join { life, address, replaces: None }
}

fn reply(end: &End) -> Option<ReplyBody<(), ()>> {
    let reply: Reply<(), ()> = frame::value_of(&end.frame()?, Kind::Reply, GROUP).unwrap();
    assert_eq!(reply.number, 9);
    Some(reply.body)
}

/// Lets node 4 join, which knows one node. Returns the nodes that it has asked.
fn join(world: &mut World, known: u8) -> Vec<u8> {
    let computer = Computer::new(4);
    let config = world.config(4).into_raft();
    let folder = computer.data_folder(&config.node.data, Identity { group: 1, node: 4 }).unwrap();
    let joining = Joining::open_on(&config, folder, |_| unreachable!("a first join opens no log"));
    let joining = joining.unwrap().expect("the node is no member");
    let mut request = joining.request(&[format!("127.0.0.1:700{known}")], Duration::from_secs(5));
    let (began, mut asked) = (world.millis(), Vec::new());
    let answer = loop {
        match request.next(Duration::from_millis(world.millis() - began)) {
            Next::Ask { address, ask, .. } => {
                let to = address.strip_prefix("127.0.0.1:700").unwrap().parse().unwrap();
                let end = send(world, to, ask);
                asked.push(to);
                world.pass(500);
                request.hear(Ok(reply(&end).unwrap()));
            }
            Next::Wait(_) => world.pass(50),
            Next::Done(outcome) => break outcome.unwrap(),
        }
    };
    joining.settle(answer).unwrap();
    world.start_on(4, computer);
    world.pass(3_000);
    let [new, leader] = [4, world.leader()].map(|id| world[id].server.raft().unwrap());
    assert!(new.configuration().members().contains(new.config().me));
    assert_eq!(new.commit(), leader.commit());
    asked
}

#[test]
fn a_node_joins_through_one_follower_alone() {
    let (mut world, _, [follower, _]) = three();
    assert_eq!(join(&mut world, follower), [follower]);
}

#[test]
fn a_follower_names_a_leader_that_ignores_the_request_as_older_programs_do() {
    let (mut world, leader, [follower, _]) = three();
    world.loses = Some((leader, b"request to join"));
    let end = send(&mut world, follower, joining(5));
    world.pass(149);
    assert_eq!(reply(&end), None);
    world.pass(1);
    assert!(matches!(reply(&end), Some(ReplyBody::NotLeader { leader: Some(_) })));
    assert_eq!(join(&mut world, follower), [follower, leader]);
}

#[test]
fn a_follower_gives_the_answer_that_the_leader_gives() {
    let (mut world, leader, [follower, other]) = three();
    let mut ask = |to, node| {
        let end = send(&mut world, to, joining(node));
        world.pass(100);
        reply(&end).unwrap()
    };
    let slots = [follower, other, leader].map(|to| match ask(to, 4) {
        ReplyBody::Seated { slot, since, .. } => (slot, since),
        other => panic!("{other:?}"),
    });
    assert_eq!(slots, [slots[0]; 3]);
    // Node 1 is a member with another incarnation.
    let refusal = ask(follower, 1);
    assert!(matches!(refusal, ReplyBody::Rejected(_)), "{refusal:?}");
    assert_eq!(refusal, ask(leader, 1));
}

#[test]
fn a_confirmed_request_waits_for_a_slow_commit_and_ends_with_its_leader() {
    for is_lost in [false, true] {
        let (mut world, leader, [follower, _]) = three();
        world[leader].holds = |it| it.contains("/log/");
        let end = send(&mut world, follower, joining(4));
        world.pass(600);
        assert_eq!(reply(&end), None);
        if is_lost {
            drop(world.kill(leader))
        } else {
            world[leader].release()
        }
        world.pass(1_000);
        match reply(&end) {
            Some(ReplyBody::Unknown) if is_lost => {}
            Some(ReplyBody::Seated { .. }) if !is_lost => {}
            other => panic!("{other:?}"),
        }
        world.pass(6_000);
        assert_eq!(reply(&end), None, "a request has one reply");
    }
}

#[test]
fn a_follower_forwards_32_requests_at_a_time_and_names_the_leader_to_further_ones() {
    let (mut world, leader, [follower, _]) = three();
    world.loses = Some((leader, b"request to join"));
    let ends = Vec::from_iter((0..33).map(|_| send(&mut world, follower, joining(4))));
    assert!(ends[..32].iter().all(|it| reply(it).is_none()));
    assert!(matches!(reply(&ends[32]), Some(ReplyBody::NotLeader { leader: Some(_) })));
    world.pass(150);
    assert!(ends[..32].iter().all(|it| it.count() == 1));
}
