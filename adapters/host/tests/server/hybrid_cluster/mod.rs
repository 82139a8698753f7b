//! Clusters whose nodes may lie: their groups are created, take all three kinds of command, and move.

mod annex;
mod batches;
mod clock_steps;
mod intake;
mod life;
mod line;
mod load;
mod overload;
mod restored;
pub(crate) mod review;
mod round_trips;
mod rules;
mod seats;
mod signatures;
mod slow;
mod survivors;
mod thrift;
mod uneven;
mod waiting;

use quorate_host::client::session::Failure;
use quorate_host::server::Liar;
use quorate_host::service::rules::Policy;
use quorate_kit::Kind::HybridCluster;
use quorate_kit::Plan;
use quorate_kit::simulated::hybrid_cluster::{WITHIN, acquire, group};
use quorate_kit::simulated::{ANN, BOB, Computer, Launch, World};

/// So many founders, whose groups have so many replicas.
pub(crate) fn plan(founders: u8, replicas: u8) -> Plan {
    HybridCluster.founders(founders).with(move |it| it.replication_factor(replicas.into()))
}

/// A cluster with the groups from 1 to this number.
pub(crate) fn with_groups(founders: u8, replicas: u8, groups: u64) -> World {
    let mut world = World::new(plan(founders, replicas));
    world.start_founders();
    world.create(1, groups);
    world
}

/// Founders that keep rules 6 until they restart. Their groups have four replicas.
fn with_rules_6(founders: u8) -> World {
    let mut world = World::new(plan(founders, 4));
    world.rules = Policy::Keep;
    world.start_founders();
    world.rules = Policy::Raise;
    world
}

fn start_lying(world: &mut World, id: u8, liar: Option<Liar>) {
    world.start_as(Launch { liar, ..world.launch(id) });
}

#[test]
fn each_group_grants_its_own_lease_and_keeps_it_through_a_restart_of_all_nodes() {
    let mut world = with_groups(5, 5, 3);
    assert!(world.acquires(ANN, 1) && world.acquires(BOB, 2) && !world.acquires(BOB, 1));
    world.restart_each(1..=5);
    assert!(!world.acquires(BOB, 1) && !world.acquires(ANN, 2) && world.acquires(ANN, 3));
}

#[test]
fn a_request_for_a_group_that_does_not_exist_or_was_removed_is_refused() {
    let mut world = with_groups(4, 4, 2);
    assert_eq!(world.operate(1, |it| it.remove(group(2), group(9))), Ok(1));
    for (number, why) in [(3, "does not exist"), (2, "was removed")] {
        let refusal = world.critical(ANN, group(number), acquire(ANN, WITHIN));
        assert!(matches!(&refusal, Err(Failure::Refused(it)) if it.contains(why)), "{refusal:?}");
    }
    assert!(
        matches!(world.operate(1, |it| it.create(group(1), group(3))), Err(Failure::Refused(it)) if it.contains("never used again"))
    );
    assert_eq!(world.operate(1, |it| it.create(group(3), group(3))), Ok(1));
    assert!(world.acquires(ANN, 3));
    assert_eq!([1, 2, 3, 4].map(|id| world.replicas_on(id, 3)), [2; 4]);
}

#[test]
fn a_node_that_joins_gets_its_share_and_gives_it_back_when_it_is_removed() {
    let mut world = with_groups(4, 4, 5);
    (1..=5).for_each(|number| assert!(world.acquires(ANN, number)));
    assert_eq!(world.add_node(5), Ok(4));
    world.pass(1_000);
    assert_eq!([1, 2, 3, 4, 5].map(|id| world.replicas_on(id, 5)), [4; 5]);
    (1..=5).for_each(|number| assert!(!world.acquires(BOB, number)));
    assert_eq!(world.remove_node(5), Ok(4));
    world.pass(6_000);
    assert_eq!([1, 2, 3, 4, 5].map(|id| world.replicas_on(id, 5)), [5, 5, 5, 5, 0]);
    assert_eq!(world[5].said("no member any more"), 1, "{:?}", world[5].log);
    world.kill(5);
    world.restart_each(1..=4);
    (1..=5).for_each(|number| assert!(!world.acquires(BOB, number)));
    assert!(
        matches!(world.remove_node(4), Err(Failure::Refused(it)) if it.contains("fewer than 4 nodes"))
    );
}

#[test]
fn a_node_that_lost_its_disk_ends_and_a_new_one_takes_its_place() {
    let mut world = with_groups(4, 4, 3);
    (1..=3).for_each(|number| assert!(world.acquires(ANN, number)));
    world.kill(2);
    world.start_on(2, Computer::new(2));
    world.pass(3_000);
    assert!(world[2].failure().contains("its data were lost"));
    world.add_node(5).unwrap();
    world.remove_node(2).unwrap();
    world.kill(3);
    (1..=3).for_each(|number| assert!(!world.acquires(BOB, number)));
}

#[test]
fn idle_groups_send_nothing() {
    let traffic = |groups| {
        let mut world = with_groups(5, 5, groups);
        world.pass(3_000);
        let before = world.traffic();
        world.pass(4_000);
        world.traffic().saturating_sub(before)
    };
    let (one, many) = (traffic(1), traffic(20));
    assert!(one > 0 && many < one * 11 / 10, "{one} and {many} bytes");
}

#[test]
fn critical_commands_go_on_while_the_clocks_are_set_back() {
    let mut world = with_groups(4, 4, 1);
    for ahead in [3_600_000, 0] {
        (1..=4).for_each(|id| world[id].clock_ahead = ahead);
        world.pass(100);
        assert_eq!(world.acquires(ANN, 1), ahead > 0);
    }
}
