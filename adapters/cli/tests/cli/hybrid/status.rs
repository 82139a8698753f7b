//! `quorate status` between two epochs.

use super::{await_clients, hybrid};
use quorate_kit::await_some;
use quorate_kit::processes::Group;
use std::time::{Duration, Instant};

#[test]
fn status_reports_no_leader_only_after_it_has_waited_for_the_next_epoch() {
    let mut group = hybrid(4).on_both().start();
    await_clients(&group);
    let has_leader = |group: &Group| {
        let (began, ran) = (Instant::now(), group.ask("status"));
        let has_waited = ran.code == Some(4) && began.elapsed() >= Duration::from_secs(2);
        assert!(ran.code == Some(0) || has_waited, "{}{}", ran.out, ran.err);
        !has_waited
    };
    std::thread::scope(|scope| {
        // Each ordered read ends an epoch.
        let reads = scope.spawn(|| (0..10).for_each(|_| drop(group.decide("lease list").done())));
        while !reads.is_finished() {
            has_leader(&group);
        }
    });
    group.kill(13);
    group.kill(14);
    await_some("the loss of the leader", || (!has_leader(&group)).then_some(()));
}
