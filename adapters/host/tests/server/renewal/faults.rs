//! Changes of the members beside faults, and beside changes without a quorum.

use super::{
    Client, add, adding, addition, change, config, empty, founded, join, listing, prepare, present,
    proof_at, remove, request, start, sum_in,
};
use crate::application::{VISIT, merged_at, submit, takes};
use quorate::group::OPERATOR;
use quorate::id::{ClientId, NodeId};
use quorate::rng::Rng;
use quorate::rules::RulesNumber;
use quorate_host::client::members::{KnownMembers, MemberChange};
use quorate_host::group::hybrid::Generation;
use quorate_host::service::application::{Command, MERGEABLE_BYTES, Response};
use quorate_host::wire::protocol::ReplyBody;
use quorate_kit::shop::Command as Order;
use quorate_kit::simulated::peers::open_and;
use quorate_kit::simulated::{GROUP, Launch, Listed, World};
use quorate_sim::__private::{few_or_all, is_thorough};

/// Four founders, and a fifth node that waits.
fn with_fifth() -> World {
    let mut world = empty();
    world.start_each(1..=5);
    world.pass(3_000);
    world
}

#[test]
fn a_removed_node_takes_no_change_that_the_group_would_never_merge() {
    let mut world = with_fifth();
    change(&mut world, adding(5)).unwrap();
    remove(&mut world, 2).unwrap();
    world.pass(3_000);
    assert!(!takes(&mut world, 2, VISIT));
    world.restart(2);
    world.pass(4_000);
    assert!(!takes(&mut world, 2, VISIT));
}

#[test]
fn a_node_that_was_removed_while_it_was_away_finds_that_out() {
    let mut world = with_fifth();
    change(&mut world, adding(5)).unwrap();
    world.kill(2);
    remove(&mut world, 2).unwrap();
    world.start(2);
    world.pass(11_000);
    assert!(!takes(&mut world, 2, VISIT));
    assert_eq!(world[2].said("no member any more"), 1);
    assert_eq!(add(&mut world, 1), 1);
}

#[test]
fn changes_without_a_quorum_are_merged_once_after_the_members_have_changed() {
    let (mut world, length) = (with_fifth(), 2 * MERGEABLE_BYTES - 200);
    let first = world.leader();
    assert!(takes(&mut world, first, VISIT));
    world.cut(3, [1, 2, 4, 5]);
    world.pass(4_000);
    assert!(takes(&mut world, 3, VISIT) && takes(&mut world, 3, Order::Note(length)));
    change(&mut world, adding(5)).unwrap();
    world.cuts.clear();
    world.pass(16_000);
    let next = world.leader();
    assert_eq!(merged_at(&mut world, next), (3, length));
}

#[test]
fn a_client_can_neither_skip_the_council_nor_raise_the_rules() {
    let mut world = with_fifth();
    let first = world.leader();
    assert_eq!(
        submit(&mut world, first, Command::Own(Order::Deliver(1))),
        ReplyBody::Done(Response::NotCertified)
    );
    let said = submit(&mut world, first, Command::RaiseRules(RulesNumber::NEWEST));
    assert!(!matches!(said, ReplyBody::Done(_)), "{said:?}");
    world.cut(3, [1, 2, 4]);
    world.pass(4_000);
    assert!(!takes(&mut world, 3, Order::Deliver(1)) && takes(&mut world, 3, VISIT));
    assert_eq!(add(&mut world, 10), 10);
}

#[test]
fn a_node_whose_write_fails_while_it_leaves_a_council_does_not_recover_itself() {
    let mut world = founded();
    request(&mut world, &mut KnownMembers::new(config(1)), &mut adding(5)).unwrap();
    world.pass(300);
    let id = world.leader();
    world[id].holds = |it| it.contains("/node/");
    world[id].computer.state().fails = Some("/node/");
    let client = world.client(id);
    client.put(&open_and(GROUP, 1, ())[0]);
    world.pass(1_000);
    assert_eq!((world[id].held.len(), &world[id].stopped), (1, &None));
    world[id].computer.state().fails = None;
    world[id].release();
    world.pass(1_000);
    assert!(world[id].failure().contains("it is broken"));
}

#[test]
fn a_node_that_trusts_only_the_present_members_keeps_the_proofs_for_those_that_trust_the_founders()
{
    let mut world = founded();
    for (new, old) in [(5, 2), (6, 3), (7, 4)] {
        join(&mut world, new);
        remove(&mut world, old).unwrap();
    }
    let eighth = |world: &mut World| {
        let config = listing(8, &Listed::all([1, 5, 6, 7, 8]));
        world.start_as(Launch { config, through: Some(7), ..world.launch(8) });
    };
    eighth(&mut world);
    change(&mut world, adding(8)).unwrap();
    let bytes = proof_at(&mut world, 8);
    let (_, earlier): (Generation, Vec<Generation>) = postcard::from_bytes(&bytes).unwrap();
    assert_eq!(Vec::from_iter(earlier.iter().map(Generation::number)), [1, 2, 3, 4, 5, 6]);

    // Its slot is not its place in its file. Every quorum needs it after its restart.
    world.kill(5);
    world.kill(8);
    eighth(&mut world);
    world.pass(2_000);
    assert_eq!(add(&mut world, 1), 1);
}

