//! Nodes that may open few files: crowds of clients, and times without a free file.

use crate::groups::{GROUP, hello, on_each_runtime, raft};
use quorate_host::wire::frame::{self, Kind};
use quorate_host::wire::protocol::Welcome;
use quorate_kit::processes::Group;
use quorate_kit::{PATIENCE, Runtime, await_some};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use std::fs;
use std::io::Write as _;
use std::net::TcpStream;
use std::path::PathBuf;

on_each_runtime!(a_crowd_of_clients_keeps_no_node_from_its_work);

/// Connects to a node as a client. None if the node says that it is full.
fn connect(address: &str) -> Option<TcpStream> {
    let mut stream = TcpStream::connect(address).unwrap();
    stream.set_read_timeout(Some(PATIENCE)).unwrap();
    stream.write_all(&hello(GROUP)).unwrap();
    match frame::read(&mut stream, &mut Vec::new(), Kind::Hello, GROUP).unwrap() {
        Welcome::Here { .. } => Some(stream),
        Welcome::Full => None,
        other => panic!("{other:?}"),
    }
}

/// Lets this process open as many files as the system permits.
pub(crate) fn open_many_files() {
    let limit = getrlimit(Resource::Nofile);
    setrlimit(Resource::Nofile, Rlimit { current: limit.maximum, ..limit }).unwrap();
}

/// The file that a node prepares for its log. It looks every second whether the file is there.
fn spare(group: &Group, node: u8) -> PathBuf {
    group.folder(node).join("log/spare")
}

fn await_spare(group: &Group, node: u8) {
    await_some("the next file of the log", || spare(group, node).exists().then_some(()));
}

fn a_crowd_of_clients_keeps_no_node_from_its_work(runtime: Runtime) {
    open_many_files();
    let limits = [256, 1_024, 4_096];
    let mut group = raft(3).on(runtime).with_files(&limits).start();
    let mut crowds = Vec::new();
    for (node, files) in (1..).zip(limits) {
        let address = group.address(node);
        let crowd: Vec<_> = (0..files + 50).map(|_| connect(&address)).collect();
        assert!(crowd.last().is_some_and(Option::is_none), "node {node} says that it is full");
        let crowd: Vec<_> = crowd.into_iter().flatten().collect();
        assert!(crowd.len() >= 128, "{}", crowd.len());
        // These say nothing.
        let silent: Vec<_> = (0..50).map(|_| TcpStream::connect(&address).unwrap()).collect();
        crowds.push((crowd, silent));
    }
    for node in 1..=3 {
        let ran = group.ask_at(&[node], "status");
        assert!(ran.out.contains("has no room for a connection"), "{ran:?}");
    }
    await_some("the reason why no node answers", || {
        let line = group.ask("lease acquire db --holder ann --for 1h --timeout 1s").failed(3);
        line.contains("has no room for a connection").then_some(())
    });

    for node in 1..=3 {
        await_spare(&group, node);
        fs::remove_file(spare(&group, node)).unwrap();
    }
    (1..=3).for_each(|node| await_spare(&group, node));

    // Some clients leave, and others take their places.
    let leave = |(crowd, _): &mut (Vec<TcpStream>, _)| crowd.truncate(crowd.len() - 8);
    crowds.iter_mut().for_each(leave);
    let leader = group.leader();
    group.kill(leader);
    assert!(group.ask("lease acquire db --holder ann --for 1h").done().contains("is held by ann"));
    group.start(leader);
    await_some("the node that was killed to follow another", || {
        let rows = group.status();
        let leaders: Vec<_> = rows.iter().map(|row| row["leader"].as_u64()).collect();
        let is_agreed = leaders.len() == 3 && leaders.iter().all(|it| *it == leaders[0]);
        (is_agreed && leaders[0].is_some()).then_some(())
    });
}

/// Only on Linux can a test change the limit of another process.
#[cfg(target_os = "linux")]
mod without_a_free_file {
    use super::*;
    use rustix::process::{Pid, prlimit};
    use std::thread;
    use std::time::Duration;

    on_each_runtime!(a_node_waits_for_one, a_node_stops);

    /// Changes how many files a node may open.
    fn limit_files(group: &Group, node: u8, files: u64) {
        let process = Some(Pid::from_child(&group.process(node).child));
        let limit = Rlimit { current: Some(files), ..getrlimit(Resource::Nofile) };
        prlimit(process, Resource::Nofile, limit).unwrap();
    }

    fn a_node_waits_for_one(runtime: Runtime) {
        let group = raft(1).on(runtime).start();
        await_spare(&group, 1);
        limit_files(&group, 1, 3);
        fs::remove_file(spare(&group, 1)).unwrap();
        thread::sleep(Duration::from_millis(1_500));
        assert!(!spare(&group, 1).exists());
        limit_files(&group, 1, 256);
        await_spare(&group, 1);
    }

    fn a_node_stops(runtime: Runtime) {
        let mut group = raft(1).on(runtime).start();
        limit_files(&group, 1, 3);
        assert_eq!(group.stop(1), Some(0));
        group.start(1);
        group.leader();
    }
}
