//! Wall clocks that are set while all nodes are down, or while they start.

use super::plan;
use crate::clock_steps::{TWO_HOURS, crash_all, start_all};
use quorate_kit::simulated::hybrid_cluster::group;
use quorate_kit::simulated::{ANN, BOB, Computer, World};

/// Ann has got a lease. Then all nodes went down, their clocks were set forward by so much, and they have read their logs.
fn restarted(step: u64) -> World {
    let mut world = World::new(plan(4, 4));
    start_all(&mut world, 0, &[1, 2, 3, 4].map(Computer::new));
    assert_eq!(world.operate(1, |it| it.create(group(1), group(1))), Ok(1));
    assert!(world.acquires(ANN, 1));
    world.pass(1_000);
    let computers = crash_all(&mut world);
    world.set_forward += step;
    start_all(&mut world, 0, &computers);
    world
}

#[track_caller]
fn assert_ann_holds(mut world: World) {
    world.pass(5_000);
    assert!(!world.acquires(BOB, 1), "the lease has two holders");
}

fn restart_at_once(world: &mut World) {
    world.settle();
    let computers = crash_all(world);
    start_all(world, 0, &computers);
}

#[test]
fn a_step_in_an_outage_is_remembered_after_a_second_restart() {
    let mut world = restarted(TWO_HOURS);
    restart_at_once(&mut world);
    assert_ann_holds(world);
}

#[test]
fn a_step_in_an_outage_is_remembered_after_a_crash_that_follows_the_write_of_the_boot_time() {
    let mut world = restarted(TWO_HOURS);
    (1..=4).for_each(|id| world[id].holds = |it| it.contains("/clock"));
    restart_at_once(&mut world);
    assert_ann_holds(world);
}

#[test]
fn a_step_before_a_group_has_started_ends_no_lease() {
    let mut world = restarted(0);
    world.set_forward += TWO_HOURS;
    assert_ann_holds(world);
}
