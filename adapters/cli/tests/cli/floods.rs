//! Peers that send nonsense, too much, or nothing: each is counted under its reason, and the node goes on.

use crate::files::open_many_files;
use crate::groups::{GROUP, hello, raft};
use crate::refusals::send;
use quorate::id::GroupId;
use quorate_host::service::lease::Query;
use quorate_host::wire::frame::{self, Kind};
use quorate_host::wire::protocol::{Ask, Request};
use quorate_kit::{PATIENCE, await_some};
use std::fs;
use std::io::Write as _;
use std::net::TcpStream;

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
    let group = raft(1).with_files(&[4_096]).start();
    let address = group.address(1);

    let mut damaged = hello(GROUP);
    *damaged.last_mut().expect("a checksum") ^= 1;
    let mut newer = hello(GROUP);
    newer[4] += 1;
    for _ in 0..50 {
        send(&group, b"GET / HTTP/1.1\r\nHost: localhost\r\n\r\n");
        send(&group, &damaged);
        send(&group, &newer);
        send(&group, &hello(GroupId::new(7)));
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
    let memory = memory(group.process(1).id());
    assert!(memory < 200, "{memory} MB");
}
