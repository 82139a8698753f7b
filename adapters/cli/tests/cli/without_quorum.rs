//! Nodes without a quorum: how soon and how honestly they answer, and what becomes of their changes.

use crate::groups::{await_applied, on_each_runtime, raft};
use crate::members::await_voters;
use crate::program::{await_success, command};
use quorate::rules::RulesNumber;
use quorate_kit::processes::{Group, Launch, Ran};
use quorate_kit::{Runtime, await_some};
use serde_json::Value;
use std::time::{Duration, Instant};
use std::{fs, thread};

on_each_runtime! {
    a_node_without_a_quorum_answers_at_once_and_says_how_old_that_is,
    a_restarted_node_answers_from_the_state_that_it_had,
    a_node_that_was_killed_right_after_a_write_takes_changes_alone,
    a_node_says_when_it_takes_no_more_changes,
    a_removed_node_hands_in_its_changes,
}

/// The option for a request that a node must answer at once. The test fails long before a client that waits for its timeout ends.
pub(crate) const AT_ONCE: &str = "--without-quorum --timeout 24h";

/// Three nodes that take changes without a quorum for longer than any test runs.
pub(crate) fn three() -> Launch {
    raft(3).set("max_divergence_duration_ms", 600_000)
}

/// Starts a group, and waits until all nodes have applied a lease and an addition of 1.
pub(crate) fn start(launch: Launch) -> Group {
    let group = launch.start();
    group.ask("lease acquire db --holder ann --for 1h").done();
    group.ask("data add visits 1").done();
    await_applied(&group);
    group
}

/// Kills the other nodes, and waits until this one knows that it has no quorum.
pub(crate) fn leave_alone(group: &mut Group, node: u8) {
    group.others(node).into_iter().for_each(|other| group.kill(other));
    await_alone(group, node);
}

fn await_alone(group: &Group, node: u8) {
    let row = usize::from(node - 1);
    await_some("a node without a quorum", || group.status()[row].get("degraded").map(drop));
}

/// Runs a command that accepts an answer without a quorum, and returns the object that it prints.
pub(crate) fn anyway(group: &Group, arguments: &str) -> Value {
    let ran = group.ask(&format!("{arguments} {AT_ONCE} --json"));
    assert!(ran.code == Some(0) && ran.err.contains("has no quorum"), "{ran:?}");
    serde_json::from_str(&ran.out).expect("one object")
}

fn age(answer: &Value) -> Duration {
    Duration::from_millis(answer["without_quorum_for_ms"].as_u64().expect("an age"))
}

fn a_node_without_a_quorum_answers_at_once_and_says_how_old_that_is(runtime: Runtime) {
    let mut group = start(three().on(runtime));
    group.kill(1);
    group.kill(2);
    let lost = Instant::now();
    leave_alone(&mut group, 3);
    for (request, field, value) in [
        ("data add visits 2", "count", Value::from(3)),
        ("data show visits", "count", 3.into()),
        ("lease list", "holder", "ann".into()),
    ] {
        let least = lost.elapsed();
        let answer = anyway(&group, request);
        assert!(answer[field] == value && age(&answer) >= least, "{answer}, {least:?}");
    }
}

fn a_restarted_node_answers_from_the_state_that_it_had(runtime: Runtime) {
    let mut group = start(three().on(runtime).recorded());
    group.kill(2);
    group.kill(3);
    let lost = Instant::now();
    leave_alone(&mut group, 1);
    group.kill(1);
    // The age must include the time for which the node was down.
    thread::sleep(Duration::from_secs(1));
    group.start(1);
    for (request, field, value) in
        [("data show visits", "count", Value::from(1)), ("lease list", "holder", "ann".into())]
    {
        let least = lost.elapsed();
        let answer = anyway(&group, request);
        assert!(answer[field] == value && age(&answer) >= least, "{answer}, {least:?}");
    }
    assert_eq!(group.stop(1), Some(0));
    let replay = Ran::of(command("sim replay --until 1000000000").arg(group.recording(1))).done();
    assert!(replay.contains("lease db of ann"), "{replay}");
}

/// In the second round the node's last changes are in the group's log, and no longer in its own records.
fn a_node_that_was_killed_right_after_a_write_takes_changes_alone(runtime: Runtime) {
    let mut group = start(three().on(runtime));
    group.await_line(1, &format!("the group has rules {}", RulesNumber::NEWEST));
    for total in [12, 23] {
        group.ask("data add visits 1").done();
        group.kill_all();
        group.start(1);
        anyway(&group, "data add visits 10");
        group.start(2);
        group.start(3);
        let wanted = format!("count: {total}\n");
        await_some("the merge", || (group.ask("data show visits").out == wanted).then_some(()));
        await_some("a node without unmerged changes", || {
            (group.status()[0]["figures"]["unmerged_bytes"] == 0).then_some(())
        });
    }
}

/// An older program leaves records that do not say since when the log has the node's changes. So does a crash before the first one.
#[test]
fn a_node_completes_records_that_do_not_say_when_its_changes_were_merged() {
    let mut group = start(three());
    group.kill(1);
    let aside = group.folder(1).join("aside");
    fs::create_dir(&aside).expect("a folder");
    group.start(1);
    await_some("the record", || {
        let mut files = fs::read_dir(&aside).ok()?.filter_map(|it| fs::read(it.ok()?.path()).ok());
        files.any(|it| String::from_utf8_lossy(&it).contains("merged at")).then_some(())
    });
    group.ask("data add visits 1").done();
    group.kill_all();
    group.start(1);
    anyway(&group, "data add other 1");
}

