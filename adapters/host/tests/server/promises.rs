//! A node says nothing while a record is written on which others would rely.

use crate::connections::with_files;
use quorate_host::wire::frame::{self, Kind};
use quorate_host::wire::introduction::Answer;
use quorate_host::wire::protocol::{Hello, MemberMessage};
use quorate_kit::Kind::{Hybrid, Raft};
use quorate_kit::simulated::peers::{introduction, open_and_acquire, status};
use quorate_kit::simulated::{Computer, Elsewhere, End, GROUP, World};

fn alone(files: usize) -> World {
    with_files(Raft, files, Elsewhere::Hangs)
}

/// Lets node 2 introduce itself. The record of that is not written until the test releases it.
fn promise(world: &mut World) -> End {
    world[1].holds = |it| it.contains("/group");
    let member = world.say(7_001, &introduction(Raft, 2, 1));
    assert_eq!(world[1].held.len(), 1);
    member
}

/// Sends requests until the node lets no more inputs wait.
fn flood(world: &mut World, client: &End) {
    let is_closed = |_: &u32| {
        client.put(&status());
        world.turn(1);
        client.is_closed()
    };
    let sent = (0..70_000).find(is_closed).expect("the inputs that wait have a limit");
    assert!((65_530..65_540).contains(&sent), "each counts as 1 KiB of 64 MiB: {sent}");
}

#[test]
fn answers_wait_for_the_record_however_long_it_takes() {
    let mut world = alone(100);
    let client = world.client(1);
    let member = promise(&mut world);
    client.put(&status());
    let attempts = world.attempts.len();
    for (pause, lines) in [(4_999, 0), (1, 1), (55_000, 1)] {
        world.pass(pause);
        assert_eq!(world[1].said("answers nobody"), lines);
    }
    assert_eq!((member.count(), client.count(), world.attempts.len()), (0, 0, attempts));
    assert_eq!(world[1].server.deadline(), None);
    world[1].release();
    world.settle();
    assert_eq!(member.take::<Answer>(Kind::Hello, GROUP).refusal, None);
    assert_eq!((client.count(), member.is_closed()), (1, false));
}

#[test]
fn a_node_that_is_stopped_meanwhile_ends_after_the_record() {
    let mut world = alone(100);
    let member = promise(&mut world);
    world.stop(1);
    world.pass(60_000);
    assert_eq!((member.count(), &world[1].stopped), (0, &None));
    world[1].release();
    world.pass(5_000);
    assert_eq!(world[1].stopped, Some(Ok(())));
}

#[test]
fn a_record_that_panics_is_never_answered() {
    let mut world = alone(100);
    world[1].computer.state().panics = Some("/group");
    let member = promise(&mut world);
    let late = world.connect(7_001);
    world[1].release();
    world.settle();
    assert_eq!((member.count(), late.count()), (0, 0));
    assert_eq!(world[1].failure(), "the node has panicked");
}

#[test]
fn a_hybrid_node_signs_nothing_if_it_cannot_remove_the_mark_that_it_is_new() {
    let mut world = World::of(Hybrid, 1..=4, Elsewhere::Refuses);
    world[1].computer.state().fails = Some("/new");
    world.pass(3_000);
    assert!(world[1].failure().contains("cannot write new: it is broken"));
    // The others have no signature of it, or it could not begin with an empty disk.
    world.start_on(1, Computer::new(1));
    world.pass(3_000);
    assert_eq!(world[1].stopped, None);
}

#[test]
fn the_record_of_what_followers_have_stored_delays_nothing() {
    let mut world = World::running(Raft);
    let leader = world.leader();
    let client = world.client(leader);
    world[leader].holds = |it| it.contains("/group");
    for number in 1..=4 {
        client.put(&open_and_acquire(number)[0]);
        world.pass(1_500);
        assert_eq!(client.count(), 1);
    }
    assert_eq!(world[leader].held.len(), 1);
    world[leader].inputs = std::mem::take(&mut world[leader].held);
    world.turn(leader);
    let touched = world[leader].computer.state().touched.clone();
    assert_eq!(
        touched.matches("/group").count(),
        4,
        "one file is created, written, synced and renamed"
    );
}

#[test]
fn connections_keep_their_limit_meanwhile() {
    let mut world = alone(8);
    let _member = promise(&mut world);
    let all = Vec::from_iter((0..20).map(|_| world.connect(7_001)));
    assert_eq!(all.iter().filter(|it| !it.is_closed()).count(), 7);
    let in_the_last_step = world.try_connect(7_001).unwrap();
    world[1].release();
    all[0].send(Kind::Hello, GROUP, &Hello::Client);
    world.settle();
    assert_eq!((all[0].count(), in_the_last_step.is_closed()), (1, true));
}

#[test]
fn no_connection_is_left_behind_when_too_many_inputs_wait() {
    let mut world = alone(100);
    let [observer, floods, leaves] = [(); 3].map(|()| world.client(1));
    let _member = promise(&mut world);
    let newcomer = world.connect(7_001);
    flood(&mut world, &floods);
    leaves.shut();
    drop(newcomer);
    let late = world.connect(7_001);
    assert!(late.is_closed());
    world[1].release();
    world.settle();
    assert!(leaves.is_closed(), "the end of its requests was dropped");
    assert_eq!(world.figure(&observer, "connections "), 2);
}

#[test]
fn long_inputs_that_wait_count_with_their_length() {
    let mut world = alone(100);
    let floods = world.say(7_001, &introduction(Raft, 3, 1));
    let _member = promise(&mut world);
    let mut message = MemberMessage::<()>::empty();
    message.chunk = vec![0; 1 << 20];
    let long = frame::encode(Kind::Member, GROUP, &message).unwrap();
    for sent in 1..=65 {
        floods.put(&long);
        world.settle();
        assert_eq!(floods.is_closed(), sent == 65);
    }
}
