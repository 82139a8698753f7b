//! One backup that is restored on two nodes.

use crate::harness::files::{raft_config, raft_file};
use crate::harness::{Computer, Elsewhere, Of, World};
use quorate::lease::Table;
use quorate_host::service::lease::table;
use quorate_host::storage::backup::{Backup, restore_on};

const KIND: Of = Of::Raft(3);

/// A node that ends closes connections without an answer, as an older program does.
#[test]
fn a_restored_node_gives_way_at_once_to_a_rival_that_has_closed_its_connections() {
    let mut world = World::running(KIND);
    let leader = world.leader();
    assert!(world.grants(leader, 7, 1));
    let backup = Backup::of(world[leader].server.replica::<Table>().unwrap(), (1, 1)).unwrap();
    (1..=3).for_each(|id| drop(world.crash(id)));
    let [earlier, later] = [1, 2].map(|id| {
        world.jump(1_000);
        let (computer, config) = (Computer::new(10 + id), raft_config(&raft_file(id, 3)));
        restore_on(&computer, &config, &backup, table(), world.now()).unwrap();
        computer
    });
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
