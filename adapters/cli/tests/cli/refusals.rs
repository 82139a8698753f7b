//! A node drops connections that send invalid frames, and refuses a port or data folder that is in use.

use crate::groups::{GROUP, hello, on_each_runtime, raft};
use crate::program::quorate;
use quorate_kit::processes::Group;
use quorate_kit::{PATIENCE, Runtime};
use std::io::{Read as _, Write as _};
use std::net::{TcpListener, TcpStream};

/// Sends bytes to a node, and waits until the node closes the connection.
pub(crate) fn send(group: &Group, bytes: &[u8]) {
    let mut stream = TcpStream::connect(group.address(1)).unwrap();
    stream.set_read_timeout(Some(PATIENCE)).unwrap();
    stream.set_write_timeout(Some(PATIENCE)).unwrap();
    let _ = stream.write_all(bytes);
    // If the node closes the connection before it has read everything, the sender gets a reset.
    match stream.read_to_end(&mut Vec::new()) {
        Ok(_) => {}
        Err(error) => assert_eq!(error.kind(), std::io::ErrorKind::ConnectionReset),
    }
}

/// Replaces the bytes of a frame from `at` on.
fn with(mut frame: Vec<u8>, at: usize, bytes: &[u8]) -> Vec<u8> {
    frame[at..at + bytes.len()].copy_from_slice(bytes);
    frame
}

on_each_runtime!(
    a_node_drops_a_connection_with_invalid_frames_and_serves_others,
    a_request_to_another_group_is_refused_at_once,
    a_port_or_data_folder_in_use_is_refused,
);

fn a_node_drops_a_connection_with_invalid_frames_and_serves_others(runtime: Runtime) {
    let group = raft(1).on(runtime).start();
    let strangers = [
        (b"GET / HTTP/1.1\r\nHost: quorate\r\n\r\n".to_vec(), "no quorate frame"),
        (with(hello(GROUP), 0, &u32::MAX.to_le_bytes()), "no quorate frame"),
        (with(hello(GROUP), 4, &[9]), "speaks version 9"),
        (with(hello(GROUP), 8, &[7]), "group 7"),
        (with(hello(GROUP), 16, &[1, 2, 3, 4]), "checksum"),
        ([hello(GROUP), vec![0x5a; 4096]].concat(), "no quorate frame"),
    ];
    for (number, (bytes, why)) in strangers.into_iter().enumerate() {
        send(&group, &bytes);
        group.await_line(1, why);
        let scope = format!("lease acquire scope{number} --holder ann --for 1h");
        assert!(group.ask(&scope).done().contains("is held by ann"));
    }
}

fn a_request_to_another_group_is_refused_at_once(runtime: Runtime) {
    let group = raft(1).on(runtime).start();
    let nodes = format!("--group 2 --timeout 1h --nodes {}", group.address(1));
    for ask in ["lease list", "status"] {
        let ran = quorate(&format!("{ask} {nodes}"));
        assert_eq!(ran.code, Some(1), "{ran:?}");
        assert!(ran.err.contains("serves group 1"), "{ran:?}");
    }
}

fn a_port_or_data_folder_in_use_is_refused(runtime: Runtime) {
    let mut group = raft(1).on(runtime).start();
    let serve = group.serve(1);
    let line = quorate(&serve).failed(1);
    assert!(line.contains("data/1 is in use by another process: stop it"), "{line}");

    group.kill(1);
    let text = group.files.read("node1.toml");
    group.files.write("node1.toml", &text.replace("id = 1", "id = 2"));
    let line = quorate(&serve).failed(2);
    assert!(line.contains("belongs to node 1 of group 1"), "{line}");
    group
        .files
        .write("node1.toml", &text.replace("[consensus_group]", "[consensus_group]\nid = 5"));
    let line = quorate(&serve).failed(2);
    assert!(line.contains("not to node 1 of group 5"), "{line}");

    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = taken.local_addr().unwrap().port().to_string();
    let own = group.address(1);
    group.files.write("node1.toml", &text.replace(&own, &format!("127.0.0.1:{port}")));
    let line = quorate(&serve).failed(1);
    assert!(line.starts_with(&format!("cannot listen on 127.0.0.1:{port}: ")), "{line}");
}
