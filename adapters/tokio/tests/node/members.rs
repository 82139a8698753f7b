//! Nodes that join and leave a group.

use crate::group::{GROUP, Group, LONG};
use crate::tally::Tally;
use quorate::id::NodeId;
use quorate_host::wire::protocol::Member;
use quorate_tokio::{Failure, Handle, NotJoined};
use std::time::Instant;

/// Waits until exactly these nodes are voters.
async fn await_voters(handle: &Handle<Tally>, nodes: &[u64]) {
    let began = Instant::now();
    loop {
        let members = handle.members().await.unwrap();
        let votes = |it: &&Member| it.role == "voter" || it.role == "leader";
        let mut voters: Vec<_> = members.iter().filter(votes).map(|it| it.node).collect();
        voters.sort_unstable();
        if voters == nodes {
            return;
        }
        assert!(began.elapsed() < LONG, "these are not the voters: {members:?}");
    }
}

#[tokio::test]
async fn a_fourth_node_joins_and_replaces_the_leader_that_leaves() {
    let mut group = Group::start(3, 150, &Tally::default()).await;
    // The handle is made with the addresses of the founders only. It learns the fourth node from their
    // answers.
    let handle = group.handle();
    assert_eq!(handle.propose(7).await, Ok(1));
    assert_eq!(group.join(&Tally::default()).await, 4);
    let left = group.leader().await;
    handle.leave(NodeId::new(left as u64)).await.unwrap();
    group.ended(left).await.expect("leaving is no error");
    let rest: Vec<_> = (1..=4).filter(|node| *node != left as u64).collect();
    await_voters(&handle, &rest).await;
    assert_eq!(handle.propose(8).await, Ok(2));
    assert_eq!(group.handle_of(4).read(()).await, Ok(vec![7, 8]));
}

#[tokio::test]
async fn a_refused_join_or_leave_has_a_reason() {
    let group = Group::start(1, 150, &Tally::default()).await;
    let handle = group.handle();
    handle.propose(1).await.unwrap();
    for (node, why) in [(9, "the node is no member"), (1, "the node is the last member")] {
        let failure = handle.leave(NodeId::new(node)).await.unwrap_err();
        assert!(matches!(&failure, Failure::Refused(said) if said.contains(why)), "{failure}");
    }
    // A node with an empty data folder cannot join under the ID of a member. The node that has the data must
    // return.
    let folder = tempfile::tempdir().unwrap();
    let text = "[node]\nid = 1\nlisten = \"127.0.0.1:1\"\ndata = \"data\"\n";
    let config = quorate_host::config::Config::parse("node.toml", text, folder.path()).unwrap();
    let refused = handle.join(&config).await.unwrap_err();
    assert!(matches!(refused, NotJoined::Failed(Failure::Refused(_))), "{refused}");
    assert!(refused.to_string().contains("choose another id, or replace it"), "{refused}");
    let rows = quorate_tokio::status(&group.address(1), GROUP, LONG).await.unwrap();
    assert_eq!(rows.role, "leader");
    assert_eq!(handle.members().await.unwrap().len(), 1, "the members are the same");
}
