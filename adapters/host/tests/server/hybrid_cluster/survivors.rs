//! A lost group keeps what its survivors sign.

use super::annex::{backup, fails_with, fetch, nodes_with};
use super::life::node;
use super::with_groups;
use quorate_host::__private::among_liars::{Restored, Source, restore};
use quorate_host::client::backup::Download;
use quorate_host::client::session::Failure;
use quorate_host::storage::backup::Backup;
use quorate_kit::simulated::hybrid_cluster::group;
use quorate_kit::simulated::programs::both;
use quorate_kit::simulated::{ANN, BOB, World};

/// Ann takes the lease after the last backup, if there is one. Then two of four nodes are lost. `alter` changes the logs of the others.
fn recover(has_backup: bool, alter: fn(&mut [Backup; 2])) -> (World, Result<Restored, Failure>) {
    let mut world = with_groups(7, 4, 1);
    let nodes = nodes_with(&world, 1);
    if has_backup {
        backup(&mut world, nodes[0], 1);
    }
    assert!(world.acquires(ANN, 1));
    world.pass(1_000);
    world.kill_each([nodes[2], nodes[3]]);
    let state = fetch(&mut world, nodes[0], 1, Download::certified()).filter(|_| has_backup);
    let mut logs =
        [0, 1].map(|at| fetch(&mut world, nodes[at], 1, Download::signed_log()).unwrap());
    alter(&mut logs);
    let mut log_at = |address: &str| {
        let at = nodes.iter().position(|id| address.ends_with(&format!(":700{id}")))?;
        logs.get(at).cloned()
    };
    let stopped = [nodes[2], nodes[3]].map(node);
    let done = world.operate(1, |it| {
        let source = Source::Survivors(&mut |_| state.clone());
        restore(it, (group(1), &stopped), (source, &mut log_at), both)
    });
    (world, done)
}

#[test]
fn a_lease_that_two_survivors_sign_is_kept() {
    let (mut world, done) = recover(true, |_| ());
    assert!(done.unwrap().dropped.is_empty());
    assert!(!world.acquires(BOB, 1));
}

#[test]
fn a_log_that_one_survivor_signs_twice_is_dropped_and_named() {
    let (mut world, done) = recover(true, |logs| logs[1] = logs[0].clone());
    assert_eq!(done.unwrap().dropped.len(), 1);
    assert!(world.acquires(BOB, 1));
    let (_, done) = recover(false, |logs| logs[1] = logs[0].clone());
    fails_with(done, "quorate group restore 1");
}

#[test]
fn a_group_that_has_certified_no_state_yet_is_recovered_from_its_logs() {
    let mut world = with_groups(7, 4, 1);
    world.pass(3_000);
    let nodes = nodes_with(&world, 1);
    world.kill_each([nodes[2], nodes[3]]);
    assert!(fetch(&mut world, nodes[0], 1, Download::certified()).is_none());
    let mut logs = [0, 1].map(|at| fetch(&mut world, nodes[at], 1, Download::signed_log()));
    let mut log_at = |address: &str| {
        let at = nodes.iter().position(|id| address.ends_with(&format!(":700{id}")))?;
        logs.get_mut(at)?.take()
    };
    let stopped = [nodes[2], nodes[3]].map(node);
    let done = world.operate(1, |it| {
        restore(it, (group(1), &stopped), (Source::Survivors(&mut |_| None), &mut log_at), both)
    });
    assert!(done.unwrap().state.is_some());
    assert!(world.acquires(ANN, 1) && !world.acquires(BOB, 1));
}
