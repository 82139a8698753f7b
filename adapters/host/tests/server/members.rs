//! How a hybrid node follows a change of the members, and how it searches for one that it has missed.

use quorate::group::{Decree, OPERATOR};
use quorate::id::{Members, NodeId};
use quorate_host::group::council::Asked;
use quorate_host::group::hybrid::{MEMBERS_CHANGED, Present};
use quorate_host::signing::{self, Speaker};
use quorate_host::wire::diagnostics::GENERATION;
use quorate_host::wire::frame::Kind;
use quorate_host::wire::protocol::{Hello, Reply, ReplyBody, Request, Welcome};
use quorate_kit::Kind::Hybrid;
use quorate_kit::simulated::peers::{keys_of, scope_of};
use quorate_kit::simulated::{Elsewhere, End, GROUP, World, programs};

fn five() -> World {
    let mut world = World::new(Hybrid.founders(5)).with_program(programs::without_merging);
    world.start_founders();
    world.pass(1_000);
    world
}

/// The operator asks for it. No time passes.
fn remove_node_5(world: &mut World) {
    let scope = scope_of(world.config(1));
    let operator = Speaker::Client(OPERATOR);
    let end = world.prove_in(&scope, 1, operator);
    let change = Asked::<_, ()>::Command(Decree::<()>::Change { members: Members::first(4) });
    let request = signing::Request::sign(
        &keys_of(operator),
        &scope,
        OPERATOR,
        1,
        &change.to_bytes().unwrap(),
    );
    end.send(Kind::Request, GROUP, &request.unwrap());
    world.settle();
    assert_eq!(end.count(), 1);
}

fn generation(world: &mut World, id: u8) -> u32 {
    let client = world.client(id);
    Present::read(&world.inquire(&client, GENERATION)).unwrap().generation
}

/// Node 4 was down while node 5 was removed, and is started again. Nodes 1 to 3 have stopped.
fn missed() -> World {
    let mut world = five();
    world.kill(4);
    remove_node_5(&mut world);
    world.pass(3_000);
    (1..=3).for_each(|id| assert_eq!(world[id].failure(), MEMBERS_CHANGED));
    world.start(4);
    world
}

#[test]
fn the_members_stop_500_ms_after_a_change_and_go_on_without_the_removed_one() {
    let mut world = five();
    remove_node_5(&mut world);
    world.pass(499);
    assert!((1..=5).all(|id| world[id].stopped.is_none()));
    world.pass(1);
    for id in 1..=4 {
        assert_eq!(world[id].failure(), MEMBERS_CHANGED);
        world.restart(id);
    }
    world.pass(3_000);
    assert_eq!((world[5].said("is no member any more"), &world[5].stopped), (1, &None));
    world.kill(5);
    world.leader();
    assert_eq!([1, 2, 3, 4].map(|id| generation(&mut world, id)), [1; 4]);
}

#[test]
fn a_node_says_that_the_members_have_changed_only_when_it_has_written_them_down() {
    let mut world = five();
    world[1].holds = |it| it.contains("/members/");
    world[2].computer.state().fails = Some("/members/");
    remove_node_5(&mut world);
    world.pass(3_000);
    assert!(world[1].stopped.is_none() && world[2].failure().starts_with("the list of members"));
    world[1].release();
    world.settle();
    assert_eq!(world[1].failure(), MEMBERS_CHANGED);
}

#[test]
fn a_node_that_has_missed_a_change_finds_it_with_its_first_search() {
    let mut world = missed();
    world.kill(5);
    (1..=3).for_each(|id| world.restart(id));
    world.pass(4_999);
    assert_eq!(world[4].stopped, None);
    // It may ask node 5 first.
    world.pass(5_001);
    assert_eq!(world[4].failure(), MEMBERS_CHANGED);
    world.restart(4);
    world.pass(1_000);
    assert_eq!((generation(&mut world, 4), &world[4].stopped), (1, &None));
}

#[test]
fn a_search_pauses_while_too_few_members_confirm_a_change() {
    let mut world = missed();
    world.kill(5);
    world.restart(1);
    world.attempts.clear();
    world.pass(20_000);
    assert_eq!(world[4].stopped, None);
    assert!((2..=16).contains(&world.attempts_on(7_001).len()), "{:?}", world.attempts_on(7_001));
    world.restart(2);
    world.pass(20_000);
    assert_eq!(world[4].failure(), MEMBERS_CHANGED);
}

/// The port that the search of the only node has just connected to, and the other end.
#[track_caller]
fn searched(world: &mut World) -> (u16, End) {
    let &(at, port) = world.attempts.iter().rfind(|it| it.1 < 7_100).unwrap();
    let end = world.answer(port);
    assert_eq!((at, end.take(Kind::Hello, GROUP)), (world.millis(), Hello::Client));
    (port, end)
}

/// Lets the search in, and returns the number of its request.
fn welcome(world: &mut World, end: &End) -> u64 {
    end.send(Kind::Hello, GROUP, &Welcome::Here { node: NodeId::new(2) });
    world.settle();
    end.take::<Request<(), ()>>(Kind::Request, GROUP).number
}

#[test]
fn a_search_asks_the_next_node_five_seconds_after_one_that_is_full_silent_or_invalid() {
    let (mut world, mut ports) = (World::of(Hybrid, [1], Elsewhere::Answers), Vec::new());
    for round in 0..4 {
        world.pass(5_000);
        let (port, end) = searched(&mut world);
        if round == 0 {
            end.send(Kind::Hello, GROUP, &Welcome::Full);
        } else if (welcome(&mut world, &end), round) == (GENERATION, 1) {
            end.send(Kind::Reply, GROUP, &[200_u8; 3]);
        } else {
            world.closes_after(&end, 2_000);
        }
        world.settle();
        assert!(end.is_closed());
        ports.push(port);
    }
    assert_eq!(ports.pop(), Some(ports[0]));
    ports.sort_unstable();
    assert_eq!(ports, [7_002, 7_003, 7_004]);
}

#[test]
fn a_search_fetches_what_a_node_claims_at_once_and_ignores_it_without_a_proof() {
    let (mut world, mut ports) = (World::of(Hybrid, [1], Elsewhere::Answers), Vec::new());
    world.pass(5_000);
    // Generation 1, with four members, has three bytes.
    for (number, answer) in [(GENERATION, "1 15 3"), (GENERATION - 1, "010f00")] {
        let (port, end) = searched(&mut world);
        assert_eq!(welcome(&mut world, &end), number);
        let body = ReplyBody::<(), ()>::Busy(answer.to_owned());
        end.send(Kind::Reply, GROUP, &Reply { number, body });
        world.settle();
        ports.push(port);
    }
    world.pass(5_000);
    assert!(ports[0] == ports[1] && searched(&mut world).0 != ports[0]);
    assert_eq!(world[1].stopped, None);
}
