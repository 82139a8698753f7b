//! A member has lost its identity, and its roster differs from that of the nodes that it asks.

use super::known_disks::{
    assert_serves, assert_stays_out, join, leave, restart_with, served, start_from_snapshots,
};
use super::lasting_identity::{assert_united, commit, compact, computer, replace};
use super::{FIVE, THREE, WITH_IDENTITY, link_only, remove_files, run_until, start_with_timeout};
use quorate::id::Index;
use quorate::raft::Raft;
use quorate_kit::simulated::{Computer, World};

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

/// The operator replaces the disk only if the log names that command. Otherwise the node just joins with an empty data folder.
#[test]
fn a_member_that_stays_out_can_follow_the_advice_in_its_log() {
    let mut world = vacated_while_the_fourth_is_down(WITH_IDENTITY);
    assert_serves(&mut world);
    assert!(world[4].said("with an empty data folder") > 0, "{}", world.logs());
    let names_command = world[4].said("quorate replace") > 0;
    world.kill(4);
    if names_command {
        replace(&mut world, 4);
    } else {
        let empty = computer(14);
        world.admit(4, &empty);
        world.start_on(4, empty);
    }
    assert_united(&mut world, &[1, 2, 3, 4, 5], "an empty data folder");
}

#[test]
fn a_member_that_stays_out_can_be_replaced() {
    let mut world = vacated_while_the_fourth_is_down(WITH_IDENTITY);
    assert_serves(&mut world);
    world.kill(4);
    replace(&mut world, 4);
    assert_united(&mut world, &[1, 2, 3, 4, 5], "a replacement");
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
    println!("The group serves if node 3 keeps its files.");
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

/// Node 1 has met this founder, which is down again.
fn met(other: u8) -> World {
    let mut world = World::new(THREE);
    for id in [1, other] {
        start_with_timeout(&mut world, id, 150, computer(id));
    }
    world.pass(100);
    world.kill(other);
    world
}

/// Node 1 stops and loses these files. The voter gets this disk, and founds a second group with the other founder.
fn assert_stays_out_of_second_group(
    mut world: World,
    (voter, disk): (u8, Computer),
    lost: &[&str],
) {
    let other = 5 - voter;
    let before = commit(&world, 1);
    remove_files(&world.kill(1), lost);
    link_only(&mut world, &[(2, 3)]);
    start_with_timeout(&mut world, voter, 1_000, disk);
    let kept = world.launch(other).computer;
    start_with_timeout(&mut world, other, 150, kept);
    world.pass(6_000);
    assert!(world.grants(world.leader(), 7, 2), "no second group{}", world.logs());
    compact(&mut world);
    restart_with(&mut world, &[(voter, 1_000), (other, 150)]);
    assert_stays_out(&mut world, other, before);
}

/// Node 1 grants lease 7 with node 2, and loses these files. Then node 2 is erased.
fn erase_the_voter(lost: &[&str]) {
    let mut world = met(3);
    start_with_timeout(&mut world, 2, 1_000, computer(2));
    world.pass(5_000);
    assert!(world.grants(1, 7, 1));
    world.pass(500);
    assert_stays_out_of_second_group(world, (2, computer(12)), lost);
}

#[test]
fn a_member_without_its_identity_and_its_hints_stays_out_of_a_second_group() {
    erase_the_voter(&["group", "founded", "members"]);
}

#[test]
fn a_member_without_its_hints_stays_out_of_a_second_group() {
    erase_the_voter(&["members"]);
}

#[test]
fn a_member_without_its_hints_and_its_file_group_stays_out_of_a_second_group() {
    erase_the_voter(&["group", "members"]);
}

/// The machine of node 2 is reset to an image that was taken after its first start, before it met another founder.
fn reset_the_voter(lost: &[&str]) {
    let mut world = met(3);
    link_only(&mut world, &[]);
    start_with_timeout(&mut world, 2, 1_000, computer(2));
    world.pass(50);
    let disk = world.kill(2);
    let image = disk.volume_snapshot();
    world.cuts.clear();
    start_with_timeout(&mut world, 2, 1_000, disk);
    world.pass(5_000);
    assert!(world.grants(world.leader(), 7, 1));
    world.pass(500);
    assert_stays_out_of_second_group(world, (2, image), lost);
}

#[test]
fn a_member_without_its_identity_stays_out_of_a_second_group_of_a_founder_that_was_reset() {
    reset_the_voter(&[]);
    println!("Node 1 stays out if it keeps its files.");
    reset_the_voter(WITH_IDENTITY);
}

/// Node 1 stops so soon after its first commit that its roster may lack the disk of its voter.
fn stop_the_leader_after(voter: u8, turns: usize) {
    let mut world = met(5 - voter);
    start_with_timeout(&mut world, voter, 1_000, computer(voter));
    let has_committed = |it: &Raft| it.leads() && it.commit() > Index::ZERO;
    assert_eq!(run_until(&mut world, &[1, voter], 8_000, has_committed), Some(1));
    for id in [1, voter].into_iter().cycle().take(turns) {
        world.turn(id);
    }
    assert_stays_out_of_second_group(world, (voter, computer(12)), WITH_IDENTITY);
}

#[test]
fn a_first_leader_without_its_identity_stays_out_if_it_has_stopped_soon_after_the_founding() {
    let cases = [2, 3].into_iter().flat_map(|voter| [0, 2, 6, 12].map(|turns| (voter, turns)));
    let fails = |(voter, turns): &(u8, usize)| {
        std::panic::catch_unwind(|| stop_the_leader_after(*voter, *turns)).is_err()
    };
    let failed = Vec::from_iter(cases.filter(fails));
    assert_eq!(failed, []);
}
