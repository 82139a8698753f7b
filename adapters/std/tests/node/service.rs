//! What a service needs beside commands, on each kind of node: backups, readiness, progress and keys.

use crate::clients::{group_of, hands_over, is_watched, refusal, state, until};
use crate::database::COUNT;
use quorate_kit::shop::Command::{self, Deliver, Sell, Visit};
use quorate_kit::shop::{Shop, Store, Summary};
use quorate_kit::sockets::{Nodes, State, clerk, operator, with_clerk};
use quorate_kit::{Kind, Plan, keys};
use quorate_std::{
    Application, Change, GroupId, GroupSetup, Guarantee, OnDisk, Recovery, ServerConfig, recover,
    restore,
};
use std::fs;
use std::time::Duration;

const ONE: GroupId = GroupId::new(1);
const TWO: GroupId = GroupId::new(2);
const ELECTION_TIMEOUT: Duration = Duration::from_millis(300);

fn two(kind: Kind) -> Plan {
    Plan::of(kind).founders(2).with(|group| group.election_timeout(ELECTION_TIMEOUT))
}

/// Two nodes take a command twice, a backup, and the command again. One of them recovers, and a new one restores the backup.
fn begins_anew<A: Application<Command = Command, Query = Option<String>, Answer = Summary>>(
    mut nodes: Nodes,
    recovery: fn(ServerConfig) -> Recovery,
    command: &Command,
) {
    let is_cluster = nodes.plan.kind.has_many();
    let backup = nodes.path("backup");
    let former = nodes.config(1);
    let new = nodes.setup().node(1, nodes.path("new")).build().unwrap();
    let after = |count| match command {
        Visit(_) => Summary { visits: count, ..Summary::default() },
        _ => Summary { stock: count, ..Summary::default() },
    };
    let read =
        |nodes: &Nodes| group_of::<A>(nodes, 1).read(None, Guarantee::Linearizable).unwrap().answer;
    nodes.start_all([1, 2]);
    let group = group_of::<A>(&nodes, 1);
    if is_cluster {
        assert_eq!([group.create_groups(ONE, TWO), group.create_groups(ONE, TWO)], [Ok(2), Ok(0)]);
        group.beside(TWO).unwrap().propose(command.clone()).unwrap();
        group.beside(TWO).unwrap().read(None, Guarantee::Linearizable).unwrap();
    } else {
        assert!(refusal(group.create_groups(ONE, TWO)).contains("many_groups"));
    }
    for id in [1, 2] {
        group_of::<A>(&nodes, id).propose_once(b"order 7", command.clone()).unwrap();
    }
    is_watched(nodes.on_threads(1), &group, command.clone());
    group.backup(&backup).unwrap();
    group.propose(command.clone()).unwrap();
    assert_eq!(read(&nodes), after(3));
    let committed = group_of::<A>(&nodes, 2).applied().next().unwrap().unwrap();
    group.applied().find(|it| *it.as_ref().unwrap() >= committed);
    nodes.stop(1);
    assert!(nodes.on_threads(2).ready().is_err());
    assert!(refusal(recover(recovery(former.clone()))).contains("still runs"));
    assert!(refusal(restore(recovery(new.clone()), &backup)).contains("still runs"));
    nodes.stop(2);

    assert!(refusal(restore(recovery(former.clone()), &backup)).contains("use an empty folder"));
    assert!(refusal(recover(recovery(new.clone()))).contains("holds no data"));
    // As after a crash before the first sync of a database: only the log has the commands.
    for it in fs::read_dir(nodes.folder(1).join("database")).into_iter().flatten() {
        let path = it.unwrap().path();
        fs::remove_file(if is_cluster { path.join(Store::FILE) } else { path }).unwrap();
    }
    assert!(recover(recovery(former.clone())).unwrap().former.unwrap().exists());
    assert!(refusal(recover(recovery(former.clone()))).contains("recovered before"));
    if is_cluster {
        fs::remove_file(backup.join("group-2.backup")).unwrap();
        assert!(refusal(restore(recovery(new.clone()), &backup)).contains("group 2"));
    }
    let empty = restore(recovery(new.clone()).accept_missing(), &backup).unwrap().empty;
    assert_eq!(empty, Vec::from_iter(is_cluster.then_some(TWO)));
    for (config, count) in [(former, 3), (new, 2)] {
        nodes.start_with(1, config).unwrap();
        assert_eq!(read(&nodes), after(count));
        let group = group_of::<A>(&nodes, 1);
        group.beside(TWO).unwrap_or(group).propose(command.clone()).unwrap();
        nodes.stop(1);
    }
}

#[test]
fn a_raft_group_begins_anew() {
    begins_anew::<Shop>(Nodes::new(two(Kind::Raft)), Recovery::application::<Shop>, &Deliver(1));
}

