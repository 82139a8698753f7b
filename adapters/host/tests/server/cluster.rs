//! Nodes with many groups: a meeting is durable before the first message.

use quorate::id::{NodeId, Slot};
use quorate_host::group::cluster::directory::DIRECTORY;
use quorate_host::group::cluster::known::{Answer, Hello, Refusal};
use quorate_host::group::cluster::wire::{Item, NODES};
use quorate_host::wire::frame::{self, Kind};
use quorate_host::wire::introduction::FirstFrame;
use quorate_host::wire::protocol::{self, Reply, ReplyBody, Welcome};
use quorate_kit::Kind::{Cluster, Raft};
use quorate_kit::Plan;
use quorate_kit::simulated::peers::{introduction, status};
use quorate_kit::simulated::{Computer, Elsewhere, GROUP, World, programs};

const PLAN: Plan = Cluster.founders(2);

fn alone(elsewhere: Elsewhere) -> World {
    let mut world = World::of(PLAN, [1], elsewhere);
    world.settle();
    world
}

/// What node 2 says to node 1.
fn hello() -> Hello {
    frame::value_of(&introduction(PLAN, 2, 1), Kind::Hello, NODES).unwrap()
}

fn encoded(hello: &Hello) -> Vec<u8> {
    frame::encode(Kind::Hello, NODES, hello).unwrap()
}

#[test]
fn a_node_is_accepted_only_when_the_meeting_is_durable_also_on_its_second_connection() {
    let mut world = alone(Elsewhere::Hangs);
    world[1].holds = |_| true;
    let [first, second] = [(); 2].map(|()| world.say(7_001, &encoded(&hello())));
    world.pass(1_000);
    assert_eq!((first.count(), second.count()), (0, 0));
    world[1].release();
    world.settle();
    assert!(matches!(second.take(Kind::Hello, NODES), Answer::Accepted(_)));

    world.restart(1);
    let mut other = hello();
    other.life.incarnation = quorate::id::Incarnation::new(7);
    let end = world.say(7_001, &encoded(&other));
    assert!(matches!(end.take(Kind::Hello, NODES), Answer::Refused(Refusal::Lost(_))));
    assert!(end.is_closed());
}

#[test]
fn a_node_sends_only_when_the_meeting_is_durable() {
    let mut world = alone(Elsewhere::Answers);
    world[1].holds = |_| true;
    let end = world.answer(7_002);
    end.send(Kind::Hello, NODES, &Answer::Accepted(hello().life));
    world.pass(1_000);
    assert_eq!(end.count(), 1, "only the hello");
    world[1].release();
    world.pass(1_000);
    assert!(end.count() > 0);
}

#[test]
fn a_meeting_that_is_not_written_is_not_answered() {
    let mut world = alone(Elsewhere::Hangs);
    world[1].computer.state().fails = Some("/log/");
    assert_eq!(world.say(7_001, &encoded(&hello())).count(), 0);
    assert!(world[1].failure().contains("it is broken"));
}

#[test]
fn meetings_that_wait_for_the_disk_share_one_record() {
    let written = |meetings| {
        let (mut world, mut hello) = (alone(Elsewhere::Hangs), hello());
        world[1].holds = |_| true;
        let all = Vec::from_iter((0..meetings).map(|_| {
            hello.life.run.starts += 1;
            world.say(7_001, &encoded(&hello))
        }));
        world[1].release();
        world.settle();
        assert!(matches!(all[meetings - 1].take(Kind::Hello, NODES), Answer::Accepted(_)));
        world[1].computer.state().written
    };
    assert_eq!(written(100), written(2));
}

#[test]
fn a_node_that_waits_for_the_others_says_so_once_and_sends_clients_away() {
    let mut world = alone(Elsewhere::Refuses);
    for (pause, lines) in [(1_999, 0), (1, 1), (5_000, 1)] {
        world.pass(pause);
        assert_eq!(world[1].said("the first start needs all nodes; waits for 2"), lines);
    }
    let client = world.client(1);
    client.put(&status());
    world.settle();
    let reply: Reply<(), ()> = client.take(Kind::Reply, GROUP);
    assert_eq!(reply.body, ReplyBody::NotLeader { leader: None });
}

