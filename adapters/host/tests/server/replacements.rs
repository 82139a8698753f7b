//! Nodes of a cluster that lose their disks, and the groups that are created afterwards.

use quorate::id::{GroupId, NodeId};
use quorate::lease::Response;
use quorate_host::group::cluster::directory::Command;
use quorate_kit::Kind::Cluster;
use quorate_kit::Plan;
use quorate_kit::simulated::{Computer, World};

const FIVE: Plan = Cluster.founders(5);

fn with_lease(plan: Plan) -> World {
    let mut world = World::running(plan);
    world.create(1, 3);
    assert!(matches!(world.acquire_in(2, 7), Some(Response::Granted { .. })));
    world
}

#[test]
fn two_lost_nodes_are_replaced_although_the_first_waits_for_the_second() {
    let mut world = with_lease(FIVE);
    world.kill_each([4, 5]);
    world.pass(3_000);
    for id in [4, 5] {
        world.direct(Command::Replace(NodeId::new(id.into())));
        world.start_on(id, Computer::new(10 + id));
        world.serve(2_000);
    }
    world.serve(5_000);
    world.kill_each([1, 2]);
    world.pass(3_000);
    assert!(world.has_lease(GroupId::new(2), 7));
    assert!((1..=3).all(|it| world.acquire_in(it, 8).is_some()));
}

#[test]
fn a_new_group_is_founded_by_the_present_nodes_and_knows_them_after_a_restart() {
    let mut world = with_lease(Cluster.founders(3));
    for id in [1, 2] {
        world.kill(id);
        world.replace_lost(id, 10 + id);
    }
    let third = world.kill(3);
    world.pass(3_000);
    world.create(4, 4);
    world.restart_each([1, 2]);
    world.pass(3_000);
    assert!(matches!(world.acquire_in(4, 7), Some(Response::Granted { .. })));

    world.start_on(3, third);
    world.pass(3_000);
    world.kill(1);
    world.pass(3_000);
    assert!(world.has_lease(GroupId::new(4), 7) && world.acquire_in(4, 8).is_some());
}
