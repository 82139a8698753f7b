//! Members whose file `group` was removed, as the error about a damaged one advises.

use super::lasting_identity::{
    assert_united, commit, compact, computer, identity, two_groups_that_wait_for_the_fifth,
};
use super::{
    THREE, WITH_IDENTITY, first_difference, link_only, remove_files, run_until, start_with_timeout,
};
use quorate::id::{GroupId, Index, NodeId};
use quorate::raft::Raft;
use quorate::rng::Rng;
use quorate_host::config::ServerConfig;
use quorate_host::wire::protocol::Ask;
use quorate_kit::Kind;
use quorate_kit::simulated::{Computer, Launch, Parts as _, World, config_of};
use quorate_sim::__private::few_or_all;
use std::collections::BTreeSet;

const GROUP_FILE: &[&str] = &["group"];

/// Removes the file `group` of a node that is down, if it has one.
fn forget(computer: &Computer) {
    remove_files(computer, GROUP_FILE);
}

/// So many founders, none of which runs yet. Nodes that join them will vote.
fn growing(count: u8, needs_all: bool) -> World {
    let mut world = World::new(Kind::Raft.founders(count));
    world.adjust(move |_, config| {
        config.settings().needs_all_founders = needs_all;
        if let ServerConfig::Raft(config, _) = config {
            config.group.replication_factor = Some(5);
        }
    });
    world
}

/// So many founders that have granted lease 7.
fn served(count: u8) -> World {
    let mut world = growing(count, false);
    (1..=count).for_each(|id| world.start_on(id, computer(id)));
    world.pass(2_000);
    assert!(world.grants(world.leader(), 7, 1));
    world.pass(500);
    world
}

fn join(world: &mut World, id: u8) {
    let computer = computer(id);
    world.admit(id, &computer);
    world.start_on(id, computer);
    world.pass(1_000);
}

/// The nodes that run must elect a leader that grants a new lease, but not lease 7.
#[track_caller]
fn assert_serves(world: &mut World, case: &str) {
    world.pass(6_000);
    let leader = world.leader_in(GroupId::ZERO);
    let leader = leader.unwrap_or_else(|| panic!("{case}: no leader{}", world.logs()));
    assert!(world.grants(leader, 8, 2), "{case}{}", world.logs());
    assert!(!world.grants(leader, 7, 3), "{case}{}", world.logs());
}

/// Node 3 has joined two founders. All lose power, and one stays down at first.
#[test]
fn any_two_members_serve_and_keep_the_identity_after_one_has_lost_its_file() {
    for compacts in [false, true] {
        for (forgetful, healthy) in [(1, 2), (1, 3), (3, 1)] {
            let case = format!("{forgetful} with {healthy}, compacts: {compacts}");
            let mut world = served(2);
            join(&mut world, 3);
            if compacts {
                compact(&mut world);
            }
            let before = identity(&mut world, 1);
            remove_files(&world.kill(forgetful), WITH_IDENTITY);
            world.kill_each(world.started());
            world.start_each([forgetful, healthy]);
            assert_serves(&mut world, &case);
            assert_eq!(identity(&mut world, healthy), before, "{case}{}", world.logs());
        }
    }
}

/// The power fails so early that a node may not have stored that its entries are committed.
#[test]
fn a_founder_with_an_edited_list_returns_without_its_file_soon_after_the_founding() {
    let cases = [(1_000, WITH_IDENTITY), (20, WITH_IDENTITY), (0, WITH_IDENTITY), (0, GROUP_FILE)];
    for (millis, files) in cases {
        let mut world = World::new(THREE);
        (1..=3).for_each(|id| world.start_on(id, computer(id)));
        let has_entries = |it: &Raft| !it.leads() && it.log().last().index > Index::ZERO;
        let forgetful = run_until(&mut world, &[1, 2, 3], 5_000, has_entries).unwrap();
        while world.turn(forgetful) {}
        if millis > 0 {
            world.pass(millis);
        }
        remove_files(&world.kill(forgetful), files);
        world.pass(1_000);
        join(&mut world, 4);
        let config = config_of(Kind::Raft.founders(4), forgetful);
        world.start_as(Launch { config, ..world.launch(forgetful) });
        assert_united(&mut world, &[1, 2, 3, 4], &format!("{millis} ms, {files:?}"));
    }
}

