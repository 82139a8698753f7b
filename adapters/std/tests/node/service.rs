//! What a service needs beside commands, on each kind of node: backups, readiness, progress and keys.

use crate::database::{Count, LONG, stop};
use crate::handle::shop::{
    Command::{Deliver, Sell, Visit},
    Shop,
};
use crate::handle::{CLERK, OPERATOR, address, hands_over, keys, refusal, state, tea, until};
use quorate_std::application::Hosted;
use quorate_std::{
    Application, Builder, Change, Group, GroupId, GroupSetup, Guarantee, Node, OnDisk, Recovery,
    ServerConfig, recover, restore,
};
use std::fmt::Debug;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

const ONE: GroupId = GroupId::new(1);
const TWO: GroupId = GroupId::new(2);

fn setup(is_cluster: bool) -> GroupSetup {
    let setup = GroupSetup::new().election_timeout(Duration::from_millis(300));
    if is_cluster { setup.many_groups() } else { setup }
}

fn handle<A: Application>(node: &Node) -> Group<A> {
    node.group().unwrap().within(LONG)
}

fn shop(config: ServerConfig) -> Builder<Hosted<Shop>> {
    Builder::application(config)
}

pub(crate) fn is_watched<A: Application>(node: &Node, group: &Group<A>, command: A::Command) {
    until(|| node.ready().is_ok());
    assert!(!node.metrics().unwrap().figures.is_empty());
    let mut applied = group.applied();
    let before = applied.next().unwrap().unwrap();
    group.propose(command).unwrap();
    assert!(applied.next().unwrap().unwrap() > before);
}

/// Two nodes take a command twice, a backup, and the command again. One of them recovers, and a new one restores the backup.
fn begins_anew<A: Application<Answer: PartialEq + Debug, Query: Clone>>(
    is_cluster: bool,
    builder: fn(ServerConfig) -> Builder<Hosted<A>>,
    recovery: fn(ServerConfig) -> Recovery,
    (command, query): (&A::Command, &A::Query),
    [saved, last]: [A::Answer; 2],
) {
    let folder = tempfile::tempdir().unwrap();
    let (backup, setup) =
        (folder.path().join("backup"), setup(is_cluster).member(1, address()).member(2, address()));
    let config = |id, name| setup.node(id, folder.path().join(name)).build().unwrap();
    let start = |id, name| Node::run(builder(config(id, name))).unwrap();
    let read = |node: &Node| {
        handle::<A>(node).read(query.clone(), Guarantee::Linearizable).unwrap().answer
    };
    let [first, second] = [start(1, "1"), start(2, "2")];
    let group = handle::<A>(&first);
    if is_cluster {
        assert_eq!([group.create_groups(ONE, TWO), group.create_groups(ONE, TWO)], [Ok(2), Ok(0)]);
        group.beside(TWO).unwrap().propose(command.clone()).unwrap();
        group.beside(TWO).unwrap().read(query.clone(), Guarantee::Linearizable).unwrap();
    } else {
        assert!(refusal(group.create_groups(ONE, TWO)).contains("many_groups"));
    }
    for node in [&first, &second] {
        handle::<A>(node).propose_once(b"order 7", command.clone()).unwrap();
    }
    is_watched(&first, &group, command.clone());
    group.backup(&backup).unwrap();
    group.propose(command.clone()).unwrap();
    assert_eq!(read(&first), last);
    let committed = handle::<A>(&second).applied().next().unwrap().unwrap();
    group.applied().find(|it| *it.as_ref().unwrap() >= committed);
    stop(first);
    assert!(second.ready().is_err());
    assert!(refusal(recover(recovery(config(1, "1")))).contains("still runs"));
    assert!(refusal(restore(recovery(config(1, "new")), &backup)).contains("still runs"));
    stop(second);

    assert!(refusal(restore(recovery(config(1, "1")), &backup)).contains("use an empty folder"));
    assert!(refusal(recover(recovery(config(1, "new")))).contains("holds no data"));
    // As after a crash before the first sync of a database: only the log has the commands.
    for it in std::fs::read_dir(folder.path().join("1/database")).into_iter().flatten() {
        let path = it.unwrap().path();
        std::fs::remove_file(if is_cluster { path.join("count") } else { path }).unwrap();
    }
    assert!(recover(recovery(config(1, "1"))).unwrap().former.unwrap().exists());
    assert!(refusal(recover(recovery(config(1, "1")))).contains("recovered before"));
    if is_cluster {
        std::fs::remove_file(backup.join("group-2.backup")).unwrap();
        assert!(refusal(restore(recovery(config(1, "new")), &backup)).contains("group 2"));
    }
    let empty = restore(recovery(config(1, "new")).accept_missing(), &backup).unwrap().empty;
    assert_eq!(empty, Vec::from_iter(is_cluster.then_some(TWO)));
    for (name, state) in [("1", last), ("new", saved)] {
        let node = start(1, name);
        assert_eq!(read(&node), state);
        let group = handle::<A>(&node);
        group.beside(TWO).unwrap_or(group).propose(command.clone()).unwrap();
        stop(node);
    }
}

#[test]
fn a_raft_group_begins_anew() {
    begins_anew(
        false,
        shop,
        Recovery::application::<Shop>,
        (&Deliver(tea(), 1), &tea()),
        [(2, 0), (3, 0)],
    );
}