#[test]
fn each_reason_for_a_refusal_is_logged_once_and_makes_the_pause_250_ms() {
    let mut world = alone(Elsewhere::Answers);
    for refusal in [Refusal::Format(9), Refusal::Format(9), Refusal::OtherNode(NodeId::new(5))] {
        let end = world.answer(7_002);
        end.send(Kind::Hello, NODES, &Answer::Refused(refusal));
        world.pass(250);
    }
    assert_eq!(world.attempts_on(7_002), [0, 250, 500, 750]);
    assert_eq!((world[1].said("different versions"), world[1].said("node 5 has")), (1, 1));
}

#[test]
fn a_node_that_is_told_that_it_is_outdated_ends_and_remembers_that() {
    let mut world = World::running(PLAN);
    world.kill(2);
    world.elsewhere = Elsewhere::Answers;
    world.pass(50);
    let end = world.answer(7_002);
    end.send(Kind::Hello, NODES, &Answer::Refused(Refusal::Outdated));
    world[1].holds = |_| true;
    world.pass(2_000);
    assert_eq!(world[1].stopped, None, "the refusal is not durable yet");
    world[1].release();
    world.settle();
    assert!(world[1].failure().ends_with("a restart alone does not help"));
}

#[test]
fn a_node_with_an_empty_folder_is_refused_and_takes_no_part() {
    let mut world = World::running(PLAN);
    world.kill(2);
    world.start_on(2, Computer::new(9));
    world.pass(3_000);
    assert_eq!(world[2].said("node 1 at 127.0.0.1:7001: node 2 had another data folder"), 1);
    assert_eq!(world[2].server.raft().unwrap().log().last().index.number(), 0);
}

#[test]
fn a_member_of_a_single_group_and_an_inquiry_are_sent_away() {
    let mut world = alone(Elsewhere::Hangs);
    let first = frame::value_of(&introduction(Raft.founders(2), 2, 1), Kind::Hello, GROUP);
    let Ok(FirstFrame::Introduction(old, _)) = first else { panic!("{first:?}") };
    let member =
        world.say(7_001, &frame::encode::<protocol::Hello>(Kind::Hello, GROUP, &old).unwrap());
    assert_eq!((member.take(Kind::Hello, GROUP), member.is_closed()), (Welcome::NotAMember, true));
    let asks = world.say(7_001, &frame::encode(Kind::Hello, GROUP, &FirstFrame::Inquiry).unwrap());
    assert_eq!((asks.count(), asks.is_closed()), (0, true));
}

#[test]
fn a_batch_must_name_the_group_of_the_nodes() {
    for (group, is_closed) in [(NODES, false), (GROUP, true)] {
        let mut world = alone(Elsewhere::Hangs);
        let end = world.say(7_001, &encoded(&hello()));
        end.send(Kind::Member, group, &Item::<()>::Last(1));
        world.settle();
        assert_eq!(end.is_closed(), is_closed);
    }
}

#[test]
fn two_turns_are_a_millisecond_apart() {
    let mut world = World::running(Cluster.founders(1));
    let (client, ask) = (world.client(1), protocol::Ask::<(), ()>::Status);
    let request = protocol::Request { number: 1, ask };
    let mut ask = |pause| {
        client.send(Kind::Request, quorate::id::GroupId::ZERO, &request);
        world.pass(pause);
        client.count()
    };
    assert_eq!(ask(1), 1);
    let at_once = ask(0);
    assert_eq!((ask(0), at_once + ask(1)), (0, 3));
}

#[test]
fn a_node_remembers_how_much_log_another_one_had() {
    let (mut world, mut hello) = (alone(Elsewhere::Answers), hello());
    let link = world.answer(7_002);
    link.send(Kind::Hello, NODES, &Answer::Accepted(hello.life));
    let end = world.say(7_001, &encoded(&hello));
    for last in [50, 100] {
        end.send(Kind::Member, NODES, &Item::<()>::Last(last));
        world.pass(2);
    }
    world.pass(500);
    world.restart(1);
    hello.life.run.starts += 1;
    for (last, is_refused) in [(99, true), (100, false)] {
        hello.life.last = last;
        assert_eq!(world.say(7_001, &encoded(&hello)).is_closed(), is_refused);
    }
}

