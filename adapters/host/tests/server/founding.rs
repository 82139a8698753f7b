//! A first leader whose entries have reached no other founder.

mod apart;
mod changed_roster;
mod erased;
mod former_identity;
mod known_disks;
mod lasting_identity;
mod provisional_identity;
mod second_copy;
mod two_identities;

use quorate::id::{Index, Slot};
use quorate::lease::Table;
use quorate::raft::Raft;
use quorate::rng::Rng;
use quorate_host::disk::Disk as _;
use quorate_host::storage::platform::Platform as _;
use quorate_kit::simulated::peers::open_and;
use quorate_kit::simulated::{
    Computer, Elsewhere, FOLDER, GROUP, Launch, Parts as _, World, config_of,
};
use quorate_kit::{Kind, Plan};
use std::time::Duration;

const THREE: Plan = Kind::Raft.founders(3);
const FIVE: Plan = Kind::Raft.founders(5);

/// Runs until one of these founders leads, and separates that one from all others before its first entry leaves.
fn cut_off_first_leader(world: &mut World, ids: &[u8]) -> u8 {
    for _ in 0..5_000 {
        world.jump(1);
        for id in ids.repeat(20) {
            world.turn(id);
            if world[id].server.raft().unwrap().leads() {
                world.cut(id, 1..=5);
                world.settle();
                return id;
            }
        }
    }
    panic!("no founder leads");
}

/// Lets the first leader reach the others again. Then it must be able to take the place of the present leader.
#[track_caller]
fn takes_part_again(world: &mut World, first: u8) {
    let leader = world.leader();
    assert!(world.grants(leader, 7, 1));
    world.cuts.clear();
    world.pass(3_000);
    world.kill(leader);
    world.pass(3_000);
    let mut rest = (1..=3).filter(|it| *it != leader);
    let next = rest.find(|id| world.grants(*id, 8, 10 + u64::from(*id)));
    let next = next.unwrap_or_else(|| panic!("{:#?}", world[first].log));
    assert!(!world.grants(next, 7, 2));
}

#[test]
fn a_first_leader_takes_part_after_the_others_have_restarted_and_founded_the_group() {
    let mut world = World::of(THREE, 1..=3, Elsewhere::Refuses);
    let first = cut_off_first_leader(&mut world, &[1, 2, 3]);
    world.restart_each(1..=3);
    world.pass(5_000);
    takes_part_again(&mut world, first);
}

#[test]
fn a_first_leader_takes_part_after_a_late_founder_has_brought_another_identity() {
    // Some of these computers draw a smaller identity than the first two.
    for seed in (10..130).step_by(10) {
        let mut world = World::new(THREE);
        (1..=2).for_each(|id| world.start_on(id, Computer::new(seed + id)));
        let first = cut_off_first_leader(&mut world, &[1, 2]);
        world.start_on(3, Computer::new(seed));
        world.pass(5_000);
        takes_part_again(&mut world, first);
    }
}

#[test]
fn a_first_leader_takes_the_place_of_a_founder_that_has_gone_before_they_met_again() {
    for gone in 1..=2 {
        let mut world = World::of(THREE, 1..=3, Elsewhere::Refuses);
        let first = cut_off_first_leader(&mut world, &[1, 2, 3]);
        world.restart_each(1..=3);
        world.pass(5_000);
        let (leader, gone) = (world.leader(), (first + gone - 1) % 3 + 1);
        assert!(world.grants(leader, 7, 1));
        world.pass(200);
        world.kill(gone);
        world.cuts.clear();
        world.pass(5_000);
        let rest = 6 - first - gone;
        assert!(world.grants(rest, 8, 2), "{:#?}", world[first].log);
        assert!(!world.grants(rest, 7, 3));
    }
}

#[test]
fn a_first_leader_stays_out_of_a_group_whose_founders_it_has_never_met() {
    let mut world = World::of(THREE, 1..=3, Elsewhere::Refuses);
    let first = cut_off_first_leader(&mut world, &[1, 2, 3]);
    for id in (1..=3).filter(|it| *it != first) {
        world.start_on(id, Computer::new(id + 10));
    }
    world.pass(5_000);
    world.cuts.clear();
    world.pass(3_000);
    assert!(world[first].said("belongs to another group") > 0);
    assert_eq!(world[first].server.raft().unwrap().commit().number(), 0);
}

