//! A member that has lost its identity takes none from a node that disputes a disk in its roster.

use super::lasting_identity::{assert_united, commit, compact, computer, identity};
use super::{FIVE, THREE, WITH_IDENTITY, remove_files, run_until, start_with_timeout};
use quorate::id::{GroupId, Index, NodeId};
use quorate::raft::Raft;
use quorate_host::wire::protocol::Ask;
use quorate_kit::Plan;
use quorate_kit::simulated::World;

/// These founders have granted lease 7. The others have not run yet.
pub(super) fn served(plan: Plan, ids: &[u8]) -> World {
    let mut world = World::new(plan);
    for id in ids {
        world.start_on(*id, computer(*id));
    }
    world.pass(5_000);
    assert!(world.grants(world.leader(), 7, 1));
    world.pass(500);
    world
}

/// Compacts the logs and restarts the nodes that run, so no first entry shows their group any more.
pub(super) fn start_from_snapshots(world: &mut World) {
    compact(world);
    world.restart_each(world.started());
    world.pass(3_000);
}

pub(super) fn join(world: &mut World, id: u8) {
    let computer = computer(id);
    world.admit(id, &computer);
    world.start_on(id, computer);
    world.pass(2_000);
}

pub(super) fn leave(world: &mut World, id: u8) {
    let node = NodeId::new(id.into());
    world.ask_leader(Ask::Leave { node });
    world.pass(3_000);
}

/// The nodes that run must elect a leader that grants a new lease, but not lease 7.
#[track_caller]
pub(super) fn assert_serves(world: &mut World) {
    world.pass(10_000);
    let leader = world.leader_in(GroupId::ZERO);
    let leader = leader.unwrap_or_else(|| panic!("no leader{}", world.logs()));
    assert!(world.grants(leader, 8, 2), "{}", world.logs());
    assert!(!world.grants(leader, 7, 3), "{}", world.logs());
}

/// Both rosters are equal, and neither has a disk for the third founder.
#[test]
fn a_member_with_an_equal_roster_returns_although_a_founder_has_never_run() {
    let mut world = served(THREE, &[1, 2]);
    start_from_snapshots(&mut world);
    remove_files(&world.kill(2), WITH_IDENTITY);
    world.start(2);
    assert_serves(&mut world);
}

/// Node 3 first starts while node 2 is down. In the end all three run.
#[test]
fn a_member_without_its_identity_returns_after_a_late_founder_has_started() {
    let mut world = served(THREE, &[1, 2]);
    remove_files(&world.kill(2), WITH_IDENTITY);
    world.start_on(3, computer(3));
    world.pass(5_000);
    start_from_snapshots(&mut world);
    world.start(2);
    assert_united(&mut world, &[1, 2, 3], "a late founder");
}

/// Node 4 takes the place of node 2 while node 3 is down.
#[test]
fn a_member_without_its_identity_returns_after_another_member_was_exchanged() {
    let mut world = served(THREE, &[1, 2, 3]);
    remove_files(&world.kill(3), WITH_IDENTITY);
    world.pass(2_000);
    join(&mut world, 4);
    leave(&mut world, 2);
    world.kill(2);
    world.pass(2_000);
    start_from_snapshots(&mut world);
    world.start(3);
    assert_united(&mut world, &[1, 3, 4], "an exchanged member");
}

/// Node 3 has seen node 4 take the place of node 2. Then node 4 is down, so only the equal rosters help.
#[test]
fn a_member_with_an_equal_roster_returns_after_a_removal_while_one_other_is_down() {
    let mut world = served(THREE, &[1, 2, 3]);
    join(&mut world, 4);
    leave(&mut world, 2);
    world.kill(2);
    world.pass(2_000);
    compact(&mut world);
    remove_files(&world.kill(3), WITH_IDENTITY);
    world.kill(4);
    world.restart(1);
    world.start(3);
    assert_serves(&mut world);
}

/// Node 6 joins while nodes 4 and 5 are down.
#[test]
fn two_of_five_voters_without_their_identities_return_after_a_spare_has_joined() {
    let mut world = served(FIVE, &[1, 2, 3, 4, 5]);
    remove_files(&world.kill(4), WITH_IDENTITY);
    remove_files(&world.kill(5), WITH_IDENTITY);
    world.pass(2_000);
    join(&mut world, 6);
    start_from_snapshots(&mut world);
    world.start_each([4, 5]);
    assert_united(&mut world, &[1, 2, 3, 4, 5, 6], "a spare");
}

