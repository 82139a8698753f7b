//! Leases that a service holds through its handle.

use crate::clients::{connect, name, on_tokio, raft};
use quorate::id::Index;
use quorate::lease::{Change, Event, Response, Table};
use quorate_host::service::lease::{Answer, Query};
use quorate_kit::PATIENCE;
use quorate_kit::sockets::State;
use quorate_tokio::{NotHeld, Watch, Watched};
use std::time::{Duration, Instant};
use tokio::time::{sleep, timeout};

async fn next(watch: &mut Watch) -> Event {
    let next = timeout(PATIENCE, watch.next()).await.expect("the next event arrives in time");
    match next.unwrap() {
        Watched::Event(event) => event,
        Watched::Forgotten(compacted) => panic!("{compacted}"),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_lease_survives_the_kill_of_the_leader_and_is_released_when_it_is_dropped() {
    let mut nodes = on_tokio(raft(3)).holding(State::Leases).started();
    let handle = connect::<Table>(&nodes);
    let mut watch = handle.watch(Index::ZERO);
    let lasts = Duration::from_secs(3);
    let door = handle.lease(name("door"), name("ann"), lasts).await.unwrap();
    let refused = handle.lease(name("door"), name("bob"), lasts).await.unwrap_err();
    assert!(matches!(refused, NotHeld::Said(Response::Held { .. })), "{refused}");
    assert_eq!(next(&mut watch).await.change, Change::Granted);
    nodes.kill(nodes.leader());
    for _ in 0..3 {
        let event = next(&mut watch).await;
        assert_eq!((event.change, event.token), (Change::Renewed, door.token()));
    }
    assert!(!door.left().is_zero(), "the lease is still held after three renewals");
    drop(door);
    let change = match next(&mut watch).await.change {
        Change::Renewed => next(&mut watch).await.change, // A renewal was in progress.
        change => change,
    };
    assert_eq!(change, Change::Released);
    handle.lease(name("door"), name("bob"), lasts).await.unwrap().release().await.unwrap();
}

#[tokio::test]
async fn a_lease_is_released_if_its_future_was_dropped() {
    let nodes = on_tokio(raft(1)).holding(State::Leases).started();
    let handle = connect::<Table>(&nodes);
    let day = Duration::from_secs(24 * 3_600);
    handle.lease(name("first"), name("ann"), day).await.unwrap().release().await.unwrap();
    for micros in (0..4_000).step_by(100) {
        let scope = name(&format!("scope-{micros}"));
        let patience = Duration::from_micros(micros);
        drop(timeout(patience, handle.lease(scope, name("ann"), day)).await);
    }
    let mut watch = handle.watch(Index::ZERO);
    loop {
        // Every lease that was granted is released in the end. The watch reports both.
        let Answer::Leases(held) =
            handle.read(Query::List { prefix: String::new() }).await.unwrap()
        else {
            panic!("the answer to a list is a list")
        };
        if held.is_empty() {
            break;
        }
        next(&mut watch).await;
    }
}

#[tokio::test]
async fn a_lease_is_lost_in_time_when_the_group_is_dead() {
    let mut nodes = on_tokio(raft(1)).holding(State::Leases).started();
    let handle = connect::<Table>(&nodes);
    // Wait for a leader first: an election must not use up the lease's time.
    handle.read(Query::List { prefix: String::new() }).await.unwrap();
    let lasts = Duration::from_secs(3);
    let asked = Instant::now();
    let mut door = handle.lease(name("door"), name("ann"), lasts).await.unwrap();
    nodes.kill(1);
    loop {
        let passed = asked.elapsed();
        if door.left().is_zero() {
            break;
        }
        assert!(passed < lasts, "the holder must stop before the lease expires in the table");
        sleep(Duration::from_millis(1)).await;
    }
    assert!(timeout(PATIENCE, door.lost()).await.is_ok());
    assert!(door.left().is_zero());
}
