//! A member has lost its identity, and its roster differs from that of the nodes that it asks.

use super::known_disks::{assert_serves, join, leave, restart_with, served, start_from_snapshots};
use super::lasting_identity::{assert_united, computer, replace};
use super::{FIVE, THREE, WITH_IDENTITY, remove_files};
use quorate_kit::simulated::World;

/// Node 6 is removed while node 5 is down, so its slot stays occupied. Node 4 stops, node 5 returns, and the slot is vacated.
fn vacated_while_the_fourth_is_down(lost: &[&str]) -> World {
    let mut world = served(FIVE, &[1, 2, 3, 4, 5]);
    restart_with(&mut world, &[(4, 1_000), (5, 1_000)]);
    join(&mut world, 6);
    world.kill(5);
    leave(&mut world, 6);
    world.kill(6);
    remove_files(&world.kill(4), lost);
    world.start(5);
    world.pass(4_000);
    start_from_snapshots(&mut world);
    world.start(4);
    world
}

#[test]
fn a_member_without_its_identity_returns_after_the_slot_of_a_removed_member_was_vacated() {
    let mut world = vacated_while_the_fourth_is_down(WITH_IDENTITY);
    assert_united(&mut world, &[1, 2, 3, 4, 5], "a vacated slot");
}

#[test]
fn a_member_with_its_identity_returns_after_the_slot_of_a_removed_member_was_vacated() {
    let mut world = vacated_while_the_fourth_is_down(&[]);
    assert_united(&mut world, &[1, 2, 3, 4, 5], "a vacated slot");
}

/// Node 4 is admitted while node 1 is down, but it never starts. Then node 2 fails for good.
fn serve_with_a_member_that_has_missed_a_join(lost: &[&str]) {
    let mut world = served(THREE, &[1, 2, 3]);
    start_from_snapshots(&mut world);
    world.kill(1);
    world.pass(3_000);
    world.admit(4, &computer(4));
    world.pass(1_000);
    remove_files(&world.kill(3), lost);
    world.kill(2);
    world.start_each([1, 3]);
    assert_serves(&mut world);
}

#[test]
fn a_member_without_its_identity_forms_a_majority_with_one_that_has_missed_a_join() {
    serve_with_a_member_that_has_missed_a_join(&[]);
    serve_with_a_member_that_has_missed_a_join(WITH_IDENTITY);
}

#[test]
fn a_member_without_its_identity_returns_after_another_disk_was_replaced() {
    let mut world = served(FIVE, &[1, 2, 3, 4, 5]);
    remove_files(&world.kill(4), WITH_IDENTITY);
    world.kill(5);
    world.pass(3_000);
    replace(&mut world, 5);
    start_from_snapshots(&mut world);
    world.start(4);
    assert_united(&mut world, &[1, 2, 3, 4, 5], "a replaced disk");
}
