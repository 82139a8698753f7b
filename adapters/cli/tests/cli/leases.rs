//! `lease`: leases survive the end of the leader, late answers, long names, and a watch through a pipe.

use crate::groups::{await_applied, on_each_runtime, raft};
use crate::program::{await_success, command, quorate};
use crate::relay::{Way, relay};
use crate::timely::{timely, until_timely};
use quorate_kit::processes::{Process, Ran, patiently};
use quorate_kit::{PATIENCE, Runtime, await_some};
use serde_json::{Value, json};
use std::io::{BufRead as _, BufReader, Read as _};
use std::process::Stdio;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::sync::mpsc::channel;
use std::sync::{Arc, Once};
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

fn a_lease_survives_the_kill_of_the_leader_that_granted_it(runtime: Runtime) {
    let mut group = raft(3).on(runtime).start();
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

    let killed = group.leader();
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

    // On a busy machine an election may be under way at any time.
    let knows_leader = |rows: &Vec<Value>| !rows[usize::from(killed % 3)]["leader"].is_null();
    let rows = await_some("a known leader", || Some(group.status()).filter(knows_leader));
    assert_eq!(rows.len(), 3);
    let dead = &rows[usize::from(killed - 1)];
    let living = &rows[usize::from(killed % 3)];
    assert_eq!(dead["node"], group.address(killed).as_str());
    assert!(dead["error"].is_string());
    for key in ["group", "term", "leader", "first", "last", "durable", "commit", "applied", "lag"] {
        assert!(living[key].is_u64(), "{key} in {living}");
    }

    group.start(killed);
    await_applied(&group);
    let table = await_success("a leader", || group.ask("status")).done();
    let lines: Vec<_> = table.lines().collect();
    assert_eq!(lines.len(), 5, "a head, three rows and a summary:\n{table}");
    assert!(lines[4].starts_with("3 of 3 nodes answer; node "), "{table}");
}

fn a_watch_ends_without_an_error_when_its_reader_closes_the_pipe(runtime: Runtime) {
    let group = raft(1).on(runtime).start();
    let acquire = |scope: &str| group.ask(&format!("lease acquire {scope} --holder ann --for 1h"));
    let mut watch = command(&patiently(&format!("lease watch --nodes {}", group.address(1))));
    let mut watch = Process::start(watch.stdout(Stdio::piped()).stderr(Stdio::piped()));
    let mut output = BufReader::new(watch.child.stdout.take().unwrap());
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
    let code = watch.await_end();
    let mut error = String::new();
    watch.child.stderr.take().unwrap().read_to_string(&mut error).unwrap();
    assert_eq!((code, error.as_str()), (Some(0), ""));
}

fn a_leader_hands_leadership_over_at_sigterm(runtime: Runtime) {
    until_timely(|| {
        // The leader waits one election timeout for its successor, whose disk takes longer than the usual one on a busy machine.
        let mut group = raft(3).on(runtime).set("election_timeout_ms", 2_000).start();
        group.ask("lease acquire db --holder ann --for 10m").done();
        let leader = group.leader();
        assert_eq!(group.stop(leader), Some(0));
        let log = group.log(leader);
        assert!(log.ends_with(&format!("node {leader} of group 1 has ended\n")), "{log}");
        assert!(group.ask("lease list").done().contains("1 lease"));
        let (_, after) =
            log.rsplit_once(&format!(": node {leader} leads in term ")).expect("it led");
        let has_logged_successor = after.contains(" leads in term ");
        timely(has_logged_successor, &log)
    });
}

/// The address of a relay to a node. Once a request has had this word, the next answer calls `wait` with the address of the node. No
/// answer passes until that returns.
fn late_relay(node: String, word: &'static str, wait: fn(&str)) -> String {
    let direct = node.clone();
    let is_seen = AtomicBool::new(false);
    let waited = Once::new();
    let passes = move |way, piece: &str| {
        if way == Way::Request {
            is_seen.fetch_or(piece.contains(word), SeqCst);
        } else if is_seen.load(SeqCst) {
            waited.call_once(|| wait(&direct));
        }
        true
    };
    relay(node, Arc::new(passes))
}

#[test]
fn a_lease_that_has_run_out_on_its_way_is_no_success() {
    let group = raft(1).start();
    // A slow node begins the lease late, so no fixed delay is sure to outlast it.
    let until_free = |node: &str| {
        thread::sleep(Duration::from_secs(3));
        let is_free = || quorate(&format!("lease get door --nodes {node}")).code == Some(1);
        await_some("the end of the lease", || is_free().then_some(()));
    };
    let late = || late_relay(group.address(1), "door", until_free);
    let ask_late = |what: &str| quorate(&patiently(&format!("lease {what} --nodes {}", late())));
    assert!(ask_late("acquire door --holder ann --for 2s").failed(1).contains("too late"));
    let lease = until_timely(|| {
        let ran = group.ask("lease acquire door --holder ann --for 2s --wait --json");
        timely(ran.code == Some(0) && ran.err.is_empty(), &ran)?;
        Some(object(ran))
    });
    let token = &lease["token"];
    ask_late(&format!("renew door --token {token}")).failed(1);
}

#[test]
fn a_client_that_waits_learns_of_a_grant_whose_answer_is_later_than_the_timeout() {
    let group = raft(1).start();
    let wait = |_: &str| thread::sleep(Duration::from_secs(3));
    let late = late_relay(group.address(1), "annabel", wait);
    let acquire = "lease acquire db --holder annabel --for 1h --timeout 1s --wait 50s --nodes";
    let ran = quorate(&format!("{acquire} {late}"));
    assert!(ran.out.starts_with("db is held by annabel"), "{ran:?}");
    // Another process with the same name does not get that lease.
    let line = group.ask("lease acquire db --holder annabel --for 1h --wait 300ms").failed(1);
    assert!(line.starts_with("db is held by annabel"), "{line}");
}

#[test]
fn long_names_work_and_are_repeated_as_they_were_given() {
    let group = raft(1).start();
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