#[test]
fn a_first_leader_and_its_only_follower_take_part_after_three_others_have_founded_the_group() {
    let mut world = World::of(FIVE, 1..=5, Elsewhere::Refuses);
    let first = cut_off_first_leader(&mut world, &[1, 2, 3, 4, 5]);
    let follower = first % 5 + 1;
    let rest = Vec::from_iter((1..=5).filter(|it| ![first, follower].contains(it)));
    world.cuts.clear();
    [first, follower].into_iter().for_each(|id| world.cut(id, rest.clone()));
    world.pass(120);
    assert!(world[follower].server.raft().unwrap().log().last().index.number() > 0);
    world.restart_each(rest.clone());
    world.pass(5_000);
    world.cuts.clear();
    world.pass(3_000);
    for id in [first, follower] {
        assert_eq!(first_difference(&world, [id, rest[0]]), None);
        assert!(world[id].server.raft().unwrap().commit().number() > 0);
    }
}

/// A founder that lost its disk could vote twice in one term.
#[test]
fn a_founder_that_restarts_founds_nothing_with_one_that_has_lost_its_disk() {
    let mut world = World::of(THREE, 1..=3, Elsewhere::Refuses);
    let first = cut_off_first_leader(&mut world, &[1, 2, 3]);
    let (lost, restarted) = (first % 3 + 1, (first + 1) % 3 + 1);
    world.restart(restarted);
    world.start_on(lost, Computer::new(9));
    world.pass(5_000);
    assert_eq!(world[restarted].server.raft().unwrap().commit().number(), 0);
    assert_eq!(world[restarted].said("it had another data folder"), 1);
    grant_once(&mut world, &[first, restarted]);
}

/// The group has granted a lease without one founder. That one learns of the group, or not, and then reaches only an erased founder.
#[test]
fn a_founder_that_has_missed_all_entries_grants_no_lease_with_an_erased_one() {
    for glimpses in [false, true] {
        let mut world = World::of(THREE, 1..=3, Elsewhere::Refuses);
        world.pass(60);
        world.kill(3);
        world.pass(3_000);
        let (leader, erased) = (world.leader(), 3 - world.leader());
        assert!(world.grants(leader, 7, 1));
        link_only(&mut world, &[]);
        world.pass(1_000);
        link_only(
            &mut world,
            if glimpses { &[(1, 3), (2, 3)][usize::from(leader) - 1..][..1] } else { &[] },
        );
        world.start(3);
        world.settle();
        link_only(&mut world, &[(erased, 3)]);
        world.start_on(erased, Computer::new(9));
        world.pass(6_000);
        assert!(!world.grants(3, 7, 2));
        link_only(&mut world, &[(leader, 3)]);
        world.pass(5_000);
        assert!(world.grants(leader, 8, 3) && !world.grants(leader, 7, 4));
    }
}

#[test]
fn a_founder_follows_the_second_disk_of_another_once_that_has_applied_entries() {
    for seed in [10, 20, 30, 40] {
        let mut world = World::of(THREE, 1..=2, Elsewhere::Refuses);
        world.pass(100);
        let computer = world.kill(1);
        (2..=3).for_each(|id| world.start_on(id, Computer::new(seed + id)));
        world.pass(5_000);
        world.kill(3);
        world.start_on(1, computer);
        grant_once(&mut world, &[1, 2]);
    }
}

#[test]
fn founders_that_need_all_others_found_no_second_group_with_empty_folders() {
    let mut world = unfounded(3, true);
    world.start_founders();
    grant_once(&mut world, &[1, 2, 3]);
    world.kill(1);
    (2..=3).for_each(|id| world.start_on(id, Computer::new(10 + id)));
    world.pass(10_000);
    assert!(!world.grants(2, 7, 3) && !world.grants(3, 7, 4));
    assert_eq!(world[2].said("waits for node 1"), 1);
}

/// Lets the founders beside the first leader start again, and separates their own first leader from all others.
fn overtake_in_vain(world: &mut World, rest: &[u8]) -> u8 {
    world.restart_each(rest.iter().copied());
    cut_off_first_leader(world, rest)
}

