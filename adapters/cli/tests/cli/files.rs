//! Nodes that may open few files: crowds of clients, and times without a free file.

use crate::group::{Group, on_each_runtime};
use crate::program::{PATIENCE, await_some, quorate};
use quorate::id::GroupId;
use quorate_host::wire::frame::{self, Kind};
use quorate_host::wire::protocol::{Hello, Welcome};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use std::fs;
use std::io::Write as _;
use std::net::TcpStream;
use std::path::PathBuf;

on_each_runtime!(a_crowd_of_clients_keeps_no_node_from_its_work);

const GROUP: GroupId = GroupId::new(1);

/// Connects to a node as a client. None if the node says that it is full.
fn connect(address: &str) -> Option<TcpStream> {
    let mut stream = TcpStream::connect(address).unwrap();
    stream.set_read_timeout(Some(PATIENCE)).unwrap();
    stream.write_all(&frame::encode(Kind::Hello, GROUP, &Hello::Client).unwrap()).unwrap();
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
fn spare(group: &Group, node: usize) -> PathBuf {
    group.data(node).join("log/spare")
}

fn await_spare(group: &Group, node: usize) {
    await_some("the next file of the log", || spare(group, node).exists().then_some(()));
}

fn a_crowd_of_clients_keeps_no_node_from_its_work(runtime: &'static str) {
    open_many_files();
    let limits = [256, 1_024, 4_096];
    let mut group = Group::start_with_files(&limits, runtime);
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
        let address = group.address(node);
        let ran = quorate(&format!("status --timeout 2s --nodes {address}"));
        assert!(ran.out.contains("has no room for a connection"), "{ran:?}");
    }
    let nodes = group.addresses_without(0);
    let acquire = format!("lease acquire db --holder ann --for 1h --timeout 2s --nodes {nodes}");
    let line = quorate(&acquire).failed(3);
    assert!(line.contains("has no room for a connection"), "{line}");

    for node in 1..=3 {
        await_spare(&group, node);
        fs::remove_file(spare(&group, node)).unwrap();
    }
    (1..=3).for_each(|node| await_spare(&group, node));

    // Some clients leave, and others take their places.
    let leave = |(crowd, _): &mut (Vec<TcpStream>, _)| crowd.truncate(crowd.len() - 8);
    crowds.iter_mut().for_each(leave);
    let leader = group.await_leader();
    group.kill(leader);
    assert!(group.ask("lease acquire db --holder ann --for 1h").done().contains("is held by ann"));
    group.spawn(leader);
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
    fn limit_files(group: &Group, node: usize, files: u64) {
        let process = Pid::from_raw(i32::try_from(group.process(node)).unwrap());
        let limit = Rlimit { current: Some(files), ..getrlimit(Resource::Nofile) };
        prlimit(process, Resource::Nofile, limit).unwrap();
    }

    fn a_node_waits_for_one(runtime: &'static str) {
        let group = Group::start(1, runtime);
        await_spare(&group, 1);
        limit_files(&group, 1, 3);
        fs::remove_file(spare(&group, 1)).unwrap();
        thread::sleep(Duration::from_millis(1_500));
        assert!(!spare(&group, 1).exists());
        limit_files(&group, 1, 256);
        await_spare(&group, 1);
    }

    fn a_node_stops(runtime: &'static str) {
        let mut group = Group::start(1, runtime);
        limit_files(&group, 1, 3);
        assert_eq!(group.terminate(1), Some(0));
        group.spawn(1);
        group.await_leader();
    }
}
