//! `/livez` and `/readyz` on each kind of node that has them.

use crate::council::http;
use crate::folder::Folder;
use crate::ports::free_addresses;
use crate::program::{await_some, command_with_files, quorate};
use crate::rules::{Kind, Nodes};
use std::fs;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::process::{Child, Command, Stdio};
use std::thread;

/// Waits until `/readyz` has this code and this text.
fn await_ready(port: u16, code: u16, text: &str) {
    await_some(&format!("{code} with `{text}`"), || {
        http(port, "/readyz").filter(|it| it.0 == code && it.1.contains(text))
    });
}

/// Nothing is written while the disk and the quorum fail.
fn a_quiet_node_needs_its_disk_and_a_quorum(kind: Kind, options: &str, data: &str, alone: &str) {
    let mut nodes = Nodes::start(kind);
    let port = free_addresses(1)[0].port();
    nodes.restart(1, &format!(" --keep-rules --http 127.0.0.1:{port}{options}"));
    await_ready(port, 200, "ok");
    // No file can be written under the name of a folder.
    let probe = nodes.path(&format!("{data}/probe"));
    await_some("a free name", || fs::create_dir(&probe).ok());
    await_ready(port, 503, "the disk takes no write in ");
    fs::remove_dir(probe).unwrap();
    await_ready(port, 200, "ok");
    await_some("the gauge", || http(port, "/metrics").filter(|it| it.1.contains("_ready 1\n")));

    // The same on two of the three others.
    let probes = ["2", "3"].map(|it| nodes.path(&format!("{}/probe", data.replacen('1', it, 1))));
    probes.iter().for_each(|it| await_some("a free name", || fs::create_dir(it).ok()));
    await_ready(port, 503, "needs 3 of 4 ");
    fs::remove_dir(&probes[0]).unwrap();
    await_ready(port, 200, "ok");

    nodes.kill(2);
    nodes.kill(3);
    await_ready(port, 503, alone);
    assert!(http(port, "/metrics").unwrap().1.contains("quorate_ready 0\n"));
    assert_eq!(http(port, "/livez").unwrap().0, 200);
}

#[test]
fn a_node_of_raft_needs_its_disk_and_a_quorum() {
    a_quiet_node_needs_its_disk_and_a_quorum(Kind::Raft, " --runtime tokio", "1", "no quorum");
}

#[test]
fn a_node_with_both_protocols_needs_its_disk_and_a_quorum() {
    a_quiet_node_needs_its_disk_and_a_quorum(Kind::Hybrid, "", "1/node", "no quorum");
}

#[test]
fn a_member_of_a_council_needs_its_disk_and_a_quorum() {
    let alone = "needs 3 of 4 members, and gets no answer from member 2, member 3";
    a_quiet_node_needs_its_disk_and_a_quorum(Kind::Council, "", "1", alone);
}

/// A process that is killed when the value is dropped.
pub(crate) struct Process(pub(crate) Child);

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.0.kill().and_then(|()| self.0.wait());
    }
}

#[test]
fn a_node_with_a_hung_disk_and_a_crowd_at_its_port_is_alive_and_not_ready() {
    let (folder, free) = (tempfile::tempdir().unwrap(), free_addresses(2));
    let (node, port) = (free[0], free[1].port());
    let text = format!(
        "[node]\nid = 1\nlisten = \"{node}\"\ndata = \"data\"\n[[member]]\nid = 1\naddress = \"{node}\"\n"
    );
    fs::write(folder.path().join("1.toml"), text).unwrap();
    let mut serve = command_with_files(256, &format!("serve --config 1.toml --http {}", free[1]));
    let _node = Process(serve.current_dir(folder.path()).stderr(Stdio::null()).spawn().unwrap());
    await_ready(port, 200, "ok");
    // The node waits for a reader when it opens a pipe to write.
    let probe = folder.path().join("data/probe");
    assert!(Command::new("mkfifo").arg(probe).status().unwrap().success());
    let hung = "the disk has not finished a write in ";
    await_ready(port, 503, hung);
    let status = quorate(&format!("status --timeout 40s --nodes {node}"));
    assert!(status.out.contains(&format!("node 1: {hung}")), "{status:?}");

    let mut crowd = Vec::new();
    await_some("a port without room", || {
        crowd.extend((0..50).filter_map(|_| TcpStream::connect(node).ok()));
        assert_eq!(http(port, "/livez").unwrap().0, 200);
        (crowd.len() > 256).then_some(())
    });
}

#[test]
fn a_node_is_alive_while_busy_clients_have_all_connections_of_its_http_port() {
    const PROBE: &[u8] = b"GET /livez HTTP/1.1\r\nHost: h\r\n\r\n";
    let (folder, free) = (Folder::new(), free_addresses(2));
    folder.run(&format!("init --no-tls --addresses {}", free[0])).done();
    // With so few files, the port has 16 connections.
    let mut serve =
        command_with_files(160, &format!("serve --config node1.toml --http {}", free[1]));
    let _node = Process(serve.current_dir(folder.path("")).stderr(Stdio::null()).spawn().unwrap());
    let port = free[1].port();
    await_ready(port, 200, "ok");
    // Clients that ask without a pause, and clients whose bodies do not arrive.
    let unfinished: &[u8] = b"GET /livez HTTP/1.1\r\nHost: h\r\nContent-Length: 9\r\n\r\n";
    for (first, again) in [(PROBE, PROBE), (unfinished, b"")] {
        let connect = |_| {
            let mut client = TcpStream::connect(free[1]).unwrap();
            client.write_all(first).and_then(|()| client.set_nonblocking(true)).unwrap();
            client
        };
        let mut crowd: Vec<_> = (0..24).map(connect).collect();
        let began = std::time::Instant::now();
        let asked = thread::spawn(move || http(port, "/livez"));
        await_some("an answer", || {
            for client in &mut crowd {
                let _ = client.write_all(again).and_then(|()| client.read(&mut [0; 4_096]));
            }
            asked.is_finished().then_some(())
        });
        assert_eq!(asked.join().unwrap().unwrap().0, 200);
        assert!(began.elapsed().as_secs() < 25, "the answer has waited until the bodies were late");
    }
}
