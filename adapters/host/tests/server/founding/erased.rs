//! Founders that lose their disks around the founding.

use super::{Trouble, first_difference, grant_once, link_only, unfounded};
use quorate::id::NodeId;
use quorate::lease::Table;
use quorate::rng::Rng;
use quorate_host::service::lease::table;
use quorate_host::storage::backup::{Backup, restore_on};
use quorate_host::storage::platform::Platform as _;
use quorate_host::wire::frame::{self, Kind};
use quorate_host::wire::protocol::{Ask, Reply, ReplyBody, Request};
use quorate_kit::Kind::Raft;
use quorate_kit::simulated::{Computer, Elsewhere, GROUP, Launch, Parts as _, World, config_of};
use std::collections::BTreeSet;

impl Trouble {
    /// Erases the disk of a founder, unless more than a minority would have lost one.
    fn erase_any(&mut self) {
        let mut id = self.any();
        if self.erased.len() == usize::from(self.count - 1) / 2 {
            id = self.erased[usize::from(id) % self.erased.len()];
        }
        self.kill(id);
        if !self.erased.contains(&id) {
            self.erased.push(id);
        }
        // A copy draws other random numbers than all first computers.
        let empty = Computer::new(self.rng.below(256) as u8);
        (0..self.rng.below(1_000)).for_each(|_| _ = empty.random());
        let computer = empty.copy();
        computer.accept_copy("".as_ref());
        self.world.start_on(id, computer);
    }

    /// Asks each leader for a new lease, and for all that were granted.
    fn acquire(&mut self, granted: &mut BTreeSet<u64>, step: u64) {
        for id in self.world.started() {
            for lease in granted.clone().into_iter().chain([10 + step]) {
                let client = 10_000 * step + 100 * u64::from(id) + lease;
                let leads = self.serves(id) && self.world[id].server.raft().unwrap().leads();
                if leads && self.world.grants(id, lease, client) {
                    assert!(granted.insert(lease), "lease {lease} is granted twice");
                }
            }
        }
    }
}

/// Returns whether the group has served during the trouble. Then the intact founders must go on.
fn search(seed: u64, needs_all: bool, all_meet: bool) -> bool {
    let count = [3, 5, 3, 5, 4][(seed % 5) as usize];
    let (mut it, mut granted) = (Trouble::new(seed, count, needs_all), BTreeSet::new());
    if all_meet {
        (1..=count).for_each(|id| it.start(id));
        it.world.pass(Rng::new(seed).below(60));
    }
    for step in 1..=6 + seed % 12 {
        it.step(step);
        if it.rng.below(3) == 0 {
            it.world.pass(800);
        }
        it.acquire(&mut granted, step);
        if it.rng.below(4) == 0 {
            it.erase_any();
        }
    }
    let has_served = !granted.is_empty() || it.grants > 0;
    (1..=count).for_each(|id| it.start(id));
    it.erased.clone().into_iter().for_each(|id| it.kill(id));
    it.world.cuts.clear();
    let ids = it.world.started();
    let leader = (0..60).find_map(|_| {
        it.world.pass(500);
        ids.iter().for_each(|id| assert_eq!(it.world[*id].stopped, None));
        it.followed_leader()
    });
    assert!(leader.is_some() || !has_served, "erased {:?}\n{}", it.erased, told(&it.world, &ids));
    if let Some(leader) = leader {
        it.acquire(&mut granted, 50);
        assert!(granted.contains(&60));
        assert!(it.grants + usize::from(it.world.grants(leader, 7, 101)) <= 1, "twice");
        assert!(ids.iter().all(|id| first_difference(&it.world, [leader, *id]).is_none()));
    }
    has_served
}

/// How these nodes stand, and their last lines.
fn told(world: &World, ids: &[u8]) -> String {
    let told = |id: &u8| {
        let node = &world[*id];
        let state = node.server.raft().map(|it| (it.role(), it.log().last(), it.commit()));
        let lines = Vec::from_iter(node.log.iter().rev().take(5));
        format!("node {id}: {state:?} {:?} {lines:#?}\n", node.stopped)
    };
    ids.iter().map(told).collect()
}

#[test]
fn founders_keep_their_leases_through_random_trouble_with_a_minority_of_erased_disks() {
    for (needs_all, all_meet) in [(false, true), (true, true), (true, false)] {
        assert!((0..8).filter(|seed| search(*seed, needs_all, all_meet)).count() > 0);
    }
}

/// Founders that have not taken a step yet.
fn founders(count: u8, needs_all: bool) -> World {
    let mut world = unfounded(count, needs_all);
    world.start_founders();
    world
}

fn ask_leader(world: &mut World, ask: Ask<(), ()>) -> ReplyBody<(), ()> {
    let end = world.client(world.leader());
    end.send(Kind::Request, GROUP, &Request { number: 9, ask });
    world.pass(1_000);
    frame::value_of::<Reply<(), ()>>(&end.frame().unwrap(), Kind::Reply, GROUP).unwrap().body
}

