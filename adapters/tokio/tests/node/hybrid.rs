//! Tests of groups that tolerate lying members, with nodes on tokio and nodes on threads.

use crate::ports::free_addresses;
use quorate::id::ClientId;
use quorate::lease::{Command, Name, Response, Table, custody};
use quorate::time::Span;
use quorate_host::config::settings::Settings;
use quorate_host::service::lease::{custody, table};
use quorate_host::signing::Keys;
use quorate_host::wire::diagnostics;
use quorate_std::hybrid::Node as OnThreads;
use quorate_tokio::hybrid::{Config, Logger, Node};
use quorate_tokio::{Failure, GroupId, answer};
use std::fmt::Write as _;
use std::fs;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use tokio::task::spawn_blocking;
use tokio::time::{sleep, timeout};

/// The configurations of four nodes, and a client whose key is in the file `client`.
pub(crate) fn configs(folder: &Path) -> Vec<Config> {
    let addresses = free_addresses(8);
    let address = |place: usize| addresses[place];
    let key = |file: &str| Keys::load_or_create(&folder.join(file)).unwrap().public();
    let mut group = format!(
        "[consensus_group]\ntolerates = \"byzantine\"\n[[client]]\nid = 7\nkey = \"{}\"\n",
        key("client")
    );
    for id in 1..=4 {
        fs::create_dir_all(folder.join(format!("{id}/council"))).unwrap();
        let (address, council) = (address(id - 1), address(id + 3));
        let key = key(&format!("{id}/council/key"));
        let member = format!("address = \"{address}\"\ncouncil = \"{council}\"\nkey = \"{key}\"");
        writeln!(group, "[[member]]\nid = {id}\n{member}").unwrap();
    }
    let load = |id: usize| {
        let (listen, path) = (address(id - 1), folder.join(format!("{id}.toml")));
        let node = format!("[node]\nid = {id}\nlisten = \"{listen}\"\ndata = \"{id}\"\n");
        fs::write(&path, node + &group).unwrap();
        Config::load(&path).unwrap().expect("it tolerates lying members")
    };
    (1..=4).map(load).collect()
}

/// Prints the lines of a node.
fn log(config: &Config) -> Logger {
    let id = config.node.node.id;
    Box::new(move |line| println!("{id}: {line}"))
}

async fn on_tokio(config: &Config) -> Node<Table> {
    Node::start(config, Settings::default(), table(), None, log(config)).await.unwrap()
}

fn on_threads(config: &Config) -> OnThreads {
    OnThreads::start(config, Settings::default(), table(), None, log(config)).unwrap()
}

async fn end(node: OnThreads) {
    node.stop();
    spawn_blocking(|| node.wait()).await.unwrap().unwrap();
}

fn acquire(scope: &str, holder: &str) -> Command {
    let (scope, holder) = (Name::new(scope).unwrap(), Name::new(holder).unwrap());
    Command::Acquire { scope, holder, duration: Span::secs(600) }
}

