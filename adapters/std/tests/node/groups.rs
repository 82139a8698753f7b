//! Tests of nodes with many groups, with real ports and real disks.

use crate::clients::until;
use quorate::id::{GroupId, NodeId};
use quorate::lease::{Response, Table, Token};
use quorate_host::group::cluster::HAS_MOVED;
use quorate_host::group::cluster::directory::{self, DIRECTORY, Directory};
use quorate_host::service::lease::{Query, table};
use quorate_host::wire::protocol::{Member, Status};
use quorate_kit::sockets::Nodes;
use quorate_kit::{Kind, PATIENCE, Plan, await_some};
use quorate_std::ask::{members, status};
use quorate_std::client::{Client, Failure};
use quorate_std::groups::Node;
use std::time::Duration;

const SHORT: Duration = Duration::from_millis(800);

fn start(nodes: &mut Nodes, id: u8) {
    nodes.adopt(id, Node::start(&nodes.cluster_config(id), table).unwrap());
}

fn three() -> Nodes {
    let mut nodes = Nodes::new(Plan::of(Kind::Cluster));
    (1..=3).for_each(|id| start(&mut nodes, id));
    nodes
}

/// Sends a command to the directory.
pub(crate) fn direct(nodes: &Nodes, command: directory::Command) -> directory::Response {
    let mut client = Client::<Directory>::new(&nodes.addresses(), DIRECTORY, PATIENCE).unwrap();
    client.command(command).unwrap()
}

pub(crate) fn create(first: u64, last: u64) -> directory::Command {
    directory::Command::Create { first: GroupId::new(first), last: GroupId::new(last) }
}

pub(crate) fn remove(group: u64) -> directory::Command {
    directory::Command::Remove { first: GroupId::new(group), last: GroupId::new(group) }
}

fn acquire(nodes: &Nodes, group: u64, holder: &str) -> Result<Response, Failure> {
    let mut client = Client::<Table>::new(&nodes.addresses(), GroupId::new(group), PATIENCE)?;
    client.command(crate::clients::acquire("printer", holder))
}

/// Waits until a node votes in a group, as the leader knows it.
fn await_voter(nodes: &Nodes, id: u64, group: GroupId) {
    let votes = |it: &Member| it.node == id && it.role != "learner" && it.role != "none";
    let says_so = |address: String| {
        status(&address, group, PATIENCE).is_ok_and(|it| it.role == "leader")
            && members(&[address], group, PATIENCE).is_ok_and(|all| all.iter().any(votes))
    };
    until("a voter", || nodes.addresses().into_iter().any(says_so));
}

/// The status of a node in a group, once it is as expected.
fn await_status(
    nodes: &Nodes,
    id: u8,
    group: u64,
    is_expected: impl Fn(&Status) -> bool,
) -> Status {
    await_some("a status", || {
        status(&nodes.address(id), GroupId::new(group), PATIENCE).ok().filter(&is_expected)
    })
}

fn token(response: Response) -> Token {
    match response {
        Response::Granted { token, .. } => token,
        other => panic!("{other:?}"),
    }
}

#[test]
fn groups_are_created_used_and_removed_while_nodes_come_and_go() {
    let mut nodes = three();
    assert_eq!(direct(&nodes, create(1, 40)), directory::Response::Done { changed: 40 });
    assert_eq!(direct(&nodes, create(7, 7)), directory::Response::Done { changed: 0 });
    for group in [1, 2, 40] {
        // Each group has a table of its own.
        token(acquire(&nodes, group, "ann").unwrap());
        assert!(matches!(acquire(&nodes, group, "bob").unwrap(), Response::Held { .. }));
    }
    let missing = acquire(&nodes, 41, "ann").unwrap_err().to_string();
    assert!(missing.contains("quorate group create 41"), "{missing}");

    nodes.stop(3);
    assert_eq!(direct(&nodes, create(41, 41)), directory::Response::Done { changed: 1 });
    assert_eq!(direct(&nodes, remove(2)), directory::Response::Done { changed: 1 });
    token(acquire(&nodes, 41, "ann").unwrap());
    assert!(matches!(acquire(&nodes, 1, "bob").unwrap(), Response::Held { .. }));

    // The node that was down learns both from the directory.
    start(&mut nodes, 3);
    let leader = await_status(&nodes, 1, 41, |it| it.role == "leader" || it.leader.is_some());
    await_status(&nodes, 3, 41, |it| it.applied >= leader.commit);
    nodes.stop(1);
    assert!(matches!(acquire(&nodes, 41, "bob").unwrap(), Response::Held { .. }));
    assert!(matches!(acquire(&nodes, 40, "bob").unwrap(), Response::Held { .. }));
    let removed = acquire(&nodes, 2, "ann").unwrap_err().to_string();
    assert!(removed.contains("group 2 was removed"), "{removed}");
    assert_eq!(direct(&nodes, create(2, 2)), directory::Response::WasRemoved(GroupId::new(2)));
}

#[test]
fn a_node_that_lost_its_data_takes_part_only_after_it_was_replaced() {
    let mut nodes = three();
    direct(&nodes, create(1, 3));
    token(acquire(&nodes, 3, "ann").unwrap());
    nodes.stop(2);
    let data = nodes.folder(2);
    let old = nodes.path("old");
    std::fs::rename(&data, &old).unwrap();

    // With an empty folder it waits, and casts no vote.
    start(&mut nodes, 2);
    nodes.stop(1);
    let mut client = Client::<Table>::new(&nodes.addresses(), GroupId::new(3), SHORT).unwrap();
    client.query(Query::List { prefix: String::new() }).unwrap_err();
    start(&mut nodes, 1);

    let replaced = direct(&nodes, directory::Command::Replace(NodeId::new(2)));
    assert_eq!(replaced, directory::Response::Done { changed: 1 });
    let moved = nodes.await_end(2).unwrap_err().to_string();
    assert_eq!(moved, HAS_MOVED);
    start(&mut nodes, 2);
    for group in 0..=3 {
        await_voter(&nodes, 2, GroupId::new(group));
    }
    nodes.stop(3);
    assert!(matches!(acquire(&nodes, 3, "bob").unwrap(), Response::Held { .. }));

    // The former folder comes back.
    nodes.stop(2);
    std::fs::remove_dir_all(&data).unwrap();
    std::fs::rename(&old, &data).unwrap();
    start(&mut nodes, 3);
    for _ in 0..2 {
        let why = match Node::start(&nodes.cluster_config(2), table) {
            Ok(node) => node.wait().unwrap_err().to_string(),
            Err(error) => error.to_string(),
        };
        assert!(why.contains("this node was replaced"), "{why}");
    }
}
