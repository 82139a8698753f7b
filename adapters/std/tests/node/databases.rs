//! A cluster with a database for each group.

use crate::clients::{connect, until};
use crate::database::{COUNT, SLOW, Stored, locate, stock};
use crate::groups::{create, direct, remove};
use quorate_host::clock::Clock;
use quorate_host::service::lease::table;
use quorate_host::start::anew::restore_databases;
use quorate_kit::shop::{Call, Command, Hook, Store};
use quorate_kit::sockets::{Nodes, State};
use quorate_kit::{Kind, PATIENCE, Plan};
use quorate_std::{Builder, GroupId, Node, OnDisk, Role, ask};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, RwLock};
use std::thread;
use std::time::Duration;

fn cluster(founders: u8, hook: Option<Hook>) -> Nodes {
    let plan = Plan::of(Kind::Cluster)
        .founders(founders)
        .with(|group| group.replication_factor(3).election_timeout(Duration::from_millis(600)));
    Nodes::new(plan).holding(State::Store(hook))
}

fn group(nodes: &Nodes, number: u64) -> Stored {
    let first = connect::<OnDisk<Store>>(nodes, Role::Lease);
    first.beside(GroupId::new(number)).unwrap().within(PATIENCE)
}

/// Waits until a node has the databases of so many groups.
#[track_caller]
fn await_databases(nodes: &Nodes, id: u8, count: usize) {
    let folder = nodes.folder(id).join("database");
    until("the databases", || folder.read_dir().unwrap().count() == count);
}

#[test]
fn a_slow_group_delays_no_other() {
    let gate = Arc::new(RwLock::new(()));
    let has_begun = Arc::new(AtomicBool::new(false));
    let hook: Hook = Arc::new({
        let gate = Arc::clone(&gate);
        let has_begun = Arc::clone(&has_begun);
        move |call| {
            if matches!(call, Call::Apply(Command::Return(why)) if why == SLOW) {
                has_begun.store(true, Relaxed);
                drop(gate.read());
            }
            Ok(())
        }
    });
    let nodes = cluster(3, Some(hook)).started();
    direct(&nodes, create(1, 2));
    let [slow, fast] = [1, 2].map(|it| group(&nodes, it));
    assert_eq!([&slow, &fast].map(|it| it.propose(COUNT).unwrap()), [1, 1]);
    thread::scope(|scope| {
        let closed = gate.write().unwrap();
        let waiting = scope.spawn(|| slow.propose(Command::Return(SLOW.to_owned())).unwrap());
        until("the slow command", || has_begun.load(Relaxed));
        (2..=20).for_each(|count| assert_eq!(fast.propose(COUNT), Ok(count)));
        assert_eq!(stock(&fast), 20);
        assert!(!waiting.is_finished(), "the other group has waited");
        drop(closed);
        assert_eq!(waiting.join().unwrap(), 2);
    });
}

#[test]
fn the_database_of_a_group_that_is_removed_goes() {
    let mut nodes = cluster(1, None).started();
    direct(&nodes, create(1, 3));
    (1..=3).for_each(|it| assert_eq!(group(&nodes, it).propose(COUNT), Ok(1)));
    direct(&nodes, remove(2));
    await_databases(&nodes, 1, 2);
    nodes.stop(1);

    let refusal = Node::run(Builder::database(nodes.config(1), Store::open));
    assert!(refusal.unwrap_err().to_string().contains("Builder::databases"));
    let refusal = Node::run(Builder::cluster(nodes.cluster_config(1), table));
    assert!(refusal.unwrap_err().to_string().contains("a node with a database"));

    nodes.start(1);
    assert_eq!([1, 3].map(|it| group(&nodes, it).propose(COUNT).unwrap()), [2, 2]);
}

#[test]
fn backups_begin_a_new_cluster_that_others_join() {
    let mut lost = cluster(1, None).started();
    direct(&lost, create(1, 2));
    let backup = |number: u64| {
        for _ in 0..number {
            group(&lost, number).propose(COUNT).unwrap();
        }
        let group = GroupId::new(number);
        let mut bytes = Vec::new();
        ask::Asker::default().export(&lost.address(1), group, PATIENCE, &mut bytes).unwrap();
        (group, std::io::Cursor::new(bytes))
    };
    let backups = BTreeMap::from([backup(1), backup(2)]);
    lost.stop(1);

    let mut new = cluster(1, None);
    restore_databases(&new.cluster_config(1), backups, Store::open, Clock::default().now())
        .unwrap();
    new.start(1);
    direct(&new, create(3, 3));
    let counts = [1, 2, 3].map(|it| group(&new, it).propose(COUNT).unwrap());
    let next = [1, 2, 3].map(|it| locate(&group(&new, it)));
    assert!(counts == [2, 3, 1] && next.iter().all(|it| *it > 1 << 40), "{counts:?} at {next:?}");

    new.plan = Plan::of(Kind::Cluster).founders(1);
    new.join(2, 1);
    for (number, (count, index)) in (1..).zip(counts.into_iter().zip(next)) {
        until("node 2 to get the group", || {
            let status = ask::status(&new.address(2), GroupId::new(number), PATIENCE);
            status.is_ok_and(|it| it.applied >= index)
        });
        assert_eq!(stock(&group(&new, number)), count);
    }
    await_databases(&new, 2, 3);
}
