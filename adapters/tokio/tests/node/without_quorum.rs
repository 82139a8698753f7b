//! A test of nodes on tokio that go on without a quorum.

use crate::clients::{acquire, connect, name, on_tokio, raft, until};
use quorate::data::{Command, Response};
use quorate::lease::{self, Table};
use quorate::time::Span;
use quorate_host::config::settings::Settings;
use quorate_host::service::data::{Answer, Beside, Query};
use quorate_host::service::either::Extended;
use quorate_host::service::lease::{self as leases, table};
use quorate_kit::PATIENCE;
use quorate_kit::sockets::{self, Nodes, OnTokio};
use quorate_tokio::{Failure, Handle, Node, SESSIONS};
use std::time::{Duration, Instant};
use tokio::time::timeout;

type State = Beside<Table>;

fn start_mergeable(nodes: &mut Nodes, id: u8) {
    let config = nodes.raft_config(id);
    let starting = async move {
        Node::start_mergeable(&config, Settings::default(), State::new(table()), None).await
    };
    nodes.adopt(id, OnTokio::start(starting).unwrap());
}

/// Adds to the counter, and returns it.
async fn add(handle: &Handle<State>, amount: i64) -> Result<(i64, Option<Span>), Failure> {
    let add = Command::Add { name: name("visits"), amount };
    match handle.propose_anyway(Extended::Second(add)).await? {
        (Extended::Second(Response::Count(count)), age) => Ok((count, age)),
        other => panic!("{other:?}"),
    }
}

async fn count(handle: &Handle<State>) -> (i64, Option<Span>) {
    let query = Extended::Second(Query::One { name: name("visits") });
    match handle.read_anyway(query).await.unwrap() {
        (Extended::Second(Answer::Entry(entry)), age) => (entry.count, age),
        other => panic!("{other:?}"),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_takes_changes_without_a_quorum_and_the_group_merges_them() {
    let mut nodes = Nodes::new(raft(3));
    (1..=3).for_each(|id| start_mergeable(&mut nodes, id));
    let group = connect::<State>(&nodes);
    // An ordinary command, because the client repeats only such a one after an election.
    group
        .propose(Extended::Second(Command::Add { name: name("visits"), amount: 1 }))
        .await
        .unwrap();
    nodes.await_agreement();
    nodes.stop(2);
    nodes.stop(3);

    let alone = connect(&nodes);
    let answered = async {
        loop {
            match add(&alone, 10).await {
                Ok(answer) => return answer,
                Err(failure) => assert!(matches!(failure, Failure::NoAnswer { .. }), "{failure}"),
            }
        }
    };
    // A node answers without a quorum only after two seconds.
    let (sum, age) = timeout(PATIENCE, answered).await.unwrap();
    assert!(sum == 11 && age.is_some(), "{sum}, {age:?}");
    let (read, age) = count(&alone).await;
    assert!(read == 11 && age.is_some(), "{read}, {age:?}");
    let add_more = Command::Add { name: name("visits"), amount: 100 };
    let refused =
        alone.within(Duration::from_millis(300)).propose(Extended::Second(add_more)).await;
    assert!(matches!(refused, Err(Failure::NoAnswer { .. })), "{refused:?}");
    let refused = alone.propose_anyway(Extended::First(acquire("db", "ann"))).await;
    let refused = refused.unwrap_err().to_string();
    assert!(refused.contains("no quorum, which this command needs"), "{refused}");

    (2..=3).for_each(|id| start_mergeable(&mut nodes, id));
    until("the merge", async || count(&group).await == (11, None)).await;
    nodes.stop_all();
}

#[tokio::test(flavor = "multi_thread")]
async fn every_state_machine_is_read_at_once_while_other_requests_wait() {
    let all = || leases::Query::List { prefix: String::new() };
    let mut nodes = on_tokio(raft(3)).holding(sockets::State::Leases).started();
    let group = connect::<Table>(&nodes).within(10 * PATIENCE);
    let granted = group.propose(acquire("one", "ann")).await;
    assert!(matches!(granted, Ok(lease::Response::Granted { .. })), "{granted:?}");
    nodes.await_agreement();
    nodes.stop(2);
    nodes.stop(3);
    let lost = Instant::now();
    nodes.stop(1);
    let brief = group.within(Duration::from_millis(300));
    until("a read that reaches no node", async || match brief.read(all()).await {
        Err(Failure::NoAnswer { nodes, .. }) => {
            nodes.iter().all(|(_, why)| why.contains("cannot be reached"))
        }
        other => panic!("{other:?}"),
    })
    .await;
    // The handle has seen that its connections are closed, so it knows that no node has received this.
    assert!(matches!(brief.propose(acquire("two", "ann")).await, Err(Failure::NoAnswer { .. })));

    nodes.start(1);
    for group in std::iter::repeat_n(group.clone(), 2 * SESSIONS) {
        tokio::spawn(async move { group.read(all()).await });
    }
    for _ in 0..2 {
        let least = Span::from(lost.elapsed());
        let (answer, age) = timeout(PATIENCE, group.read_anyway(all())).await.unwrap().unwrap();
        let is_first = matches!(&answer, leases::Answer::Leases(held) if held.len() == 1);
        assert!(is_first && age >= Some(least), "{answer:?}, {age:?}, {least:?}");
    }
    let refused = timeout(PATIENCE, group.propose_anyway(acquire("three", "ann")))
        .await
        .unwrap()
        .unwrap_err();
    assert!(refused.to_string().contains("no quorum, which this command needs"), "{refused}");
    let failure = timeout(PATIENCE, brief.read(all())).await.unwrap().unwrap_err();
    assert!(failure.to_string().contains("other requests were under way"), "{failure}");
    nodes.stop(1);
}
