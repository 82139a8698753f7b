//! Tests of nodes with many groups, with real ports and real disks.

use crate::ports::free_addresses;
use quorate::id::{GroupId, NodeId};
use quorate::lease::{Command, Name, Response, Table, Token};
use quorate::time::Span;
use quorate_host::config::cluster::Config;
use quorate_host::group::cluster::HAS_MOVED;
use quorate_host::group::cluster::directory::{self, DIRECTORY, Directory};
use quorate_host::service::lease::{Query, table};
use quorate_host::wire::protocol::{Member, Status};
use quorate_std::ask::{members, status};
use quorate_std::client::{Client, Failure};
use quorate_std::groups::Node;
use std::fmt::Write as _;
use std::thread;
use std::time::{Duration, Instant};

const LONG: Duration = Duration::from_secs(30);
const SHORT: Duration = Duration::from_millis(800);

/// Three nodes in this process.
struct Nodes {
    folder: tempfile::TempDir,
    addresses: Vec<String>,
    nodes: Vec<Option<Node>>,
}

impl Nodes {
    fn start() -> Self {
        let addresses = free_addresses(3).iter().map(ToString::to_string).collect();
        let folder = tempfile::tempdir().unwrap();
        let mut nodes = Self { folder, addresses, nodes: vec![None, None, None] };
        (0..3).for_each(|at| nodes.run(at));
        nodes
    }

    fn config(&self, at: usize) -> Config {
        let address = &self.addresses[at];
        let mut text = format!(
            "[groups]\n[node]\nid = {}\nlisten = \"{address}\"\ndata = \"data{at}\"\n",
            at + 1
        );
        for (other, address) in self.addresses.iter().enumerate() {
            let _ = write!(text, "[[member]]\nid = {}\naddress = \"{address}\"\n", other + 1);
        }
        Config::parse("n.toml", &text, self.folder.path()).unwrap().unwrap()
    }

    fn run(&mut self, at: usize) {
        self.nodes[at] = Some(Node::start(&self.config(at), table).unwrap());
    }

    fn stop(&mut self, at: usize) {
        let node = self.nodes[at].take().unwrap();
        node.stopper().stop();
        node.wait().unwrap();
    }

    fn change(&self, command: directory::Command) -> directory::Response {
        let mut client = Client::<Directory>::new(&self.addresses, DIRECTORY, LONG).unwrap();
        client.command(command).unwrap()
    }

    fn acquire(&self, group: u64, holder: &str) -> Result<Response, Failure> {
        let mut client = Client::<Table>::new(&self.addresses, GroupId::new(group), LONG)?;
        let (scope, holder) = (Name::new("printer").unwrap(), Name::new(holder).unwrap());
        client.command(Command::Acquire { scope, holder, duration: Span::secs(600) })
    }

    /// Waits until a node votes in a group, as the leader knows it.
    fn await_voter(&self, at: usize, group: u64) {
        let until = Instant::now() + LONG;
        loop {
            let all = (0..3).filter_map(|at| {
                let address = &self.addresses[at..=at];
                let leads = status(&address[0], GroupId::new(group), LONG).ok()?.role == "leader";
                leads.then(|| members(address, GroupId::new(group), LONG).ok())?
            });
            let members: Vec<_> = all.flatten().collect();
            let votes =
                |it: &Member| it.node == at as u64 + 1 && it.role != "learner" && it.role != "none";
            if members.iter().any(votes) {
                return;
            }
            assert!(Instant::now() < until, "group {group}: {members:?}");
            thread::sleep(Duration::from_millis(10));
        }
    }

    /// The status of a node in a group, once it is as expected.
    fn status(&self, at: usize, group: u64, is_expected: impl Fn(&Status) -> bool) -> Status {
        let until = Instant::now() + LONG;
        loop {
            let found = status(&self.addresses[at], GroupId::new(group), LONG);
            match found {
                Ok(status) if is_expected(&status) => return status,
                found => assert!(Instant::now() < until, "group {group}: {found:?}"),
            }
            thread::sleep(Duration::from_millis(10));
        }
    }
}