/// Nodes 4 and 5 join while node 3 is down. Then only these three run.
#[test]
fn a_member_without_its_file_forms_a_majority_with_members_that_joined_while_it_was_down() {
    for forgets in [false, true] {
        let mut world = served(3);
        let third = world.kill(3);
        world.pass(2_000);
        join(&mut world, 4);
        join(&mut world, 5);
        world.kill_each([1, 2]);
        if forgets {
            forget(&third);
        }
        world.start(3);
        assert_serves(&mut world, &format!("forgets: {forgets}"));
    }
}

/// Node 3 first starts while node 2 is down, so the roster of node 2 lacks its disk.
#[test]
fn a_member_without_its_file_forms_a_majority_with_a_late_founder() {
    for (compacts, forgets) in [(false, true), (true, false), (true, true)] {
        let mut world = World::new(THREE);
        (1..=2).for_each(|id| world.start_on(id, computer(id)));
        world.pass(5_000);
        assert!(world.grants(world.leader(), 7, 1));
        world.pass(500);
        let second = world.kill(2);
        world.start_on(3, computer(3));
        world.pass(3_000);
        if compacts {
            compact(&mut world);
        }
        world.kill(1);
        world.restart(3);
        if forgets {
            forget(&second);
        }
        world.start(2);
        assert_serves(&mut world, &format!("compacts: {compacts}, forgets: {forgets}"));
    }
}

/// One of the two other members is down when the removed one starts.
#[test]
fn a_removed_member_without_its_file_ends() {
    [GROUP_FILE, WITH_IDENTITY].into_iter().for_each(end_after_removal);
}

fn end_after_removal(files: &[&str]) {
    let mut world = served(3);
    remove_files(&world.kill(3), files);
    world.pass(2_000);
    world.ask_leader(Ask::Leave { node: NodeId::new(3) });
    world.pass(3_000);
    world.kill(2);
    world.start(3);
    world.pass(1_000);
    world.start(2);
    world.pass(8_000);
    assert!(world[3].stopped.is_some(), "{}", world.logs());
}

/// A server of version 0.1.2 writes no file `founded`. Node 3 starts once with this version, while it reaches no other member.
#[test]
fn a_member_keeps_its_identity_without_its_file_after_an_upgrade() {
    let mut world = served(3);
    let before = identity(&mut world, 3);
    world.cut(3, [1, 2]);
    remove_files(&world.kill(3), &["founded"]);
    world.start(3);
    forget(&world.kill(3));
    world.start(3);
    assert_eq!(identity(&mut world, 3), before);
}

#[test]
fn an_older_copy_without_its_file_ends() {
    let mut world = served(3);
    let older = world.kill(3).volume_snapshot();
    world.start(3);
    world.pass(2_000);
    compact(&mut world);
    world.kill(3);
    forget(&older);
    world.start_on(3, older);
    world.pass(5_000);
    assert!(world[3].stopped.is_some(), "{}", world.logs());
}

/// All members of the second group have lost their identity, so that group has a provisional identity.
#[test]
fn a_member_without_its_file_stays_out_of_a_second_group_with_a_provisional_identity() {
    let mut world = two_groups_that_wait_for_the_fifth();
    [2, 3, 4].into_iter().for_each(|id| remove_files(&world.kill(id), WITH_IDENTITY));
    for (id, millis) in [(2, 1_000), (3, 1_000), (4, 150)] {
        let computer = world.launch(id).computer;
        start_with_timeout(&mut world, id, millis, computer);
    }
    world.pass(3_000);
    let before = commit(&world, 1);
    world.cut(1, [6, 7]);
    forget(&world.kill(1));
    world.start(1);
    world.cuts.retain(|it| ![(1, 4), (4, 1)].contains(it));
    world.pass(3_000);
    let after = commit(&world, 1);
    let difference = first_difference(&world, [1, 4]);
    assert!(after <= before, "from {before} to {after}, differs at {difference:?}{}", world.logs());
    assert_ne!(identity(&mut world, 1), identity(&mut world, 4), "{}", world.logs());
}

