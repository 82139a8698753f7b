//! Tests of the client that has several requests under way in a Byzantine group, whose members run on threads.

use crate::ports::free_addresses;
use quorate::lease::{Command, Name, Response, Table};
use quorate::time::Span;
use quorate_host::config::council::Config;
use quorate_host::service::lease::{Answer, Query, table};
use quorate_host::signing::Keys;
use quorate_std::council::Node;
use quorate_tokio::council::{Client, NoAnswer};
use std::fmt::Write as _;
use std::fs;
use std::path::Path;
use std::time::Duration;
use tokio::task::spawn_blocking;
use tokio::time::{sleep, timeout};

const PATIENCE: Duration = Duration::from_secs(60);

/// The configurations of four members. The key in the file `client` belongs to three clients.
pub(crate) fn configs(folder: &Path) -> Vec<Config> {
    let addresses = free_addresses(4);
    let key = |file: &str| Keys::load_or_create(&folder.join(file)).unwrap().public();
    let mut group = String::new();
    for (slot, address) in addresses.iter().enumerate() {
        fs::create_dir_all(folder.join(format!("n{slot}"))).unwrap();
        let key = key(&format!("n{slot}/key"));
        writeln!(group, "[[member]]\nslot = {slot}\naddress = \"{address}\"\nkey = \"{key}\"")
            .unwrap();
    }
    for id in 1..=3 {
        writeln!(group, "[[client]]\nid = {id}\nkey = \"{}\"", key("client")).unwrap();
    }
    let node = |slot: usize| {
        let address = addresses[slot];
        let text = format!("[node]\nslot = {slot}\nlisten = \"{address}\"\ndata = \"n{slot}\"\n");
        Config::parse(&format!("{text}{group}"), folder).unwrap()
    };
    (0..4).map(node).collect()
}

fn start(config: &Config) -> Node {
    Node::start(config, table(), None, Box::new(|_| {})).unwrap()
}

fn acquire(scope: &str) -> Command {
    let (scope, holder) = (Name::new(scope).unwrap(), Name::new("ann").unwrap());
    Command::Acquire { scope, holder, duration: Span::secs(600) }
}

#[tokio::test(flavor = "multi_thread")]
async fn each_request_has_one_outcome_and_one_too_many_is_refused() {
    three_under_way(false).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn each_request_has_one_outcome_on_shared_connections() {
    three_under_way(true).await;
}

async fn three_under_way(shares: bool) {
    let connect = if shares { Client::<Table>::multiplexed } else { Client::secured };
    let folder = tempfile::tempdir().unwrap();
    let configs = configs(folder.path());
    let keys = |file: &str| Keys::load_or_create(&folder.path().join(file)).unwrap();
    // Two members decide nothing, so the requests stay under way.
    let mut members: Vec<_> = configs[..2].iter().map(start).collect();
    let client = connect(&configs[0], None, keys("client"), PATIENCE).unwrap();
    assert_eq!(client.limit(), 3);
    let mut under_way = Vec::new();
    for scope in ["one", "two", "three"] {
        let mut request = Box::pin(client.propose(acquire(scope)));
        // Begins the request, and does not wait.
        assert!(timeout(Duration::ZERO, &mut request).await.is_err());
        under_way.push(request);
    }
    let refused = client.propose(acquire("four")).await.unwrap_err();
    assert_eq!(refused, NoAnswer::Busy { limit: 3 });
    members.extend(configs[2..].iter().map(start));
    for request in under_way {
        let response = request.await.unwrap();
        assert!(matches!(response, Response::Granted { .. }), "{response:?}");
    }
    let leases = |answer| match answer {
        Answer::Leases(leases) => leases.len(),
        other => panic!("{other:?}"),
    };
    let all = Query::List { prefix: String::new() };
    assert_eq!(leases(client.query(all.clone()).await.unwrap()), 3);
    // Each identity can be used again, also after a caller has not waited for the outcome.
    for _ in 0..3 {
        tokio::select! {
            biased;
            _ = client.query(all.clone()) => panic!("no answer comes at once"),
            () = std::future::ready(()) => {}
        }
    }
    let answered = async {
        while client.query(all.clone()).await.is_err() {
            sleep(Duration::from_millis(10)).await;
        }
    };
    timeout(PATIENCE, answered).await.unwrap();
    let refused = Client::<Table>::new(&configs[0], keys("stranger"), PATIENCE).unwrap_err();
    assert!(refused.to_string().starts_with("no client has the public key"), "{refused}");
    drop(client);
    members.iter().for_each(Node::stop);
    for member in members {
        spawn_blocking(|| member.wait()).await.unwrap().unwrap();
    }
}
