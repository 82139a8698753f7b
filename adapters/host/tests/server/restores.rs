//! One backup that is restored on two nodes.

use crate::links::naming_second;
use quorate::lease::Table;
use quorate_host::service::lease::table;
use quorate_host::storage::backup::{Backup, restore_on};
use quorate_kit::Kind;
use quorate_kit::Kind::Raft;
use quorate_kit::simulated::{Computer, Elsewhere, Launch, Parts as _, World};

const KIND: Kind = Raft;

/// A node that ends closes connections without an answer, as an older program does.
#[test]
fn a_restored_node_gives_way_at_once_to_a_rival_that_has_closed_its_connections() {
    // The rival returns at each point between two old hellos.
    (60..66).for_each(gives_way_after);
}

fn gives_way_after(rounds: u8) {
    let (mut world, [earlier, later]) = restored();
    world.start_on(2, later);
    world.pass(3_000);
    assert!(world.grants(2, 8, 2));
    let later = world.kill(2);

    world.elsewhere = Elsewhere::Answers;
    world.start_on(1, earlier);
    for _ in 0..rounds {
        world.pass(50);
        world.dialed.clear();
    }
    assert!(world.grants(1, 8, 3), "the two have not reached each other");
    world.dialed.clear();
    world.start_on(2, later);
    world.pass(3_000);
    assert!(world[1].failure().contains("was restored or recovered, but node 2"));
}

/// Nodes 1 and 2, which have restored one backup and do not run.
fn restored() -> (World, [Computer; 2]) {
    let mut world = World::running(KIND);
    let leader = world.leader();
    assert!(world.grants(leader, 7, 1));
    let backup = Backup::of(world[leader].server.replica::<Table>().unwrap(), (1, 1)).unwrap();
    world.kill_each(1..=3);
    let computers = [1, 2].map(|id| {
        world.jump(1_000);
        let computer = Computer::new(10 + id);
        let config = world.config(id).into_raft();
        restore_on(&computer, &config, &backup, table(), world.now()).unwrap();
        computer
    });
    (world, computers)
}

#[test]
fn a_slow_look_up_is_no_silence() {
    let (mut world, [earlier, later]) = restored();
    world.start_on(2, later);
    world.pass(3_000);
    earlier.state().names.insert("two:7002".to_owned(), vec![([127, 0, 0, 1], 7_002).into()]);
    world.start_as(Launch { config: naming_second(3, 1), computer: earlier, ..world.launch(1) });
    world[1].holds = |it| it.contains("two:7002");
    world.pass(20_000);
    assert_eq!((world[1].held.len(), world[1].said("grants leases alone")), (1, 0));
    world[1].release();
    world.pass(1_000);
    assert!(world[1].failure().contains("was restored or recovered, but node 2"));
}

#[test]
fn a_connection_under_way_is_no_silence_for_five_seconds() {
    for elsewhere in [Elsewhere::Hangs, Elsewhere::Answers] {
        let (mut world, [computer, _]) = restored();
        world.elsewhere = elsewhere;
        world.start_on(1, computer);
        for (pause, lines) in [(4_900, 0), (600, 1)] {
            world.pass(pause);
            assert_eq!(world[1].said("grants leases alone"), lines);
        }
    }
}

#[test]
fn a_failed_look_up_is_never_silence() {
    let (mut world, [earlier, later]) = restored();
    world.start_on(2, later);
    world.pass(3_000);
    world.start_as(Launch { config: naming_second(3, 1), computer: earlier, ..world.launch(1) });
    world.pass(90_000);
    assert_eq!(world[1].said("grants leases alone"), 0);
    assert_eq!(world[1].said("until the name of node 2"), 1);
    let found = vec![([127, 0, 0, 1], 7_002).into()];
    world[1].computer.state().names.insert("two:7002".to_owned(), found);
    world.pass(5_000);
    assert!(world[1].failure().contains("was restored or recovered, but node 2"));
}