/// Heals the network. Then these nodes must grant a lease, and only once.
#[track_caller]
fn grant_once(world: &mut World, ids: &[u8]) {
    world.cuts.clear();
    world.pass(8_000);
    let logs = |world: &World| Vec::from_iter(ids.iter().map(|id| world[*id].log.clone()));
    assert!(ids.iter().any(|id| world[*id].server.raft().unwrap().leads()), "{:#?}", logs(world));
    let leader = world.leader();
    assert!(world.grants(leader, 7, 1) && !world.grants(leader, 7, 2));
}

#[test]
fn two_first_leaders_that_have_applied_nothing_form_one_group() {
    let mut world = World::of(THREE, 1..=3, Elsewhere::Refuses);
    let first = cut_off_first_leader(&mut world, &[1, 2, 3]);
    let rest = Vec::from_iter((1..=3).filter(|it| *it != first));
    let second = overtake_in_vain(&mut world, &rest);
    world.kill(6 - first - second);
    grant_once(&mut world, &[first, second]);
}

#[test]
fn a_first_leader_forms_a_group_with_a_founder_whose_own_leader_is_lost_at_any_early_moment() {
    for millis in [0, 1, 2, 5, 20, 60, 120] {
        for seed in [10, 20, 30] {
            let mut world = World::new(THREE);
            (1..=2).for_each(|id| world.start_on(id, Computer::new(seed + id)));
            let first = cut_off_first_leader(&mut world, &[1, 2]);
            world.start_on(3, Computer::new(seed));
            let other = 3 - first;
            let second = overtake_in_vain(&mut world, &[other, 3]);
            world.cuts.clear();
            world.cut(first, 1..=3);
            world.pass(millis);
            world.kill(second);
            grant_once(&mut world, &[first, other + 3 - second]);
        }
    }
}

#[test]
fn a_first_leader_takes_part_although_a_founder_that_it_has_met_stays_away() {
    let mut world = World::of(FIVE, 1..=5, Elsewhere::Refuses);
    let first = cut_off_first_leader(&mut world, &[1, 2, 3, 4, 5]);
    let mut rest = Vec::from_iter((1..=5).filter(|it| *it != first));
    world.kill(rest.pop().unwrap());
    let second = overtake_in_vain(&mut world, &rest);
    world.cuts.clear();
    world.cut(first, 1..=5);
    world.pass(3_000);
    world.kill(second);
    rest.retain(|it| *it != second);
    grant_once(&mut world, &[first, rest[0], rest[1]]);
}

/// Lets only these pairs of nodes reach each other.
fn link_only(world: &mut World, pairs: &[(u8, u8)]) {
    world.cuts.clear();
    for id in 1..=5 {
        let is_cut = |it: &u8| !pairs.contains(&(id, *it)) && !pairs.contains(&(*it, id));
        world.cut(id, (1..=5).filter(is_cut));
    }
}

#[test]
fn a_founder_between_two_first_leaders_that_cannot_reach_each_other_stays_with_one() {
    for pause in [0, 100, 1_000, 5_000] {
        let mut world = World::of(THREE, 1..=3, Elsewhere::Refuses);
        let first = cut_off_first_leader(&mut world, &[1, 2, 3]);
        let rest = Vec::from_iter((1..=3).filter(|it| *it != first));
        let second = overtake_in_vain(&mut world, &rest);
        let between = 6 - first - second;
        world.pass(pause);
        link_only(&mut world, &[(first, between), (second, between)]);
        world.pass(8_000);
        let changes = world[between].said("so it takes their identity");
        assert!(changes <= 5, "{changes} changes after {pause} ms");
        assert!(world[between].server.raft().unwrap().commit().number() > 0);
        grant_once(&mut world, &[1, 2, 3]);
    }
}

/// Lets a founder learn the identity of a first leader that has stepped down, and so sends no entry.
fn accept_without_entries(world: &mut World, leader: u8, founders: &[u8]) {
    link_only(world, &[]);
    world.pass(1_000);
    link_only(world, &Vec::from_iter(founders.iter().map(|it| (leader, *it))));
    world.pass(2_000);
    assert!(
        founders
            .iter()
            .all(|it| world[*it].server.raft().unwrap().log().last().index.number() == 0)
    );
}

