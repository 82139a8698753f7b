//! A node that gets SIGTERM answers the HTTP requests that it has.

use crate::groups::{on_each_runtime, raft};
use crate::http::with_http;
use quorate_kit::{PATIENCE, Runtime, await_some};
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::thread;

on_each_runtime!(the_only_node_answers_before_it_ends);

fn the_only_node_answers_before_it_ends(runtime: Runtime) {
    let mut group = raft(1).on(runtime).write();
    let http = with_http(&mut group, 1, "");
    group.leader();
    group.ask("lease acquire taken --holder bob --for 10m").done();
    let body = r#"{"holder": "ann", "duration_ms": 60000}"#;
    // Returns when the server has begun to answer, or asks for the body.
    let begin = |request: &str, length: usize| {
        let mut stream = TcpStream::connect(http).unwrap();
        stream.set_read_timeout(Some(PATIENCE)).unwrap();
        let head = format!("Host: x\r\nContent-Length: {length}\r\nExpect: 100-continue");
        write!(stream, "{request} HTTP/1.1\r\n{head}\r\n\r\n").unwrap();
        stream.peek(&mut [0]).unwrap();
        stream
    };
    let rest = |mut stream: TcpStream| {
        let mut text = String::new();
        stream.read_to_string(&mut text).unwrap();
        text
    };
    let events = begin("GET /v1/events", 0);
    let mut waiting = begin("PUT /v1/leases/taken?wait_ms=60000", body.len());
    waiting.write_all(body.as_bytes()).unwrap();
    let mut slow = begin("PUT /v1/leases/db", body.len());
    thread::scope(|scope| {
        let ended = scope.spawn(|| group.stop(1));
        await_some("the port to close", || TcpStream::connect(http).err());
        slow.write_all(body.as_bytes()).unwrap();
        let (grant, refusal, events) = (rest(slow), rest(waiting), rest(events));
        assert!(grant.contains("HTTP/1.1 200") && grant.contains("connection: close"), "{grant}");
        assert!(refusal.contains("HTTP/1.1 503") && refusal.contains("no effect"), "{refusal}");
        assert!(events.ends_with("\r\n0\r\n\r\n"), "{events}");
        assert_eq!(ended.join().unwrap(), Some(0));
    });
}
