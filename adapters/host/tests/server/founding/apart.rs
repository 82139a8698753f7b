//! Different groups with the same founders and addresses keep their own identities and logs.

use super::{
    FIVE, THREE, Trouble, cut_off_first_leader, link_only, overtake_in_vain, start_with_timeout,
};
use quorate::id::{Index, NodeId};
use quorate::lease::Table;
use quorate_host::service::lease::table;
use quorate_host::storage::backup::{Backup, restore_on};
use quorate_host::wire::protocol::Ask;
use quorate_kit::simulated::{Computer, GROUP, Parts as _, World, short_log};

/// An empty computer whose node soon compacts its log.
fn computer(seed: u8) -> Computer {
    let computer = Computer::new(seed);
    computer.state().limits = short_log;
    computer
}

/// Lets a leader grant sixty leases, from this number on. That compacts the logs.
fn fill(world: &mut World, leader: u8, first: u64) {
    (first..first + 60).for_each(|lease| assert!(world.grants(leader, lease, lease)));
    world.pass(500);
    assert!(world[leader].server.raft().unwrap().log().start().index > Index::ZERO);
}

/// Three founders on the computers with these seeds, which have granted the leases from this number on.
fn served(seeds: [u8; 3], first: u64) -> World {
    let mut world = World::new(THREE);
    (1..=3).zip(seeds).for_each(|(id, seed)| world.start_on(id, computer(seed)));
    world.pass(3_000);
    let leader = world.leader();
    fill(&mut world, leader, first);
    world
}

/// Heals the network. Then no node may take another identity.
#[track_caller]
fn stay_apart(world: &mut World) {
    world.cuts.clear();
    world.pass(5_000);
    for id in world.started() {
        assert_eq!(world[id].said("so it takes their identity"), 0, "{}", world.logs());
    }
}

#[test]
fn a_node_of_a_foreign_group_stays_apart() {
    // With the seed 3, the third nodes of both groups have the same incarnation.
    for seeds in [[11, 12, 13], [21, 22, 23], [31, 32, 3], [41, 42, 3]] {
        for restarts in [false, true] {
            let mut world = served([1, 2, 3], 100);
            world.start_on(3, served(seeds, 200).kill(3));
            if restarts {
                world.restart_each(1..=2);
            }
            stay_apart(&mut world);
            assert!(!world.has_lease(GROUP, 200) && world.has_lease(GROUP, 100));
        }
    }
}

#[test]
fn a_survivor_stays_apart_from_the_group_of_two_erased_founders() {
    for seed in [10, 20, 30] {
        for restarted in [&[][..], &[1], &[2, 3], &[1, 2, 3]] {
            let mut world = served([1, 2, 3], 100);
            link_only(&mut world, &[(2, 3)]);
            (2..=3).for_each(|id| world.start_on(id, computer(seed + id)));
            world.pass(5_000);
            let leader = world.leader();
            fill(&mut world, leader, 200);
            world.restart_each(restarted.iter().copied());
            stay_apart(&mut world);
        }
    }
}

#[test]
fn survivors_stay_apart_from_a_restored_group() {
    for seed in [10, 20, 30] {
        for survivors in [&[2][..], &[2, 3]] {
            let mut world = served([1, 2, 3], 100);
            let replica = world[world.leader()].server.replica::<Table>().unwrap();
            let (backup, restored) = (Backup::of(replica, (1, 1)).unwrap(), computer(seed));
            world.kill_each(1..=3);
            let config = world.config(1).into_raft();
            restore_on(&restored, &config, &backup, table(), world.now()).unwrap();
            world.start_on(1, restored);
            world.pass(3_000);
            fill(&mut world, 1, 200);
            world.start_each(survivors.iter().copied());
            stay_apart(&mut world);
        }
    }
}

/// Nodes 1 and 3 meet, and node 3 goes down. Nodes 1 and 2 found a group, in which node 4 takes the place of node 2. Node 2 is erased,
/// starts with its former file, and founds a second group with node 3. Both groups compact their logs.
fn two_groups_whose_founders_have_met(seed: u8, second_leader: u8) -> World {
    let mut world = World::new(THREE);
    [1, 3].into_iter().for_each(|id| world.start_on(id, computer(seed + id)));
    world.pass(100);
    let third = world.kill(3);
    world.start_on(2, computer(seed + 2));
    world.pass(5_000);
    let fourth = computer(seed + 4);
    world.admit(4, &fourth);
    world.start_on(4, fourth);
    world.pass(3_000);
    world.ask_leader(Ask::Leave { node: NodeId::new(2) });
    world.pass(3_000);
    world.kill(2);
    world.pass(2_000);
    let leader = world.leader();
    fill(&mut world, leader, 100);

    link_only(&mut world, &[(1, 4), (2, 3)]);
    for (id, computer) in [(2, computer(seed + 5)), (3, third)] {
        let millis = if id == second_leader { 150 } else { 1_000 };
        start_with_timeout(&mut world, id, millis, computer);
    }
    world.pass(6_000);
    fill(&mut world, second_leader, 200);
    world
}

