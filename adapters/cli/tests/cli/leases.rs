//! `lease`: leases survive the end of the leader, late answers, long names, and a watch through a pipe.

use crate::group::{Group, on_each_runtime};
use crate::program::{PATIENCE, Ran, await_some, command, end_of, quorate};
use serde_json::{Value, json};
use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::process::Stdio;
use std::sync::mpsc::channel;
use std::sync::{Arc, Once, OnceLock};
use std::thread;
use std::time::Duration;

fn object(ran: Ran) -> Value {
    let line = ran.done();
    serde_json::from_str(&line).unwrap_or_else(|error| panic!("{error}: {line}"))
}

fn objects(ran: Ran) -> Vec<Value> {
    ran.done().lines().map(|line| serde_json::from_str(line).expect("JSON")).collect()
}

on_each_runtime!(
    a_leader_hands_leadership_over_at_sigterm,
    a_lease_survives_the_kill_of_the_leader_that_granted_it,
    a_watch_ends_without_an_error_when_its_reader_closes_the_pipe,
);

fn a_lease_survives_the_kill_of_the_leader_that_granted_it(runtime: &'static str) {
    let mut group = Group::start(3, runtime);
    let lease = object(group.ask("lease acquire db --holder ann --for 10m --json"));
    let token = lease["token"].as_u64().expect("a token");
    assert_eq!((&lease["scope"], &lease["holder"]), (&json!("db"), &json!("ann")));
    assert!(lease["expires_in_ms"].as_u64().is_some_and(|left| left <= 600_000));

    let line = group.ask("lease acquire db --holder bob --for 10m").failed(1);
    assert!(line.starts_with(&format!("db is held by ann with token {token} for another ")));
    let line = group.ask(&format!("lease renew db --token {}", token + 1)).failed(1);
    assert!(line.starts_with("there is no lease of db with token"), "{line}");

    let renew = format!("lease renew db --token {token} --json");
    assert_eq!(object(group.ask(&renew))["holder"], "ann");

    let killed = group.await_leader();
    group.kill(killed);
    let renewed = object(group.ask_without(killed, &renew));
    assert_eq!((&renewed["token"], &renewed["holder"]), (&json!(token), &json!("ann")));

    // From here on the commands also get the address of the dead node.
    let listed = objects(group.ask("lease list --prefix d --json"));
    assert_eq!(listed.len(), 1);
    assert_eq!((&listed[0]["scope"], &listed[0]["token"]), (&json!("db"), &json!(token)));
    let events = objects(group.ask("lease watch --for-events 3 --json"));
    let events: Vec<_> = events.iter().map(|event| (&event["event"], &event["token"])).collect();
    let token_ = json!(token);
    let what = ["granted", "renewed", "renewed"].map(Value::from);
    assert_eq!(events, [(&what[0], &token_), (&what[1], &token_), (&what[2], &token_)]);

    let release = format!("lease release db --token {token}");
    assert_eq!(group.ask(&release).done(), "db is released\n");
    group.ask(&release).failed(1);
    assert_eq!(group.ask("lease list").done(), "0 leases\n");
    let next = object(group.ask("lease acquire db --holder bob --for 10m --json"));
    assert!(next["token"].as_u64() > Some(token), "tokens rise");

    let rows = group.status();
    assert_eq!(rows.len(), 3);
    assert_eq!(rows[killed - 1]["node"], group.address(killed).as_str());
    assert!(rows[killed - 1]["error"].is_string());
    for key in ["group", "term", "leader", "first", "last", "durable", "commit", "applied", "lag"] {
        assert!(rows[killed % 3][key].is_u64(), "{key} in {}", rows[killed % 3]);
    }

    group.spawn(killed);
    await_some("the killed node to catch up", || {
        let rows = group.status();
        let applied: Vec<_> = rows.iter().map(|row| row["applied"].as_u64()).collect();
        applied.iter().all(|one| one.is_some() && *one == applied[0]).then_some(())
    });
    let table = group.ask("status").done();
    let lines: Vec<_> = table.lines().collect();
    assert_eq!(lines.len(), 5, "a head, three rows and a summary:\n{table}");
    assert!(lines[4].starts_with("3 of 3 nodes answer; node "), "{table}");
}

fn a_watch_ends_without_an_error_when_its_reader_closes_the_pipe(runtime: &'static str) {
    let group = Group::start(1, runtime);
    let acquire = |scope: &str| group.ask(&format!("lease acquire {scope} --holder ann --for 10s"));
    let mut watch = command(&format!("lease watch --nodes {}", group.address(1)))
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let mut output = BufReader::new(watch.stdout.take().unwrap());
    acquire("one").done();
    let (sender, line) = channel();
    thread::spawn(move || {
        let mut line = String::new();
        output.read_line(&mut line).unwrap();
        drop(output);
        sender.send(line).unwrap();
    });
    let line = line.recv_timeout(PATIENCE).expect("the watch prints the lease");
    assert!(
        line.ends_with(&format!("granted  one  ann  token {}\n", line.split(' ').next().unwrap()))
    );
    acquire("two").done();
    let status = end_of(&mut watch).expect("the watch ends");
    let mut error = String::new();
    watch.stderr.take().unwrap().read_to_string(&mut error).unwrap();
    assert_eq!((status.code(), error.as_str()), (Some(0), ""));
}