#[test]
fn a_founder_that_has_only_the_identity_of_a_lost_first_leader_forms_a_group_with_two_others() {
    for second_commits in [false, true] {
        let mut world = World::of(FIVE, 1..=5, Elsewhere::Refuses);
        let first = cut_off_first_leader(&mut world, &[1, 2, 3, 4, 5]);
        let mut rest = Vec::from_iter((1..=5).filter(|it| *it != first));
        let lone = rest.pop().unwrap();
        accept_without_entries(&mut world, first, &[lone]);
        world.kill(first);
        link_only(&mut world, &[(rest[0], rest[1]), (rest[0], rest[2]), (rest[1], rest[2])]);
        let second = overtake_in_vain(&mut world, &rest);
        rest.retain(|it| *it != second);
        if second_commits {
            link_only(&mut world, &[(second, rest[0]), (second, rest[1])]);
            world.pass(3_000);
        } else {
            accept_without_entries(&mut world, second, &rest[..1]);
        }
        world.kill(second);
        grant_once(&mut world, &[lone, rest[0], rest[1]]);
    }
}

/// Node 2 votes for node 1, loses its disk, and helps to elect another leader of that term. Node 3 has never met it.
#[test]
fn the_follower_of_a_first_leader_stays_out_of_a_group_with_other_entries_of_that_term() {
    // With some of these computers, the founders of both leaders propose the same identity.
    [0, 20, 30, 40].into_iter().for_each(elect_two_leaders_of_one_term);
}

/// Starts a founder whose election timeout has so many milliseconds.
fn start_with_timeout(world: &mut World, id: u8, millis: u64, computer: Computer) {
    let plan =
        world.plan.clone().with(move |it| it.election_timeout(Duration::from_millis(millis)));
    world.start_as(Launch { config: config_of(plan, id), computer, ..world.launch(id) });
}

/// Five founders, of which nodes 2 and 3 have elected node 1. They have not met each other, and no entry has left node 1.
fn elected_over_few_links(seed: u8) -> World {
    let mut world = World::new(FIVE);
    link_only(&mut world, &[(1, 2), (1, 3), (2, 5), (3, 4)]);
    for id in 1..=5 {
        let millis = if id == 1 { 150 } else { 1_000 };
        start_with_timeout(&mut world, id, millis, Computer::new(id + seed));
    }
    assert_eq!(cut_off_first_leader(&mut world, &[1, 2, 3, 4, 5]), 1);
    world
}

/// Restarts one of five founders without its memory of the others' disks, as a released program does.
fn restart_forgetful(world: &mut World, id: u8) {
    let computer = world.kill(id);
    remove_files(&computer, WITH_IDENTITY);
    world.start_on(id, computer);
}

/// The files in which a node has the identity of its group. Versions up to 0.1.2 write only the first one.
const WITH_IDENTITY: &[&str] = &["group", "founded"];

/// Removes those of these files that a node has. The node is down.
fn remove_files(computer: &Computer, names: &[&str]) {
    let folder = computer.open(FOLDER.as_ref()).unwrap();
    for name in names.iter().filter(|it| folder.open(it).is_ok()) {
        folder.remove(name).and_then(|()| folder.sync_folder()).unwrap();
    }
}

fn elect_two_leaders_of_one_term(seed: u8) {
    let mut world = elected_over_few_links(seed);
    link_only(&mut world, &[(1, 3)]);
    assert!(!world.grants(1, 7, 1));
    world.pass(1_000);
    assert!(world[3].server.raft().unwrap().log().last().index.number() > 1);
    restart_forgetful(&mut world, 5);
    world.start_on(2, Computer::new(9));
    link_only(&mut world, &[(1, 3), (2, 4), (2, 5), (4, 5)]);
    world.pass(8_000);
    let leader = world.leader();
    assert_eq!(world[leader].server.raft().unwrap().term().number(), 1);
    world.cuts.clear();
    world.pass(8_000);
    assert!(world[3].said("belongs to another group") > 0);
    assert_eq!(world[3].server.raft().unwrap().commit().number(), 0);
}

