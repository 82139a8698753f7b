//! Nodes of a cluster that lose their disks while others are down, and the groups that are created afterwards.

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
fn a_node_is_replaced_while_another_one_is_down_or_replaced_and_not_started() {
    for is_replaced in [false, true] {
        let mut world = with_lease(FIVE);
        [4, 5].into_iter().for_each(|id| drop(world.crash(id)));
        if is_replaced {
            world.pass(3_000);
            world.direct(Command::Replace(NodeId::new(4)));
        }
        world.replace_lost(FIVE, 5, 15);
        world.restart(FIVE, 5);
        world.crash(1);
        world.pass(3_000);
        assert!(
            world.has_lease(GroupId::new(2), 7)
                && (1..=3).all(|it| world.acquire_in(it, 8).is_some())
        );
    }
}

#[test]
fn a_successor_needs_a_majority_of_all_nodes() {
    let mut world = with_lease(FIVE);
    [4, 5].into_iter().for_each(|id| drop(world.crash(id)));
    world.pass(3_000);
    world.direct(Command::Replace(NodeId::new(5)));
    world.start(FIVE, 5, Computer::new(15));
    world.pass(1_000);
    world.cut(5, [3]);
    world.serve(FIVE, 5_000);
    assert_eq!(world[5].said("needs a majority of all nodes"), 1, "{:?}", world[5].log);
    assert_eq!(world[5].server.raft().unwrap().commit().number(), 0);
}

#[test]
fn successors_remember_the_folder_of_a_node_that_they_have_never_met() {
    let mut world = with_lease(FIVE);
    let fifth = world.crash(5);
    for id in 1..=4 {
        world.crash(id);
        world.replace_lost(FIVE, id, 10 + id);
    }
    world.start(FIVE, 5, Computer::new(15));
    world.serve(FIVE, 5_000);
    let refuses = |id| world[5].said(&format!("{id}: node 5 had another data folder")) > 0;
    assert!((1..=4).all(refuses), "{:?}", world[5].log);
    assert_eq!(world[5].server.raft().unwrap().commit().number(), 0);

    world.start(FIVE, 5, fifth);
    world.serve(FIVE, 8_000);
    [1, 2].into_iter().for_each(|id| drop(world.crash(id)));
    world.pass(3_000);
    assert!(world.has_lease(GroupId::new(2), 7));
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
