//! With rules 8, a new node counts only once it has shown its key, and that it will believe the members.

use super::{
    Client, State, add, adding, ask, config, founded, ids, listing, remove, start, with_wrong_keys,
};
use quorate::group::OPERATOR;
use quorate::id::NodeId;
use quorate_host::__private::{pending, replacing, using_files};
use quorate_host::client::members::{KnownMembers, MemberChange, Step};
use quorate_host::config::hybrid::Config;
use quorate_kit::simulated::World;
use std::time::Duration;

/// Works on a change for at most 15 s. Returns whether it is complete, and the pending nodes.
fn operate(world: &mut World, change: MemberChange) -> (bool, Vec<u64>) {
    operate_with(world, config(1), change)
}

/// The same with this file.
fn operate_with(world: &mut World, file: Config, mut change: MemberChange) -> (bool, Vec<u64>) {
    let mut known = KnownMembers::new(file);
    let mut is_done = false;
    for _ in 0..60 {
        while let Some((address, number)) = known.question() {
            known.hear::<State>(ask(world, &address, number), Duration::ZERO);
        }
        if is_done {
            break;
        }
        match change.next(&known).unwrap() {
            Step::Done => is_done = true,
            Step::Wait => {}
            Step::Ask(address, number) => {
                change.hear_figures(ask(world, &address, number).as_deref())
            }
            Step::Send(asked) => {
                // The council of a new generation starts a moment after its members name it.
                world.pass(1_000);
                let mut operator = Client::new(world, &known.config().council, OPERATOR, 0);
                operator.begin(world, &asked);
                change.hear(known.generation(), &operator.finish(world)).unwrap();
            }
        }
        world.pass(250);
    }
    world.pass(1_500);
    (is_done, pending(&known).into_iter().map(NodeId::number).collect())
}

#[test]
fn pending_nodes_outlast_a_restart_and_are_admitted_in_any_order() {
    let mut world = founded();
    assert_eq!(operate(&mut world, adding(5)), (true, vec![5]));
    assert_eq!(operate(&mut world, adding(6)), (true, vec![5, 6]));
    world.restart_each(1..=4);
    start(&mut world, 6);
    world.pass(5_000);
    start(&mut world, 5);
    world.pass(10_000);
    assert_eq!(ids(&mut world)[4..], [(6, 4), (5, 5)]);
    start(&mut world, 7);
    assert_eq!(operate(&mut world, adding(7)), (true, vec![]));
    remove(&mut world, 6).unwrap();
    assert_eq!(add(&mut world, 1), 1);
}

#[test]
fn a_successor_that_would_not_believe_the_members_stays_pending() {
    let mut world = founded();
    world.kill(4);
    let successor = |id| replacing(adding(id), Some(NodeId::new(4)));
    assert_eq!(operate(&mut world, successor(5)), (false, vec![5]));
    world.start_with(5, listing(5, &with_wrong_keys(5, 1..=4)));
    world.pass(5_000);
    assert_eq!((ids(&mut world).last(), add(&mut world, 1)), (Some(&(4, 3)), 1));
    start(&mut world, 6);
    assert_eq!(operate(&mut world, successor(6)), (true, vec![]));
    assert_eq!((ids(&mut world).last(), add(&mut world, 1)), (Some(&(6, 4)), 2));
}

#[test]
fn a_removal_waits_for_a_pending_node_that_has_just_been_started() {
    let mut world = founded();
    assert_eq!(operate(&mut world, adding(5)), (true, vec![5]));
    start(&mut world, 5);
    assert_eq!(operate(&mut world, MemberChange::remove(NodeId::new(2))), (true, vec![]));
    assert_eq!(ids(&mut world), [(1, 0), (3, 2), (4, 3), (5, 4)]);
}

#[test]
fn a_successor_in_all_files_does_not_count_before_it_reaches_a_member() {
    let mut world = founded();
    for id in 1..=3 {
        world.kill(id);
        world.start_with(id, listing(id, &with_wrong_keys(5, 0..=0)));
        world.pass(3_000);
    }
    world.kill(4);
    world.cut(5, 1..=4);
    start(&mut world, 5);
    let successor = || using_files(replacing(adding(5), Some(NodeId::new(4))));
    assert_eq!(operate_with(&mut world, config(5), successor()), (false, vec![]));
    assert_eq!(ids(&mut world).last(), Some(&(4, 3)));
    world.cuts.clear();
    assert_eq!(operate_with(&mut world, config(5), successor()), (true, vec![]));
}
