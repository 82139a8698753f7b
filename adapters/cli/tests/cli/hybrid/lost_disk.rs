//! A node that has lost its data, and is started with its old key.

use super::nodes::{BYZANTINE, Nodes};
use crate::group::on_each_runtime;
use crate::program::await_some;
use std::fs;
use std::path::Path;

on_each_runtime!(a_node_that_has_voted_in_pbft_ends, a_node_that_has_only_taken_part_in_raft_ends);

/// Leaves node 14 nothing but its key.
fn lose_disk(nodes: &mut Nodes) {
    nodes.kill(14);
    let (data, key) = (nodes.path("data14"), nodes.path("data14/council/key"));
    fs::rename(&key, nodes.path("saved")).unwrap();
    fs::remove_dir_all(&data).unwrap();
    fs::create_dir_all(data.join("council")).unwrap();
    fs::rename(nodes.path("saved"), key).unwrap();
}

fn await_being_seen(nodes: &Nodes) {
    await_some("the others to remember the node", || {
        (11..14).all(|id| nodes.path(&format!("data{id}/council/seen/3")).exists()).then_some(())
    });
}

fn copy(from: &Path, to: &Path) {
    fs::create_dir(to).unwrap();
    for entry in fs::read_dir(from).unwrap().map(Result::unwrap) {
        match to.join(entry.file_name()) {
            to if entry.path().is_dir() => copy(&entry.path(), &to),
            to => drop(fs::copy(entry.path(), to).unwrap()),
        }
    }
}

fn assert_ends(nodes: &mut Nodes) {
    let line = nodes.await_end(14);
    assert!(line.contains("data were lost") && line.contains("new id and a new key"), "{line}");
}

fn a_node_that_has_voted_in_pbft_ends(runtime: &'static str) {
    let mut nodes = Nodes::new(4, BYZANTINE, runtime);
    // Without node 13, the command needs the vote of node 14.
    [11, 12, 14].into_iter().for_each(|id| nodes.start(id, ""));
    nodes.decide("lease acquire db --holder ann --for 10m").done();
    lose_disk(&mut nodes);
    nodes.start(14, "");
    assert_ends(&mut nodes);
}

// PBFT has decided nothing, and the others have restarted since they heard of the node.
fn a_node_that_has_only_taken_part_in_raft_ends(runtime: &'static str) {
    let mut nodes = Nodes::new(4, BYZANTINE, runtime);
    nodes.start_all("--keep-rules");
    nodes.ask("lease acquire db --holder ann --for 10m").done();
    nodes.await_entries(14);
    await_being_seen(&nodes);
    lose_disk(&mut nodes);
    [11, 12, 13].into_iter().for_each(|id| nodes.kill(id));
    nodes.start_all("--keep-rules");
    assert_ends(&mut nodes);
}

#[test]
fn a_node_that_has_lost_only_its_raft_log_does_not_start() {
    let mut nodes = Nodes::new(4, BYZANTINE, "both");
    [11, 12, 14].into_iter().for_each(|id| nodes.start(id, ""));
    nodes.decide("lease acquire db --holder ann --for 10m").done();
    nodes.kill(14);
    fs::rename(nodes.path("data14/node"), nodes.path("moved")).unwrap();
    for _ in 0..2 {
        nodes.start(14, "");
        assert_ends(&mut nodes);
    }
    fs::rename(nodes.path("moved"), nodes.path("data14/node")).unwrap();
    nodes.start(14, "");
    nodes.decide("lease acquire other --holder ann --for 10m").done();
}

#[test]
fn a_node_that_has_not_run_since_the_members_changed_ends() {
    let mut nodes = Nodes::new(5, BYZANTINE, "both");
    nodes.start_all("");
    nodes.await_entries(14);
    await_being_seen(&nodes);
    lose_disk(&mut nodes);
    nodes.run("council members 11,12,13,14 --config 11.toml --key operator --timeout 40s").done();
    nodes.kill(15);
    nodes.decide("lease acquire db --holder ann --for 10m").done();
    for _ in 0..2 {
        nodes.start(14, "");
        assert_ends(&mut nodes);
    }
}

// The others have its signed status. Its logs are put back to what they were before it began.
#[test]
fn a_new_node_whose_first_writes_were_lost_takes_part() {
    let mut nodes = Nodes::new(4, BYZANTINE, "both");
    nodes.start(14, "--keep-rules");
    nodes.await_line(14, "listens on");
    nodes.kill(14);
    let logs = [("data14/node", "node"), ("data14/council/log", "log")];
    let logs = logs.map(|(log, saved)| (nodes.path(log), nodes.path(saved)));
    logs.iter().for_each(|(log, saved)| copy(log, saved));
    nodes.start_all("--keep-rules");
    await_being_seen(&nodes);
    nodes.kill(14);
    for (log, saved) in logs {
        fs::remove_dir_all(&log).unwrap();
        fs::rename(saved, log).unwrap();
    }
    nodes.kill(13);
    nodes.start(14, "--keep-rules");
    nodes.decide("lease acquire db --holder ann --for 10m").done();
}

#[test]
fn a_node_whose_folder_is_a_copy_starts_only_at_the_word_of_the_operator() {
    let mut nodes = Nodes::new(4, BYZANTINE, "both");
    for id in [13, 14] {
        nodes.start(id, "");
        nodes.await_line(id, "listens on");
        nodes.kill(id);
        crate::copies::put_back(&nodes.path(&format!("data{id}")));
        nodes.start(id, "");
        let line = nodes.await_end(id);
        assert!(line.contains(&format!("data{id}/council is a copy")), "{line}");
        nodes.start(id, "--accept-copy");
        nodes.await_line(id, "listens on");
    }
}
