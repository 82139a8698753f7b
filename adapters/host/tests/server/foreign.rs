//! A node of another cluster at the address of one that is down.

use quorate::id::NodeId;
use quorate_host::group::cluster::known::{Answer, Refusal};
use quorate_host::group::cluster::wire::NODES;
use quorate_host::wire::frame::Kind as Frame;
use quorate_kit::Kind;
use quorate_kit::Kind::Cluster;
use quorate_kit::simulated::{Computer, Elsewhere, World};

const KIND: Kind = Cluster;

/// A cluster with one group.
fn ours() -> World {
    let mut world = World::running(KIND);
    world.create(1, 1);
    world
}

/// The disk of node 3 of another cluster, in which these nodes were replaced.
fn stranger(replaced: &[u8]) -> Computer {
    let mut other = World::new(KIND);
    (1..=3).for_each(|id| other.start_on(id, Computer::new(20 + id)));
    other.pass(3_000);
    for id in replaced {
        other.kill(*id);
        other.replace_lost(*id, 30 + id);
    }
    other.kill(3)
}

#[test]
fn a_foreign_node_ends_no_node_and_stops_no_group() {
    for replaced in [&[][..], &[1, 2]] {
        let mut world = ours();
        // No clock is behind the log of the stranger.
        world.pass(30_000);
        let own = world.kill(3);
        world.start_on(3, stranger(replaced));
        world.pass(5_000);
        assert!(
            [1, 2].iter().all(|id| world[*id].stopped.is_none()
                && world[*id].said("belongs to another cluster") == 1),
            "{:?}",
            world[1].log
        );
        world.restart(1);
        world.pass(3_000);
        assert!(world.acquire_in(1, 7).is_some());

        world.start_on(3, own);
        world.kill(2);
        world.pass(3_000);
        assert!(world.acquire_in(1, 8).is_some(), "the true node is still accepted");
    }
}

#[test]
fn a_new_node_that_a_foreign_one_has_met_first_still_founds_its_own_cluster() {
    let mut old = ours();
    old.start_on(3, Computer::new(23));
    old.pass(1_000);
    let mut new = World::new(KIND);
    new.start_on(3, old.kill(3));
    [1, 2].into_iter().for_each(|id| new.start_on(id, Computer::new(20 + id)));
    new.pass(3_000);
    new.create(1, 1);
    new.kill(1);
    new.pass(3_000);
    assert!(new.acquire_in(1, 7).is_some());
}

#[test]
fn an_empty_node_takes_no_slot_on_the_word_of_one_node() {
    let mut world = World::of(KIND, [1], Elsewhere::Answers);
    world.settle();
    let word = Answer::Refused(Refusal::OtherSlot(vec![NodeId::new(1)]));
    for (port, moves) in [(7_002, false), (7_003, true)] {
        world.answer(port).send(Frame::Hello, NODES, &word);
        world.settle();
        assert_eq!(world[1].stopped.is_some(), moves);
    }
}

#[test]
fn a_node_that_one_other_calls_an_older_copy_waits_until_all_have_accepted_it() {
    let mut world = ours();
    let third = world.kill(3);
    world.elsewhere = Elsewhere::Answers;
    world.cut(2, [3]);
    world.pass(300);
    world.answer(7_003).send(Frame::Hello, NODES, &Answer::Refused(Refusal::Outdated));
    world.elsewhere = Elsewhere::Refuses;
    for _ in 0..2 {
        world.serve(3_000);
        assert_eq!(world[1].said("another node has called /memory/data an older copy"), 1);
        assert_eq!((world.acquire_in(1, 7), &world[1].stopped), (None, &None));
        world.restart(1);
    }
    world.cuts.clear();
    world.start_on(3, third);
    world.serve(5_000);
    assert_eq!(world[1].said("now has all that the other nodes had"), 1);
    world.kill(3);
    world.restart(1);
    world.pass(3_000);
    assert!(world.acquire_in(1, 7).is_some(), "the doubt has ended");
}
