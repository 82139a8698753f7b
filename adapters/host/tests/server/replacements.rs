//! Nodes of a cluster that lose their disks, and the groups that are created afterwards.

use crate::harness::{Computer, Of, World};
use quorate::id::{GroupId, NodeId};
use quorate::lease::Response;
use quorate_host::group::cluster::directory::Command;

const FIVE: Of = Of::Cluster(5);

fn with_lease(kind: Of) -> World {
    let mut world = World::running(kind);
    world.create(1, 3);
    assert!(matches!(world.acquire_in(2, 7), Some(Response::Granted { .. })));
    world
}

#[test]
fn two_lost_nodes_are_replaced_although_the_first_waits_for_the_second() {
    let mut world = with_lease(FIVE);
    [4, 5].into_iter().for_each(|id| drop(world.crash(id)));
    world.pass(3_000);
    for id in [4, 5] {
        world.direct(Command::Replace(NodeId::new(id.into())));
        world.start(FIVE, id, Computer::new(10 + id));
        world.serve(FIVE, 2_000);
    }
    world.serve(FIVE, 5_000);
    [1, 2].into_iter().for_each(|id| drop(world.crash(id)));
    world.pass(3_000);
    assert!(world.has_lease(GroupId::new(2), 7));
    assert!((1..=3).all(|it| world.acquire_in(it, 8).is_some()));
}

#[test]
fn a_new_group_is_founded_by_the_present_nodes_and_knows_them_after_a_restart() {
    let kind = Of::Cluster(3);
    let mut world = with_lease(kind);
    for id in [1, 2] {
        world.crash(id);
        world.replace_lost(kind, id, 10 + id);
    }
    let third = world.crash(3);
    world.pass(3_000);
    world.create(4, 4);
    [1, 2].into_iter().for_each(|id| world.restart(kind, id));
    world.pass(3_000);
    assert!(matches!(world.acquire_in(4, 7), Some(Response::Granted { .. })));

    world.start(kind, 3, third);
    world.pass(3_000);
    world.crash(1);
    world.pass(3_000);
    assert!(world.has_lease(GroupId::new(4), 7) && world.acquire_in(4, 8).is_some());
}
