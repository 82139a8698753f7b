//! A node and a client in a process without a free file. The test is alone in its process, which has one limit.

use quorate::id::GroupId;
use quorate_host::config::{Config, settings::Settings};
use quorate_host::server::Builder;
use quorate_host::service::lease::table;
use quorate_std::ask::status;
use quorate_std::node::Node;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use std::net::TcpListener;
use std::thread;
use std::time::Duration;

#[test]
fn a_client_without_a_free_file_tries_again() {
    let folder = tempfile::tempdir().unwrap();
    let port = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port();
    let text = format!(
        "[node]\nid = 1\nlisten = \"127.0.0.1:{port}\"\ndata = \"data\"\n\
         [[member]]\nid = 1\naddress = \"127.0.0.1:{port}\"\n"
    );
    let config = Config::parse("node.toml", &text, folder.path()).unwrap();
    let node = Node::run(Builder::raft(config.clone(), Settings::default(), table())).unwrap();

    let limit = getrlimit(Resource::Nofile);
    setrlimit(Resource::Nofile, Rlimit { current: Some(3), ..limit }).unwrap();
    let ask = |within| status(&config.node.listen, GroupId::new(1), Duration::from_millis(within));
    let why = ask(100).unwrap_err().to_string();
    assert!(why.contains("because of this computer: Too many open files"), "{why}");
    let freeing = thread::spawn(move || {
        thread::sleep(Duration::from_millis(500));
        setrlimit(Resource::Nofile, limit).unwrap();
    });
    assert_eq!(ask(20_000).unwrap().node, 1);
    freeing.join().unwrap();
    node.stop();
    node.wait().unwrap();
}
