//! An overload ends with its cause, although the clients go on.

use super::slow::SlowCluster;
use quorate::raft::Raft;
use quorate_kit::simulated::hybrid_cluster::group;

const GROUPS: u64 = 100;

/// Expects that the cluster serves at least so many commands a second and fails none, and that it quiesces afterwards.
#[track_caller]
fn expect_health(it: &mut SlowCluster, rate: u64) {
    let ended = it.run(GROUPS, 3_000);
    assert!(ended.done >= 3 * rate && ended.failed == 0, "{ended:?}");
    expect_rest(it);
}

#[track_caller]
fn expect_rest(it: &mut SlowCluster) {
    let mut seen = (0, 0);
    let rests = (0..60).any(|_| {
        it.run(0, 500);
        seen = (it.count(Raft::leads), it.count(|it| !it.is_quiesced()));
        seen == (GROUPS, 0)
    });
    assert!(rests, "{} groups have a leader, and {} are awake", seen.0, seen.1);
}

#[test]
fn groups_keep_their_leaders_although_a_round_trip_outlasts_the_election_timeout() {
    let mut it = SlowCluster::new(GROUPS, 400);
    for _ in 0..10 {
        it.run(GROUPS, 500);
        assert_eq!(it.count(Raft::leads), GROUPS);
    }
    expect_health(&mut it, 200);
}

/// Each node has requests for more groups than begin in one turn. The messages of all of them take ten election timeouts.
#[test]
fn a_crowd_of_woken_groups_causes_no_storm_of_elections() {
    const CROWD: u64 = 400;
    let mut it = SlowCluster::new(CROWD, 400);
    let terms = |it: &SlowCluster| {
        let members = (1..=CROWD).filter_map(|nth| it.world[1].server.raft_in(group(nth)));
        Vec::from_iter(members.map(Raft::term))
    };
    let before = terms(&it);
    let ended = it.run(CROWD, 4_000);
    assert!(ended.done >= CROWD && ended.failed == 0, "{ended:?}");
    assert_eq!(terms(&it), before);
}

#[test]
fn a_cluster_recovers_from_a_flood_under_a_lighter_load() {
    let mut it = SlowCluster::new(GROUPS, 2_000);
    assert!(it.run(16 * GROUPS, 12_000).failed > 0);
    it.costs = [400; _];
    it.run(GROUPS, 20_000);
    expect_health(&mut it, 200);
}

#[test]
fn a_slow_cluster_recovers_under_load_when_its_quorum_returns() {
    let mut it = SlowCluster::new(GROUPS, 400);
    it.run(GROUPS, 2_000);
    it.running = 3;
    it.run(GROUPS, 4_000);
    assert_eq!(it.count(Raft::leads), 0);
    it.running = 5;
    it.run(GROUPS, 25_000);
    expect_health(&mut it, 200);
}

/// The heartbeats of all groups alone are more than that node can handle.
#[test]
fn groups_quiesce_beside_one_slow_node() {
    let mut it = SlowCluster::new(GROUPS, 60);
    it.costs[0] = 800;
    assert!(it.run(GROUPS, 1_000).done > 500);
    expect_rest(&mut it);
}
