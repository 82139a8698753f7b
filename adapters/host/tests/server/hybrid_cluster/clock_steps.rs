//! Wall clocks that are set while all nodes are down, or while they start.

use super::rig::{ANN, BOB, Rig, group};
use crate::clock_steps::{TWO_HOURS, booted, crash_all};
use crate::harness::Computer;

fn start_all(rig: &mut Rig, computers: &[Computer]) {
    for (id, computer) in (1..).zip(computers) {
        rig.start(id, booted(&rig.world, 0, computer.clone()));
    }
}

/// Ann has got a lease. Then all nodes went down, their clocks were set forward by so much, and they have read their logs.
fn restarted(step: u64) -> Rig {
    let mut rig = Rig::empty(4, 4);
    start_all(&mut rig, &[1, 2, 3, 4].map(Computer::new));
    assert_eq!(rig.operate(1, |it| it.create(group(1), group(1))), Ok(1));
    assert!(rig.acquires(ANN, 1));
    rig.world.pass(1_000);
    let computers = crash_all(&mut rig.world);
    rig.world.set_forward += step;
    start_all(&mut rig, &computers);
    rig
}

#[track_caller]
fn assert_ann_holds(mut rig: Rig) {
    rig.world.pass(5_000);
    assert!(!rig.acquires(BOB, 1), "the lease has two holders");
}

fn restart_at_once(rig: &mut Rig) {
    rig.world.settle();
    let computers = crash_all(&mut rig.world);
    start_all(rig, &computers);
}

#[test]
fn a_step_in_an_outage_is_remembered_after_a_second_restart() {
    let mut rig = restarted(TWO_HOURS);
    restart_at_once(&mut rig);
    assert_ann_holds(rig);
}

#[test]
fn a_step_in_an_outage_is_remembered_after_a_crash_that_follows_the_write_of_the_boot_time() {
    let mut rig = restarted(TWO_HOURS);
    (1..=4).for_each(|id| rig.world[id].holds = |it| it.contains("/clock"));
    restart_at_once(&mut rig);
    assert_ann_holds(rig);
}

#[test]
fn a_step_before_a_group_has_started_ends_no_lease() {
    let mut rig = restarted(0);
    rig.world.set_forward += TWO_HOURS;
    assert_ann_holds(rig);
}
