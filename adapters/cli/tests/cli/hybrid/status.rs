//! `quorate status` between two epochs.

use super::nodes::{BYZANTINE, Nodes};
use crate::program::await_some;
use std::time::{Duration, Instant};

#[test]
fn status_reports_no_leader_only_after_it_has_waited_for_the_next_epoch() {
    let mut nodes = Nodes::new(4, BYZANTINE, "both");
    nodes.start_all("");
    nodes.await_clients();
    let has_leader = |nodes: &Nodes| {
        let (began, ran) = (Instant::now(), nodes.ask("status"));
        let has_waited = ran.code == Some(4) && began.elapsed() >= Duration::from_secs(2);
        assert!(ran.code == Some(0) || has_waited, "{}{}", ran.out, ran.err);
        !has_waited
    };
    std::thread::scope(|scope| {
        // Each ordered read ends an epoch.
        let reads = scope.spawn(|| (0..10).for_each(|_| drop(nodes.decide("lease list").done())));
        while !reads.is_finished() {
            has_leader(&nodes);
        }
    });
    nodes.kill(13);
    nodes.kill(14);
    await_some("the loss of the leader", || (!has_leader(&nodes)).then_some(()));
}
