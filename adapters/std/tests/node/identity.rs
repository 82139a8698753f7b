//! Tests of which group a node belongs to, with real ports and disks: nodes that lost their data, that were
//! started with a wrong file, that moved, and nodes of another group with the same number.

use crate::ports::free_addresses;
use quorate::id::{GroupId, NodeId};
use quorate_host::client::join::Joining;
use quorate_host::config::Config;
use quorate_host::group::Stopped;
use quorate_host::service::lease::table;
use quorate_std::ask;
use quorate_std::node::Node;
use std::fmt::Write as _;
use std::fs;
use std::thread::sleep;
use std::time::{Duration, Instant};
use tempfile::TempDir;

const GROUP: GroupId = GroupId::new(1);
const LONG: Duration = Duration::from_secs(40);

/// Addresses and data folders for nodes, which are numbered from 1.
struct Site {
    folder: TempDir,
    addresses: Vec<String>,
}

impl Site {
    fn new(count: usize) -> Self {
        let addresses = free_addresses(count).iter().map(ToString::to_string).collect();
        Self { folder: tempfile::tempdir().unwrap(), addresses }
    }

    fn address(&self, node: usize) -> &str {
        &self.addresses[node - 1]
    }

    fn config(&self, node: usize, founders: &[usize]) -> Config {
        let listen = self.address(node);
        let mut text = format!("[node]\nid = {node}\nlisten = \"{listen}\"\ndata = \"{node}\"\n");
        for id in founders {
            let _ = write!(text, "[[member]]\nid = {id}\naddress = \"{}\"\n", self.address(*id));
        }
        Config::parse("node.toml", &text, self.folder.path()).unwrap()
    }

    fn start(&self, node: usize, founders: &[usize]) -> Node {
        Node::start(&self.config(node, founders), table()).unwrap()
    }

    /// The leader that a node knows, once it knows one.
    fn await_leader(&self, node: usize) -> u64 {
        let began = Instant::now();
        while began.elapsed() < LONG {
            let status = ask::status(self.address(node), GROUP, LONG).unwrap();
            if let Some(leader) = status.leader {
                return leader;
            }
            sleep(Duration::from_millis(20));
        }
        panic!("node {node} knows no leader");
    }

    fn identity(&self, node: usize) -> u64 {
        let description = ask::description(self.address(node), GROUP, LONG).unwrap();
        description.identity.expect("it has learned the identity")
    }
}

fn stop(node: Node) {
    node.stop();
    node.wait().unwrap();
}

fn why(node: Node) -> String {
    let Stopped(why) = node.wait().unwrap_err();
    why
}

#[test]
fn a_founder_that_lost_its_data_ends_and_can_replace_itself() {
    let site = Site::new(3);
    let all = [1, 2, 3];
    let mut nodes = all.map(|node| Some(site.start(node, &all)));
    let leader = site.await_leader(1) as usize;
    site.await_leader(2);
    site.await_leader(3);
    assert_eq!(site.identity(1), site.identity(2));
    assert_eq!(site.identity(1), site.identity(3));
    let lost = leader % 3 + 1;
    // The roster contains all founders once the leader has seen them.
    let began = Instant::now();
    while ask::members(&site.addresses, GROUP, LONG).unwrap().iter().any(|it| it.life.is_none()) {
        assert!(began.elapsed() < LONG);
    }
    stop(nodes[lost - 1].take().unwrap());
    fs::remove_dir_all(site.folder.path().join(lost.to_string())).unwrap();
    let why = why(site.start(lost, &all));
    assert!(why.contains("quorate replace"), "{why}");
    // The folder that this start has created is as good as an empty one.
    assert!(Joining::open(&site.config(lost, &all)).unwrap().is_some());
    nodes.into_iter().flatten().for_each(stop);
}

