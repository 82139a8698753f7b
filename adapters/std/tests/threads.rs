//! How many threads a node needs. The test is alone in its process, whose threads it counts.

#![cfg(target_os = "linux")]

use quorate::id::GroupId;
use quorate::lease::Table;
use quorate_host::config::{Config, settings::Settings};
use quorate_host::server::Builder;
use quorate_host::service::lease::{Answer, Query, table};
use quorate_std::client::Client;
use quorate_std::node::Node;
use std::fs;
use std::thread;
use std::time::{Duration, Instant};

#[path = "../../host/tests/ports/mod.rs"]
mod ports;

const PATIENCE: Duration = Duration::from_secs(20);

fn threads() -> usize {
    fs::read_dir("/proc/self/task").unwrap().count()
}

#[test]
fn connected_clients_need_no_threads() {
    let folder = tempfile::tempdir().unwrap();
    let port = ports::free_addresses(1)[0].port();
    let text = format!(
        "[node]\nid = 1\nlisten = \"127.0.0.1:{port}\"\ndata = \"data\"\n\
         [[member]]\nid = 1\naddress = \"127.0.0.1:{port}\"\n"
    );
    let config = Config::parse("node.toml", &text, folder.path()).unwrap();
    let node = Node::run(Builder::raft(config.clone(), Settings::default(), table())).unwrap();
    let ask = |client: &mut Client<Table>| {
        let listed = client.query(Query::List { prefix: String::new() });
        assert_eq!(listed, Ok(Answer::Leases(Vec::new())));
    };
    let nodes = [config.node.listen.clone()];
    let client = || Client::new(&nodes, GroupId::new(1), PATIENCE).unwrap();
    let mut first = client();
    ask(&mut first);
    let before = threads();
    let mut clients: Vec<_> = (0..100).map(|_| client()).collect();
    clients.iter_mut().for_each(ask);
    // The thread that has accepted a client ends a moment after the client was served.
    let since = Instant::now();
    while threads() > before && since.elapsed() < PATIENCE {
        thread::sleep(Duration::from_millis(10));
    }
    assert!(threads() <= before, "{} threads, and {before} with one client", threads());
    clients.iter_mut().for_each(ask);
    node.stop();
    node.wait().unwrap();
}
