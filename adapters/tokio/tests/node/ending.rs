//! Shutdown of nodes, and dropped connections.

use crate::clients::{connect, figure, on_tokio, order, orders, raft, until};
use quorate_host::service::lease::table;
use quorate_host::wire::frame::{self, Kind};
use quorate_host::wire::protocol::{Ask, Hello, Request, Welcome};
use quorate_kit::sockets::{Nodes, OnTokio};
use quorate_kit::{PATIENCE, Runtime, succeeds_once};
use quorate_std::ask::status;
use quorate_tokio::Node;
use std::io::Write as _;
use std::net::TcpStream;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_leader_hands_leadership_over_when_it_shuts_down() {
    succeeds_once(async || hands_over(Runtime::Tokio).await).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_leader_on_threads_hands_leadership_over_too() {
    succeeds_once(async || hands_over(Runtime::Threads).await).await;
}

/// A node begins with a pre-vote when its election timeout has passed, and without one when the leader has asked it.
async fn timeouts_of(nodes: &Nodes, followers: [u8; 2]) -> [u64; 2] {
    let count = async |id| figure(nodes, id, "pre_votes_started").await;
    [count(followers[0]).await, count(followers[1]).await]
}

/// Whether a new term has begun before the leader's end, and no follower has waited for its election timeout.
/// A handover takes a few messages, so the shutdown and the longest wait of a client must also be far below that timeout.
async fn hands_over(runtime: Runtime) -> bool {
    const ELECTION_TIMEOUT: Duration = Duration::from_secs(2);
    let plan = raft(3).with(|group| group.election_timeout(ELECTION_TIMEOUT));
    let mut nodes = Nodes::new(plan).on(runtime).started();
    let handle = connect(&nodes);
    order(&handle, 0).await.unwrap();
    let leader = nodes.leader();
    let followers = [leader % 3 + 1, (leader + 1) % 3 + 1];
    let term_of =
        |nodes: &Nodes, id| status(&nodes.address(id), nodes.group(), PATIENCE).unwrap().term;
    let term = term_of(&nodes, leader);
    let timeouts = timeouts_of(&nodes, followers).await;
    let is_over = Arc::new(AtomicBool::new(false));
    let client = tokio::spawn({
        let is_over = Arc::clone(&is_over);
        let handle = handle.clone();
        async move {
            let mut count = 0;
            let mut gap = Duration::ZERO;
            let mut last = Instant::now();
            while !is_over.load(Ordering::Relaxed) {
                count += 1;
                order(&handle, count).await.unwrap();
                gap = gap.max(last.elapsed());
                last = Instant::now();
            }
            (count, gap)
        }
    });
    let began = Instant::now();
    nodes.stop(leader);
    let took = began.elapsed();
    let has_successor = followers.iter().any(|id| term_of(&nodes, *id) > term);
    assert_ne!(nodes.leader(), leader);
    let seen = orders(&handle).await.len();
    until("commands of the new leader", async || orders(&handle).await.len() >= seen + 10).await;
    is_over.store(true, Ordering::Relaxed);
    let (count, gap) = client.await.unwrap();
    println!("the shutdown took {took:?}, and the longest gap of the client was {gap:?}");
    assert_eq!(orders(&handle).await.len() as u64, count + 1, "each command was applied once");
    let is_timely = took.max(gap) < ELECTION_TIMEOUT / 2;
    is_timely && has_successor && timeouts_of(&nodes, followers).await == timeouts
}

#[tokio::test]
async fn a_leader_without_a_possible_successor_stops_after_an_election_timeout() {
    const ELECTION_TIMEOUT: Duration = Duration::from_secs(1);
    succeeds_once(async || {
        let plan = raft(2).with(|group| group.election_timeout(ELECTION_TIMEOUT));
        let mut nodes = on_tokio(plan).started();
        order(&connect(&nodes), 1).await.unwrap();
        let leader = nodes.leader();
        nodes.await_agreement();
        nodes.kill(3 - leader);
        let began = Instant::now();
        nodes.stop(leader);
        began.elapsed() < ELECTION_TIMEOUT * 2
    })
    .await;
}

#[tokio::test]
async fn a_stopped_node_has_released_its_port_and_data_folder() {
    let nodes = Nodes::new(raft(1));
    for run in 1..=3 {
        let node = Node::run(quorate_kit::sockets::shop(nodes.config(1))).await;
        let node = node.expect("both are free");
        let count = order(&node.handle().within(PATIENCE), run).await;
        assert_eq!(count, Ok(run), "earlier commands are still there");
        let silent = TcpStream::connect(node.address()).unwrap();
        node.shutdown().await.unwrap();
        drop(silent);
    }
    // A dropped node stops in the background. So does one whose runtime is dropped.
    let nodes = Nodes::new(raft(1));
    let config = nodes.raft_config(1);
    drop(
        OnTokio::run(quorate_tokio::Builder::raft(config.clone(), Default::default(), table()))
            .unwrap(),
    );
    for _ in 0..2 {
        until("a free folder", async || Node::start(&config, table()).await.is_ok()).await;
    }
}

#[tokio::test]
async fn a_client_that_does_not_read_is_dropped() {
    let nodes = on_tokio(raft(1)).started();
    let group = nodes.group();
    order(&connect(&nodes), 1).await.unwrap();
    let mut stream = TcpStream::connect(nodes.address(1)).unwrap();
    stream.set_write_timeout(Some(PATIENCE)).unwrap();
    stream.write_all(&frame::encode(Kind::Hello, group, &Hello::Client).unwrap()).unwrap();
    let welcome = frame::read(&mut stream, &mut Vec::new(), Kind::Hello, group).unwrap();
    assert!(matches!(welcome, Welcome::Here { .. }));
    let request = Request::<u64, ()> { number: 1, ask: Ask::Status };
    let requests = frame::encode(Kind::Request, group, &request).unwrap().repeat(100);
    let began = Instant::now();
    let failure = loop {
        if let Err(error) = stream.write_all(&requests) {
            break error.kind();
        }
        assert!(began.elapsed() < PATIENCE, "the node still reads from the client");
    };
    use std::io::ErrorKind::{BrokenPipe, ConnectionReset};
    assert!(matches!(failure, ConnectionReset | BrokenPipe), "{failure:?}");
    assert_eq!(order(&connect(&nodes), 2).await, Ok(2));
}