#[test]
fn a_cluster_begins_anew() {
    begins_anew(true, shop, Recovery::application::<Shop>, (&Visit, &tea()), [(0, 2), (0, 3)]);
}

fn open(folder: &Path) -> Result<Count, quorate_std::database::Error> {
    Count::open(folder, Arc::default())
}

#[test]
fn a_database_begins_anew() {
    begins_anew::<OnDisk<Count>>(
        false,
        |it| Builder::database(it, open),
        |it| Recovery::database(it, open),
        (&0, &0),
        [2, 3],
    );
}

#[test]
fn a_cluster_of_databases_begins_anew() {
    begins_anew::<OnDisk<Count>>(
        true,
        |it| Builder::databases(it, |_, it| open(it)),
        |it| Recovery::databases(it, |_, it| open(it)),
        (&0, &0),
        [2, 3],
    );
}

fn begins_anew_among_liars(is_cluster: bool) {
    let folder = tempfile::tempdir().unwrap();
    let backup = folder.path().join("backup");
    let [lost, new, other] = [10, 20, 30].map(|base| {
        let it =
            setup(is_cluster).client(CLERK, keys(CLERK).public()).operator(keys(OPERATOR).public());
        let it = it.request_timeout(Duration::from_secs(4));
        (
            (1..=4).fold(it, |it, id| {
                it.signing_member(id, address(), address(), keys(base + id).public())
            }),
            base,
        )
    });
    let config = |(setup, base): &(GroupSetup, u64), id: u64| {
        setup
            .node(id, folder.path().join((base + id).to_string()))
            .keys(keys(base + id))
            .build()
            .unwrap()
    };
    let start = |site| [1, 2, 3, 4].map(|id| Node::run(shop(config(site, id))).unwrap());
    let nodes = start(&lost);
    let group = handle::<Shop>(&nodes[0]).signed_by(keys(CLERK)).unwrap();
    if is_cluster {
        assert!(refusal(group.create_groups(ONE, ONE)).contains("only its operator"));
        assert_eq!(group.signed_by(keys(OPERATOR)).unwrap().create_groups(ONE, ONE), Ok(1));
    }
    assert!(refusal(group.propose_once(b"1", Deliver(tea(), 9))).contains("put an id"));
    group.propose(Deliver(tea(), 9)).unwrap();
    assert_eq!([(); 2].map(|()| group.propose_once(b"2", Sell(tea()))), [Ok(true), Ok(true)]);
    is_watched(&nodes[0], &group, Sell(tea()));
    assert!(refusal(handle::<Shop>(&nodes[0]).backup(&backup)).contains("call `signed_by`"));
    group.backup(&backup).unwrap();
    nodes.into_iter().for_each(stop);

    let founder = |id| Recovery::application::<Shop>(config(&new, id));
    assert!(refusal(recover(founder(1))).contains("restore a backup"));
    assert!(refusal(restore(founder(1), &backup)).contains("call `trusting`"));
    restore(founder(1).trusting(&other.0), &backup).unwrap_err();
    let mut position = None;
    for id in 1..=4 {
        position = restore(founder(id).trusting(&lost.0).at(position), &backup).unwrap().position;
    }
    assert!(refusal(restore(founder(1).trusting(&lost.0), &backup)).contains("exists"));
    let nodes = start(&new);
    assert_eq!(state(&handle(&nodes[0])), (7, 0));
    nodes.into_iter().for_each(stop);
}

#[test]
fn a_hybrid_group_begins_anew() {
    begins_anew_among_liars(false);
}

#[test]
fn a_hybrid_cluster_begins_anew() {
    begins_anew_among_liars(true);
}

#[test]
fn leadership_that_is_won_again_has_a_higher_term() {
    let (folder, setup) =
        (tempfile::tempdir().unwrap(), setup(false).member(1, address()).member(2, address()));
    let config = |id: u64| setup.node(id, folder.path().join(id.to_string())).build().unwrap();
    let nodes = [1, 2].map(|id| Node::run(shop(config(id))).unwrap());
    let group = handle(&nodes[0]);
    let mut terms = group.changes().filter_map(|it| match it.unwrap() {
        Change::Term { term, .. } => Some(term),
        _ => None,
    });
    hands_over(&group, 1);
    let first = terms.next();
    hands_over(&group, 2);
    hands_over(&group, 1);
    assert!(terms.next() > first);
    nodes.into_iter().for_each(stop);
}

#[test]
fn a_node_without_the_group_follows_one_that_has_it() {
    let folder = tempfile::tempdir().unwrap();
    let setup = setup(true).replication_factor(1).member(1, address()).member(2, address());
    let config = |id: u64| setup.node(id, folder.path().join(id.to_string())).build().unwrap();
    let nodes = [1, 2].map(|id| Node::run(shop(config(id))).unwrap());
    handle::<Shop>(&nodes[0]).create_groups(ONE, ONE).unwrap();
    until(|| handle::<Shop>(&nodes[0]).members().is_ok_and(|it| it.len() == 1));
    nodes.iter().for_each(|it| is_watched::<Shop>(it, &handle(it), Sell(tea())));
    nodes.into_iter().for_each(stop);
}
