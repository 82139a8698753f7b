//! A cluster with a database for each group.

use crate::database::{Count, LONG, stop};
use crate::ports::free_addresses;
use quorate_host::clock::Clock;
use quorate_host::group::cluster::directory::{Command, DIRECTORY, Directory};
use quorate_host::start::anew::restore_databases;
use quorate_std::{
    Builder, Client, Group, GroupId, GroupSetup, Guarantee, Node, OnDisk, ServerConfig, ask,
};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};
use tempfile::TempDir;

struct Cluster {
    folder: TempDir,
    setup: GroupSetup,
    addresses: Vec<String>,
}

impl Cluster {
    fn new(count: usize) -> Self {
        let addresses = Vec::from_iter(free_addresses(count).iter().map(ToString::to_string));
        let setup = GroupSetup::new()
            .many_groups()
            .replication_factor(3)
            .election_timeout(Duration::from_millis(600));
        let setup = (1..).zip(&addresses).fold(setup, |it, (id, address)| it.member(id, address));
        Self { folder: tempfile::tempdir().unwrap(), setup, addresses }
    }

    fn config(&self, id: u64) -> ServerConfig {
        self.setup.node(id, self.folder.path().join(id.to_string())).build().unwrap()
    }

    fn start(&self, id: u64) -> Node {
        Node::run(Builder::databases(self.config(id), |_, it| Count::open(it, Arc::default())))
            .unwrap()
    }

    fn direct(&self, command: Command) {
        Client::<Directory>::new(&self.addresses, DIRECTORY, LONG)
            .unwrap()
            .command(command)
            .unwrap();
    }

    fn create(&self, first: u64, last: u64) {
        self.direct(Command::Create { first: GroupId::new(first), last: GroupId::new(last) });
    }

    fn group(&self, number: u64) -> Group<OnDisk<Count>> {
        Group::connect(&self.setup, None)
            .unwrap()
            .beside(GroupId::new(number))
            .unwrap()
            .within(LONG)
    }

    /// Waits until a node has the databases of so many groups.
    #[track_caller]
    fn await_databases(&self, id: u64, count: usize) {
        let (began, folder) = (Instant::now(), self.folder.path().join(format!("{id}/database")));
        while folder.read_dir().unwrap().count() != count {
            assert!(began.elapsed() < LONG, "node {id} has other databases");
            thread::sleep(Duration::from_millis(20));
        }
    }
}

#[test]
fn a_slow_group_delays_no_other() {
    let cluster = Cluster::new(3);
    let running = [1, 2, 3].map(|id| cluster.start(id));
    cluster.create(1, 2);
    let [slow, fast] = [1, 2].map(|it| cluster.group(it));
    assert_eq!([&slow, &fast].map(|it| it.propose(0).unwrap().0), [1, 1]);
    thread::scope(|scope| {
        let waiting = scope.spawn(|| slow.propose(6_000).unwrap().0);
        thread::sleep(Duration::from_millis(200));
        (2..=20).for_each(|count| assert_eq!(fast.propose(0).unwrap().0, count));
        assert_eq!(fast.read(0, Guarantee::Linearizable).unwrap().answer, 20);
        assert!(!waiting.is_finished(), "the other group has waited");
        assert_eq!(waiting.join().unwrap(), 2);
    });
    running.into_iter().for_each(stop);
}

#[test]
fn the_database_of_a_group_that_is_removed_goes() {
    let cluster = Cluster::new(1);
    let node = cluster.start(1);
    cluster.create(1, 3);
    (1..=3).for_each(|it| assert_eq!(cluster.group(it).propose(0).unwrap().0, 1));
    cluster.direct(Command::Remove { first: GroupId::new(2), last: GroupId::new(2) });
    cluster.await_databases(1, 2);
    stop(node);

    let refusal =
        Node::run(Builder::database(cluster.config(1), |it| Count::open(it, Arc::default())));
    assert!(refusal.unwrap_err().to_string().contains("Builder::databases"));
    let ServerConfig::Cluster(config) = cluster.config(1) else { panic!("it is a cluster's node") };
    let refusal = Node::run(Builder::cluster(config, quorate_host::service::lease::table));
    assert!(refusal.unwrap_err().to_string().contains("a node with a database"));

    let node = cluster.start(1);
    assert_eq!([1, 3].map(|it| cluster.group(it).propose(0).unwrap().0), [2, 2]);
    stop(node);
}

#[test]
fn backups_begin_a_new_cluster_that_others_join() {
    let lost = Cluster::new(1);
    let node = lost.start(1);
    lost.create(1, 2);
    let backup = |number: u64| {
        (0..number).for_each(|_| _ = lost.group(number).propose(0).unwrap());
        let (group, mut bytes) = (GroupId::new(number), Vec::new());
        ask::Asker::default().export(&lost.addresses[0], group, LONG, &mut bytes).unwrap();
        (group, std::io::Cursor::new(bytes))
    };
    let backups = BTreeMap::from([backup(1), backup(2)]);
    stop(node);

    let new = Cluster::new(1);
    let ServerConfig::Cluster(config) = new.config(1) else { panic!("it is a cluster's node") };
    restore_databases(
        &config,
        backups,
        |it| Count::open(it, Arc::default()),
        Clock::default().now(),
    )
    .unwrap();
    let first = new.start(1);
    new.create(3, 3);
    let next = [1, 2, 3].map(|it| new.group(it).propose(0).unwrap());
    assert!(next.map(|it| it.0) == [2, 3, 1] && next.iter().all(|it| it.1 > 1 << 40), "{next:?}");

    let address = free_addresses(1)[0].to_string();
    let config = GroupSetup::new()
        .many_groups()
        .node(2, new.folder.path().join("2"))
        .listen(&address)
        .build()
        .unwrap();
    let ServerConfig::Cluster(mut config) = config else { panic!("it is a cluster's node") };
    config.join.clone_from(&new.addresses);
    let second = Node::run(Builder::databases(ServerConfig::Cluster(config), |_, it| {
        Count::open(it, Arc::default())
    }))
    .unwrap();
    for (group, (count, index)) in (1..).map(GroupId::new).zip(next) {
        let began = Instant::now();
        while !ask::status(&address, group, LONG).is_ok_and(|it| it.applied >= index) {
            assert!(began.elapsed() < LONG, "node 2 does not get group {group}");
            thread::sleep(Duration::from_millis(20));
        }
        let own = new.group(group.number());
        assert_eq!(own.read(0, Guarantee::Linearizable).unwrap().answer, count);
    }
    new.await_databases(2, 3);
    [second, first].into_iter().for_each(stop);
}
