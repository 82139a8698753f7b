//! Both kinds of cluster name their sick groups, count what a single node counts, and are quiet while they are well.

use crate::hybrid_cluster::with_groups;
use crate::placement::placed;
use quorate_host::__private::{CENSUS, Census, Condition};
use quorate_host::wire::diagnostics::{FIGURES, READY};
use quorate_kit::simulated::hybrid_cluster::group;
use quorate_kit::simulated::{ANN, World};

fn plain(groups: u64) -> World {
    let mut world = World::running(placed(7));
    world.create(1, groups);
    world
}

fn census(world: &mut World) -> Census {
    Census::read(&world.ask_node(1, CENSUS).unwrap()).unwrap()
}

fn both() -> [World; 2] {
    let mut plain = plain(6);
    let mut hybrid = with_groups(7, 4, 6);
    assert!(plain.acquire_in(1, 7).is_some() && hybrid.acquires(ANN, 1));
    [plain, hybrid]
}

#[test]
fn a_group_whose_replicas_are_all_down_is_named_by_a_node_that_never_had_it() {
    for mut world in both() {
        let nodes_of = |number| {
            Vec::from_iter((1..=7).filter(|id| world[*id].server.raft_in(group(number)).is_some()))
        };
        let (number, nodes) =
            (1..=6).map(|it| (it, nodes_of(it))).find(|it| !it.1.contains(&1)).unwrap();
        nodes.iter().for_each(|id| world.cut(*id, 1..=7));
        world.pass(14_000);
        let found = census(&mut world).group(number).unwrap().clone();
        assert_eq!(
            (found.condition, found.lacks),
            (Condition::NoQuorum, nodes.iter().map(|it| u64::from(*it)).collect())
        );
        assert_eq!(world.figure_of(1, &format!("without_quorum_group_{number}")), 1);
        assert!(world.figure_of(1, &format!("silent_ms_node_{}", nodes[0])) > 3_000);
        let lacks = Vec::from_iter(nodes.iter().map(u8::to_string)).join(", ");
        assert!(
            world[1].said(&format!("no quorum without nodes {lacks}")) > 0,
            "{:#?}",
            world[1].log
        );
        world.cuts.clear();
        world.pass(15_000);
        assert_eq!(census(&mut world).complaints(), [""; 0]);
        assert_eq!(world[1].said("all groups have their replicas again"), 1);
    }
}

#[test]
fn a_cluster_that_is_well_says_nothing_and_its_groups_stay_idle_while_it_is_watched() {
    for mut world in both() {
        world.pass(10_000);
        (1..=7).for_each(|id| world[id].log.clear());
        for _ in 0..4 {
            world.pass(3_000);
            assert!(
                world.ask_node(1, READY).is_some() && census(&mut world).complaints().is_empty()
            );
            assert_eq!(world.figure_of(1, "groups_idle"), world.figure_of(1, "replicas"));
        }
        (1..=7).for_each(|id| assert_eq!(world[id].log, [""; 0]));
        let mut sum = |name| (1..=7).map(|id| world.figure_of(id, name)).sum::<u64>();
        assert_eq!([sum("groups_led"), sum("leader_changes")], [7, 0]);
        assert!(
            sum("leases") >= 3
                && sum("sync_us_count") > 0
                && sum("elections_won") >= 7
                && sum("connections") > 0
        );
    }
}

#[test]
fn the_figures_of_a_node_do_not_grow_with_its_groups_even_if_they_are_sick() {
    let lines = [20, 100].map(|groups| {
        let mut world = plain(groups);
        world.kill_each(2..=7);
        world.pass(8_000);
        assert_eq!(world.figure_of(1, "groups_without_quorum"), groups + 1);
        world.ask_node(1, FIGURES).unwrap().lines().count()
    });
    assert_eq!(lines[0], lines[1]);
}

#[test]
fn a_hybrid_cluster_spreads_its_leaders_after_nodes_have_returned() {
    let mut world = with_groups(4, 4, 8);
    for id in [4, 3] {
        world.kill(id);
        world.pass(3_000);
        world.start(id);
        world.pass(1_000);
    }
    assert_eq!(world.leads(3), 0);
    assert_eq!(world.figure_of(1, "leader_changes"), 1, "failures within ten seconds count once");
    world.pass(15_000);
    assert_eq!([1, 2, 3, 4].map(|id| world.leads(id)), [2; 4]);
}
