//! What the nodes of both kinds of cluster allocate and hold, in simulated time. This is a program of its own, because it counts each allocation.

mod load;

use allocation_counter::measure;
use load::Load;
use quorate::id::GroupId;
use quorate::limits::Limits;
use quorate::raft::Raft;
use quorate_kit::Kind::{self, Cluster, HybridCluster};
use quorate_kit::simulated::{Computer, World, programs};

const MB: u64 = 1_000_000;
/// What an entry takes in memory.
const ENTRY: u64 = 176;

/// Each node has every group.
fn world(kind: Kind, nodes: u8) -> World {
    let plan = kind.founders(nodes).with(move |it| it.replication_factor(nodes.into()));
    World::new(plan).with_program(programs::data)
}

/// No log is shortened because of its entries. Hybrid groups have this limit anyway.
fn long_logs(usual: Limits) -> Limits {
    Limits { entries: 32_768, ..usual }
}

/// Four nodes, of which these have a budget for their logs.
fn with_budget(kind: Kind, nodes: &[u8], bytes: u64) -> World {
    let mut world = world(kind, 4);
    world.limits = long_logs;
    for &id in nodes {
        let computer = Computer::new(id);
        computer.state().log_budget = Some(bytes);
        computer.state().limits = long_logs;
        world.provide(id, computer);
    }
    world
}

/// The bytes that a node holds beside its disk. It ends.
fn held_by(world: &mut World, id: u8) -> u64 {
    let computer = world[id].computer.clone();
    computer.lose_power();
    measure(|| drop(world.kill(id))).bytes_current.unsigned_abs()
}

fn rafts(world: &World, id: u8, groups: u64) -> impl Iterator<Item = &Raft> {
    (1..=groups).map(move |it| world.raft(id, GroupId::new(it)).unwrap())
}

/// The entries in all logs of a node.
fn entries(world: &World, id: u8, groups: u64) -> u64 {
    rafts(world, id, groups).map(|it| it.log().last().index.above(it.log().start().index)).sum()
}

/// Checks that all groups are quiesced, and that for two minutes they stay so and write nothing.
fn assert_rests(world: &mut World, groups: u64) {
    let written = |world: &World| {
        Vec::from_iter(world.live().into_iter().map(|id| world[id].computer.state().written))
    };
    let before = written(world);
    for _ in 0..120 {
        world.pass(1_000);
        assert!(world.live().iter().all(|id| rafts(world, *id, groups).all(Raft::is_quiesced)));
    }
    assert_eq!(written(world), before);
}

#[test]
fn a_hybrid_node_holds_less_than_a_megabyte_a_minute_after_20_000_commands_in_its_group() {
    let mut load = Load::new(world(HybridCluster, 5), 1, 100);
    load.run(200);
    load.world.pass(60_000);
    assert_rests(&mut load.world, 1);
    let held = [1, 2, 3, 4, 5].map(|id| held_by(&mut load.world, id));
    assert!(held.iter().all(|it| *it < MB), "{held:?}");
    load.world.start_founders();
    load.world.pass(3_000);
    load.connect();
    load.run(1);
}

#[test]
fn an_idle_hybrid_group_shortens_its_log_without_one_node_which_then_catches_up() {
    let mut load = Load::new(world(HybridCluster, 4), 1, 100);
    load.run(10);
    let world = &mut load.world;
    let absent = world.leader_in(GroupId::new(1)).unwrap() % 4 + 1;
    world.kill(absent);
    load.run(20);
    let world = &mut load.world;
    world.pass(60_000);
    assert!(world.live().iter().all(|id| entries(world, *id, 1) < 10));
    world.start(absent);
    world.pass(60_000);
    assert!(entries(world, absent, 1) < 10);
    assert_rests(world, 1);
}

#[test]
fn idle_groups_of_a_cluster_give_their_logs_and_buffers_back() {
    const GROUPS: u64 = 8;
    let after = |rounds| {
        let mut load = Load::new(with_budget(Cluster, &[], 0), GROUPS, 500);
        load.run(rounds);
        load.world.pass(60_000);
        assert_rests(&mut load.world, GROUPS);
        held_by(&mut load.world, 1)
    };
    assert!(after(8) <= after(0));
}

/// Without a budget, the logs would take nearly three times as much in the end. `GROUPS=300` runs this with more groups.
fn busy_groups_stay_within_the_budget(kind: Kind, short_of_memory: &[u8]) {
    let groups = std::env::var("GROUPS").map_or(16, |it| it.parse().unwrap());
    let budget = groups * 128_000;
    let begin = || Load::new(with_budget(kind, short_of_memory, budget), groups, 32);
    let at_first = held_by(&mut begin().world, 1);
    let mut load = begin();
    let mut most = 0;
    for _ in 0..60 {
        load.run(1);
        load.world.pass(200);
        most = most.max(entries(&load.world, 1, groups));
    }
    let more = held_by(&mut load.world, 1).saturating_sub(at_first);
    println!("{kind:?}: at most {most} entries, and {more} bytes of {budget} in the end");
    assert!(most * ENTRY <= budget);
    // The buffers and the councils grow too.
    assert!(more <= budget + budget / 4);
    load.world.start(1);
    load.world.pass(60_000);
    assert_rests(&mut load.world, groups);
}

#[test]
fn busy_groups_of_a_cluster_stay_within_the_budget() {
    busy_groups_stay_within_the_budget(Cluster, &[1, 2, 3, 4]);
}

#[test]
fn busy_hybrid_groups_stay_within_the_budget() {
    busy_groups_stay_within_the_budget(HybridCluster, &[1, 2, 3, 4]);
}

#[test]
fn the_other_members_end_epochs_for_the_only_node_that_is_short_of_memory() {
    busy_groups_stay_within_the_budget(HybridCluster, &[1]);
}

#[test]
fn a_command_of_a_hybrid_cluster_allocates_little_more_than_one_of_a_cluster() {
    for clients in [1, 16] {
        let [raft, hybrid] = [Cluster, HybridCluster].map(|kind| {
            let mut load = Load::new(world(kind, 5), 20, clients);
            load.run(2);
            // Meanwhile the groups raise their rules.
            load.world.pass(10_000);
            load.run(2);
            measure(|| load.run(20)).count_total
        });
        println!("{clients} clients in each group: {hybrid} and {raft} allocations");
        assert!(hybrid * 10 <= raft * 14);
    }
}
