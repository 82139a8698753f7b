//! A node of another cluster at the address of one that is down.

use crate::harness::{Computer, Elsewhere, Of, World};
use quorate::id::NodeId;
use quorate_host::group::cluster::known::{Answer, Refusal};
use quorate_host::group::cluster::wire::NODES;
use quorate_host::wire::frame::Kind;

const KIND: Of = Of::Cluster(3);

/// A cluster with one group.
fn ours() -> World {
    let mut world = World::running(KIND);
    world.create(1, 1);
    world
}

/// The disk of node 3 of another cluster, in which these nodes were replaced.
fn stranger(replaced: &[u8]) -> Computer {
    let mut other = World::new(Elsewhere::Refuses);
    (1..=3).for_each(|id| other.start(KIND, id, Computer::new(20 + id)));
    other.pass(3_000);
    for id in replaced {
        other.crash(*id);
        other.replace_lost(KIND, *id, 30 + id);
    }
    other.crash(3)
}

#[test]
fn a_foreign_node_ends_no_node_and_stops_no_group() {
    for replaced in [&[][..], &[1, 2]] {
        let mut world = ours();
        // No clock is behind the log of the stranger.
        world.pass(30_000);
        let own = world.crash(3);
        world.start(KIND, 3, stranger(replaced));
        world.pass(5_000);
        assert!(
            [1, 2].iter().all(|id| world[*id].stopped.is_none()
                && world[*id].said("belongs to another cluster") == 1),
            "{:?}",
            world[1].log
        );
        world.restart(KIND, 1);
        world.pass(3_000);
        assert!(world.acquire_in(1, 7).is_some());

        world.start(KIND, 3, own);
        world.crash(2);
        world.pass(3_000);
        assert!(world.acquire_in(1, 8).is_some(), "the true node is still accepted");
    }
}

#[test]
fn a_new_node_that_a_foreign_one_has_met_first_still_founds_its_own_cluster() {
    let mut old = ours();
    old.start(KIND, 3, Computer::new(23));
    old.pass(1_000);
    let mut new = World::new(Elsewhere::Refuses);
    new.start(KIND, 3, old.crash(3));
    [1, 2].into_iter().for_each(|id| new.start(KIND, id, Computer::new(20 + id)));
    new.pass(3_000);
    new.create(1, 1);
    new.crash(1);
    new.pass(3_000);
    assert!(new.acquire_in(1, 7).is_some());
}

#[test]
fn an_empty_node_takes_no_slot_on_the_word_of_one_node() {
    let mut world = World::of(KIND, [1], Elsewhere::Answers);
    world.settle();
    let word = Answer::Refused(Refusal::OtherSlot(vec![NodeId::new(1)]));
    for (port, moves) in [(7_002, false), (7_003, true)] {
        world.answer(port).send(Kind::Hello, NODES, &word);
        world.settle();
        assert_eq!(world[1].stopped.is_some(), moves);
    }
}

#[test]
fn a_node_that_one_other_calls_an_older_copy_waits_until_all_have_accepted_it() {
    let mut world = ours();
    let third = world.crash(3);
    world.elsewhere = Elsewhere::Answers;
    world.cut(2, [3]);
    world.pass(300);
    world.answer(7_003).send(Kind::Hello, NODES, &Answer::Refused(Refusal::Outdated));
    world.elsewhere = Elsewhere::Refuses;
    for _ in 0..2 {
        world.serve(KIND, 3_000);
        assert_eq!(world[1].said("another node has called /memory/data an older copy"), 1);
        assert_eq!((world.acquire_in(1, 7), &world[1].stopped), (None, &None));
        world.restart(KIND, 1);
    }
    world.cuts.clear();
    world.start(KIND, 3, third);
    world.serve(KIND, 5_000);
    assert_eq!(world[1].said("now has all that the other nodes had"), 1);
    world.crash(3);
    world.restart(KIND, 1);
    world.pass(3_000);
    assert!(world.acquire_in(1, 7).is_some(), "the doubt has ended");
}