fn a_node_says_when_it_takes_no_more_changes(runtime: Runtime) {
    let mut group = start(raft(3).on(runtime).set("max_divergence_duration_ms", 500));
    leave_alone(&mut group, 1);
    let words = "max_divergence_duration_ms has passed";
    group.await_line(1, words);
    assert!(group.ask("status").out.contains(words));
    assert_eq!(group.status()[0]["figures"]["degraded_overdue"], 1);
    let line = group.ask(&format!("data add visits 1 {AT_ONCE}")).failed(3);
    assert!(line.contains("takes no more changes"), "{line}");
    assert_eq!(anyway(&group, "data show visits")["count"], 1);
}

fn a_removed_node_hands_in_its_changes(runtime: Runtime) {
    let mut group = start(three().on(runtime));
    leave_alone(&mut group, 1);
    anyway(&group, "data add visits 7");
    assert_eq!(group.stop(1), Some(0));
    let log = group.log(1);
    assert!(log.contains("(1 value written, 0 removed); they stay in "), "{log}");
    group.start(2);
    group.start(3);
    group.ask_without(1, "leave 1").done();
    group.start(1);
    assert_eq!(group.await_end(1), Some(0));
    assert_eq!(group.ask_without(1, "data show visits").done(), "count: 8\n", "{}", group.log(1));
}

#[test]
fn a_recovered_group_gets_the_changes_of_all_nodes_that_are_left() {
    let mut group = start(three());
    leave_alone(&mut group, 1);
    anyway(&group, "data add visits 300");
    group.kill(1);
    group.start(2);
    group.start(3);
    group.ask_without(1, "lease acquire other --holder ann --for 1h").done();
    await_some("a node that has applied everything", || {
        let rows = group.status();
        (rows[1]["applied"] == rows[2]["last"]).then_some(())
    });
    group.kill(3);
    await_alone(&group, 2);
    anyway(&group, "data add visits 20");
    // More than one command holds.
    (0..12).for_each(|n| drop(anyway(&group, &format!("data insert long {n:a<1000}"))));
    group.kill(2);
    let out = group.run_on(1, "recover").done();
    assert!(
        out.contains("(1 value written, 0 removed)") && out.contains("quorate data merge"),
        "{out}"
    );
    group.start(1);
    let merge = format!("data merge --config {}", group.config(2).display());
    let out = group.ask(&merge).done();
    assert!(out.contains("(13 values written, 0 removed)"), "{out}");
    assert!(group.ask(&merge).done().contains("already"));
    assert_eq!(group.ask("data show visits").done(), "count: 321\n");
    assert_eq!(group.ask("data show long").done().lines().count(), 13);
}

// Both nodes are the first founder of their group.
#[test]
fn changes_of_a_recovered_node_do_not_pass_for_those_of_the_former_group() {
    let mut group = start(three());
    leave_alone(&mut group, 1);
    anyway(&group, "data add visits 20");
    group.kill(1);
    group.run_on(2, "recover").done();
    group.start(2);
    let joined = group.join();
    await_voters(&group, &[2, 4]);
    group.kill(joined);
    await_alone(&group, 2);
    anyway(&group, "data add visits 300");
    group.start(joined);
    await_some("the merge", || (group.ask("data show visits").out == "count: 301\n").then_some(()));
    group.ask(&format!("data merge --config {}", group.config(1).display())).done();
    assert_eq!(group.ask("data show visits").done(), "count: 321\n");
}

#[test]
fn changes_of_an_emptied_founder_do_not_pass_for_its_earlier_ones() {
    let mut group = start(three());
    leave_alone(&mut group, 1);
    anyway(&group, "data add visits 20");
    group.kill(1);
    let (data, earlier) = (group.folder(1), group.folder(1).with_extension("earlier"));
    fs::rename(&data, &earlier).expect("a folder");
    let merge = format!("data merge --config {}", group.config(1).display());
    assert_ne!(group.ask(&merge).code, Some(0), "there is no folder");
    group.start(1);
    await_alone(&group, 1);
    anyway(&group, "data add visits 300");
    group.kill(1);
    group.start(2);
    group.start(3);
    group.ask_without(1, &merge).done();
    fs::remove_dir_all(&data).and_then(|()| fs::rename(&earlier, &data)).expect("a folder");
    group.ask_without(1, &merge).done();
    assert_eq!(group.ask_without(1, "data show visits").done(), "count: 321\n");
}

#[test]
fn the_group_keeps_the_limit_of_its_data_and_counters_do_not_overflow() {
    let mut group = raft(1).start();
    await_success("the newest rules", || group.ask("data limit 1KiB"));
    group.ask(&format!("data add most {}", i64::MAX)).done();
    assert!(group.ask("data add most 1").failed(1).contains("64 bits"));
    group.ask(&format!("data write first {:a<1024}", "")).done();
    group.restart(1);
    let write = format!("data write long {:a<1024}", "");
    assert!(group.ask(&write).failed(1).contains("quorate data limit"));
    assert!(group.ask("status").done().contains(" of 1024 bytes; "));
    group.ask("data limit 32MiB").done();
    group.ask(&write).done();
    assert!(group.status()[0]["figures"]["data_bytes"].as_u64() > Some(2_048));
    for wrong in ["0", "33MiB", "4096MiB", "1GB", "MiB"] {
        assert_eq!(group.ask(&format!("data limit {wrong}")).code, Some(2), "{wrong}");
    }
}
