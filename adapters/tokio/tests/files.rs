//! A node and a handle in a process without a free file. The test is alone in its process, which has one limit.

use quorate_host::config::{Config, settings::Settings};
use quorate_host::server::Builder;
use quorate_host::service::lease::table;
use quorate_tokio::Node;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use std::net::TcpListener;
use std::time::Duration;
use tokio::time::sleep;

#[tokio::test]
async fn a_handle_without_a_free_file_tries_again() {
    let folder = tempfile::tempdir().unwrap();
    let port = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port();
    let text = format!(
        "[node]\nid = 1\nlisten = \"127.0.0.1:{port}\"\ndata = \"data\"\n\
         [[member]]\nid = 1\naddress = \"127.0.0.1:{port}\"\n"
    );
    let config = Config::parse("node.toml", &text, folder.path()).unwrap();
    let node = Node::run(Builder::raft(config, Settings::default(), table())).await.unwrap();

    let limit = getrlimit(Resource::Nofile);
    setrlimit(Resource::Nofile, Rlimit { current: Some(3), ..limit }).unwrap();
    let freeing = tokio::spawn(async move {
        sleep(Duration::from_millis(500)).await;
        setrlimit(Resource::Nofile, limit).unwrap();
    });
    let (_, status) = node.handle().status().await.remove(0);
    assert_eq!(status.unwrap().node, 1);
    freeing.await.unwrap();
    node.shutdown().await.unwrap();
}
