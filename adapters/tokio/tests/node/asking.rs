//! Requests to a group whose nodes are killed and restarted.

use crate::clients::{connect, handle_of, on_tokio, order, orders, raft};
use quorate_kit::Runtime;
use quorate_kit::sockets::Nodes;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::timeout;

#[tokio::test]
async fn a_group_survives_the_kill_of_its_leader_which_can_restart() {
    let mut nodes = on_tokio(raft(3)).started();
    let handle = connect(&nodes);
    assert_eq!(order(&handle, 7).await, Ok(1));
    let killed = nodes.leader();
    nodes.kill(killed);
    assert_eq!(order(&handle, 8).await, Ok(2));
    assert_eq!(orders(&handle).await, [7, 8]);
    nodes.start(killed);
    nodes.await_agreement();
}

#[tokio::test]
async fn nodes_on_threads_and_on_tokio_form_one_group() {
    let runtime = |id| if id == 1 { Runtime::Tokio } else { Runtime::Threads };
    let mut nodes = Nodes::new(raft(3));
    for id in 1..=3 {
        nodes.start_on(id, runtime(id));
    }
    let handle = handle_of(&nodes, 1);
    let mut count = 0;
    let mut led = BTreeSet::new();
    // Kills the leader again and again until a node of each kind has been the leader.
    while !(led.contains(&1) && led.len() > 1) {
        count += 1;
        assert_eq!(order(&connect(&nodes), count).await, Ok(count));
        let leader = nodes.leader();
        led.insert(leader);
        nodes.kill(leader);
        count += 1;
        assert_eq!(order(&connect(&nodes), count).await, Ok(count));
        nodes.start_on(leader, runtime(leader));
        nodes.await_agreement();
    }
    assert_eq!(orders(&connect(&nodes)).await, Vec::from_iter(1..=count));
    drop(handle);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_request_that_is_dropped_takes_effect_at_most_once_and_the_handle_goes_on() {
    let mut nodes = on_tokio(raft(3)).started();
    let handle = connect(&nodes);
    order(&handle, 0).await.unwrap();
    let mut acknowledged = vec![0];
    for round in [0, 200, 400] {
        let mut asked = JoinSet::new();
        for number in round + 1..=round + 200 {
            // Some futures are dropped before the request has a session, some later, some never.
            let patience = Duration::from_micros(number % 20 * 200);
            let handle = handle.clone();
            asked.spawn(async move { (number, timeout(patience, order(&handle, number)).await) });
        }
        if round == 200 {
            nodes.kill(nodes.leader());
        }
        let answers = asked.join_all().await.into_iter();
        let done = answers.filter(|(_, outcome)| matches!(outcome, Ok(Ok(_))));
        acknowledged.extend(done.map(|(number, _)| number));
    }
    order(&handle, 601).await.unwrap();
    acknowledged.push(601);
    let applied = orders(&handle).await;
    let once: BTreeSet<_> = applied.iter().copied().collect();
    assert_eq!(once.len(), applied.len(), "some commands were applied twice: {applied:?}");
    assert!(acknowledged.iter().all(|number| once.contains(number)), "{acknowledged:?}");
    assert!(applied.len() < 602, "no request was dropped before it had a session");
    assert!(applied.len() > acknowledged.len(), "no request was dropped in progress");
}

#[tokio::test]
async fn requests_beyond_the_number_of_sessions_wait_and_are_answered() {
    let nodes = on_tokio(raft(1)).started();
    let handle = handle_of(&nodes, 1);
    let mut asked = JoinSet::new();
    for number in 0..10 * quorate_tokio::SESSIONS as u64 {
        let handle = handle.clone();
        asked.spawn(async move { order(&handle, number).await.unwrap() });
    }
    let mut places = asked.join_all().await;
    places.sort_unstable();
    assert_eq!(places, (1..=10 * quorate_tokio::SESSIONS as u64).collect::<Vec<_>>());
}
