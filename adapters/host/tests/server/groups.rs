//! Nodes with many groups that take part: their turns, their shared log, and the replacement of one of them.

use quorate::id::{GroupId, NodeId};
use quorate_host::group::cluster::HAS_MOVED;
use quorate_host::group::cluster::directory::{Command, DIRECTORY};
use quorate_host::wire::diagnostics::{IDENTITY, request_under};
use quorate_kit::Kind::Cluster;
use quorate_kit::simulated::peers::{acquire, open_and, open_and_acquire};
use quorate_kit::simulated::{Computer, Elsewhere, GROUP, World};

const QUIET: GroupId = GroupId::new(2);

fn segments(world: &World) -> Vec<String> {
    let mut all = world[1].computer.files("/memory/data/log");
    all.retain(|it| it.starts_with(|it: char| it.is_ascii_digit()));
    all
}

/// A node whose log is long because of one group. The directory and a quiet group with a lease need its first file.
fn with_long_log() -> World {
    let mut world = World::running(Cluster.founders(1));
    world.direct(Command::Create { first: GROUP, last: QUIET });
    let client = world.client(1);
    client.put(&open_and(QUIET, 1, acquire(7)).concat());
    for number in 0..10_000 {
        client.put(&open_and_acquire(number).concat());
        world.pass(1);
        if segments(&world).len() > 5 {
            return world;
        }
    }
    panic!("the log has only {:?}", segments(&world));
}

#[test]
fn a_turn_begins_at_once_with_4096_events() {
    let mut world = World::running(Cluster.founders(1));
    let (client, status) = (world.client(1), request_under(1, DIRECTORY).unwrap());
    world.jump(1);
    for (requests, is_answered) in [(1, true), (4_095, false), (1, true)] {
        client.put(&status.repeat(requests));
        world.settle();
        assert_eq!(client.count() > 0, is_answered, "{requests}");
    }
}

#[test]
fn quiet_groups_are_written_anew_so_that_a_long_log_shrinks() {
    let mut world = with_long_log();
    let first = segments(&world).remove(0);
    world.direct(Command::Remove { first: GROUP, last: GROUP });
    assert!(!segments(&world).contains(&first) && segments(&world).len() <= 4);
    world.restart(1);
    world.pass(3_000);
    assert!(world.has_lease(QUIET, 7));
}

#[test]
fn a_node_stops_if_an_old_file_of_its_log_cannot_be_removed() {
    let mut world = with_long_log();
    let first = segments(&world).remove(0);
    world[1].computer.state().fails = Some(first.leak());
    let remove = Command::Remove { first: GROUP, last: GROUP };
    let client = world.client(1);
    client.put(&open_and(DIRECTORY, 1, remove).concat());
    world.pass(1_000);
    assert!(world[1].failure().contains("it is broken"));
}

#[test]
fn a_node_that_replaces_a_lost_one_takes_part_and_the_others_remember_that() {
    let mut world = World::running(Cluster);
    let lost = world.kill(3);
    world.start_on(3, Computer::new(9));
    world.pass(5_000);
    world.direct(Command::Replace(NodeId::new(3)));
    assert_eq!(world[3].failure(), HAS_MOVED);
    world.restart_each(1..=3);
    world.pass(5_000);
    assert!(world[3].server.raft().unwrap().commit().number() > 0);

    world.start_on(3, lost);
    world.pass(1_000);
    assert!(world[3].failure().ends_with("a restart alone does not help"));
}

#[test]
fn a_node_names_the_identity_of_its_groups_also_before_it_takes_part() {
    let plan = Cluster.founders(2);
    let [before, after] =
        [World::of(&plan, [1], Elsewhere::Hangs), World::running(&plan)].map(|mut world| {
            let client = world.client(1);
            world.inquire(&client, IDENTITY)
        });
    // The first byte says whether the node knows an identity.
    assert_eq!((&before[..2], &after[..2]), ("00", "01"));
}