/// Lets a node join with an empty disk, in place of its incarnation in the roster if there is one.
fn join(world: &mut World, id: u8, needs_all: bool) {
    let mut config = config_of(Raft.founders(0), id);
    config.settings().needs_all_founders = needs_all;
    let computer = Computer::new(100 + id);
    let mut joining = computer.joining(&config.clone().into_raft());
    let roster = world[world.leader()].server.replica::<Table>().unwrap().roster();
    if let Some((_, lost)) = roster.members().find(|it| it.1.life.node == NodeId::new(id.into())) {
        joining.replace(lost.life.incarnation).unwrap();
    }
    world.complete_join(joining, ask_leader);
    world.start_as(Launch { config, computer, ..world.launch(id) });
    world.pass(3_000);
}

#[test]
fn one_or_two_founders_restart_at_any_early_moment_and_admit_a_node() {
    for (count, needs_all) in [(1, false), (1, true), (2, false), (2, true)] {
        for millis in [0, 30, 200, 410] {
            let mut world = founders(count, needs_all);
            world.pass(millis);
            world.restart(1);
            world.pass(2_000);
            join(&mut world, 3, needs_all);
            assert!(world.grants(world.leader(), 7, 1));
            assert!(world[3].server.raft().unwrap().commit().number() > 0);
        }
    }
}

#[test]
fn a_restored_founder_does_not_wait_for_the_other_founders() {
    let mut world = founders(3, true);
    grant_once(&mut world, &[1, 2, 3]);
    let replica = world[world.leader()].server.replica::<Table>().unwrap();
    let (backup, computer) = (Backup::of(replica, (1, 1)).unwrap(), Computer::new(11));
    world.kill_each(1..=3);
    restore_on(&computer, &world.config(1).into_raft(), &backup, table(), world.now()).unwrap();
    world.start_on(1, computer);
    world.pass(3_000);
    join(&mut world, 2, true);
    assert!(world.grants(1, 8, 3) && !world.grants(1, 7, 4));
}

#[test]
fn a_founder_that_has_missed_all_entries_goes_on_with_the_replacement_of_another() {
    for needs_all in [false, true] {
        let mut world = founders(5, needs_all);
        world.pass(60);
        let computer = world.kill(5);
        world.pass(2_000);
        world.kill(4);
        world.pass(2_000);
        join(&mut world, 4, needs_all);
        link_only(&mut world, &[]);
        world.kill_each(1..=2);
        world.pass(1_000);
        world.start_on(5, computer);
        grant_once(&mut world, &[3, 4, 5]);
    }
}

#[test]
fn a_founder_that_cannot_record_a_disk_accepts_none() {
    let mut world = founders(3, true);
    world[3].computer.state().fails = Some("group");
    world.pass(5_000);
    assert!(world[3].failure().contains("the record of the group"));
    assert_eq!([1, 2].map(|id| world[id].said("waits for node 3")), [1, 1]);
}

#[track_caller]
fn goes_on(world: &mut World, ids: &[u8]) {
    world.cuts.clear();
    world.pass(10_000);
    let mut grants =
        |id: &u8| world[*id].stopped.is_none() && world.grants(*id, 8, 50 + u64::from(*id));
    assert!(ids.iter().any(&mut grants), "{}", told(world, ids));
}

/// Node 5 accepts all others, but its own connections fail.
fn served_without_hearing_the_fifth(needs_all: bool) -> World {
    let mut world = founders(5, needs_all);
    (1..=4).for_each(|id| world.cut_one_way(5, id));
    world.pass(3_000);
    assert!(world.grants(world.leader(), 7, 1));
    world
}

#[test]
fn a_late_founder_takes_part_after_two_others_have_left() {
    let mut world = served_without_hearing_the_fifth(true);
    for id in [3, 4] {
        ask_leader(&mut world, Ask::Leave { node: NodeId::new(id) });
        world.pass(3_000);
    }
    goes_on(&mut world, &[1, 2, 5]);
    assert!(world[5].server.raft().unwrap().commit().number() > 0, "{}", told(&world, &[1, 2, 5]));
}

/// Only node 1 has met the first disks of these founders, before the group began.
fn erased_before_the_beginning(count: u8, needs_all: bool, erased: &[u8], seed: u8) -> World {
    let mut world = unfounded(count, needs_all);
    erased.iter().chain(&[1]).for_each(|id| world.start_on(*id, Computer::new(seed + id)));
    world.pass(100);
    let computer = world.kill(1);
    (2..=count).for_each(|id| world.start_on(id, Computer::new(seed + 10 + id)));
    world.start_on(1, computer);
    world
}

#[test]
fn founders_that_were_erased_before_the_beginning_take_part_or_can_leave_and_join() {
    for needs_all in [false, true] {
        for (count, erased) in [(3, &[2][..]), (4, &[2]), (5, &[2]), (5, &[2, 3])] {
            for seed in [0, 40] {
                let mut world = erased_before_the_beginning(count, needs_all, erased, seed);
                goes_on(&mut world, &Vec::from_iter(1..=count));
                for id in erased {
                    if world[*id].stopped.is_some()
                        || world[*id].server.raft().unwrap().commit().number() == 0
                    {
                        world.kill(*id);
                        world.pass(1_000);
                        for _ in 0..2 {
                            ask_leader(&mut world, Ask::Leave { node: NodeId::new((*id).into()) });
                        }
                        join(&mut world, *id, needs_all);
                    }
                    assert!(
                        world[*id].server.raft().unwrap().commit().number() > 0,
                        "{needs_all} {count} {seed} {}",
                        told(&world, &[1, *id])
                    );
                }
            }
        }
    }
}

