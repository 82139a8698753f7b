//! A node that has lost its data, and is started with its old key.

use super::nodes::{BYZANTINE, Nodes};
use crate::group::on_each_runtime;
use crate::program::await_some;
use std::fs;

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
    await_some("the others to remember the node", || {
        (11..14).all(|id| nodes.path(&format!("data{id}/council/seen/3")).exists()).then_some(())
    });
    lose_disk(&mut nodes);
    [11, 12, 13].into_iter().for_each(|id| nodes.kill(id));
    nodes.start_all("--keep-rules");
    assert_ends(&mut nodes);
}
