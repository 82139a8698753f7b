//! Watches lose nothing in silence, with the program and over HTTP.

use crate::groups::raft;
use crate::http::with_http;
use quorate_kit::processes::{Group, Ran};
use quorate_kit::{PATIENCE, Runtime, await_some};
use serde_json::Value;
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{SocketAddr, TcpStream};

/// Sends a request, whose answer comes without chunks. `None` if the port is not open.
fn open(http: SocketAddr, path: &str, headers: &str) -> Option<BufReader<TcpStream>> {
    let mut stream = TcpStream::connect(http).ok()?;
    stream.set_read_timeout(Some(PATIENCE)).unwrap();
    write!(stream, "GET {path} HTTP/1.0\r\nHost: x\r\n{headers}\r\n").ok()?;
    Some(BufReader::new(stream))
}

/// Reads up to a line that begins with this text, and returns all lines.
fn read_to(stream: &mut BufReader<TcpStream>, start: &str) -> String {
    let mut text = String::new();
    while !text.lines().last().is_some_and(|line| line.starts_with(start)) {
        assert!(stream.read_line(&mut text).unwrap() > 0, "no `{start}` in {text}");
    }
    text
}

fn rows(ran: &Ran) -> Vec<Value> {
    assert_eq!(ran.code, Some(0), "{ran:?}");
    ran.rows()
}

fn watch(group: &Group, after: &str, events: usize) -> Ran {
    group.ask(&format!("lease watch --json --after {after} --for-events {events}"))
}

fn cursor(row: &Value) -> &str {
    row["cursor"].as_str().unwrap()
}

#[test]
fn a_watch_resumes_inside_an_entry() {
    // On a slow machine a lease may run out before the restart. Then the test begins again.
    let (group, http, all) = await_some("an entry that ends three leases", || {
        let mut group = raft(1).start();
        for scope in ["a", "b", "c"] {
            let ran = group.ask(&format!("lease acquire {scope} --holder ann --for 2s"));
            (!ran.err.contains("too late")).then(|| ran.done())?;
        }
        // The next leader extends the leases to the same moment.
        let http = with_http(&mut group, 1, "");
        let all = rows(&watch(&group, "0", 6));
        (all[3]["index"] == all[5]["index"]).then_some((group, http, all))
    });
    let ends = &all[3..];
    assert_eq!(rows(&watch(&group, cursor(&all[2]), 1)), ends, "it ends after a whole entry");
    assert_eq!(rows(&watch(&group, cursor(&ends[0]), 1)), ends[1..]);

    let header = format!("Last-Event-ID: {}\r\n", cursor(&ends[0]));
    let text = read_to(&mut open(http, "/v1/events?after=0", &header).unwrap(), "data: ");
    assert!(text.contains(&format!("id: {}\nevent: expired\n", cursor(&ends[1]))), "{text}");
    let refusal = read_to(&mut open(http, "/v1/events", "Last-Event-ID: x\r\n").unwrap(), "{");
    assert!(refusal.contains(" 400 ") && refusal.contains("Last-Event-ID"), "{refusal}");
}

#[test]
fn a_watch_says_that_its_place_is_one_of_another_group() {
    let mut group = raft(1).on(Runtime::Tokio).start();
    let acquire = |group: &Group, scope: &str| {
        group.ask(&format!("lease acquire {scope} --holder ann --for 10m")).done();
    };
    acquire(&group, "old");
    let old = rows(&watch(&group, "0", 1)).remove(0);
    group.lose_disk(1);
    group.start(1);
    acquire(&group, "new");
    acquire(&group, "newer");
    // A group whose members have the same keys as before has the same identity.
    let new = rows(&watch(&group, "0", 1)).remove(0);
    let identity = |row| cursor(row).split(['@', '-']).nth(1).unwrap();
    let twin = cursor(&old).replace(identity(&old), identity(&new));
    for place in [cursor(&old), "1000", &twin] {
        let ran = watch(&group, place, 1);
        let rows = rows(&ran);
        assert_eq!((&rows[0]["event"], &rows[1]["scope"]), (&"forgotten".into(), &"new".into()));
        assert!(ran.err.contains("list the leases again"), "{ran:?}");
    }
}

#[test]
fn a_stream_of_events_begins_at_once_and_ends_without_a_quorum() {
    let mut group = raft(2).start();
    group.kill(2);
    let http = with_http(&mut group, 1, "");
    let mut stream = await_some("the HTTP port", || open(http, "/v1/events", ""));
    let head = read_to(&mut stream, "retry: ");
    assert!(head.contains("x-accel-buffering: no"), "{head}");
    read_to(&mut stream, "event: unavailable");
    let rest: Vec<_> = stream.lines().map(Result::unwrap).collect();
    assert!(rest[0].contains(r#""error":"no_quorum""#) && rest.len() == 2, "{rest:?}");
}
