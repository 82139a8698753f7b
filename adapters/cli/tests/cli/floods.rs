//! Peers that send nonsense, too much, or nothing: each is counted under its reason, and the node goes on.

use crate::files::open_many_files;
use crate::group::Group;
use crate::program::await_some;
use quorate::id::GroupId;
use quorate_host::service::lease::Query;
use quorate_host::wire::frame::{self, Kind};
use quorate_host::wire::protocol::{Ask, Hello, Request};
use std::fs;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::time::Duration;

const GROUP: GroupId = GroupId::new(1);
const PATIENCE: Duration = Duration::from_secs(20);

/// A connection whose first bytes are these. Returns once the node has closed it.
fn send_until_closed(address: &str, bytes: &[u8]) {
    let mut stream = TcpStream::connect(address).expect("the node accepts");
    stream.set_read_timeout(Some(PATIENCE)).expect("a timeout");
    // The node may close the connection before it has read everything.
    let _ = stream.write_all(bytes);
    let _ = stream.read_to_end(&mut Vec::new());
}

/// The memory of a process, in MB.
fn memory(process: u32) -> u64 {
    let status = fs::read_to_string(format!("/proc/{process}/status")).expect("it runs");
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:")).expect("a line");
    line.trim().trim_end_matches(" kB").parse::<u64>().expect("a number") / 1_000
}

#[test]
#[cfg(target_os = "linux")]
fn floods_are_counted_and_do_not_keep_clients_out() {
    open_many_files();
    let group = Group::start_with_files(&[4_096], "std");
    let address = group.address(1);
    let hello = |group| frame::encode(Kind::Hello, group, &Hello::Client).expect("a frame");

    let mut damaged = hello(GROUP);
    *damaged.last_mut().expect("a checksum") ^= 1;
    let mut newer = hello(GROUP);
    newer[4] += 1;
    for _ in 0..50 {
        send_until_closed(&address, b"GET / HTTP/1.1\r\nHost: localhost\r\n\r\n");
        send_until_closed(&address, &damaged);
        send_until_closed(&address, &newer);
        send_until_closed(&address, &hello(GroupId::new(7)));
    }

    // A client that asks a lot and never reads. Its answers fill the buffers of both sides first.
    let mut slow = TcpStream::connect(&address).expect("the node accepts");
    slow.set_write_timeout(Some(PATIENCE)).expect("a timeout");
    slow.write_all(&hello(GROUP)).expect("the node reads");
    let asked: Request<(), Query> = Request { number: 1, ask: Ask::Status };
    let asked = frame::encode(Kind::Request, GROUP, &asked).expect("a frame").repeat(1_000);
    while slow.write_all(&asked).is_ok() {}

    // More peers that say nothing than the node takes. The last ones take the places of the first.
    let silent: Vec<_> = (0..1_500).filter_map(|_| TcpStream::connect(&address).ok()).collect();
    group.ask("lease acquire db --holder ann --for 1h").done();
    drop(silent);

    let figures = await_some("the counters", || {
        let rows = group.status();
        let figures = rows.first()?["figures"].clone();
        // On a busy machine, the first ones run out of time before the last ones come.
        let refused =
            ["full", "silent"].map(|why| figures[format!("refused_connections_{why}")].as_u64());
        (refused.into_iter().flatten().sum::<u64>() > 0).then_some(figures)
    });
    let count = |reason: &str| figures[format!("refused_connections_{reason}")].as_u64();
    for reason in ["oversized", "malformed", "other_version", "other_group"] {
        assert_eq!(count(reason), Some(50), "{reason}: {figures}");
    }
    assert!(count("slow") > Some(0), "{figures}");
    let memory = memory(group.process(1));
    assert!(memory < 200, "{memory} MB");
}