fn a_leader_hands_leadership_over_at_sigterm(runtime: &'static str) {
    // The leader waits one election timeout for its successor, whose disk takes longer than the usual one on a busy machine.
    let mut group = Group::start_with(3, "election_timeout_ms = 2000", runtime, false);
    group.ask("lease acquire db --holder ann --for 10m").done();
    let leader = group.await_leader();
    assert_eq!(group.terminate(leader), Some(0));
    let log = group.log(leader);
    let (_, after) = log.rsplit_once(&format!(": node {leader} leads in term ")).expect("it led");
    assert!(after.contains(" leads in term "), "it has logged the new leader:\n{log}");
    assert!(log.ends_with(&format!("node {leader} of group 1 has ended\n")), "{log}");
    assert!(group.ask("lease list").done().contains("1 lease"));
}

/// The address of a relay to a node. Once `hold_from` is true of the bytes of a request, the next answer calls `wait` with the
/// address of the node. No answer passes until that returns.
fn late_relay(node: String, hold_from: fn(&str) -> bool, wait: fn(&str)) -> String {
    type See = Box<dyn Fn(&[u8]) + Send>;
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let (seen, waited) = (Arc::new(OnceLock::new()), Arc::new(Once::new()));
    let pass = |mut from: TcpStream, mut to: TcpStream, see: See| {
        thread::spawn(move || -> io::Result<()> {
            let mut bytes = [0; 4_096];
            while let Ok(count @ 1..) = from.read(&mut bytes) {
                see(&bytes[..count]);
                to.write_all(&bytes[..count])?;
            }
            to.shutdown(Shutdown::Both)
        })
    };
    thread::spawn(move || {
        for client in listener.incoming().flatten() {
            let (direct, waited) = (node.clone(), Arc::clone(&waited));
            let Ok(node) = TcpStream::connect(&node) else { return };
            let (set, get) = (Arc::clone(&seen), Arc::clone(&seen));
            let request = move |bytes: &[u8]| {
                if hold_from(&String::from_utf8_lossy(bytes)) {
                    set.get_or_init(|| ());
                }
            };
            let answer = move |_: &[u8]| {
                if get.get().is_some() {
                    waited.call_once(|| wait(&direct));
                }
            };
            pass(client.try_clone().unwrap(), node.try_clone().unwrap(), Box::new(request));
            pass(node, client, Box::new(answer));
        }
    });
    address
}

#[test]
fn a_lease_that_has_run_out_on_its_way_is_no_success() {
    let group = Group::start(1, "std");
    // A slow node begins the lease late, so no fixed delay is sure to outlast it.
    let until_free = |node: &str| {
        thread::sleep(Duration::from_secs(3));
        let is_free = || quorate(&format!("lease get door --nodes {node}")).code == Some(1);
        await_some("the end of the lease", || is_free().then_some(()));
    };
    let late = || late_relay(group.address(1), |it| it.contains("door"), until_free);
    let acquire = "lease acquire door --holder ann --for 2s --timeout 40s --nodes";
    assert!(quorate(&format!("{acquire} {}", late())).failed(1).contains("too late"));
    let token =
        &object(group.ask("lease acquire door --holder ann --for 2s --wait --json"))["token"];
    quorate(&format!("lease renew door --token {token} --timeout 40s --nodes {}", late()))
        .failed(1);
}

#[test]
fn a_client_that_waits_learns_of_a_grant_whose_answer_is_later_than_the_timeout() {
    let group = Group::start(1, "std");
    let wait = |_: &str| thread::sleep(Duration::from_secs(3));
    let late = late_relay(group.address(1), |it| it.contains("annabel"), wait);
    let acquire = "lease acquire db --holder annabel --for 1h --timeout 1s --wait 50s --nodes";
    let ran = quorate(&format!("{acquire} {late}"));
    assert!(ran.out.starts_with("db is held by annabel"), "{ran:?}");
    // Another process with the same name does not get that lease.
    let line = group.ask("lease acquire db --holder annabel --for 1h --wait 300ms").failed(1);
    assert!(line.starts_with("db is held by annabel"), "{line}");
}

#[test]
fn long_names_work_and_are_repeated_as_they_were_given() {
    let group = Group::start(1, "std");
    let (scope, holder) = ("s".repeat(255), "h".repeat(100));
    assert!(group.ask(&format!("lease get {scope}")).failed(1).contains(" is not held"));
    let lease =
        object(group.ask(&format!("lease acquire {scope} --holder {holder} --for 1h --json")));
    assert_eq!((&lease["scope"], &lease["holder"]), (&json!(scope), &json!(holder)));
    let token = &lease["token"];
    for ask in [format!("get {scope}"), format!("renew {scope} --token {token}")] {
        let lease = object(group.ask(&format!("lease {ask} --json")));
        assert_eq!((&lease["scope"], &lease["token"]), (&json!(scope), token));
    }
    let other = format!("{}t", &scope[..29]);
    group.ask(&format!("lease acquire {other} --holder ann --for 1h")).done();
    group.ask(&format!("data add {other} 1")).done();
    group.ask(&format!("data add {scope} 1")).done();
    for list in ["lease list --json --prefix", "data list --json --prefix"] {
        assert_eq!(objects(group.ask(&format!("{list} {}", &scope[..24]))).len(), 2);
        assert_eq!(objects(group.ask(&format!("{list} {scope}"))).len(), 1);
        let ran = group.ask(&format!("{list} {}", &scope[..30]));
        assert!(ran.out.lines().count() == 1 && ran.err.contains("first 24"), "{ran:?}");
    }
    let released = group.ask(&format!("lease release {scope} --token {token}")).done();
    assert_eq!(released, format!("{scope} is released\n"));
}