/// Node 1 leads first, and its entry reaches only node 2. Node 1 then goes over to the identity of the other three, leads them, and is
/// lost. Node 2 has not met all of these three, and one of them stays away.
#[test]
fn the_follower_of_a_first_leader_takes_part_in_a_group_that_has_the_entries_of_that_leader() {
    let mut world = elected_over_few_links(0);
    link_only(&mut world, &[(1, 2)]);
    assert!(!world.grants(1, 7, 1));
    world.pass(1_000);
    assert!(world[2].server.raft().unwrap().log().last().index.number() > 0);

    link_only(&mut world, &[(3, 4), (3, 5), (4, 5)]);
    let second = overtake_in_vain(&mut world, &[3, 4, 5]);
    world.pass(1_000);
    link_only(&mut world, &[(1, second)]);
    world.pass(2_000);
    assert_eq!(world[1].said("so it takes their identity"), 1);
    world.kill(second);

    let rest = Vec::from_iter((3..=5).filter(|it| *it != second));
    link_only(&mut world, &[(1, rest[0]), (1, rest[1])]);
    world.pass(5_000);
    assert!(world.grants(1, 8, 9));
    world.pass(200);
    world.kill(1);
    world.cuts.clear();
    world.pass(8_000);
    assert_eq!(world[2].said("so it takes their identity"), 1, "{:#?}", world[2].log);
    let leader = world.leader();
    assert!(world.grants(leader, 6, 2) && !world.grants(leader, 8, 3));
}

#[test]
fn a_founder_that_starts_between_two_first_leaders_does_not_end() {
    let mut world = World::of(THREE, 1..=3, Elsewhere::Refuses);
    let first = cut_off_first_leader(&mut world, &[1, 2, 3]);
    let rest = Vec::from_iter((1..=3).filter(|it| *it != first));
    let second = overtake_in_vain(&mut world, &rest);
    let between = 6 - first - second;
    world.kill(between);
    world.pass(1_000);
    link_only(&mut world, &[(first, between), (second, between)]);
    world.start(between);
    world.pass(3_000);
    assert_eq!(world[between].stopped, None);
    grant_once(&mut world, &[1, 2, 3]);
}

/// The first index at which two nodes have committed different entries.
fn first_difference(world: &World, ids: [u8; 2]) -> Option<u64> {
    let [one, other] = ids.map(|id| world[id].server.replica::<Table>().unwrap());
    let last = one.raft().commit().min(other.raft().commit()).number();
    (1..=last).find(|at| {
        let at = Index::new(*at);
        one.entries(at, at).next() != other.entries(at, at).next()
    })
}

/// The voter of the first leader loses its disk. The third founder has only the identity of that leader, and leads the same term.
#[test]
fn a_founder_that_has_only_the_identity_of_a_first_leader_does_not_mix_their_entries() {
    let mut world = World::new(THREE);
    world.start_each(1..=2);
    let first = cut_off_first_leader(&mut world, &[1, 2]);
    let voter = 3 - first;
    assert!(!world.grants(first, 7, 1));
    world.kill(voter);
    world.pass(1_000);
    // The first leader accepts node 3, and is cut off before it connects to that node.
    world.cuts.remove(&(3, first));
    world.start_on(3, Computer::new(3));
    world.settle();
    world.cut(first, 1..=3);
    // The voter campaigns later than node 3.
    start_with_timeout(&mut world, voter, 1_000, Computer::new(9));
    world.pass(3_000);
    assert!(world.grants(3, 7, 2));
    world.cuts.clear();
    world.pass(3_000);
    assert_eq!(first_difference(&world, [first, 3]), None);
}

/// Node 5 elects node 1, loses its disk, and elects node 4 in the same term. The log of node 2 lacks that term, so it fits both.
fn two_leaders_of_one_term_with_the_identity_of_a_third() -> World {
    let mut world = World::new(FIVE);
    for (leader, voter) in [(1, 2), (4, 3)] {
        link_only(&mut world, &[(leader, voter), (leader, 5), (voter, 5)]);
        for id in [leader, voter, 5] {
            world.start_on(id, Computer::new(10 * leader + id));
        }
        world.pass(100);
        world.cut(voter, [5]);
        cut_off_first_leader(&mut world, &[leader, voter, 5]);
        assert!(!world.grants(leader, 7, leader.into()));
    }

    restart_forgetful(&mut world, 3);
    link_only(&mut world, &[(2, 3), (3, 5)]);
    assert_eq!(cut_off_first_leader(&mut world, &[2, 3, 5]), 3);
    link_only(&mut world, &[(2, 3)]);
    world.pass(1_000);
    restart_forgetful(&mut world, 2);
    for id in [3, 1, 4] {
        link_only(&mut world, &[(2, id)]);
        world.pass(1_000);
    }
    world
}

