//! Which nodes of a cluster lead: each its share, and none whose clock is wrong.

use quorate_host::wire::diagnostics::{NUMBER, READY};
use quorate_kit::Kind;
use quorate_kit::Kind::Cluster;
use quorate_kit::simulated::World;

const KIND: Kind = Cluster;

#[test]
fn a_node_that_returns_gets_its_share_after_five_seconds() {
    let mut world = World::running(KIND);
    world.create(1, 120);
    assert_eq!([1, 2, 3].map(|id| world.leads(id)), [40; 3]);
    world.kill(2);
    world.pass(3_000);
    world.start(2);
    world.pass(4_500);
    assert_eq!(world.leads(2), 0);
    world.pass(2_000);
    assert_eq!([1, 2, 3].map(|id| world.leads(id)), [40; 3]);

    world.cut(3, [1, 2]);
    world.pass(5_000);
    world.cuts.clear();
    world.pass(8_000);
    assert_eq!([1, 2, 3].map(|id| world.leads(id)), [40; 3], "after a partition");
}

#[test]
fn a_wrong_clock_is_named_by_idle_nodes_and_its_node_gets_no_leader() {
    let mut world = World::running(KIND);
    assert!((1..=3).all(|id| world[id].said("clock") == 0));
    let wrong = world.leader() % 3 + 1;
    world[wrong].clock_ahead = 3_600_000;
    world.pass(4_000);
    let line = format!("the clock of node {wrong} is");
    for id in (1..=3).filter(|it| *it != wrong) {
        assert_eq!(world[id].said(&line), 1, "{:?}", world[id].log);
        assert!(world.ask_node(id, NUMBER).unwrap().contains("ahead of this node's clock"));
    }
    assert!(world.ask_node(wrong, NUMBER).unwrap().starts_with("the clock of this node is"));
    assert!(!world.ask_node(wrong, READY).unwrap().contains("clock"), "it takes writes");
    assert!(world.figure_of(wrong, "clock_ahead_ms") > 3_599_000);
    world.create(1, 6);
    assert!(world.leads(wrong) == 0 && (1..=6).all(|it| world.acquire_in(it, 7).is_some()));

    world[wrong].clock_ahead = 0;
    world.pass(4_000);
    assert!((1..=3).all(|id| world.ask_node(id, NUMBER).is_none()));
}
