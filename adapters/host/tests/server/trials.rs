//! The trial of a copy while other nodes are slow, are copies themselves, or have lost their data.

use quorate_kit::Kind;
use quorate_kit::Kind::{Cluster, Raft};
use quorate_kit::simulated::{Computer, World};

const KINDS: [Kind; 2] = [Raft, Cluster];
const PASSED: &str = "from now on they refuse the original";

fn term(world: &World, id: u8) -> u64 {
    world[id].server.raft().unwrap().term().number()
}

/// Whether a node runs, and knows a leader of a term after `before`.
fn takes_part(world: &World, id: u8, before: u64) -> bool {
    let has_leader = || world[id].server.raft().unwrap().leader().is_some();
    world[id].stopped.is_none() && has_leader() && term(world, id) > before
}

#[test]
fn the_original_is_accepted_after_a_copy_has_met_a_node_that_lost_its_data() {
    for kind in KINDS {
        let mut world = World::running(kind);
        let before = term(&world, 1);
        let [first, original, _] = [1, 2, 3].map(|id| world.kill(id));
        world.start_on(1, first);
        world.pass(1_000);
        let copy = original.copy();
        world.start_on(2, copy.clone());
        world.start_on(3, Computer::new(9));
        world.pass(3_000);
        // The copy cannot take part, because it needs all nodes. The operator starts it once more, and then gives up.
        world.kill(2);
        world.start_on(2, copy);
        world.start_on(3, Computer::new(10));
        world.pass(3_000);
        assert!(!takes_part(&world, 2, before));
        world.kill(2);
        world.start_on(2, original);
        world.pass(3_000);
        assert!(takes_part(&world, 2, before), "{kind:?}: {:#?}", world[2].log);
    }
}

#[test]
fn copies_on_two_nodes_pass_their_trials_when_the_third_returns() {
    for kind in KINDS {
        let mut world = World::running(kind);
        let before = term(&world, 1);
        let [first, second, third] = [1, 2, 3].map(|id| world.kill(id));
        world.start_on(2, second.copy());
        world.start_on(3, third.copy());
        world.pass(3_000);
        assert_eq!(world[2].said(PASSED) + world[3].said(PASSED), 0);
        world.start_on(1, first);
        world.pass(3_000);
        assert!((1..=3).all(|id| takes_part(&world, id, before)), "{kind:?}");
    }
}

#[test]
fn a_copy_passes_its_trial_although_a_node_answers_only_every_two_seconds() {
    for kind in KINDS {
        let mut world = World::running(kind);
        let copy = world.kill(2).copy();
        world.suspended = Some(3);
        world.start_on(2, copy);
        for _ in 0..2 {
            world.suspended = Some(3);
            world.pass(2_000);
            world.suspended = None;
            world.settle();
        }
        assert_eq!(world[2].said(PASSED), 1, "{kind:?}");
    }
}

#[test]
fn a_copy_takes_part_whenever_it_or_another_node_restarts_meanwhile() {
    for (kind, restarted) in KINDS.into_iter().flat_map(|kind| [(kind, 1), (kind, 2)]) {
        for millis in [0, 20, 50, 70, 110, 300] {
            let mut world = World::running(kind);
            let before = term(&world, 1);
            for (id, computer) in [1, 2, 3].map(|id| (id, world.kill(id))) {
                world.start_on(id, if id == 2 { computer.copy() } else { computer });
            }
            world.pass(millis);
            world.restart(restarted);
            world.pass(3_000);
            assert!((1..=3).all(|id| takes_part(&world, id, before)), "{kind:?} {millis}");
        }
    }
}