#[test]
fn two_groups_whose_founders_have_met_stay_apart() {
    for seed in [0, 10] {
        let mut world = two_groups_whose_founders_have_met(seed, 2);
        world.restart(1);
        stay_apart(&mut world);
    }
}

/// Each leader enters the disk of the other one into its roster, although they have never shared an entry.
#[test]
fn two_groups_whose_leaders_have_met_before_the_founding_stay_apart() {
    for seed in [0, 20] {
        let mut world = two_groups_whose_founders_have_met(seed, 3);
        stay_apart(&mut world);
        assert_eq!(world.live(), [1, 2, 3, 4], "seed {seed}:\n{}", world.logs());
        assert_eq!(world.leaders(GROUP).len(), 2, "seed {seed}:\n{}", world.logs());
    }
}

/// Nodes 1 and 3 meet, and node 3 goes down. Nodes 1, 2 and 4 found a group. Nodes 2 and 4 are erased, and found a second group with
/// node 5. Node 3 becomes a member of that one, but reaches only its leader. Then it reaches node 1 too, and at last all meet.
fn meet_a_survivor_again(seed: u8, survivor_restarts: bool) {
    let mut world = World::new(FIVE);
    start_with_timeout(&mut world, 1, 150, computer(seed + 1));
    start_with_timeout(&mut world, 3, 1_000, computer(seed + 3));
    world.pass(100);
    let third = world.kill(3);
    for id in [2, 4] {
        start_with_timeout(&mut world, id, 1_000, computer(seed + id));
    }
    world.pass(5_000);
    let leader = world.leader();
    fill(&mut world, leader, 100);

    let mut links = vec![(2, 4), (2, 5), (4, 5), (3, 5)];
    link_only(&mut world, &links);
    for (id, millis) in [(2, 1_000), (4, 1_000), (5, 150)] {
        start_with_timeout(&mut world, id, millis, computer(seed + 5 + id));
    }
    world.pass(5_000);
    start_with_timeout(&mut world, 3, 1_000, third);
    world.pass(2_000);
    let leader = world.leader();
    fill(&mut world, leader, 200);

    if survivor_restarts {
        let computer = world.kill(1);
        start_with_timeout(&mut world, 1, 150, computer);
    }
    links.push((1, 3));
    link_only(&mut world, &links);
    world.pass(2_000);
    world.cuts.clear();
    world.pass(3_000);
    let changes = world[3].said("so it takes their identity");
    let leader = world.leader();
    (300..305).for_each(|lease| assert!(world.grants(leader, lease, lease)));
    // Node 1 has the shortest election timeout of the rest.
    world.kill_each([2, 4]);
    for id in [3, 5] {
        let computer = world.kill(id);
        start_with_timeout(&mut world, id, 1_000, computer);
    }
    world.pass(5_000);
    let is_twice = world.live().into_iter().any(|id| world.grants(id, 200, 900 + u64::from(id)));
    assert!(!is_twice, "seed {seed}: the second group grants its lease twice:\n{}", world.logs());
    assert_eq!(changes, 0, "seed {seed}:\n{}", world.logs());
}

#[test]
fn a_second_group_stays_apart_from_a_survivor_that_one_of_its_founders_has_met() {
    // With some of these computers, the first group has the smaller identity.
    for seed in [0, 20, 40] {
        meet_a_survivor_again(seed, false);
    }
}

#[test]
fn a_second_group_stays_apart_from_such_a_survivor_that_has_started_from_a_snapshot() {
    for seed in [0, 20, 40] {
        meet_a_survivor_again(seed, true);
    }
}

/// Two first leaders each pass their entries to at most one founder. Then the links change at random, and any majority must go on.
fn two_pairs(seed: u64) -> Result<(), String> {
    let mut it = Trouble::new(seed, 5, false);
    let all = [1, 2, 3, 4, 5];
    all.into_iter().for_each(|id| it.start(id));
    let first = cut_off_first_leader(&mut it.world, &all);
    let follower = first % 5 + 1;
    let rest = Vec::from_iter(all.into_iter().filter(|id| ![first, follower].contains(id)));
    link_only(&mut it.world, &[(first, follower)]);
    it.world.pass(150);
    let among_rest = [(rest[0], rest[1]), (rest[0], rest[2]), (rest[1], rest[2])];
    link_only(&mut it.world, &among_rest);
    let second = overtake_in_vain(&mut it.world, &rest);
    let other = rest[it.rng.below(3) as usize];
    link_only(&mut it.world, &[(first, follower), (second, other)]);
    it.world.pass(150);
    for _ in 0..it.rng.below(5) {
        let pairs = [(first, follower), (it.any(), it.any()), (it.any(), it.any())];
        link_only(&mut it.world, &pairs);
        it.world.pass(it.rng.below(1_500));
    }
    it.recover()
}

#[test]
fn any_majority_goes_on_after_two_first_leaders_have_each_reached_one_founder() {
    for seed in 0..12 {
        two_pairs(seed).unwrap_or_else(|why| panic!("seed {seed}:\n{why}"));
    }
}