#[test]
fn a_new_node_that_takes_the_place_of_another_one_stops_in_order_to_start_again() {
    let mut world = alone(Elsewhere::Answers);
    let end = world.answer(7_002);
    end.send(Kind::Hello, NODES, &Answer::Refused(Refusal::OtherSlot(vec![NodeId::new(1)])));
    world.settle();
    assert_eq!(world[1].failure(), quorate_host::group::cluster::HAS_MOVED);
    world.restart(1);
    world.settle();
    assert_eq!(world.answer(7_002).take::<Hello>(Kind::Hello, NODES).life.slot.number(), 2);
}

#[test]
fn such_a_node_of_an_application_goes_on_by_itself() {
    let mut world = World::new(PLAN).with_program(programs::shop);
    world.elsewhere = Elsewhere::Answers;
    world.start(1);
    world.settle();
    let end = world.answer(7_002);
    end.send(Kind::Hello, NODES, &Answer::Refused(Refusal::OtherSlot(vec![NodeId::new(1)])));
    world.settle();
    assert_eq!(world[1].stopped, None);
    assert_eq!(world.answer(7_002).take::<Hello>(Kind::Hello, NODES).life.slot.number(), 2);
}

#[test]
fn how_much_log_another_node_has_is_written_every_100_ms_at_most() {
    for (pause, is_written) in [(99, false), (100, true)] {
        let (mut world, mut hello) = (alone(Elsewhere::Answers), hello());
        let link = world.answer(7_002);
        link.send(Kind::Hello, NODES, &Answer::Accepted(hello.life));
        let end = world.say(7_001, &encoded(&hello));
        for (pause, last) in [(1, 50), (pause, 100)] {
            world.jump(pause);
            end.send(Kind::Member, NODES, &Item::<()>::Last(last));
            world.settle();
        }
        world.restart(1);
        hello.life.run.starts += 1;
        for (last, is_refused) in [(49, true), (99, is_written)] {
            hello.life.last = last;
            assert_eq!(world.say(7_001, &encoded(&hello)).is_closed(), is_refused, "{pause}");
        }
    }
}

#[test]
fn a_meeting_whose_connection_has_ended_meanwhile_counts_for_nothing() {
    let mut world = alone(Elsewhere::Answers);
    world[1].holds = |_| true;
    let (link, end) = (world.answer(7_002), world.say(7_001, &encoded(&hello())));
    link.send(Kind::Hello, NODES, &Answer::Accepted(hello().life));
    world.pass(5_000);
    assert!(link.is_closed() && end.is_closed());
    world[1].release();
    let client = world.client(1);
    client.send(
        Kind::Request,
        DIRECTORY,
        &protocol::Request { number: 1, ask: protocol::Ask::<(), ()>::Status },
    );
    world.pass(100);
    let reply: Reply<(), ()> = client.take(Kind::Reply, DIRECTORY);
    assert_eq!((reply.body, end.count()), (ReplyBody::NotLeader { leader: None }, 0));
}

#[test]
fn a_node_that_knows_of_fewer_replacements_is_told_them_once() {
    let (mut world, mut hello) = (alone(Elsewhere::Answers), hello());
    let replaced = Refusal::OtherSlot(vec![NodeId::new(2)]);
    for refusal in [replaced.clone(), Refusal::OtherSlot(Vec::new())] {
        world.restart(1);
        world.settle();
        let end = world.answer(7_002);
        end.send(Kind::Hello, NODES, &Answer::Refused(refusal));
        world.settle();
    }
    hello.life.slot = Slot::new(2);
    let [first, second] =
        [(); 2].map(|()| world.say(7_001, &encoded(&hello)).take(Kind::Hello, NODES));
    assert!(matches!(first, Answer::Refused(it) if it == replaced));
    assert!(matches!(second, Answer::Accepted(_)));
}
