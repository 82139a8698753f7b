//! A node of such a group without a quorum.

use super::nodes::{BYZANTINE, Nodes};
use crate::program::await_some;
use std::thread;
use std::time::{Duration, Instant};

#[test]
fn a_restarted_node_answers_alone_and_the_group_merges_its_change() {
    let mut nodes = Nodes::new(4, BYZANTINE, "both");
    nodes.start_all("");
    nodes.await_clients();
    nodes.decide("lease acquire db --holder ann --for 1h").done();
    nodes.ask("data add visits 1").done();
    // Every node applies the change, and saves that it has.
    thread::sleep(Duration::from_secs(3));
    nodes.ids().into_iter().for_each(|id| nodes.kill(id));
    // One on each runtime.
    for id in [11, 12] {
        nodes.start(id, "");
        let began = Instant::now();
        let listed = nodes.ask("lease list --without-quorum");
        assert!(listed.out.contains("1 lease") && listed.err.contains("no quorum"), "{listed:?}");
        assert_eq!(nodes.ask("data add visits 2 --without-quorum").out, "3\n");
        assert!(began.elapsed() < Duration::from_secs(30));
        nodes.kill(id);
    }
    nodes.start_all("");
    await_some("the merge", || (nodes.ask("data show visits").out == "count: 5\n").then_some(()));
    nodes.decide("lease acquire more --holder ann --for 1h").done();
}