/// Node 1 has met only a first disk of node 2 that never took part. The second one is a member, and needs node 1.
#[test]
fn a_founder_goes_on_with_the_second_disk_of_another_after_all_have_restarted() {
    let mut world = World::of(Raft, 1..=2, Elsewhere::Refuses);
    world.pass(100);
    let first = world.kill(1);
    (2..=3).for_each(|id| world.start_on(id, Computer::new(10 + id)));
    world.pass(5_000);
    assert!(world.grants(world.leader(), 7, 1));
    world.pass(2_000);
    world.kill(3);
    let second = world.kill(2);
    world.start_on(1, first);
    world.start_on(2, second);
    goes_on(&mut world, &[1, 2]);
}

/// A first leader misses the beginning of the group, and the replacement of another founder.
#[test]
fn a_first_leader_takes_part_after_another_founder_was_replaced() {
    for needs_all in [true, false] {
        let mut world = founders(5, needs_all);
        let first = super::cut_off_first_leader(&mut world, &[1, 2, 3, 4, 5]);
        world.pass(5_000);
        let lost = first % 5 + 1;
        world.kill(lost);
        world.pass(2_000);
        join(&mut world, lost, needs_all);
        goes_on(&mut world, &[1, 2, 3, 4, 5]);
        assert!(
            world[first].server.raft().unwrap().commit().number() > 0,
            "{needs_all} {}",
            told(&world, &[first])
        );
    }
}

#[test]
fn three_of_five_go_on_although_one_is_not_in_the_roster() {
    for needs_all in [false, true] {
        let mut world = served_without_hearing_the_fifth(needs_all);
        world.kill_each(3..=4);
        world.pass(2_000);
        goes_on(&mut world, &[1, 2, 5]);
    }
}

/// The first disk of node 2 has never voted. Its log advises `quorate replace`, which needs an incarnation in the roster.
#[test]
fn a_second_disk_that_the_leader_refuses_takes_part_or_can_be_replaced() {
    let mut world = erased_before_the_beginning(3, false, &[2], 40);
    goes_on(&mut world, &[1, 2, 3]);
    let ReplyBody::Members(all) = ask_leader(&mut world, Ask::Members) else { panic!() };
    assert!(all.iter().any(|it| it.node == 2 && it.life.is_some()), "{}", told(&world, &[2]));
}

/// Node 5 meets two founders in one run, and the other two in the next.
#[test]
fn three_of_five_go_on_after_crashes_alone() {
    let mut it = Trouble::new(0, 5, true);
    let run = |it: &mut Trouble, ids: &[u8], millis| {
        (1..=5).for_each(|id| if ids.contains(&id) { it.start(id) } else { it.kill(id) });
        it.world.pass(millis);
    };
    for ids in [&[1, 2, 5][..], &[1, 2, 3, 4], &[3, 4, 5], &[], &[1, 2, 3, 4]] {
        run(&mut it, ids, 2_000);
    }
    assert!(it.world.grants(it.world.leader(), 7, 1));
    run(&mut it, &[1, 2], 2_000);
    run(&mut it, &[1, 2, 5], 30_000);
    goes_on(&mut it.world, &[1, 2, 5]);
}

/// All have met, and the group has served. Node 3 still asks, because its own connections have failed.
#[test]
fn an_intact_founder_does_not_end_because_another_is_erased() {
    let mut world = founders(3, false);
    (1..=2).for_each(|id| world.cut_one_way(3, id));
    world.pass(60);
    world.cut(3, 1..=2);
    world.pass(3_000);
    assert!(world.grants(world.leader(), 7, 1));
    world.start_on(2, Computer::new(9));
    link_only(&mut world, &[(2, 3)]);
    world.pass(1_000);
    let (end, computer) = (world[3].stopped.clone(), world.kill(3));
    world.start_on(3, computer);
    goes_on(&mut world, &[1, 3]);
    assert_eq!(end, None, "and a restart has helped");
}

#[test]
fn the_only_founder_of_a_cluster_that_has_grown_founds_no_second_one() {
    let mut world = World::running(quorate_kit::Kind::Cluster.founders(1));
    world.pass(5_000);
    (2..=3).for_each(|id| world.join(id));
    world.serve(10_000);
    world.kill(1);
    world.pass(60_000);
    world.start_on(1, Computer::new(9));
    world.pass(5_000);
    world.kill_each([2, 3]);
    world.pass(60_000);
    assert!(world.logs().contains("this node founds no cluster"), "{}", world.logs());
    assert!(world.leader_in(quorate::id::GroupId::ZERO).is_none());
}