impl Drop for Nodes {
    fn drop(&mut self) {
        let running: Vec<Node> = self.nodes.iter_mut().filter_map(Option::take).collect();
        running.iter().for_each(|node| node.stopper().stop());
        running.into_iter().for_each(|node| drop(node.wait()));
    }
}

fn range(first: u64, last: u64) -> (GroupId, GroupId) {
    (GroupId::new(first), GroupId::new(last))
}

fn create((first, last): (GroupId, GroupId)) -> directory::Command {
    directory::Command::Create { first, last }
}

fn token(response: Response) -> Token {
    match response {
        Response::Granted { token, .. } => token,
        other => panic!("{other:?}"),
    }
}

#[test]
fn groups_are_created_used_and_removed_while_nodes_come_and_go() {
    let mut nodes = Nodes::start();
    assert_eq!(nodes.change(create(range(1, 40))), directory::Response::Done { changed: 40 });
    assert_eq!(nodes.change(create(range(7, 7))), directory::Response::Done { changed: 0 });
    for group in [1, 2, 40] {
        // Each group has a table of its own.
        token(nodes.acquire(group, "ann").unwrap());
        assert!(matches!(nodes.acquire(group, "bob").unwrap(), Response::Held { .. }));
    }
    let missing = nodes.acquire(41, "ann").unwrap_err().to_string();
    assert!(missing.contains("quorate group create 41"), "{missing}");

    nodes.stop(2);
    assert_eq!(nodes.change(create(range(41, 41))), directory::Response::Done { changed: 1 });
    let (first, last) = range(2, 2);
    let remove = directory::Command::Remove { first, last };
    assert_eq!(nodes.change(remove), directory::Response::Done { changed: 1 });
    token(nodes.acquire(41, "ann").unwrap());
    assert!(matches!(nodes.acquire(1, "bob").unwrap(), Response::Held { .. }));

    // The node that was down learns both from the directory.
    nodes.run(2);
    let leader = nodes.status(0, 41, |it| it.role == "leader" || it.leader.is_some());
    nodes.status(2, 41, |it| it.applied >= leader.commit);
    nodes.stop(0);
    assert!(matches!(nodes.acquire(41, "bob").unwrap(), Response::Held { .. }));
    assert!(matches!(nodes.acquire(40, "bob").unwrap(), Response::Held { .. }));
    let removed = nodes.acquire(2, "ann").unwrap_err().to_string();
    assert!(removed.contains("group 2 was removed"), "{removed}");
    assert_eq!(nodes.change(create(range(2, 2))), directory::Response::WasRemoved(GroupId::new(2)));
}

#[test]
fn a_node_that_lost_its_data_takes_part_only_after_it_was_replaced() {
    let mut nodes = Nodes::start();
    nodes.change(create(range(1, 3)));
    token(nodes.acquire(3, "ann").unwrap());
    nodes.stop(1);
    let data = nodes.folder.path().join("data1");
    let old = nodes.folder.path().join("old");
    std::fs::rename(&data, &old).unwrap();

    // With an empty folder it waits, and votes for nobody.
    nodes.run(1);
    nodes.stop(0);
    let mut client = Client::<Table>::new(&nodes.addresses, GroupId::new(3), SHORT).unwrap();
    client.query(Query::List { prefix: String::new() }).unwrap_err();
    nodes.run(0);

    let replaced = nodes.change(directory::Command::Replace(NodeId::new(2)));
    assert_eq!(replaced, directory::Response::Done { changed: 1 });
    let moved = nodes.nodes[1].take().unwrap().wait().unwrap_err().to_string();
    assert_eq!(moved, HAS_MOVED);
    nodes.run(1);
    for group in 0..=3 {
        nodes.await_voter(1, group);
    }
    nodes.stop(2);
    assert!(matches!(nodes.acquire(3, "bob").unwrap(), Response::Held { .. }));

    // The former folder comes back.
    nodes.stop(1);
    std::fs::remove_dir_all(&data).unwrap();
    std::fs::rename(&old, &data).unwrap();
    nodes.run(2);
    for _ in 0..2 {
        let why = match Node::start(&nodes.config(1), table) {
            Ok(node) => node.wait().unwrap_err().to_string(),
            Err(error) => error.to_string(),
        };
        assert!(why.contains("this node was replaced"), "{why}");
    }
}