#[test]
fn a_command_whose_answers_were_lost_is_not_applied_again_by_the_next_members() {
    let mut world = founded();
    let mut client = Client::new(&mut world, &config(1).council, ClientId::new(11), 11);
    client.begin(&world, &addition(1));
    for _ in 0..2 {
        assert_eq!(client.turn(&world), None);
        world.settle();
    }
    client.ends.clear();
    world.pass(500);
    join(&mut world, 5);
    // Another program with the same key.
    assert_eq!(add(&mut world, 10), 11);
    client.follow(&mut world);
    for _ in 0..12 {
        assert!(client.turn(&world).is_none_or(|it| sum_in(&it) == 1));
        world.pass(250);
    }
    assert_eq!(add(&mut world, 100), 111);
}

/// Node 4 is down for good. Node 5 is added, or it is a member and is removed. The fault comes when the nodes have taken so many turns with
/// the request. Returns whether they still had something to do then.
fn survives(is_removal: bool, turns: usize, fault: fn(&mut World)) -> bool {
    println!("after {turns} turns");
    let fifth = || if is_removal { MemberChange::remove(NodeId::new(5)) } else { adding(5) };
    let (mut world, mut known) = (founded(), KnownMembers::new(config(1)));
    start(&mut world, 5);
    if is_removal {
        change(&mut world, adding(5)).unwrap();
    }
    assert_eq!(add(&mut world, 1), 1);
    world.kill(4);
    world.pass(500);
    let asked = prepare(&mut world, &mut known, &mut fifth()).unwrap().unwrap();
    let mut operator = Client::new(&mut world, &known.config().council, OPERATOR, 0);
    operator.begin(&world, &asked);
    operator.turn(&world);
    world.settle();
    operator.turn(&world);
    let is_busy = (0..turns).all(|_| [1, 2, 3, 5].map(|id| world.turn(id)).contains(&true));
    fault(&mut world);
    world.pass(16_000);
    change(&mut world, fifth()).unwrap();
    assert_eq!(present(&mut world).generation(), known.generation() + 1);
    assert_eq!(add(&mut world, 10), 11);
    is_busy
}

/// The others lose what node 2 sends in the next second.
fn silence(world: &mut World) {
    [1, 3, 5].into_iter().for_each(|other| world.cut_one_way(2, other));
    world.pass(1_000);
    world.cuts.clear();
}

/// Cuts the power of these nodes for a second.
fn restart(world: &mut World, ids: &[u8]) {
    let computers = Vec::from_iter(ids.iter().map(|id| world.kill(*id)));
    world.pass(1_000);
    computers.iter().for_each(|it| it.state().fails = None);
    for &id in ids {
        if id > 4 { start(world, id) } else { world.start(id) }
    }
}

/// Fills the disk of node 2 for a second, and cuts the power of all.
fn fill_disk(world: &mut World) {
    world[2].computer.state().fails = Some("/data/");
    world.pass(1_000);
    restart(world, &[1, 2, 3, 5]);
}

/// Whether a node is removed or added, and the fault.
type Case = (bool, fn(&mut World));

const CASES: [Case; 4] =
    [(false, silence), (true, silence), (false, |it| restart(it, &[2, 3])), (false, fill_disk)];
/// A change takes at least so many turns.
const TURNS: u64 = 20;

#[test]
fn a_change_survives_lost_messages_lost_power_and_a_full_disk_at_some_points() {
    let mut rng = Rng::new(1);
    for (nth, (is_removal, fault)) in CASES.into_iter().enumerate() {
        println!("case {nth}");
        // One point in each half of the change, and the one after it.
        let points = [1, 1 + TURNS / 2].map(|first| (first + rng.draw() % (TURNS / 2)) as usize);
        assert!(
            points
                .into_iter()
                .take(few_or_all(1, 2))
                .all(|turns| survives(is_removal, turns, fault))
        );
        if is_thorough() {
            assert!(!survives(is_removal, 1_000, fault));
        }
    }
}

#[test]
#[ignore = "takes more than a minute"]
fn a_change_survives_them_at_every_point() {
    for (nth, (is_removal, fault)) in CASES.into_iter().enumerate() {
        println!("case {nth}");
        let points = (1..).take_while(|turns| survives(is_removal, *turns, fault)).count();
        assert!(points as u64 > TURNS, "the change has taken only {points} turns");
    }
}
