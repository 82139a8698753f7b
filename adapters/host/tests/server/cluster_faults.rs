//! Sequences with foreign nodes and overlapping replacements.

use quorate::id::NodeId;
use quorate_host::group::cluster::directory::Command;
use quorate_kit::Kind::Cluster;
use quorate_kit::Plan;
use quorate_kit::simulated::{Computer, World};

const THREE: Plan = Cluster.founders(3);
const FIVE: Plan = Cluster.founders(5);

fn ours(plan: Plan) -> World {
    let mut world = World::running(plan);
    world.create(1, 3);
    world
}

/// Another cluster, in which these nodes were replaced.
fn another(plan: Plan, replaced: &[u8]) -> World {
    let mut other = World::new(plan);
    (1..=other.plan.founders).for_each(|id| other.start_on(id, Computer::new(200 + id)));
    other.pass(3_000);
    for (disk, id) in (220..).zip(replaced) {
        other.kill(*id);
        other.replace_lost(*id, disk);
    }
    other
}

fn replace(world: &mut World, id: u8) {
    world.direct(Command::Replace(NodeId::new(id.into())));
}

/// How far a node knows the directory to be committed.
fn commit(world: &World, id: u8) -> u64 {
    world[id].server.raft().unwrap().commit().number()
}

#[test]
fn a_foreign_node_with_more_replacements_does_not_end_a_successor() {
    let mut world = ours(THREE);
    world.kill(1);
    world.replace_lost(1, 11);
    world.pass(20_000);
    world.kill(3);
    world.start_on(3, another(THREE, &[2, 2]).kill(3));
    world.serve(3_000);
    assert_eq!(world[1].stopped, None);
}

#[test]
fn a_copy_does_not_take_over_the_replacements_of_a_foreign_node() {
    let mut world = ours(THREE);
    world.pass(20_000);
    let (own, moved) = (world.kill(3), world.kill(1).copy());
    world.start_on(1, moved);
    world.start_on(3, another(THREE, &[2, 3]).kill(3));
    world.serve(3_000);
    world.start_on(3, own);
    world.serve(10_000);
    assert_eq!(world[2].stopped, None);
    assert_eq!(world[1].said("now has all that the other nodes had"), 1, "{:?}", world[1].log);
}

#[test]
fn a_first_start_does_not_take_over_the_replacements_of_a_foreign_node() {
    let mut world = World::new(THREE);
    world.jump(20_000);
    world.start_on(1, Computer::new(1));
    world.start_on(3, another(THREE, &[3]).kill(3));
    world.serve(2_000);
    [2, 3].into_iter().for_each(|id| world.start_on(id, Computer::new(id)));
    world.serve(10_000);
    assert!((1..=3).all(|id| commit(&world, id) > 0), "{:?}", world[2].log);
}

#[test]
fn an_empty_node_that_has_met_a_foreign_one_can_still_replace_its_predecessor() {
    let mut world = ours(FIVE);
    world.pass(20_000);
    let own = world.kill(4);
    world.kill(5);
    world.start_on(4, another(FIVE, &[1, 4]).kill(4));
    world.start_on(5, Computer::new(15));
    world.serve(3_000);
    world.start_on(4, own);
    replace(&mut world, 5);
    world.serve(15_000);
    assert!(commit(&world, 5) > 0, "{:?}", world[5].log);
}

#[test]
fn a_node_that_is_replaced_while_it_is_suspended_ends() {
    let mut world = ours(THREE);
    let id = world.leader() % 3 + 1;
    world.suspended = Some(id);
    world.pass(2_000);
    replace(&mut world, id);
    world.suspended = None;
    world.serve(60_000);
    assert!(world[id].stopped.is_some(), "{:?}", world[id].log);
}

#[test]
fn groups_go_on_when_the_clock_of_their_leader_becomes_wrong() {
    for (size, is_ahead) in [(3, true), (3, false), (5, true), (5, false)] {
        let mut world = World::running(Cluster.founders(size));
        world.create(1, 10);
        let wrong = world.leader() % size + 1;
        for id in (1..=size).filter(|it| (*it == wrong) == is_ahead) {
            world[id].clock_ahead = 60_000;
        }
        world.pass(3_000);
        for group in 1..=10 {
            world.acquire_in(group, 7);
        }
        world.pass(5_000);
        let stuck = Vec::from_iter((1..=10).filter(|it| world.acquire_in(*it, 8).is_none()));
        assert!(stuck.is_empty(), "{size} {is_ahead} {stuck:?}");
    }
}

#[test]
fn a_node_that_returns_with_a_wrong_clock_gets_its_share_when_that_is_corrected() {
    let mut world = World::running(THREE);
    world.create(1, 12);
    world.kill(2);
    world.pass(3_000);
    world.start(2);
    world[2].clock_ahead = 1_000;
    world.pass(8_000);
    assert_eq!(world.leads(2), 0);
    world[2].clock_ahead = 0;
    world.pass(30_000);
    assert_eq!(world.leads(2), 4);
}