#[test]
fn a_cluster_begins_anew() {
    begins_anew::<Shop>(Nodes::new(two(Kind::Cluster)), Recovery::application::<Shop>, &Visit(1));
}

#[test]
fn a_database_begins_anew() {
    let nodes = Nodes::new(two(Kind::Raft)).holding(State::Store(None));
    begins_anew::<OnDisk<Store>>(nodes, |it| Recovery::database(it, Store::open), &COUNT);
}

#[test]
fn a_cluster_of_databases_begins_anew() {
    let nodes = Nodes::new(two(Kind::Cluster)).holding(State::Store(None));
    let recovery = |config| Recovery::databases(config, |_, folder| Store::open(folder));
    begins_anew::<OnDisk<Store>>(nodes, recovery, &COUNT);
}

/// The group of these nodes, in which member N has the keys of the number `base + N`.
fn with_other_keys(nodes: &Nodes, base: u8) -> GroupSetup {
    let add = |group: GroupSetup, id: u8| {
        let council = nodes.council_address(id);
        group.signing_member(id.into(), nodes.address(id), council, keys(base + id).public())
    };
    let without_members = nodes.plan.clone().founders(0);
    (1..=4).fold(without_members.group(&|_| String::new(), &|_| String::new()), add)
}

fn begins_anew_among_liars(kind: Kind) {
    let plan = Plan::of(kind).with(|group| {
        with_clerk(group).election_timeout(ELECTION_TIMEOUT).request_timeout(Duration::from_secs(4))
    });
    let mut lost = Nodes::new(plan.clone()).started();
    let backup = lost.path("backup");
    let group = group_of::<Shop>(&lost, 1).signed_by(clerk()).unwrap();
    if kind.has_many() {
        assert!(refusal(group.create_groups(ONE, ONE)).contains("only its operator"));
        assert_eq!(group.signed_by(operator()).unwrap().create_groups(ONE, ONE), Ok(1));
    }
    assert!(refusal(group.propose_once(b"1", Deliver(9))).contains("put an id"));
    group.propose(Deliver(9)).unwrap();
    assert_eq!([(); 2].map(|()| group.propose_once(b"2", Sell(1))), [Ok(8), Ok(8)]);
    is_watched(lost.on_threads(1), &group, Sell(1));
    assert!(refusal(group_of::<Shop>(&lost, 1).backup(&backup)).contains("call `signed_by`"));
    group.backup(&backup).unwrap();
    lost.stop_all();

    let mut new = Nodes::new(plan.clone());
    let setup = with_other_keys(&new, 20);
    let configs = [1, 2, 3, 4].map(|id| new.node(&setup, id).keys(keys(20 + id)).build().unwrap());
    let founder = |config: &ServerConfig| Recovery::application::<Shop>(config.clone());
    let first = || founder(&configs[0]);
    assert!(refusal(recover(first())).contains("restore a backup"));
    assert!(refusal(restore(first(), &backup)).contains("call `trusting`"));
    restore(first().trusting(&with_other_keys(&Nodes::new(plan), 30)), &backup).unwrap_err();
    let mut position = None;
    for config in &configs {
        let founder = founder(config).trusting(&lost.setup()).at(position);
        position = restore(founder, &backup).unwrap().position;
    }
    assert!(refusal(restore(first().trusting(&lost.setup()), &backup)).contains("exists"));
    for (id, config) in (1..).zip(configs) {
        new.start_with(id, config).unwrap();
    }
    assert_eq!(state(&group_of(&new, 1)), (7, 0));
}

#[test]
fn a_hybrid_group_begins_anew() {
    begins_anew_among_liars(Kind::Hybrid);
}

#[test]
fn a_hybrid_cluster_begins_anew() {
    begins_anew_among_liars(Kind::HybridCluster);
}

#[test]
fn leadership_that_is_won_again_has_a_higher_term() {
    let nodes = Nodes::new(two(Kind::Raft)).started();
    let group = group_of(&nodes, 1);
    let mut terms = group.changes().filter_map(|it| match it.unwrap() {
        Change::Term { term, .. } => Some(term),
        _ => None,
    });
    hands_over(&group, 1);
    let first = terms.next();
    hands_over(&group, 2);
    hands_over(&group, 1);
    assert!(terms.next() > first);
}

#[test]
fn a_node_without_the_group_follows_one_that_has_it() {
    let nodes = Nodes::new(two(Kind::Cluster).with(|group| group.replication_factor(1))).started();
    let group = |id| group_of::<Shop>(&nodes, id);
    group(1).create_groups(ONE, ONE).unwrap();
    until("one member", || group(1).members().is_ok_and(|it| it.len() == 1));
    for id in [1, 2] {
        is_watched(nodes.on_threads(id), &group(id), Sell(1));
    }
}