/// Node 1 meets node 3, and founds a group with node 2. That one is erased, and founds a second group with node 3. The leaders enter
/// the disks that they have met, so nodes 1 and 3 have each other in their rosters.
#[test]
fn a_member_without_its_file_stays_out_of_a_second_group_that_has_it_in_its_roster() {
    let cases = [
        (false, GROUP_FILE),
        (false, WITH_IDENTITY),
        (true, &[]),
        (true, GROUP_FILE),
        (true, WITH_IDENTITY),
    ];
    for (compacts, lost) in cases {
        let mut world = World::new(THREE);
        link_only(&mut world, &[(1, 3)]);
        [1, 3].into_iter().for_each(|id| start_with_timeout(&mut world, id, 150, computer(id)));
        world.pass(100);
        let third = world.kill(3);
        link_only(&mut world, &[(1, 2)]);
        start_with_timeout(&mut world, 2, 1_000, computer(2));
        world.pass(5_000);
        assert!(world.grants(1, 7, 1), "{}", world.logs());
        world.pass(500);
        let before = commit(&world, 1);
        let first = world.kill(1);

        link_only(&mut world, &[(2, 3)]);
        start_with_timeout(&mut world, 2, 1_000, computer(12));
        start_with_timeout(&mut world, 3, 150, third);
        world.pass(6_000);
        assert!(world.grants(3, 7, 2), "{}", world.logs());
        if compacts {
            compact(&mut world);
        }
        for (id, millis) in [(2, 1_000), (3, 150)] {
            let computer = world.kill(id);
            start_with_timeout(&mut world, id, millis, computer);
        }
        remove_files(&first, lost);
        world.cuts.clear();
        world.start(1);
        world.pass(4_000);
        let after = commit(&world, 1);
        let case = format!("compacts: {compacts}, lost: {lost:?}");
        assert!(after <= before, "{case}: from {before} to {after}{}", world.logs());
        assert_ne!(identity(&mut world, 1), identity(&mut world, 3), "{case}{}", world.logs());
    }
}

/// Members crash, lose connections and lose their files. One of them never loses its file, so the identity must last.
fn forget_at_random(seed: u64) {
    let mut rng = Rng::new(seed);
    let founders = 1 + rng.below(3) as u8;
    let count = 3 + rng.below(3) as u8;
    let keeper = 1 + rng.below(count.into()) as u8;
    let mut world = growing(founders, seed.is_multiple_of(4));
    (1..=founders).for_each(|id| world.start_on(id, computer(id)));
    world.pass(2_000);
    (founders + 1..=count).for_each(|id| join(&mut world, id));
    if rng.below(2) == 0 {
        compact(&mut world);
    }
    let before = identity(&mut world, keeper);
    let mut granted = BTreeSet::new();
    for step in 0..20 {
        let id = 1 + rng.below(count.into()) as u8;
        let other = 1 + rng.below(count.into()) as u8;
        match rng.below(6) {
            _ if world.is_down(id) => world.start(id),
            0 => world.cut(id, [other]),
            1 => world.cuts.clear(),
            2 => drop(world.kill(id)),
            _ if id == keeper => world.restart(id),
            _ => {
                let files = if step % 3 == 0 { GROUP_FILE } else { WITH_IDENTITY };
                remove_files(&world.kill(id), files);
                world.start(id);
            }
        }
        for _ in 0..rng.below(12) {
            let id = 1 + rng.below(count.into()) as u8;
            if !world.is_down(id) {
                world.turn(id);
            }
        }
        if rng.below(3) > 0 {
            world.pass(rng.below(900));
            for leader in world.leaders(GroupId::ZERO) {
                let lease = 20 + rng.below(6);
                let is_granted = world.grants(leader, lease, 200 + 10 * step + u64::from(leader));
                assert!(!is_granted || granted.insert(lease), "seed {seed}{}", world.logs());
            }
        }
    }
    let all = Vec::from_iter(1..=count);
    for id in &all {
        if world.is_down(*id) {
            world.start(*id);
        }
    }
    assert_united(&mut world, &all, &format!("seed {seed}"));
    assert_eq!(identity(&mut world, keeper), before, "seed {seed}{}", world.logs());
    for lease in granted {
        assert!(!world.grants(world.leader(), lease, 500 + lease), "seed {seed}");
    }
}

#[test]
fn a_group_keeps_its_leases_and_its_identity_while_members_lose_their_files_at_random() {
    let fails = |seed: &u64| std::panic::catch_unwind(|| forget_at_random(*seed)).is_err();
    let failed = Vec::from_iter((0..few_or_all(8, 100)).filter(fails));
    assert_eq!(failed, [0; 0]);
}
