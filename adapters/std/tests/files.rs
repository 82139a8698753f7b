//! A node and a client in a process without a free file. The test is alone in its process, which has one limit.

use quorate::id::GroupId;
use quorate_kit::sockets::{Nodes, State};
use quorate_kit::{Kind, PATIENCE, Plan};
use quorate_std::ask::status;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use std::thread;
use std::time::Duration;

#[test]
fn a_client_without_a_free_file_tries_again() {
    let nodes = Nodes::new(Plan::of(Kind::Raft).founders(1)).holding(State::Leases).started();

    let limit = getrlimit(Resource::Nofile);
    setrlimit(Resource::Nofile, Rlimit { current: Some(3), ..limit }).unwrap();
    let ask = |within| status(&nodes.address(1), GroupId::new(1), within);
    let why = ask(Duration::from_millis(100)).unwrap_err().to_string();
    assert!(why.contains("because of this computer: Too many open files"), "{why}");
    let freeing = thread::spawn(move || {
        thread::sleep(Duration::from_millis(500));
        setrlimit(Resource::Nofile, limit).unwrap();
    });
    assert_eq!(ask(PATIENCE).unwrap().node, 1);
    freeing.join().unwrap();
}
