//! A data folder that is a copy leaves no trace on other nodes until all of them would accept it.

use quorate_kit::Kind;
use quorate_kit::Kind::{Cluster, Raft};
use quorate_kit::simulated::peers::open_and_acquire;
use quorate_kit::simulated::{Computer, World};

const KINDS: [Kind; 2] = [Raft, Cluster];
const PASSED: &str = "from now on they refuse the original";

/// Whether node 2 runs, and follows a leader of a term after `before`, or is that leader.
fn takes_part(world: &World, before: u64) -> bool {
    let raft = world[2].server.raft().filter(|_| world[2].stopped.is_none());
    raft.is_some_and(|it| it.leader().is_some() && it.term().number() > before)
}

fn term(world: &World) -> u64 {
    world[1].server.raft().unwrap().term().number()
}

/// Starts node 2 on this computer for 3 s.
fn run(world: &mut World, computer: Computer) {
    world.start_on(2, computer);
    world.pass(3_000);
}

#[test]
fn the_original_is_accepted_after_a_copy_has_waited_in_its_place() {
    for kind in KINDS {
        let mut world = World::running(kind);
        let before = term(&world);
        let [first, original, _] = [1, 2, 3].map(|id| world.kill(id));
        world.start_on(1, first);
        let mut copy = original.copy();
        for _ in 0..3 {
            run(&mut world, copy);
            assert_eq!(world[2].said("3; if the node has not run since"), 1, "{kind:?}");
            assert!(world[2].said(PASSED) == 0 && !takes_part(&world, before));
            copy = world.kill(2);
        }
        run(&mut world, original);
        assert!(takes_part(&world, before), "{kind:?}: {:?}", world[2].log);
    }
}

#[test]
fn a_copy_does_not_count_the_consent_of_a_node_that_has_stopped_since() {
    for kind in KINDS {
        let mut world = World::running(kind);
        let before = term(&world);
        let [original, third] = [2, 3].map(|id| world.kill(id));
        run(&mut world, original.copy());
        world.kill(1);
        world.pass(1_001);
        world.start_on(3, third);
        world.pass(3_000);
        assert_eq!(world[2].said(PASSED), 0);
        world.kill(2);
        run(&mut world, original);
        assert!(takes_part(&world, before), "{kind:?}: {:?}", world[2].log);
    }
}

#[test]
fn the_original_is_accepted_after_one_node_has_refused_an_older_copy() {
    for kind in KINDS {
        let mut world = World::running(kind);
        let [second, third] = [2, 3].map(|id| world.kill(id));
        let copy = second.copy();
        // Only node 1 learns of this run.
        run(&mut world, second);
        if kind == Raft {
            let client = world.client(world.leader());
            open_and_acquire(7).iter().for_each(|it| client.put(it));
            world.pass(100);
        }
        // With the next start it also learns how much log node 2 has.
        let second = world.kill(2);
        run(&mut world, second);
        let before = term(&world);
        let original = world.kill(2);
        // So the copy has started more often than the original.
        let first = world.kill(1);
        world.start_on(3, third);
        for _ in 0..3 {
            run(&mut world, copy.clone());
            world.kill(2);
        }
        world.start_on(1, first);
        run(&mut world, copy);
        if kind == Raft {
            assert!(world[2].failure().contains("older"), "{:?}", world[2].log);
        } else {
            // The word of one node ends no node of a cluster, but keeps it out.
            assert_eq!((world[2].said("is an older copy"), world[2].said("waits for 1")), (1, 1));
        }
        assert_eq!(world[2].said(PASSED), 0);
        world.kill(2);
        world.kill(1);
        run(&mut world, original);
        assert!(takes_part(&world, before), "{kind:?}: {:?}", world[2].log);
    }
}

#[test]
fn copies_on_all_nodes_pass_their_trials_together() {
    for kind in KINDS {
        let mut world = World::running(kind);
        let before = term(&world);
        for (id, computer) in [1, 2, 3].map(|id| (id, world.kill(id))) {
            world.start_on(id, computer.copy());
        }
        world.pass(5_000);
        assert!(takes_part(&world, before), "{kind:?}: {:?}", world[2].log);
        assert!((1..=3).all(|id| world[id].said(PASSED) == 1));
    }
}
