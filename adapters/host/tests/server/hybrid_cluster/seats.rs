//! Seats that cancelled moves leave behind, and keys of former nodes.

use super::life::{Interrupted, node};
use super::with_groups;
use quorate::id::Members;
use quorate_host::client::hybrid_cluster::operator::Operator;
use quorate_kit::simulated::hybrid_cluster::{WITHIN, group};
use quorate_kit::simulated::{
    ANN, BOB, Line, Listed, OPERATOR, Parts as _, Wires, World, config_listing,
};
use std::panic::{AssertUnwindSafe, catch_unwind};

/// Six nodes and one group, in which Ann has a lease. Returns three nodes of that group, none of which is node 1.
fn founded() -> (World, [u8; 3]) {
    let mut world = with_groups(6, 4, 1);
    assert!(world.acquires(ANN, 1));
    // The directory takes rules 7.
    world.pass(3_000);
    let ids = world.directory(1).groups[&group(1)].seats.iter().map(|it| it.number() + 1);
    let ids = Vec::from_iter(ids.filter(|it| *it != 1));
    (world, [ids[0], ids[1], ids[2]])
}

fn begin_to_remove(world: &mut World, id: u8) {
    let (mut client, mut wires) = (world.signing_client(OPERATOR, 1), Wires::default());
    let mut line = Interrupted(Line(world, &mut wires));
    let remove = || Operator::new(&mut client, &mut line, WITHIN).remove_node(node(id), &mut drop);
    catch_unwind(AssertUnwindSafe(remove)).unwrap_err();
    world.pass(200);
}

fn cancel(world: &mut World) {
    assert_eq!(world.operate(1, |it| it.cancel_moves()), Ok(1));
    world.pass(200);
}

#[track_caller]
fn assert_runs(world: &mut World, id: u8) {
    world.pass(3_000);
    assert!(world[id].stopped.is_none(), "node {id}: {}", world[id].failure());
}

/// Its copy of the directory plans the next generation with another seat than the group has taken.
#[test]
fn a_member_that_has_missed_a_cancellation_follows_the_next_move() {
    let (mut world, [leaver, away, other]) = founded();
    begin_to_remove(&mut world, leaver);
    world.kill(away);
    cancel(&mut world);
    assert_eq!(world.remove_node(leaver), Ok(1));
    world.start(away);
    assert_runs(&mut world, away);
    world.kill(other);
    assert!(!world.acquires(BOB, 1));
}

/// One node has two seats then, and the charter lists neither.
#[test]
fn a_founder_restarts_after_two_cancelled_moves() {
    let (mut world, [leaver, founder, other]) = founded();
    for _ in 0..2 {
        begin_to_remove(&mut world, leaver);
        cancel(&mut world);
    }
    world.restart(founder);
    assert_runs(&mut world, founder);
    world.kill(other);
    assert!(!world.acquires(BOB, 1));
}

#[test]
#[ignore = "uses all 32 seats"]
fn a_group_whose_seats_are_used_up_by_cancelled_moves_replaces_a_dead_member() {
    let (mut world, [leaver, dead, other]) = founded();
    for _ in 3..Members::MOST {
        begin_to_remove(&mut world, leaver);
        cancel(&mut world);
    }
    assert_eq!(world.remove_node(leaver), Ok(1));
    world.kill(dead);
    assert_eq!(world.remove_node(dead), Ok(1));
    world.pass(2_000);
    world.kill(other);
    assert!(!world.acquires(BOB, 1));
}

/// A machine returns with a new id and its old key. Whether or not it is added, the cluster must stay manageable.
#[test]
fn a_new_node_with_the_key_of_a_removed_one_does_not_lock_the_operator_out() {
    let mut world = with_groups(5, 4, 1);
    world.remove_node(5).unwrap();
    world.kill(5);
    let mut members = Listed::all(1..=4);
    members.push(Listed { key: 5, ..Listed::of(6) });
    let config = config_listing(&world.plan, 6, &members);
    world.start_with(6, config.clone());
    let config = config.into_hybrid_cluster();
    let added = world.operate_with(&config, |it| it.add_node(node(6), &mut drop));
    let removed = world.remove_node(6);
    let created = world.operate(1, |it| it.create(group(2), group(2)));
    assert_eq!(created, Ok(1), "add: {added:?}, remove: {removed:?}");
}
