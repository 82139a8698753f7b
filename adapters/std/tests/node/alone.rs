//! Tests of a group of one node with a real port and a real disk: how it stops, and its recordings.

use crate::clients::raft;
use quorate::id::{ClientId, GroupId};
use quorate::lease::Table;
use quorate::replica;
use quorate_host::observer::recording::{End, Replay};
use quorate_host::service::lease::{Answer, Query, table};
use quorate_host::wire::frame::{self, Kind};
use quorate_host::wire::protocol::{Ask, Hello, Reply, ReplyBody, Request, Welcome};
use quorate_kit::PATIENCE;
use quorate_kit::sockets::Nodes;
use quorate_std::ask::status;
use quorate_std::client::Client;
use quorate_std::node::Node;
use std::fs;
use std::io::Write as _;
use std::net::TcpStream;
use std::path::Path;
use std::sync::mpsc::channel;
use std::thread;

const GROUP: GroupId = GroupId::new(1);

/// The tests start the node themselves, through the functions of earlier releases.
fn alone() -> Nodes {
    Nodes::new(raft(1).with(|group| group.replication_factor(1)))
}

/// Waits until the node is the leader and answers.
fn await_leader(address: &str) {
    let mut client = Client::<Table>::new(&[address.to_owned()], GROUP, PATIENCE).unwrap();
    let listed = client.query(Query::List { prefix: String::new() });
    assert_eq!(listed, Ok(Answer::Leases(Vec::new())));
}

#[test]
fn a_stopped_node_has_released_its_port_and_data_folder() {
    let nodes = alone();
    let config = nodes.raft_config(1);
    for _ in 0..3 {
        let node = Node::start(&config, table()).expect("port and folder are free");
        await_leader(&config.node.listen);
        let silent = TcpStream::connect(node.address()).unwrap();
        node.stop();
        node.wait().unwrap();
        drop(silent);
    }
}

// The disk fails when the node writes a snapshot, because a file is in the place of the folder for it.
#[test]
fn a_node_stops_when_its_disk_fails_and_keeps_what_it_acknowledged() {
    let nodes = alone();
    let config = nodes.raft_config(1);
    let node = Node::start(&config, table()).unwrap();
    await_leader(&config.node.listen);
    let snapshots = config.node.data.join("snapshots");
    fs::remove_dir_all(&snapshots).unwrap();
    fs::write(&snapshots, "").unwrap();

    let mut stream = TcpStream::connect(node.address()).unwrap();
    let mut replies = stream.try_clone().unwrap();
    let mut buffer = Vec::new();
    stream.write_all(&frame::encode(Kind::Hello, GROUP, &Hello::Client).unwrap()).unwrap();
    let _: Welcome = frame::read(&mut replies, &mut buffer, Kind::Hello, GROUP).unwrap();
    replies.set_read_timeout(Some(PATIENCE)).unwrap();
    let (answered, permits) = channel();
    let asking = thread::spawn(move || {
        // Without an end: a node whose disk is slow stops leading for a while, and refuses what it is asked then.
        for number in 1.. {
            let open = replica::Request::Open { client: ClientId::new(number) };
            let request =
                Request::<quorate::lease::Command, Query> { number, ask: Ask::Submit(open) };
            let frame = frame::encode(Kind::Request, GROUP, &request).unwrap();
            // The node drops a client that does not read its replies, so the requests wait for them.
            let may = number <= 1_000 || permits.recv().is_ok();
            if !may || stream.write_all(&frame).is_err() {
                return;
            }
        }
    });
    let mut acknowledged = 0;
    while let Ok(reply) = frame::read(&mut replies, &mut buffer, Kind::Reply, GROUP) {
        let Reply::<quorate::lease::Response, Answer> { body, .. } = reply;
        acknowledged += u64::from(body == ReplyBody::Opened);
        let _ = answered.send(());
    }
    drop(answered);
    node.stop(); // So that the test ends even if the node has not stopped by itself.
    let why = node.wait().unwrap_err().to_string();
    asking.join().unwrap();
    assert!(why.contains("snapshots") && !why.contains('\n'), "{why}");
    assert!(acknowledged > 1_000, "only {acknowledged} requests were acknowledged");

    fs::remove_file(&snapshots).unwrap();
    fs::create_dir(&snapshots).unwrap();
    let node = Node::start(&config, table()).expect("the log is sound");
    await_leader(&config.node.listen);
    let status = status(&config.node.listen, GROUP, PATIENCE).unwrap();
    assert!(status.applied >= acknowledged, "{acknowledged} acknowledged: {status:?}");
    node.stop();
    node.wait().unwrap();
}

/// Replays a recording. Returns how many steps it has, and how it ends.
fn replay(file: &Path) -> (u64, End) {
    let mut replay = Replay::open(fs::File::open(file).unwrap(), table()).unwrap();
    while let Some(step) = replay.next().unwrap() {
        assert!(step.is_same(), "{step:?}");
    }
    (replay.steps(), replay.end())
}

#[test]
fn each_run_of_a_node_is_recorded_and_the_previous_recording_is_kept() {
    let nodes = alone();
    let config = nodes.raft_config(1);
    let file = nodes.path("recording");
    let old = nodes.path("recording.old");
    for run in 0..3 {
        let node = Node::start_recorded(&config, table(), Some(&file)).unwrap();
        await_leader(&config.node.listen);
        // A second process, which cannot lock the data folder, must not touch the recording.
        assert!(Node::start_recorded(&config, table(), Some(&file)).is_err());
        node.stop();
        node.wait().unwrap();
        let (steps, end) = replay(&file);
        assert!(steps >= 5, "{steps}");
        assert_eq!(end, End::Whole);
        assert_eq!(old.exists(), run > 0);
    }
    replay(&old);
}

#[test]
fn a_node_that_cannot_write_its_recording_works_without() {
    let nodes = alone();
    let config = nodes.raft_config(1);
    let other = nodes.path("precious");
    fs::write(&other, "something else").unwrap();
    for file in [&other, other.parent().unwrap(), &nodes.path("no/such/folder/recording")] {
        let node = Node::start_recorded(&config, table(), Some(file)).unwrap();
        await_leader(&config.node.listen);
        node.stop();
        node.wait().unwrap();
    }
    assert_eq!(fs::read_to_string(&other).unwrap(), "something else");
}
