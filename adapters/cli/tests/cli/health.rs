//! `/livez` and `/readyz` on each kind of node that has them.

use crate::groups::{KEEP, four_with_rules_1, raft};
use crate::http::{await_ready, get, with_http};
use quorate_kit::{Kind, Runtime, await_some};
use std::fs;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::process::Command;
use std::thread;

/// Nothing is written while the disk and the quorum fail. `part` is the subfolder of the data in which a node probes its disk.
fn a_quiet_node_needs_its_disk_and_a_quorum(kind: Kind, runtime: Runtime, part: &str, alone: &str) {
    let mut group = four_with_rules_1(kind);
    group.set_runtime(2, runtime);
    let http = with_http(&mut group, 2, KEEP);
    await_ready(http, 200, "ok");
    // No file can be written under the name of a folder.
    let [probe, probes @ ..] = [2, 3, 4].map(|node| group.folder(node).join(part).join("probe"));
    await_some("a free name", || fs::create_dir(&probe).ok());
    await_ready(http, 503, "the disk takes no write in ");
    fs::remove_dir(probe).unwrap();
    await_ready(http, 200, "ok");
    await_some("the gauge", || get(http, "/metrics").filter(|it| it.text.contains("_ready 1\n")));

    // The same on two of the three others.
    probes.iter().for_each(|it| await_some("a free name", || fs::create_dir(it).ok()));
    await_ready(http, 503, "needs 3 of 4 ");
    fs::remove_dir(&probes[0]).unwrap();
    await_ready(http, 200, "ok");

    group.kill(3);
    group.kill(4);
    await_ready(http, 503, alone);
    assert!(get(http, "/metrics").unwrap().text.contains("quorate_ready 0\n"));
    assert_eq!(get(http, "/livez").unwrap().code, 200);
}

#[test]
fn a_node_of_raft_needs_its_disk_and_a_quorum() {
    a_quiet_node_needs_its_disk_and_a_quorum(Kind::Raft, Runtime::Tokio, "", "no quorum");
}

#[test]
fn a_node_with_both_protocols_needs_its_disk_and_a_quorum() {
    a_quiet_node_needs_its_disk_and_a_quorum(Kind::Hybrid, Runtime::Threads, "node", "no quorum");
}

#[test]
fn a_member_of_a_council_needs_its_disk_and_a_quorum() {
    let alone = "needs 3 of 4 members, and gets no answer from member 2, member 3";
    a_quiet_node_needs_its_disk_and_a_quorum(Kind::Council, Runtime::Threads, "", alone);
}

#[test]
fn a_node_with_a_hung_disk_and_a_crowd_at_its_port_is_alive_and_not_ready() {
    let mut group = raft(1).with_files(&[256]).write();
    let http = with_http(&mut group, 1, "");
    await_ready(http, 200, "ok");
    // The node waits for a reader when it opens a pipe to write.
    let probe = group.folder(1).join("probe");
    assert!(Command::new("mkfifo").arg(probe).status().unwrap().success());
    let hung = "the disk has not finished a write in ";
    await_ready(http, 503, hung);
    let status = group.ask("status");
    assert!(status.out.contains(&format!("node 1: {hung}")), "{status:?}");

    let mut crowd = Vec::new();
    await_some("a port without room", || {
        crowd.extend((0..50).filter_map(|_| TcpStream::connect(group.address(1)).ok()));
        assert_eq!(get(http, "/livez").unwrap().code, 200);
        (crowd.len() > 256).then_some(())
    });
}

#[test]
fn a_node_is_alive_while_busy_clients_have_all_connections_of_its_http_port() {
    const PROBE: &[u8] = b"GET /livez HTTP/1.1\r\nHost: h\r\n\r\n";
    // With so few files, the port has 16 connections.
    let mut group = raft(1).with_files(&[160]).write();
    let http = with_http(&mut group, 1, "");
    await_ready(http, 200, "ok");
    // Clients that ask without a pause, and clients whose bodies do not arrive.
    let unfinished: &[u8] = b"GET /livez HTTP/1.1\r\nHost: h\r\nContent-Length: 9\r\n\r\n";
    for (first, again) in [(PROBE, PROBE), (unfinished, b"")] {
        let connect = |_| {
            let mut client = TcpStream::connect(http).unwrap();
            client.write_all(first).and_then(|()| client.set_nonblocking(true)).unwrap();
            client
        };
        let mut crowd: Vec<_> = (0..24).map(connect).collect();

        let asked = thread::spawn(move || get(http, "/livez"));
        await_some("an answer", || {
            let is_answered = asked.is_finished();
            for client in &mut crowd {
                let mut heard = [0; 4_096];
                let _ = client.write_all(again).and_then(|()| client.read(&mut heard));
                let is_late = heard.starts_with(b"HTTP/1.1 408");
                assert!(!is_late, "the answer has waited until the bodies were late");
            }
            is_answered.then_some(())
        });
        assert_eq!(asked.join().unwrap().unwrap().code, 200);
    }
}

