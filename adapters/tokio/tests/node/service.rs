//! A node inside a busy service. The tests on threads have the other kinds of node, for which both runtimes run the same code.

use crate::group::LONG;
use crate::shop::{Command::Deliver, Shop, start};
use quorate_tokio::{Change, GroupId, GroupSetup, NodeId, Recovery, recover, restore};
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
        tokio::time::timeout(2 * LONG, serves_and_begins_anew()).await.unwrap()
    });
}

async fn serves_and_begins_anew() {
    let folder = tempfile::tempdir().unwrap();
    let setup = GroupSetup::new().member(1, crate::ports::free_addresses(1)[0].to_string());
    let config = |name| setup.node(1, folder.path().join(name)).build().unwrap();
    let (node, backup) = (start(config("first")).await, folder.path().join("backup"));
    let group = node.group().within(LONG);
    for _ in 0..2 {
        assert_eq!(group.propose_once(b"order 7", Deliver(5)).await, Ok(5));
    }
    node.ready().await.unwrap();
    let status = node.metrics().await.unwrap().status.unwrap();
    let (mut changes, mut applied, led) =
        (group.changes(), group.applied(), (status.term, Some(NodeId::new(1))));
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
        assert_eq!(node.group().within(LONG).propose(Deliver(1)).await, Ok(stock));
        node.shutdown().await.unwrap();
    }

    let node =
        start(setup.many_groups().node(1, folder.path().join("many")).build().unwrap()).await;
    assert_eq!(
        node.group().within(LONG).create_groups(GroupId::new(1), GroupId::new(3)).await,
        Ok(3)
    );
    node.shutdown().await.unwrap();
}
