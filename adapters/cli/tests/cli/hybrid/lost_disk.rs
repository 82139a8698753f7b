//! A node that has lost its data, and is started with its old key.

use super::hybrid;
use crate::copies::{copy, put_back};
use crate::groups::{KEEP, await_entries, await_failure, on_each_runtime};
use quorate_kit::processes::Group;
use quorate_kit::{Runtime, await_some};
use std::fs;

on_each_runtime!(a_node_that_has_voted_in_pbft_ends, a_node_that_has_only_taken_part_in_raft_ends);

/// Leaves node 14 nothing but its key.
fn lose_all_but_the_key(group: &mut Group) {
    let key = group.folder(14).join("council/key");
    let saved = group.files.path("saved");
    fs::copy(&key, &saved).unwrap();
    group.lose_disk(14);
    fs::create_dir_all(group.folder(14).join("council")).unwrap();
    fs::rename(saved, key).unwrap();
}

fn await_being_seen(group: &Group) {
    await_some("the others to remember the node", || {
        (11..14)
            .all(|id| group.files.path(&format!("data/{id}/council/seen/3")).exists())
            .then_some(())
    });
}

fn assert_ends(group: &mut Group) {
    let line = await_failure(group, 14);
    assert!(line.contains("data were lost") && line.contains("new id and a new key"), "{line}");
}

fn a_node_that_has_voted_in_pbft_ends(runtime: Runtime) {
    let mut group = hybrid(4).on(runtime).write();
    // Without node 13, the command needs the vote of node 14.
    [11, 12, 14].into_iter().for_each(|id| group.start(id));
    group.decide("lease acquire db --holder ann --for 10m").done();
    lose_all_but_the_key(&mut group);
    group.start(14);
    assert_ends(&mut group);
}

// PBFT has decided nothing, and the others have restarted since they heard of the node.
fn a_node_that_has_only_taken_part_in_raft_ends(runtime: Runtime) {
    let mut group = hybrid(4).on(runtime).write();
    group.start_all_with(KEEP);
    group.ask("lease acquire db --holder ann --for 10m").done();
    await_entries(&group, 14);
    await_being_seen(&group);
    lose_all_but_the_key(&mut group);
    [11, 12, 13].into_iter().for_each(|id| group.kill(id));
    group.start_all_with(KEEP);
    assert_ends(&mut group);
}

#[test]
fn a_node_that_has_lost_only_its_raft_log_does_not_start() {
    let mut group = hybrid(4).on_both().write();
    [11, 12, 14].into_iter().for_each(|id| group.start(id));
    group.decide("lease acquire db --holder ann --for 10m").done();
    group.kill(14);
    fs::rename(group.files.path("data/14/node"), group.files.path("moved")).unwrap();
    for _ in 0..2 {
        group.start(14);
        assert_ends(&mut group);
    }
    fs::rename(group.files.path("moved"), group.files.path("data/14/node")).unwrap();
    group.start(14);
    group.decide("lease acquire other --holder ann --for 10m").done();
}

#[test]
fn a_node_that_has_not_run_since_the_members_changed_ends() {
    let mut group = hybrid(5).on_both().start();
    await_entries(&group, 14);
    await_being_seen(&group);
    lose_all_but_the_key(&mut group);
    group.operate("council members 11,12,13,14").done();
    group.kill(15);
    group.decide("lease acquire db --holder ann --for 10m").done();
    for _ in 0..2 {
        group.start(14);
        assert_ends(&mut group);
    }
}

// The others have its signed status. Its logs are put back to what they were before it began.
#[test]
fn a_new_node_whose_first_writes_were_lost_takes_part() {
    let mut group = hybrid(4).on_both().write();
    group.start_with(14, KEEP);
    group.await_line(14, "listens on");
    group.kill(14);
    let logs = [("data/14/node", "node"), ("data/14/council/log", "log")];
    let logs = logs.map(|(log, saved)| (group.files.path(log), group.files.path(saved)));
    logs.iter().for_each(|(log, saved)| copy(log, saved));
    group.start_all_with(KEEP);
    await_being_seen(&group);
    group.kill(14);
    for (log, saved) in logs {
        fs::remove_dir_all(&log).unwrap();
        fs::rename(saved, log).unwrap();
    }
    group.kill(13);
    group.start_with(14, KEEP);
    group.decide("lease acquire db --holder ann --for 10m").done();
}

#[test]
fn a_node_whose_folder_is_a_copy_starts_only_at_the_word_of_the_operator() {
    let mut group = hybrid(4).on_both().write();
    for id in [13, 14] {
        group.start(id);
        group.await_line(id, "listens on");
        group.kill(id);
        put_back(&group.folder(id));
        group.start(id);
        let line = await_failure(&mut group, id);
        assert!(line.contains(&format!("data/{id}/council is a copy")), "{line}");
        group.start_with(id, "--accept-copy");
        group.await_line(id, "listens on");
    }
}