#[test]
fn two_leaders_of_one_term_that_take_the_identity_of_a_third_do_not_mix_their_entries() {
    let mut world = two_leaders_of_one_term_with_the_identity_of_a_third();
    link_only(&mut world, &[(1, 4), (4, 5)]);
    world.pass(3_000);
    assert_eq!(first_difference(&world, [1, 4]), None);
    assert!([1, 4].iter().any(|id| world[*id].said("two leaders have written term 1") > 0));
}

#[test]
fn the_only_follower_of_a_lost_first_leader_takes_part_after_three_others_have_founded_the_group() {
    let mut world = World::of(FIVE, 1..=5, Elsewhere::Refuses);
    let first = cut_off_first_leader(&mut world, &[1, 2, 3, 4, 5]);
    let follower = first % 5 + 1;
    let mut rest = Vec::from_iter((1..=5).filter(|it| ![first, follower].contains(it)));
    world.cuts.clear();
    [first, follower].into_iter().for_each(|id| world.cut(id, rest.clone()));
    world.pass(120);
    assert!(world[follower].server.raft().unwrap().log().last().index.number() > 0);
    world.kill(first);
    world.restart_each(rest.clone());
    world.pass(5_000);
    world.cuts.clear();
    world.pass(3_000);
    world.kill(rest.pop().unwrap());
    grant_once(&mut world, &[follower, rest[0], rest[1]]);
}

#[test]
fn a_first_leader_takes_part_in_a_group_that_has_started_from_a_snapshot() {
    let mut world = World::new(THREE);
    world.start_each(1..=2);
    let first = cut_off_first_leader(&mut world, &[1, 2]);
    let voter = 3 - first;
    world.start_on(3, Computer::new(3));
    world.pass(5_000);
    let client = world.client(world.leader());
    let requests = open_and(GROUP, 5, ())[0].repeat(512);
    for _ in 0..80 {
        client.put(&requests);
        world.pass(10);
        client.arrived();
    }
    world.pass(1_000);
    assert!(world[3].server.raft().unwrap().log().start().index > Index::ZERO);
    world.kill(voter);
    world.restart(3);
    grant_once(&mut world, &[first, 3]);
}

/// Runs for at most this time, and stops right after the step that makes this true of a node. Returns that node.
fn run_until(world: &mut World, ids: &[u8], millis: u64, is: impl Fn(&Raft) -> bool) -> Option<u8> {
    for _ in 0..millis / 4 {
        world.jump(4);
        let mut has_moved = true;
        while std::mem::take(&mut has_moved) {
            for id in ids {
                has_moved |= world.turn(*id);
                if world[*id].server.raft().is_some_and(&is) {
                    return Some(*id);
                }
            }
        }
    }
    None
}

#[test]
fn a_founder_whose_questions_do_not_reach_the_leader_commits_no_other_entries() {
    let mut world = two_leaders_of_one_term_with_the_identity_of_a_third();
    link_only(&mut world, &[(1, 4), (2, 4)]);
    world.pass(2_000);
    link_only(&mut world, &[(1, 4), (2, 4), (4, 5)]);
    assert_eq!(run_until(&mut world, &[1, 2, 3, 4, 5], 8_000, Raft::leads), Some(4));
    world.cut_one_way(1, 4);
    world.pass(3_000);
    assert!(world.grants(4, 8, 9));
    assert_eq!(first_difference(&world, [1, 4]), None);
}

/// One founder has the identity of a lost first leader, and one that of the second. Both have no entry.
#[test]
fn two_founders_without_entries_do_not_pass_the_identity_of_a_lost_leader_back_and_forth() {
    // With some of these computers, the lost leader has the smaller identity.
    for seed in [10, 20, 50] {
        let mut world = World::new(FIVE);
        (1..=5).for_each(|id| world.start_on(id, Computer::new(seed + id)));
        let first = cut_off_first_leader(&mut world, &[1, 2, 3, 4, 5]);
        let mut rest = Vec::from_iter((1..=5).filter(|it| *it != first));
        world.kill(rest.pop().unwrap());
        let second = overtake_in_vain(&mut world, &rest);
        rest.retain(|it| *it != second);
        accept_without_entries(&mut world, first, &[rest[0]]);
        accept_without_entries(&mut world, second, &[rest[1]]);
        world.kill(first);
        grant_once(&mut world, &[second, rest[0], rest[1]]);
    }
}