fn is_granted(response: &Response) -> bool {
    matches!(response, Response::Granted { .. })
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_on_tokio_and_on_threads_form_one_group() {
    let folder = tempfile::tempdir().unwrap();
    let configs = configs(folder.path());
    let (first, second) = (on_tokio(&configs[0]).await, on_tokio(&configs[1]).await);
    let (third, fourth) = (on_threads(&configs[2]), on_threads(&configs[3]));
    let keys = |file: &str| Keys::load_or_create(&folder.path().join(file)).unwrap();
    let (normal, critical) = (second.handle(), second.critical(keys("client")).unwrap());

    assert!(is_granted(&normal.propose(acquire("one", "ann")).await.unwrap()));
    assert!(is_granted(&critical.propose(acquire("two", "bob")).await.unwrap()));
    // Each kind of command sees the effects of the other.
    let held = critical.propose(acquire("one", "eve")).await.unwrap();
    assert!(matches!(held, Response::Held { .. }), "{held:?}");
    let held = normal.propose(acquire("two", "eve")).await.unwrap();
    assert!(matches!(held, Response::Held { .. }), "{held:?}");
    for config in &configs {
        let (address, group) = (&config.node.node.listen, GroupId::new(config.node.group.id));
        let figures = answer(address, group, Duration::from_secs(20), diagnostics::FIGURES).await;
        let figures = figures.expect("each node has figures");
        let syncs = figures.lines().find_map(|line| line.strip_prefix("sync_us_count "));
        assert!(syncs.is_some_and(|count| count != "0"), "{figures}");
        assert!(figures.contains("\ncouncil_has_primary 1\n"), "{figures}");
        let council = answer(address, group, Duration::from_secs(20), diagnostics::COUNCIL).await;
        assert!(council.is_some_and(|it| it.contains("is the primary of view")));
    }

    first.shutdown().await.unwrap();
    assert!(is_granted(&critical.propose(acquire("three", "ann")).await.unwrap()));
    let first = on_tokio(&configs[0]).await;
    // Without this node, the group needs the one that was restarted.
    end(third).await;
    assert!(is_granted(&critical.propose(acquire("four", "ann")).await.unwrap()));
    assert!(is_granted(&normal.propose(acquire("five", "ann")).await.unwrap()));

    for file in ["stranger", "1/council/key"] {
        let refused = second.critical(keys(file)).unwrap_err();
        assert!(matches!(refused, Failure::Refused(_)), "{refused}");
    }
    first.shutdown().await.unwrap();
    second.shutdown().await.unwrap();
    end(fourth).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lease_of_critical_commands_is_renewed_and_is_lost_in_time_without_a_quorum() {
    let (folder, name) = (tempfile::tempdir().unwrap(), |it| Name::new(it).unwrap());
    let mut nodes = Vec::new();
    for config in &configs(folder.path()) {
        let state = custody([(ClientId::new(7), name("ann"))]).unwrap();
        nodes.push(
            Node::start(config, Settings::default(), state, None, log(config)).await.unwrap(),
        );
    }
    let critical =
        nodes[0].critical(Keys::load_or_create(&folder.path().join("client")).unwrap()).unwrap();
    // The start of the group must not use up the lease's time.
    critical.propose(custody::Command::Lease(acquire("first", "ann"))).await.unwrap();

    let lasts = Duration::from_secs(5);
    let mut door = critical.lease(name("door"), name("ann"), lasts).await.unwrap();
    sleep(lasts + Duration::from_secs(1)).await;
    let bobs = nodes[0].handle().propose(custody::Command::Lease(acquire("door", "bob"))).await;
    assert!(matches!(bobs, Ok(custody::Response::Lease(Response::Held { .. }))), "{bobs:?}");
    assert!(!door.left().is_zero(), "it was renewed");

    for node in nodes.split_off(2) {
        node.shutdown().await.unwrap();
    }
    let alone = Instant::now();
    loop {
        let passed = alone.elapsed();
        if door.left().is_zero() {
            break;
        }
        assert!(passed < lasts, "the holder must stop before the lease runs out in the table");
        sleep(Duration::from_millis(10)).await;
    }
    assert!(timeout(lasts, door.lost()).await.is_ok());
    for node in nodes {
        node.shutdown().await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_wrong_key_is_in_the_logs_of_both_members() {
    let folder = tempfile::tempdir().unwrap();
    let mut configs = configs(folder.path());
    // The first member's file has another key for the second member.
    let key = Keys::load_or_create(&folder.path().join("stranger")).unwrap().public();
    configs[0].council.members[1].key = key.to_string();
    let lines = Arc::new(Mutex::new(Vec::new()));
    let mut nodes = Vec::new();
    for config in &configs[..2] {
        let (id, lines) = (config.node.node.id, Arc::clone(&lines));
        let log = Box::new(move |line: &str| lines.lock().unwrap().push(format!("{id}: {line}")));
        nodes.push(Node::start(config, Settings::default(), table(), None, log).await.unwrap());
    }
    let expected = [
        "1: a connection in the name of node 2 has a wrong signature",
        &format!("2: node 1 at {} refuses the connections", configs[0].council.listen),
    ];
    let are_logged = || {
        let lines = lines.lock().unwrap();
        expected.iter().all(|it| lines.iter().any(|line| line.starts_with(it)))
    };
    let logged = timeout(Duration::from_secs(30), async {
        while !are_logged() {
            sleep(Duration::from_millis(20)).await;
        }
    });
    assert!(logged.await.is_ok(), "{:?}", lines.lock().unwrap());
    for node in nodes {
        node.shutdown().await.unwrap();
    }
}
