//! Sequences with foreign nodes and overlapping replacements.

use crate::harness::{Computer, Elsewhere, Of, Placed, World};
use quorate::id::NodeId;
use quorate_host::group::cluster::directory::Command;

const THREE: Of = Of::Cluster(3);
const FIVE: Of = Of::Cluster(5);

pub(crate) fn size(kind: Of) -> u8 {
    if let Of::Cluster(count) | Of::Placed(Placed { founders: count, .. }) = kind {
        count
    } else {
        0
    }
}

pub(crate) fn ours(kind: Of) -> World {
    let mut world = World::running(kind);
    world.create(1, 3);
    world
}

/// Another cluster, in which these nodes were replaced.
pub(crate) fn another(kind: Of, replaced: &[u8]) -> World {
    let mut other = World::new(Elsewhere::Refuses);
    (1..=size(kind)).for_each(|id| other.start(kind, id, Computer::new(200 + id)));
    other.pass(3_000);
    for (disk, id) in (220..).zip(replaced) {
        other.crash(*id);
        other.replace_lost(kind, *id, disk);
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
    world.crash(1);
    world.replace_lost(THREE, 1, 11);
    world.pass(20_000);
    world.crash(3);
    world.start(THREE, 3, another(THREE, &[2, 2]).crash(3));
    world.serve(THREE, 3_000);
    assert_eq!(world[1].stopped, None);
}

#[test]
fn a_copy_does_not_take_over_the_replacements_of_a_foreign_node() {
    let mut world = ours(THREE);
    world.pass(20_000);
    let (own, moved) = (world.crash(3), world.crash(1).copy());
    world.start(THREE, 1, moved);
    world.start(THREE, 3, another(THREE, &[2, 3]).crash(3));
    world.serve(THREE, 3_000);
    world.start(THREE, 3, own);
    world.serve(THREE, 10_000);
    assert_eq!(world[2].stopped, None);
    assert_eq!(world[1].said("now has all that the other nodes had"), 1, "{:?}", world[1].log);
}

#[test]
fn a_first_start_does_not_take_over_the_replacements_of_a_foreign_node() {
    let mut world = World::new(Elsewhere::Refuses);
    world.jump(20_000);
    world.start(THREE, 1, Computer::new(1));
    world.start(THREE, 3, another(THREE, &[3]).crash(3));
    world.serve(THREE, 2_000);
    [2, 3].into_iter().for_each(|id| world.start(THREE, id, Computer::new(id)));
    world.serve(THREE, 10_000);
    assert!((1..=3).all(|id| commit(&world, id) > 0), "{:?}", world[2].log);
}

#[test]
fn an_empty_node_that_has_met_a_foreign_one_can_still_replace_its_predecessor() {
    let mut world = ours(FIVE);
    world.pass(20_000);
    let own = world.crash(4);
    world.crash(5);
    world.start(FIVE, 4, another(FIVE, &[1, 4]).crash(4));
    world.start(FIVE, 5, Computer::new(15));
    world.serve(FIVE, 3_000);
    world.start(FIVE, 4, own);
    replace(&mut world, 5);
    world.serve(FIVE, 15_000);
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
    world.serve(THREE, 60_000);
    assert!(world[id].stopped.is_some(), "{:?}", world[id].log);
}

#[test]
fn groups_go_on_when_the_clock_of_their_leader_becomes_wrong() {
    for (kind, is_ahead) in [(THREE, true), (THREE, false), (FIVE, true), (FIVE, false)] {
        let mut world = World::running(kind);
        world.create(1, 10);
        let wrong = world.leader() % size(kind) + 1;
        for id in (1..=size(kind)).filter(|it| (*it == wrong) == is_ahead) {
            world[id].clock_ahead = 60_000;
        }
        world.pass(3_000);
        for group in 1..=10 {
            world.acquire_in(group, 7);
        }
        world.pass(5_000);
        let stuck = Vec::from_iter((1..=10).filter(|it| world.acquire_in(*it, 8).is_none()));
        assert!(stuck.is_empty(), "{kind:?} {is_ahead} {stuck:?}");
    }
}

#[test]
fn a_node_that_returns_with_a_wrong_clock_gets_its_share_when_that_is_corrected() {
    let mut world = World::running(THREE);
    world.create(1, 12);
    let second = world.crash(2);
    world.pass(3_000);
    world.start(THREE, 2, second);
    world[2].clock_ahead = 1_000;
    world.pass(8_000);
    assert_eq!(world.leads(2), 0);
    world[2].clock_ahead = 0;
    world.pass(30_000);
    assert_eq!(world.leads(2), 4);
}
