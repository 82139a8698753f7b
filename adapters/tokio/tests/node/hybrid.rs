//! Tests of groups that tolerate lying members, with nodes on tokio and nodes on threads.

use crate::clients::{acquire, name, until};
use quorate::lease::{Custody, Response, Table, custody};
use quorate_host::config::settings::Settings;
use quorate_host::service::lease::table;
use quorate_host::wire::diagnostics;
use quorate_kit::sockets::{CLERK, Nodes, State, clerk, with_clerk};
use quorate_kit::{Kind, PATIENCE, Plan, Runtime, keys, succeeds_once};
use quorate_tokio::hybrid::{Config, Logger, Node};
use quorate_tokio::{CriticalHandle, Failure, answer};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use tokio::time::{sleep, timeout};

async fn start(config: &Config, logger: Logger) -> Node<Table> {
    Node::start(config, Settings::default(), table(), None, logger).await.unwrap()
}

/// Starts a node on the runtime of the test, and prints its lines.
async fn on_tokio(nodes: &Nodes, id: u8) -> Node<Table> {
    start(&nodes.hybrid_config(id), Box::new(move |line| println!("{id}: {line}"))).await
}

fn is_granted(response: &Response) -> bool {
    matches!(response, Response::Granted { .. })
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_on_tokio_and_on_threads_form_one_group() {
    let mut nodes = Nodes::new(Plan::of(Kind::Hybrid).with(with_clerk)).holding(State::Leases);
    let first = on_tokio(&nodes, 1).await;
    let second = on_tokio(&nodes, 2).await;
    nodes.start_all([3, 4]);
    let normal = second.handle().within(PATIENCE);
    let critical = second.critical(clerk()).unwrap();

    assert!(is_granted(&normal.propose(acquire("one", "ann")).await.unwrap()));
    assert!(is_granted(&critical.propose(acquire("two", "bob")).await.unwrap()));
    // Each kind of command sees the effects of the other.
    let held = critical.propose(acquire("one", "eve")).await.unwrap();
    assert!(matches!(held, Response::Held { .. }), "{held:?}");
    let held = normal.propose(acquire("two", "eve")).await.unwrap();
    assert!(matches!(held, Response::Held { .. }), "{held:?}");
    let group = nodes.group();
    for address in &nodes.addresses() {
        let figures = answer(address, group, PATIENCE, diagnostics::FIGURES).await;
        let figures = figures.expect("each node has figures");
        let syncs = figures.lines().find_map(|line| line.strip_prefix("sync_us_count "));
        assert!(syncs.is_some_and(|count| count != "0"), "{figures}");
        assert!(figures.contains("\ncouncil_has_primary 1\n"), "{figures}");
        let council = answer(address, group, PATIENCE, diagnostics::COUNCIL).await;
        assert!(council.is_some_and(|it| it.contains("is the primary of view")));
    }

    first.shutdown().await.unwrap();
    assert!(is_granted(&critical.propose(acquire("three", "ann")).await.unwrap()));
    let first = on_tokio(&nodes, 1).await;
    // Without this node, the group needs the one that was restarted.
    nodes.stop(3);
    assert!(is_granted(&critical.propose(acquire("four", "ann")).await.unwrap()));
    assert!(is_granted(&normal.propose(acquire("five", "ann")).await.unwrap()));

    let stranger = keys(99);
    for keys in [stranger, keys(1)] {
        let refused = second.critical(keys).unwrap_err();
        assert!(matches!(refused, Failure::Refused(_)), "{refused}");
    }
    first.shutdown().await.unwrap();
    second.shutdown().await.unwrap();
    nodes.stop(4);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lease_of_critical_commands_is_renewed_and_is_lost_in_time_without_a_quorum() {
    succeeds_once(is_renewed_and_then_lost).await;
}

/// Whether the lease was granted and renewed before it ran out.
async fn is_renewed_and_then_lost() -> bool {
    let plan =
        Plan::of(Kind::Hybrid).with(|group| group.holder(CLERK.number(), clerk().public(), "ann"));
    let mut nodes = Nodes::new(plan).holding(State::Custody).on(Runtime::Tokio).started();
    let critical =
        CriticalHandle::<Custody>::new(&nodes.hybrid_config(1), clerk(), PATIENCE).unwrap();
    let normal = crate::clients::connect::<Custody>(&nodes);
    // The start of the group must not use up the lease's time.
    critical.propose(custody::Command::Lease(acquire("first", "ann"))).await.unwrap();

    let lasts = Duration::from_secs(5);
    let asked = Instant::now();
    let door = critical.lease(name("door"), name("ann"), lasts).await;
    if door.is_err() && asked.elapsed() > lasts / 2 {
        return false;
    }
    let mut door = door.unwrap();
    sleep(lasts + Duration::from_secs(1)).await;
    let bobs = normal.propose(custody::Command::Lease(acquire("door", "bob"))).await;
    if door.left().is_zero() {
        return false;
    }
    assert!(matches!(bobs, Ok(custody::Response::Lease(Response::Held { .. }))), "{bobs:?}");

    nodes.stop(3);
    nodes.stop(4);
    let alone = Instant::now();
    loop {
        let passed = alone.elapsed();
        if door.left().is_zero() {
            break;
        }
        assert!(passed < lasts, "the holder must stop before the lease runs out in the table");
        sleep(Duration::from_millis(10)).await;
    }
    assert!(timeout(PATIENCE, door.lost()).await.is_ok());
    nodes.stop_all();
    true
}

#[tokio::test(flavor = "multi_thread")]
async fn a_wrong_key_is_in_the_logs_of_both_members() {
    let nodes = Nodes::new(Plan::of(Kind::Hybrid));
    let mut configs = [1, 2].map(|id| nodes.hybrid_config(id));
    // The first member has another key for the second member.
    configs[0].council.members[1].key = keys(99).public().to_string();
    let lines = Arc::new(Mutex::new(Vec::new()));
    let mut running = Vec::new();
    for (id, config) in (1..).zip(&configs) {
        let lines = Arc::clone(&lines);
        let logger = move |line: &str| {
            println!("{id}: {line}");
            lines.lock().unwrap().push(format!("{id}: {line}"));
        };
        running.push(start(config, Box::new(logger)).await);
    }
    for expected in [
        "1: a connection in the name of node 2 has a wrong signature",
        &format!("2: node 1 at {} refuses the connections", configs[0].council.listen),
    ] {
        until(expected, async || lines.lock().unwrap().iter().any(|it| it.starts_with(expected)))
            .await;
    }
    for node in running {
        node.shutdown().await.unwrap();
    }
}
