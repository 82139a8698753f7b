//! A node inside a busy service. The tests on threads have the other kinds of node, for which both runtimes run the same code.

use crate::clients::raft;
use quorate_kit::shop::{Command::Deliver, Shop};
use quorate_kit::sockets::{Nodes, shop};
use quorate_kit::{Kind, PATIENCE, Plan};
use quorate_tokio::application::Hosted;
use quorate_tokio::{Change, GroupId, Node, NodeId, Recovery, ServerConfig, recover, restore};
use std::sync::mpsc;

#[test]
fn nothing_waits_behind_the_blocking_tasks_of_the_service() {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .max_blocking_threads(1)
        .build()
        .unwrap();
    let (_until_the_end, waiting) = mpsc::channel::<()>();
    runtime.spawn_blocking(move || waiting.recv());
    runtime.block_on(async {
        tokio::time::timeout(2 * PATIENCE, serves_and_begins_anew()).await.unwrap()
    });
}

/// The node runs on the runtime of the test.
async fn start(config: ServerConfig) -> Node<Hosted<Shop>> {
    Node::run(shop(config)).await.unwrap()
}

async fn serves_and_begins_anew() {
    let nodes = Nodes::new(raft(1));
    let config = |name| nodes.setup().node(1, nodes.path(name)).build().unwrap();
    let backup = nodes.path("backup");
    let node = start(config("first")).await;
    let group = node.group().within(PATIENCE);
    for _ in 0..2 {
        assert_eq!(group.propose_once(b"order 7", Deliver(5)).await, Ok(5));
    }
    node.ready().await.unwrap();
    let status = node.metrics().await.unwrap().status.unwrap();
    let mut changes = group.changes();
    let mut applied = group.applied();
    let led = (status.term, Some(NodeId::new(1)));
    while !matches!(changes.next().await.unwrap(), Change::Term { term, leader, .. } if (term, leader) == led)
    {
    }
    let before = applied.next().await.unwrap();
    group.backup(&backup).await.unwrap();
    assert_eq!(group.propose(Deliver(1)).await, Ok(6));
    assert!(applied.next().await.unwrap() > before);
    node.shutdown().await.unwrap();

    recover(Recovery::raft_application::<Shop>(config("first"))).await.unwrap();
    restore(Recovery::raft_application::<Shop>(config("second")), backup).await.unwrap();
    for (name, stock) in [("first", 7), ("second", 6)] {
        let node = start(config(name)).await;
        assert_eq!(node.group().within(PATIENCE).propose(Deliver(1)).await, Ok(stock));
        node.shutdown().await.unwrap();
    }

    let many = Nodes::new(Plan::of(Kind::Cluster).founders(1));
    let node = start(many.config(1)).await;
    assert_eq!(
        node.group().within(PATIENCE).create_groups(GroupId::new(1), GroupId::new(3)).await,
        Ok(3)
    );
    node.shutdown().await.unwrap();
}
