//! Seats that cancelled moves leave behind, and keys of former nodes.

use super::life::{Interrupted, node, start};
use super::rig::{ANN, BOB, Line, OPERATOR, Rig, WITHIN, Wires, file, group, parse};
use crate::harness::Computer;
use crate::harness::computer::keys;
use quorate::id::Members;
use quorate_host::client::hybrid_cluster::operator::Operator;
use quorate_host::service::rules::Policy;
use std::panic::{AssertUnwindSafe, catch_unwind};

/// Six nodes and one group, in which Ann has a lease. Returns three nodes of that group, none of which is node 1.
fn founded() -> (Rig, [u8; 3]) {
    let mut rig = Rig::with_groups(6, 4, 1);
    assert!(rig.acquires(ANN, 1));
    // The directory takes rules 7.
    rig.world.pass(3_000);
    let ids = rig.directory(1).groups[&group(1)].seats.iter().map(|it| it.number() + 1);
    let ids = Vec::from_iter(ids.filter(|it| *it != 1));
    (rig, [ids[0], ids[1], ids[2]])
}

fn begin_to_remove(rig: &mut Rig, id: u8) {
    let (mut client, mut wires) = (rig.client(OPERATOR, 1), Wires::default());
    let mut line = Interrupted(Line(&mut rig.world, &mut wires));
    let remove = || Operator::new(&mut client, &mut line, WITHIN).remove_node(node(id), &mut drop);
    catch_unwind(AssertUnwindSafe(remove)).unwrap_err();
    rig.world.pass(200);
}

fn cancel(rig: &mut Rig) {
    assert_eq!(rig.operate(1, |it| it.cancel_moves()), Ok(1));
    rig.world.pass(200);
}

#[track_caller]
fn assert_runs(rig: &mut Rig, id: u8) {
    rig.world.pass(3_000);
    assert!(rig.world[id].stopped.is_none(), "node {id}: {}", rig.world[id].failure());
}

/// Its copy of the directory plans the next generation with another seat than the group has taken.
#[test]
fn a_member_that_has_missed_a_cancellation_follows_the_next_move() {
    let (mut rig, [leaver, away, other]) = founded();
    begin_to_remove(&mut rig, leaver);
    let computer = rig.world.crash(away);
    cancel(&mut rig);
    assert_eq!(rig.remove(leaver), Ok(1));
    rig.start(away, computer);
    assert_runs(&mut rig, away);
    rig.world.crash(other);
    assert!(!rig.acquires(BOB, 1));
}

/// One node has two seats then, and the charter lists neither.
#[test]
fn a_founder_restarts_after_two_cancelled_moves() {
    let (mut rig, [leaver, founder, other]) = founded();
    for _ in 0..2 {
        begin_to_remove(&mut rig, leaver);
        cancel(&mut rig);
    }
    rig.restart(founder);
    assert_runs(&mut rig, founder);
    rig.world.crash(other);
    assert!(!rig.acquires(BOB, 1));
}

#[test]
#[ignore = "uses all 32 seats"]
fn a_group_whose_seats_are_used_up_by_cancelled_moves_replaces_a_dead_member() {
    let (mut rig, [leaver, dead, other]) = founded();
    for _ in 3..Members::MOST {
        begin_to_remove(&mut rig, leaver);
        cancel(&mut rig);
    }
    assert_eq!(rig.remove(leaver), Ok(1));
    rig.world.crash(dead);
    assert_eq!(rig.remove(dead), Ok(1));
    rig.world.pass(2_000);
    rig.world.crash(other);
    assert!(!rig.acquires(BOB, 1));
}

/// A machine returns with a new id and its old key. Whether or not it is added, the cluster must stay manageable.
#[test]
fn a_new_node_with_the_key_of_a_removed_one_does_not_lock_the_operator_out() {
    let mut rig = Rig::with_groups(5, 4, 1);
    rig.remove(5).unwrap();
    rig.world.crash(5);
    let [old, new] = [5, 6].map(|id| keys(id).public().to_string());
    let config = parse(&file(6, [1, 2, 3, 4, 6], 4).replace(&new, &old));
    start(&mut rig, (6, config.clone()), Some(1), (Computer::new(5), Policy::Raise));
    let added = rig.operate_with(&config, |it| it.add_node(node(6), &mut drop));
    let removed = rig.remove(6);
    let created = rig.operate(1, |it| it.create(group(2), group(2)));
    assert_eq!(created, Ok(1), "add: {added:?}, remove: {removed:?}");
}