/// Lets a node campaign in vain, and win the next term with these voters. Its entry of that term does not leave it.
fn elect_at_second_attempt(world: &mut World, id: u8, voters: [u8; 2]) {
    let (ids, links) = ([id, voters[0], voters[1]], voters.map(|it| (id, it)));
    let term = world[id].server.raft().unwrap().term();
    link_only(world, &links);
    assert_eq!(run_until(world, &ids, 8_000, |it| it.term() > term), Some(id));
    link_only(world, &[]);
    world.pass(500);
    link_only(world, &links);
    assert_eq!(cut_off_first_leader(world, &ids), id);
}

/// The foreign node has an entry of term 2. The group has committed term 1, and only node 1 has an entry of term 3.
#[test]
fn a_foreign_founder_that_is_behind_only_an_uncommitted_entry_does_not_stop_the_group() {
    let mut world = World::new(FIVE);
    link_only(&mut world, &[(1, 3), (1, 5), (3, 5)]);
    [1, 3, 4, 5].into_iter().for_each(|id| world.start_on(id, Computer::new(10 + id)));
    world.pass(100);
    elect_at_second_attempt(&mut world, 5, [1, 3]);
    link_only(&mut world, &[(4, 5)]);
    world.pass(1_000);
    assert_eq!(world[4].server.raft().unwrap().log().last().term.number(), 2);
    world.kill(5);

    link_only(&mut world, &[(1, 2), (1, 3), (2, 3)]);
    (1..=3).for_each(|id| world.start_on(id, Computer::new(id)));
    world.pass(100);
    world.cut(2, [3]);
    world.pass(5_000);
    assert!(world.grants(1, 7, 1));
    world.pass(200);
    link_only(&mut world, &[]);
    world.pass(1_000);
    elect_at_second_attempt(&mut world, 1, [2, 3]);
    world.pass(1_000);

    link_only(&mut world, &[(1, 4)]);
    world.pass(3_000);
    link_only(&mut world, &[(2, 4), (3, 4)]);
    world.pass(3_000);
    assert_eq!([2, 3].map(|id| world[id].stopped.clone()), [None, None], "{:#?}", world[4].log);
}

/// So many founders, none of which runs yet.
fn unfounded(count: u8, needs_all: bool) -> World {
    let mut world = World::new(Kind::Raft.founders(count));
    world.adjust(move |_, config| config.settings().needs_all_founders = needs_all);
    world
}

/// Founders that crash, start late and lose connections at random.
struct Trouble {
    world: World,
    rng: Rng,
    count: u8,

    grants: usize,
    /// The founders that have lost a disk. Only these may end.
    erased: Vec<u8>,
}

impl Trouble {
    fn new(seed: u64, count: u8, needs_all: bool) -> Self {
        let mut world = unfounded(count, needs_all);
        let mut rng = Rng::new(seed);
        let base = rng.below(250) as u8;
        (1..=count).for_each(|id| world.provide(id, Computer::new(base + id)));
        let mut it = Self { world, rng, count, grants: 0, erased: Vec::new() };
        (0..2 * count).for_each(|_| it.start_any());
        it
    }

    fn serves(&self, id: u8) -> bool {
        !self.world.is_down(id) && self.world[id].stopped.is_none()
    }

    fn any(&mut self) -> u8 {
        1 + self.rng.below(self.count.into()) as u8
    }

    fn start(&mut self, id: u8) {
        if self.world.is_down(id) {
            self.world.start(id);
        }
    }

    fn start_any(&mut self) {
        let id = self.any();
        self.start(id);
    }

    fn kill(&mut self, id: u8) {
        if !self.world.is_down(id) {
            let end = &self.world[id].stopped;
            assert!(end.is_none() || self.erased.contains(&id), "node {id}: {end:?}");
            self.world.kill(id);
        }
    }