/// Restarts nodes with these election timeouts.
pub(super) fn restart_with(world: &mut World, timeouts: &[(u8, u64)]) {
    for (id, millis) in timeouts {
        let computer = world.kill(*id);
        start_with_timeout(world, *id, *millis, computer);
    }
    world.pass(3_000);
}

/// Starts node 1 without its identity. It must neither commit the entries of this other node, nor take its identity.
#[track_caller]
fn assert_stays_out(world: &mut World, other: u8, before: u64) {
    world.cuts.clear();
    world.start(1);
    world.pass(6_000);
    let after = commit(world, 1);
    assert!(after <= before, "from {before} to {after}{}", world.logs());
    assert_ne!(identity(world, 1), identity(world, other), "{}", world.logs());
}

/// Node 1 has committed its first entry with nodes 2 and 3. It has met nodes 4 and 5, which are down again.
fn commit_with_three_of_five() -> World {
    let mut world = World::new(FIVE);
    for (id, millis) in [(1, 150), (3, 1_000), (4, 150), (5, 1_000)] {
        start_with_timeout(&mut world, id, millis, computer(id));
    }
    world.pass(100);
    world.kill_each([4, 5]);
    start_with_timeout(&mut world, 2, 1_000, computer(2));
    let has_committed = |it: &Raft| it.leads() && it.commit() > Index::ZERO;
    assert_eq!(run_until(&mut world, &[1, 2, 3], 8_000, has_committed), Some(1));
    world
}

/// Node 1 stops. Node 2 is erased, and founds a second group with nodes 4 and 5. Then node 3 starts again. Returns how much node 1
/// has committed.
fn found_again_beside_the_third(world: &mut World) -> u64 {
    world.pass(200);
    let before = commit(world, 1);
    world.kill(1);
    start_with_timeout(world, 2, 1_000, computer(12));
    for (id, millis) in [(4, 150), (5, 1_000)] {
        let computer = world.launch(id).computer;
        start_with_timeout(world, id, millis, computer);
    }
    world.pass(8_000);
    assert!(world.grants(world.leader(), 7, 2), "{}", world.logs());
    compact(world);
    restart_with(world, &[(2, 1_000), (5, 1_000), (4, 150)]);
    let third = world.launch(3).computer;
    start_with_timeout(world, 3, 1_000, third);
    world.pass(5_000);
    before
}

/// Node 3 has stored lease 7, and then loses its file `members`, so it does not know that it has applied an entry.
fn second_group_beside_a_voter_without_hints() -> (World, u64) {
    let mut world = commit_with_three_of_five();
    assert!(world.grants(1, 7, 1), "{}", world.logs());
    world.pass(500);
    remove_files(&world.kill(3), &["members"]);
    let before = found_again_beside_the_third(&mut world);
    (world, before)
}

#[test]
fn a_member_without_its_identity_stays_out_of_a_second_group_that_has_overtaken_its_voter() {
    let (mut world, before) = second_group_beside_a_voter_without_hints();
    remove_files(&world.launch(1).computer, WITH_IDENTITY);
    assert_stays_out(&mut world, 4, before);
}

#[test]
fn a_member_with_its_identity_stays_out_of_a_second_group_that_has_overtaken_its_voter() {
    let (mut world, before) = second_group_beside_a_voter_without_hints();
    assert_stays_out(&mut world, 4, before);
}

/// Node 3 stops so early that it may not know that its entries are committed.
fn stop_the_voter_after(turns: usize) {
    let mut world = commit_with_three_of_five();
    for id in [1, 2, 3].into_iter().cycle().take(turns) {
        world.turn(id);
    }
    world.kill(3);
    let before = found_again_beside_the_third(&mut world);
    remove_files(&world.launch(1).computer, WITH_IDENTITY);
    assert_stays_out(&mut world, 4, before);
}

#[test]
fn such_a_member_stays_out_if_its_voter_has_stopped_soon_after_the_founding() {
    let fails = |turns: &usize| std::panic::catch_unwind(|| stop_the_voter_after(*turns)).is_err();
    let failed = Vec::from_iter((0..18).step_by(3).filter(fails));
    assert_eq!(failed, [0; 0]);
}
