//! One backup that is restored on two nodes.

use crate::harness::files::{raft_config, raft_file};
use crate::harness::{Computer, Elsewhere, Of, World};
use quorate::lease::Table;
use quorate_host::config::settings::Settings;
use quorate_host::server::Builder;
use quorate_host::service::lease::table;
use quorate_host::storage::backup::{Backup, restore_on};

const KIND: Of = Of::Raft(3);

/// A node that ends closes connections without an answer, as an older program does.
#[test]
fn a_restored_node_gives_way_at_once_to_a_rival_that_has_closed_its_connections() {
    let (mut world, [earlier, later]) = restored();
    world.start(KIND, 2, later);
    world.pass(3_000);
    assert!(world.grants(2, 8, 2));
    let later = world.crash(2);

    world.elsewhere = Elsewhere::Answers;
    world.start(KIND, 1, earlier);
    for _ in 0..60 {
        world.pass(50);
        world.dialed.clear();
    }
    assert!(world.grants(1, 8, 3), "the two have not reached each other");
    world.start(KIND, 2, later);
    world.pass(3_000);
    assert!(world[1].failure().contains("was restored or recovered, but node 2"));
}

/// Nodes 1 and 2, which have restored one backup and do not run.
fn restored() -> (World, [Computer; 2]) {
    let mut world = World::running(KIND);
    let leader = world.leader();
    assert!(world.grants(leader, 7, 1));
    let backup = Backup::of(world[leader].server.replica::<Table>().unwrap(), (1, 1)).unwrap();
    (1..=3).for_each(|id| drop(world.crash(id)));
    let computers = [1, 2].map(|id| {
        world.jump(1_000);
        let (computer, config) = (Computer::new(10 + id), raft_config(&raft_file(id, 3)));
        restore_on(&computer, &config, &backup, table(), world.now()).unwrap();
        computer
    });
    (world, computers)
}

#[test]
fn a_slow_look_up_is_no_silence() {
    let (mut world, [earlier, later]) = restored();
    world.start(KIND, 2, later);
    world.pass(3_000);
    earlier.state().names.insert("two:7002".to_owned(), vec![([127, 0, 0, 1], 7_002).into()]);
    let config = raft_config(&raft_file(1, 3).replace("127.0.0.1:7002", "two:7002"));
    let builder = Builder::raft(config, Settings::default(), table());
    world.add(1, builder.open_on(&earlier, world.now()).unwrap(), earlier);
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
        world.start(KIND, 1, computer);
        for (pause, lines) in [(4_900, 0), (600, 1)] {
            world.pass(pause);
            assert_eq!(world[1].said("grants leases alone"), lines);
        }
    }
}