    /// Runs for a while. A new leader is cut off at once, or a few steps later.
    fn run(&mut self, millis: u64) {
        let ids = self.world.started();
        let terms = ids.iter().filter_map(|id| self.world[*id].server.raft());
        let led = terms.filter(|it| it.leads()).map(Raft::term).max();
        let is_new = |it: &Raft| it.leads() && Some(it.term()) > led;
        let Some(leader) = run_until(&mut self.world, &ids, millis, is_new) else { return };
        let turns = self.rng.below(16).saturating_sub(8) as usize;
        ids.repeat(turns).into_iter().for_each(|id| _ = self.world.turn(id));
        let spared = self.rng.below(2 * u64::from(self.count)) as u8;
        self.world.cut(leader, (1..=self.count).filter(|it| *it != spared));
        self.world.settle();
        for id in ids {
            if self.rng.below(3) > 0 && id != leader {
                self.kill(id);
                self.start(id);
            }
        }
    }

    fn step(&mut self, client: u64) {
        let (one, other) = (self.any(), self.any());
        match self.rng.below(10) {
            0 => self.kill(one),
            1 | 2 => (0..3).for_each(|_| self.start_any()),
            3 => self.world.cuts.retain(|it| ![(one, other), (other, one)].contains(it)),
            4 => self.world.cuts.retain(|it| it.0 != one),
            5 => self.world.cut_one_way(one, other),
            6 | 7 => {
                self.world.cuts.clear();
                for _ in 0..self.count {
                    let (one, other) = (self.any(), self.any());
                    self.world.cut(one, [other]);
                    let third = self.any();
                    self.world.cut_one_way(other, third);
                }
            }
            8 if self.serves(one) && !self.erased.contains(&one) => {
                self.grants += usize::from(self.world.grants(one, 7, client));
            }
            _ => {}
        }
        let millis = [20, 400, 1_200, 3_600][self.rng.below(4) as usize];
        self.run(millis);
    }

    /// The leader, if all running nodes have acknowledged and committed all its entries.
    fn followed_leader(&self) -> Option<u8> {
        let (ids, raft) = (self.world.started(), |id| self.world[id].server.raft().unwrap());
        let leader = ids.iter().copied().find(|id| raft(*id).leads())?;
        let last = raft(leader).log().last().index;
        let has_acknowledged = |id: u8| {
            raft(leader).peers().any(|(slot, it)| slot == Slot::new(id - 1) && it.matched == last)
        };
        let follows =
            |id: &u8| raft(*id).commit() == last && (*id == leader || has_acknowledged(*id));
        ids.iter().all(follows).then_some(leader)
    }

    /// Heals the network, and keeps any majority running. All of it must take part.
    fn recover(&mut self) -> Result<(), String> {
        (1..=self.count).for_each(|id| self.start(id));
        for _ in 0..self.count / 2 {
            let id = self.any();
            self.kill(id);
        }
        self.world.cuts.clear();
        let leader = (0..60).find_map(|_| {
            self.world.pass(500);
            self.followed_leader()
        });
        let ids = self.world.started();
        let Some(leader) = leader else {
            let told = |id: &u8| {
                let (node, raft) = (&self.world[*id], self.world[*id].server.raft().unwrap());
                let lines = node.log.iter().filter(|it| it.contains("identity")).rev().take(3);
                let lines = Vec::from_iter(lines.map(|it| &it[..it.len().min(140)]));
                let state = (raft.role(), raft.log().last(), raft.commit(), &node.stopped);
                format!("node {id}: {state:?} {lines:?}\n")
            };
            return Err(ids.iter().map(told).collect());
        };
        assert!(self.world.grants(leader, 8, 100));
        assert!(self.grants + usize::from(self.world.grants(leader, 7, 101)) <= 1);
        assert!(ids.iter().all(|id| first_difference(&self.world, [leader, *id]).is_none()));
        Ok(())
    }
}

#[test]
fn any_majority_of_founders_forms_one_group_after_random_crashes_and_partitions() {
    for seed in 0..12 {
        let mut it = Trouble::new(seed, if seed % 3 == 0 { 3 } else { 5 }, false);
        (1..=6 + seed % 12).for_each(|client| it.step(client));
        it.recover().unwrap_or_else(|why| panic!("seed {seed}:\n{why}"));
    }
}