#[test]
fn a_node_that_was_started_as_a_founder_by_mistake_can_still_join() {
    let site = Site::new(2);
    let first = site.start(1, &[1]);
    site.await_leader(1);
    let why = why(site.start(2, &[1, 2]));
    assert!(why.contains("--join"), "{why}");
    let config = site.config(2, &[]);
    let joining = Joining::open(&config).unwrap().expect("it is no member yet");
    ask::join(joining, &site.addresses[..1], LONG).unwrap();
    assert!(Joining::open(&config).unwrap().is_none(), "it has joined");
    let second = site.start(2, &[]);
    assert_eq!(site.await_leader(2), 1);
    assert_eq!(site.identity(1), site.identity(2));
    stop(second);
    stop(first);
}

#[test]
fn a_founder_that_never_came_up_can_leave() {
    let site = Site::new(3);
    let nodes = [1, 2].map(|node| site.start(node, &[1, 2, 3]));
    site.await_leader(1);
    ask::leave(&site.addresses[..2], GROUP, LONG, NodeId::new(3)).unwrap();
    nodes.into_iter().for_each(stop);
}

#[test]
fn a_node_of_another_group_with_the_same_number_stops_no_member() {
    let (mut site, other) = (Site::new(3), Site::new(3));
    let foreign = other.start(3, &[3]);
    other.await_leader(3);
    let identity = other.identity(3);
    // Its roster has changed, so it takes unknown founders for members that have left.
    let joining = Joining::open(&other.config(2, &[])).unwrap().expect("it is no member yet");
    ask::join(joining, &other.addresses[2..], LONG).unwrap();
    stop(foreign);
    let nodes = [1, 2].map(|node| site.start(node, &[1, 2, 3]));
    site.await_leader(1);
    site.await_leader(2);
    // The foreign node comes back at the address that the members have for their third founder.
    let mut config = other.config(3, &[3]);
    config.node.listen = site.addresses.remove(2);
    let foreign = Node::start(&config, table()).unwrap();
    sleep(Duration::from_secs(1));
    site.await_leader(1);
    assert_eq!(site.identity(1), site.identity(2));
    assert_ne!(site.identity(1), identity);
    nodes.into_iter().for_each(stop);
    stop(foreign);
}

#[test]
fn a_member_that_moved_is_found_through_its_introduction() {
    let mut site = Site::new(4);
    let all = [1, 2, 3];
    let mut nodes = all.map(|node| Some(site.start(node, &all)));
    let leader = site.await_leader(1) as usize;
    let moved = leader % 3 + 1;
    stop(nodes[moved - 1].take().unwrap());
    let files = site.config(moved, &all);
    site.addresses.swap(moved - 1, 3);
    let mut config = files;
    config.node.listen = site.address(moved).to_owned();
    nodes[moved - 1] = Some(Node::start(&config, table()).unwrap());
    site.await_leader(moved);
    nodes.into_iter().flatten().for_each(stop);
}

#[test]
fn two_members_that_moved_find_each_other_through_the_roster() {
    let mut site = Site::new(5);
    let all = [1, 2, 3];
    let files = all.map(|node| site.config(node, &all));
    let mut nodes = all.map(|node| Some(site.start(node, &all)));
    site.await_leader(1);
    for (moved, place) in [(2, 4), (3, 5)] {
        stop(nodes[moved - 1].take().unwrap());
        site.addresses.swap(moved - 1, place - 1);
        let mut config = files[moved - 1].clone();
        config.node.listen = site.address(moved).to_owned();
        nodes[moved - 1] = Some(Node::start(&config, table()).unwrap());
        // The leader records the new address in the roster. Lists of members show those of the files.
        site.await_leader(moved);
        sleep(Duration::from_secs(1));
    }
    // Both files still have the other's former address.
    nodes.into_iter().flatten().for_each(stop);
    let both = [2, 3].map(|node: usize| {
        let mut config = files[node - 1].clone();
        config.node.listen = site.address(node).to_owned();
        Node::start(&config, table()).unwrap()
    });
    site.await_leader(2);
    both.into_iter().for_each(stop);
}