/// Its open files would still take writes, which no restart finds.
#[test]
fn a_node_ends_when_it_finds_its_data_folder_deleted() {
    let mut group = four_with_rules_1(Kind::Raft);
    let http = with_http(&mut group, 2, KEEP);
    await_ready(http, 200, "ok");
    await_some("an empty folder", || fs::remove_dir_all(group.folder(2)).ok());
    await_some("a closed port", || get(http, "/readyz").is_none().then_some(()));
    assert_ne!(group.await_end(2), Some(0));
    assert!(group.log(2).contains("the data folder was deleted"), "{}", group.log(2));
}

#[test]
fn a_node_whose_folder_is_deleted_acknowledges_nothing_although_nobody_checks_its_health() {
    let mut group = raft(1).start();
    group.ask("lease acquire db --holder ann --for 1h").done();
    fs::remove_dir_all(group.folder(1)).unwrap();
    assert_ne!(group.ask("lease acquire door --holder ann --for 1h --timeout 3s").code, Some(0));
    let line = crate::groups::await_failure(&mut group, 1);
    assert!(line.contains("the data folder was deleted"), "{line}");
}

#[test]
fn a_node_whose_files_are_deleted_acknowledges_nothing_although_their_folders_stay() {
    let mut group = raft(1).start();
    group.ask("lease acquire db --holder ann --for 1h").done();
    for file in fs::read_dir(group.folder(1).join("log")).unwrap() {
        // The node may just have renamed it.
        let _ = fs::remove_file(file.unwrap().path());
    }
    assert_ne!(group.ask("lease acquire door --holder ann --for 1h --timeout 3s").code, Some(0));
    let line = crate::groups::await_failure(&mut group, 1);
    assert!(line.contains("the data folder was deleted or emptied"), "{line}");
}

#[test]
fn a_check_of_a_port_causes_no_warning() {
    let mut group = crate::groups::launch(Kind::Hybrid, 4).secured().write();
    let http = quorate_kit::free_addresses(1)[0].to_string();
    group.start_with(1, &format!("--http {http}"));
    group.await_line(1, "answers HTTPS");
    group.await_line(1, " listens on ");
    for address in [&group.address(1), &group.council_address(1), &http] {
        for linger in [None, Some(std::time::Duration::ZERO)] {
            let check = TcpStream::connect(address).unwrap();
            rustix::net::sockopt::set_socket_linger(&check, linger).unwrap();
        }
    }
    // This is the first warning of its kind, and the next would come a second later.
    assert_eq!(get(http.parse().unwrap(), "/livez"), None);
    group.await_line(1, "a client of HTTPS was not served");
    let log = group.log(1);
    assert!(!log.contains("reset") && !log.contains("dropped"), "{log}");
}

#[test]
fn no_counter_falls_when_the_members_of_a_hybrid_group_change() {
    let mut group = crate::groups::launch(Kind::Hybrid, 5).start();
    let http = with_http(&mut group, 1, "");
    let counters = || {
        let text = quorate_kit::await_some("the counters", || {
            get(http, "/metrics").filter(|it| it.text.contains("signatures_made_total"))
        });
        let lines = text.text.lines().filter(|it| it.contains("_total") || it.contains("_bucket"));
        let values = lines.filter_map(|it| it.rsplit_once(' '));
        let values =
            values.filter_map(|(name, it)| Some((name.to_owned(), it.parse::<u64>().ok()?)));
        std::collections::BTreeMap::from_iter(values)
    };
    (0..5).for_each(|_| drop(group.decide("lease list").done()));
    let before = counters();
    assert_eq!(group.operate("node remove 5").code, Some(0));
    group.await_line(1, "the members of the group have changed");
    group.decide("lease list").done();
    for (name, value) in counters() {
        assert!(before.get(&name).is_none_or(|it| *it <= value), "{name} has fallen to {value}");
    }
}
