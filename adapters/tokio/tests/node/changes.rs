//! The members and the leader of an application's group change while it runs.

use crate::clients::{group_of, on_tokio, raft};
use quorate_kit::shop::{Command, Shop};
use quorate_kit::sockets::{clerk, operator, with_clerk};
use quorate_kit::{Kind, PATIENCE, Plan};
use quorate_tokio::{Change, Changes, Failure, Group, Guarantee, Mode, NewMember, NodeId};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use tokio::time::timeout;

/// Each of these adds one to the stock.
const CRITICAL: Command = Command::Deliver(1);
const NORMAL: Command = Command::Return(String::new());

async fn sees(changes: &mut Changes, wanted: Change) {
    let seeing = async { while changes.next().await.unwrap() != wanted {} };
    timeout(PATIENCE, seeing)
        .await
        .unwrap_or_else(|_| panic!("{wanted:?} is not among {changes:?}"));
}

async fn has_members(group: &Group<Shop>, changes: &mut Changes, ids: &[u64]) {
    sees(changes, Change::Members(ids.iter().map(|it| NodeId::new(*it)).collect())).await;
    let members = group.members().await.unwrap();
    assert_eq!(
        Vec::from_iter(members.iter().filter(|it| it.role != "none").map(|it| it.node)),
        ids
    );
}

/// A new member may first have to catch up, and on a busy machine another one may be elected at any time.
async fn hands_over(group: &Group<Shop>, to: u64) {
    let to = NodeId::new(to);
    let began = Instant::now();
    loop {
        let outcome = group.transfer_leadership(to).await;
        let mut changes = group.changes();
        let seeing = timeout(Duration::from_secs(1), sees(&mut changes, Change::Leader(Some(to))));
        if seeing.await.is_ok() && outcome.is_ok() {
            return;
        }
        assert!(began.elapsed() < PATIENCE, "{outcome:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_fifth_node_joins_a_hybrid_group_with_tls_and_a_founder_leaves_under_load() {
    let mut nodes = on_tokio(Plan::of(Kind::Hybrid).with(with_clerk)).with_tls().started();
    let group = group_of(&nodes, 1).signed_by(clerk()).unwrap();
    let mut changes = group.changes();
    let new = NewMember::of(&nodes.config(5)).unwrap();
    has_members(&group, &mut changes, &[1, 2, 3, 4]).await;
    let refused = group.add_member(new.clone()).await.unwrap_err().to_string();
    assert!(refused.contains("only its operator"), "{refused}");
    let group = group.signed_by(operator()).unwrap();
    nodes.join(5, 3);
    let early = group_of(&nodes, 5).signed_by(clerk()).unwrap();

    let is_over = Arc::new(AtomicBool::new(false));
    let load = tokio::spawn(deliver_until(group.clone(), Arc::clone(&is_over)));
    group.add_member(new).await.unwrap();
    has_members(&group, &mut changes, &[1, 2, 3, 4, 5]).await;
    group.remove_member(NodeId::new(2)).await.unwrap();
    nodes.stop(2);
    has_members(&group, &mut changes, &[1, 3, 4, 5]).await;
    is_over.store(true, Ordering::Relaxed);
    let count = load.await.unwrap();

    // Every quorum needs the fifth node now. Its handle is older than its membership.
    assert_eq!(early.propose(CRITICAL).await, Ok(count + 1));
    nodes.stop(3);
    for to in [4, 5] {
        hands_over(&group, to).await;
    }
    assert_eq!(group.propose(NORMAL).await, Ok(count + 2));
    assert_eq!(early.read(None, Guarantee::Linearizable).await.unwrap().answer.stock, count + 2);
    assert_eq!(group.propose(CRITICAL).await, Ok(count + 3));
    assert_eq!(group.read(None, Guarantee::Signed).await.unwrap().answer.stock, count + 3);

    nodes.stop(4);
    sees(&mut changes, Change::Mode(Mode::WithoutQuorum)).await;
    nodes.stop_all();
}

/// Returns the number of deliveries.
async fn deliver_until(group: Group<Shop>, is_over: Arc<AtomicBool>) -> i64 {
    let mut count = 0;
    while !is_over.load(Ordering::Relaxed) {
        count += 1;
        assert_eq!(group.propose(CRITICAL).await, Ok(count));
    }
    count
}

#[tokio::test(flavor = "multi_thread")]
async fn the_same_calls_change_a_raft_group() {
    let mut nodes = on_tokio(raft(3)).started();
    let group = group_of(&nodes, 1);
    let mut changes = group.changes();
    assert_eq!(group.propose(CRITICAL).await, Ok(1));
    group.add_member(NewMember::of(&nodes.config(4)).unwrap()).await.unwrap();
    nodes.join(4, 2);
    has_members(&group, &mut changes, &[1, 2, 3, 4]).await;
    group.remove_member(NodeId::new(2)).await.unwrap();
    nodes.await_end(2).unwrap();
    has_members(&group, &mut changes, &[1, 3, 4]).await;
    for to in [3, 4] {
        hands_over(&group, to).await;
    }
    assert_eq!(group_of(&nodes, 4).propose(NORMAL).await, Ok(2));

    nodes.stop(3);
    nodes.stop(4);
    sees(&mut changes, Change::Mode(Mode::WithoutQuorum)).await;
    let mut changes = group.within(Duration::from_millis(200)).changes();
    nodes.stop(1);
    assert!(matches!(changes.next().await, Err(Failure::NoAnswer { .. })));
}

#[tokio::test]
async fn a_council_refuses_and_says_what_to_do() {
    let mut nodes = on_tokio(Plan::of(Kind::Council));
    assert!(NewMember::of(&nodes.config(1)).is_err());
    nodes.start(1);
    let group = group_of(&nodes, 1);
    let one = NodeId::new(1);
    let all = [
        group.members().await.map(drop),
        group.remove_member(one).await,
        group.transfer_leadership(one).await,
        group.changes().next().await.map(drop),
    ];
    for outcome in all {
        assert!(
            matches!(outcome, Err(Failure::Refused(why)) if why.contains("found the group with"))
        );
    }
    nodes.stop(1);
}
