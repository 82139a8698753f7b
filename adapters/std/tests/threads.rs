//! How many threads a node needs. The test is alone in its process, whose threads it counts.

#![cfg(target_os = "linux")]

use quorate::id::GroupId;
use quorate::lease::Table;
use quorate_host::service::lease::{Answer, Query};
use quorate_kit::sockets::{Nodes, State};
use quorate_kit::{Kind, PATIENCE, Plan, await_some};
use quorate_std::client::Client;
use std::fs;

fn threads() -> usize {
    fs::read_dir("/proc/self/task").unwrap().count()
}

#[test]
fn connected_clients_need_no_threads() {
    let nodes = Nodes::new(Plan::of(Kind::Raft).founders(1)).holding(State::Leases).started();
    let ask = |client: &mut Client<Table>| {
        let listed = client.query(Query::List { prefix: String::new() });
        assert_eq!(listed, Ok(Answer::Leases(Vec::new())));
    };
    let client = || Client::new(&nodes.addresses(), GroupId::new(1), PATIENCE).unwrap();
    let mut first = client();
    ask(&mut first);
    let before = threads();
    let mut clients: Vec<_> = (0..100).map(|_| client()).collect();
    clients.iter_mut().for_each(ask);
    // The thread that has accepted a client ends a moment after the client was served.
    await_some("as few threads as with one client", || (threads() <= before).then_some(()));
    clients.iter_mut().for_each(ask);
}
