//! Leases that a service holds through its handle.

use crate::clients::{connect, name, on_tokio, raft};
use quorate::id::Index;
use quorate::lease::{Change, Event, Response, Table};
use quorate_host::service::lease::{Answer, Query};
use quorate_kit::sockets::State;
use quorate_kit::{PATIENCE, succeeds_once};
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
    succeeds_once(survives_and_is_released).await;
}

/// Whether the lease has lasted until it was dropped, and was then released.
async fn survives_and_is_released() -> bool {
    let mut nodes = on_tokio(raft(3)).holding(State::Leases).started();
    let handle = connect::<Table>(&nodes);
    // The first election must not use up the lease's time.
    handle.read(Query::List { prefix: String::new() }).await.unwrap();
    let mut watch = handle.watch(Index::ZERO);
    let lasts = Duration::from_secs(3);
    let asked = Instant::now();
    let door = handle.lease(name("door"), name("ann"), lasts).await;
    let refused = handle.lease(name("door"), name("bob"), lasts).await;
    if asked.elapsed() > lasts / 2 {
        return false;
    }
    let door = door.unwrap();
    let refused = refused.unwrap_err();
    assert!(matches!(refused, NotHeld::Said(Response::Held { .. })), "{refused}");
    assert_eq!(next(&mut watch).await.change, Change::Granted);
    nodes.kill(nodes.leader());
    for _ in 0..3 {
        let event = next(&mut watch).await;
        if door.left().is_zero() {
            return false;
        }
        assert_eq!((event.change, event.token), (Change::Renewed, door.token()));
    }
    drop(door);
    let change = match next(&mut watch).await.change {
        Change::Renewed => next(&mut watch).await.change, // A renewal was in progress.
        change => change,
    };
    if change != Change::Released {
        return false;
    }
    handle.lease(name("door"), name("bob"), PATIENCE).await.unwrap().release().await.unwrap();
    true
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
    succeeds_once(is_lost_in_time).await;
}

/// Whether the holder has stopped within the lease's duration after its request. On a slow machine it counts from a later moment.
async fn is_lost_in_time() -> bool {
    let mut nodes = on_tokio(raft(1)).holding(State::Leases).started();
    let handle = connect::<Table>(&nodes);
    // Wait for a leader first: an election must not use up the lease's time.
    handle.read(Query::List { prefix: String::new() }).await.unwrap();
    let lasts = Duration::from_secs(3);
    let asked = Instant::now();
    let door = handle.lease(name("door"), name("ann"), lasts).await;
    if asked.elapsed() > lasts / 2 {
        return false;
    }
    let mut door = door.unwrap();
    nodes.kill(1);
    let killed = Instant::now();
    let mut is_timely = true;
    loop {
        let now = Instant::now();
        if door.left().is_zero() {
            break;
        }
        assert!(now - killed < lasts, "the holder must stop before the lease expires in the table");
        is_timely = now - asked < lasts;
        sleep(Duration::from_millis(1)).await;
    }
    assert!(timeout(PATIENCE, door.lost()).await.is_ok());
    assert!(door.left().is_zero());
    is_timely
}
