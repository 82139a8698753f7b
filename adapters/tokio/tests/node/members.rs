//! Nodes that join and leave a group.

use crate::clients::{ShopHandle, connect, handle_of, on_tokio, order, orders, raft, until};
use quorate::id::NodeId;
use quorate_host::wire::protocol::Member;
use quorate_kit::PATIENCE;
use quorate_kit::sockets::Nodes;
use quorate_tokio::{Failure, NotJoined};

/// Waits until exactly these nodes are voters.
async fn await_voters(handle: &ShopHandle, nodes: &[u64]) {
    until(&format!("the voters {nodes:?}"), async || {
        let members = handle.members().await.unwrap();
        let votes = |it: &&Member| it.role == "voter" || it.role == "leader";
        let mut voters: Vec<_> = members.iter().filter(votes).map(|it| it.node).collect();
        voters.sort_unstable();
        voters == nodes
    })
    .await;
}

#[tokio::test]
async fn a_fourth_node_joins_and_replaces_the_leader_that_leaves() {
    let mut nodes = on_tokio(raft(3)).started();
    // The handle is made with the addresses of the founders only. It learns the fourth node from their
    // answers.
    let handle = connect(&nodes);
    assert_eq!(order(&handle, 7).await, Ok(1));
    assert!(nodes.try_start(4).is_err(), "a node cannot start before it has joined");
    let admitting: ShopHandle = connect(&nodes);
    for _ in 0..2 {
        admitting.join(&nodes.raft_config(4)).await.expect("a node can join twice");
    }
    nodes.start(4);
    let left = nodes.leader();
    handle.leave(NodeId::new(left.into())).await.unwrap();
    nodes.await_end(left).expect("leaving is no error");
    let rest: Vec<_> = (1..=4).filter(|node| *node != u64::from(left)).collect();
    await_voters(&handle, &rest).await;
    assert_eq!(order(&handle, 8).await, Ok(2));
    assert_eq!(orders(&handle_of(&nodes, 4)).await, [7, 8]);
}

#[tokio::test]
async fn a_refused_join_or_leave_has_a_reason() {
    let nodes = on_tokio(raft(1)).started();
    let handle = connect(&nodes);
    order(&handle, 1).await.unwrap();
    for (node, why) in [(9, "the node is no member"), (1, "the node is the last member")] {
        let failure = handle.leave(NodeId::new(node)).await.unwrap_err();
        assert!(matches!(&failure, Failure::Refused(said) if said.contains(why)), "{failure}");
    }
    // A node with an empty data folder cannot join under the ID of a member. The node that has the data must
    // return.
    let empty = Nodes::new(raft(0));
    let refused = handle.join(&empty.raft_config(1)).await.unwrap_err();
    assert!(matches!(refused, NotJoined::Failed(Failure::Refused(_))), "{refused}");
    assert!(refused.to_string().contains("choose another id, or replace it"), "{refused}");
    let rows = quorate_tokio::status(&nodes.address(1), nodes.group(), PATIENCE).await.unwrap();
    assert_eq!(rows.role, "leader");
    assert_eq!(handle.members().await.unwrap().len(), 1, "the members are the same");
}
