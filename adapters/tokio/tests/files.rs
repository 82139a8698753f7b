//! A node and a handle in a process without a free file. The test is alone in its process, which has one limit.

use quorate::lease::Table;
use quorate_kit::sockets::{Nodes, State};
use quorate_kit::{Kind, PATIENCE, Plan, Runtime};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use std::time::Duration;
use tokio::time::sleep;

#[tokio::test]
async fn a_handle_without_a_free_file_tries_again() {
    let plan = Plan::of(Kind::Raft).founders(1);
    let mut nodes = Nodes::new(plan).holding(State::Leases).on(Runtime::Tokio).started();
    let handle = nodes.on_tokio::<Table>(1).handle().within(PATIENCE);

    let limit = getrlimit(Resource::Nofile);
    setrlimit(Resource::Nofile, Rlimit { current: Some(3), ..limit }).unwrap();
    let freeing = tokio::spawn(async move {
        sleep(Duration::from_millis(500)).await;
        setrlimit(Resource::Nofile, limit).unwrap();
    });
    let (_, status) = handle.status().await.remove(0);
    assert_eq!(status.unwrap().node, 1);
    freeing.await.unwrap();
    nodes.stop(1);
}
