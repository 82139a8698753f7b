//! Faults at awkward moments of joins, leaves and moves, and copies of a cluster that meet their original.

use crate::harness::{self, Computer, Elsewhere, Of, Placed, World};
use quorate::id::{GroupId, NodeId};
use quorate::lease::Response;
use quorate_host::config::cluster::Config;
use quorate_host::group::cluster::HAS_MOVED;
use quorate_host::group::cluster::directory::Command;
use quorate_host::server::Builder;
use quorate_host::service::{lease, rules::Policy};
use quorate_host::wire::protocol::ReplyBody;

const THREE: Of = Of::Placed(Placed::of(3));

fn with_groups(kind: Of, groups: u64) -> World {
    let mut world = World::running(kind);
    world.create(1, groups);
    grant(&mut world, groups);
    world
}
#[track_caller]
fn grant(world: &mut World, groups: u64) {
    for group in 1..=groups {
        assert!(
            matches!(world.acquire_in(group, 7), Some(Response::Granted { .. })),
            "before the fault: {group}"
        );
    }
}
fn join(world: &mut World, kind: Of, ids: impl IntoIterator<Item = u8>) {
    ids.into_iter().for_each(|id| world.start(kind, id, Computer::new(id)));
    world.serve(kind, 8_000);
}
fn figure(world: &mut World, name: &str) -> u64 {
    let leader = world.leader();
    world.figure_of(leader, name)
}
fn dump(world: &mut World, groups: u64) -> String {
    let mut text = String::new();
    for group in 0..=groups {
        let all = world.members_in(group).map(|all| {
            Vec::from_iter(all.iter().map(|it| {
                format!("{}:{}{}", it.node, it.role, if it.leaves { "(leaves)" } else { "" })
            }))
        });
        text += &format!("\n group {group}: {all:?}");
    }
    for id in world.live() {
        text += &format!("\n node {id}: {:?}", Vec::from_iter(world[id].log.iter().rev().take(3)));
    }
    text
}
#[track_caller]
fn assert_kept(world: &mut World, groups: u64) {
    for group in 1..=groups {
        let it = world.acquire_in(group, 7);
        assert!(
            matches!(it, Some(it) if !matches!(it, Response::Granted { .. })),
            "group {group}: {it:?} {}",
            dump(world, groups)
        );
    }
}
#[track_caller]
fn assert_settled(world: &mut World, nodes: u64, groups: u64) {
    let is = ["nodes", "nodes_leaving", "groups_moving"].map(|it| figure(world, it));
    assert!(is == [nodes, 0, 0], "nodes, leaving, moving: {is:?} {}", dump(world, groups));
    assert_kept(world, groups);
}
/// Starts a node, and cuts its power as soon as the directory has admitted it.
fn admit_and_crash(world: &mut World, kind: Of, id: u8) -> Computer {
    let before = figure(world, "nodes");
    world.start(kind, id, Computer::new(id));
    for _ in 0..500 {
        world.pass(5);
        if figure(world, "nodes") > before {
            return world.crash(id);
        }
    }
    panic!("before the fault: not admitted");
}
fn start_config(world: &mut World, id: u8, config: Config, computer: Computer) {
    let opened = Builder::cluster(config, lease::table).open_on(&computer, world.now()).unwrap();
    world.add(id, opened, computer);
}
fn serve_config(world: &mut World, config: &dyn Fn(u8) -> Config, ids: &[u8], millis: u64) {
    for _ in 0..millis / 100 {
        world.pass(100);
        for &id in ids {
            if matches!(&world[id].stopped, Some(Err(why)) if why.0 == HAS_MOVED) {
                let computer = world.crash(id);
                start_config(world, id, config(id), computer);
            }
        }
    }
}
fn ruled(count: u8, policy: Policy) -> impl Fn(u8) -> Config {
    move |id| {
        let mut it = harness::files::cluster_config(id, count);
        it.rules = policy;
        it
    }
}
fn clone_of(world: &mut World, kind: Of, ids: &[u8]) -> World {
    let mut clone = World::new(Elsewhere::Refuses);
    clone.jump(world.millis());
    ids.iter().for_each(|id| clone.start(kind, *id, world[*id].computer.copy()));
    clone.serve(kind, 8_000);
    clone
}
fn align(a: &mut World, b: &mut World) {
    let to = a.millis().max(b.millis());
    a.pass(to - a.millis());
    b.pass(to - b.millis());
}

#[test]
fn a_node_that_dies_right_after_its_admission_can_leave() {
    let mut world = with_groups(THREE, 4);
    admit_and_crash(&mut world, THREE, 4);
    world.pass(5_000);
    assert_eq!(world.dismiss(4), Some(ReplyBody::Leaving));
    world.serve(THREE, 60_000);
    assert_settled(&mut world, 3, 4);
}

#[test]
fn a_joiner_that_loses_its_disk_while_another_node_is_dead() {
    let mut world = with_groups(THREE, 2);
    world.crash(3);
    world.pass(4_000);
    admit_and_crash(&mut world, THREE, 4);
    assert_eq!(world.dismiss(3), Some(ReplyBody::Leaving));
    world.pass(4_000);
    world.replace_lost(THREE, 4, 14);
    join(&mut world, THREE, [5]);
    world.serve(THREE, 60_000);
    assert_settled(&mut world, 4, 2);
}

#[test]
fn a_leave_that_waits_for_a_quorum_does_not_block_the_repair() {
    let kind = Of::Placed(Placed::of(5));
    let mut world = World::running(kind);
    [4, 5].into_iter().for_each(|id| drop(world.crash(id)));
    world.pass(4_000);
    world.create(1, 2);
    grant(&mut world, 2);
    assert_eq!(world.dismiss(1), Some(ReplyBody::Leaving));
    world.pass(2_000);
    join(&mut world, kind, [6, 7]);
    for id in [4, 5] {
        assert_eq!(world.dismiss(id), Some(ReplyBody::Leaving));
        world.pass(2_000);
    }
    world.serve(kind, 60_000);
    assert_settled(&mut world, 4, 2);
}

#[test]
fn a_dead_node_can_leave_after_the_groups_have_shrunk() {
    let mut world = with_groups(THREE, 6);
    let dead = if world.leader() == 3 { 2 } else { 3 };
    world.crash(dead);
    world.direct(Command::SetReplicationFactor(2));
    world.pass(4_000);
    assert_eq!(world.dismiss(dead), Some(ReplyBody::Leaving));
    world.serve(THREE, 60_000);
    assert_settled(&mut world, 2, 6);
}

#[test]
fn a_founder_is_replaced_while_another_founder_is_down() {
    let mut world = with_groups(THREE, 2);
    join(&mut world, THREE, [4, 5]);
    assert_eq!(world.dismiss(1), Some(ReplyBody::Leaving));
    world.serve(THREE, 6_000);
    assert_eq!(world[1].stopped, Some(Ok(())));
    world.crash(3);
    world.replace_lost(THREE, 3, 13);
    world.serve(THREE, 30_000);
    let role = world.members_in(0).unwrap().into_iter().find(|it| it.node == 3).unwrap().role;
    assert!(role != "none", "{}", dump(&mut world, 2));
}

#[test]
fn a_node_of_a_copy_stops_no_node_after_both_have_grown() {
    let mut world = with_groups(THREE, 2);
    let mut clone = clone_of(&mut world, THREE, &[1, 2, 3]);
    clone.start(THREE, 4, Computer::new(44));
    clone.serve(THREE, 8_000);
    for n in 0..100 {
        clone.acquire_in(1, 100 + n);
    }
    clone.restart(THREE, 3);
    clone.serve(THREE, 2_000);
    join(&mut world, THREE, [4]);
    align(&mut world, &mut clone);
    let own = world.crash(3);
    world.start(THREE, 3, clone.crash(3));
    world.serve(THREE, 5_000);
    world.crash(3);
    world.start(THREE, 3, own);
    world.serve(THREE, 20_000);
    assert!(
        world[3].stopped.is_none() && figure(&mut world, "nodes_silent") == 0,
        "{:?} {}",
        world[3].stopped.clone(),
        dump(&mut world, 2)
    );
}

#[test]
fn a_node_of_the_original_stops_no_node_of_the_copy() {
    let mut old = with_groups(THREE, 2);
    let mut world = clone_of(&mut old, THREE, &[1, 2, 3]);
    for n in 0..100 {
        old.acquire_in(1, 100 + n);
    }
    old.restart(THREE, 3);
    old.serve(THREE, 2_000);
    align(&mut world, &mut old);
    let own = world.crash(3);
    world.start(THREE, 3, old.crash(3));
    world.serve(THREE, 5_000);
    world.crash(3);
    world.start(THREE, 3, own);
    world.serve(THREE, 20_000);
    assert!(
        world[3].stopped.is_none() && figure(&mut world, "nodes_silent") == 0,
        "{:?} {}",
        world[3].stopped.clone(),
        dump(&mut world, 2)
    );
}

#[test]
fn the_copy_takes_no_membership_of_the_original() {
    let mut old = with_groups(THREE, 2);
    let mut world = clone_of(&mut old, THREE, &[1, 2, 3]);
    join(&mut old, THREE, [4, 5]);
    old.direct(Command::SetReplicationFactor(2));
    align(&mut world, &mut old);
    let own = world.crash(3);
    world.start(THREE, 3, old.crash(3));
    world.serve(THREE, 5_000);
    world.crash(3);
    world.start(THREE, 3, own);
    world.serve(THREE, 20_000);
    assert!(
        (1..=3)
            .all(|id| world[id].said("node 4 has joined") + world[id].said("older copy, so") == 0),
        "{}",
        dump(&mut world, 2)
    );
    assert_settled(&mut world, 3, 2);
}

#[test]
fn slots_are_set_free_when_an_absent_member_returns() {
    let kind = Of::Cluster(5);
    let mut world = with_groups(kind, 1);
    let away = world.crash(5);
    for disk in 10..38 {
        world.crash(4);
        world.pass(1_500);
        world.direct(Command::Replace(NodeId::new(4)));
        world.start(kind, 4, Computer::new(disk));
        world.serve(kind, 2_000);
    }
    world.start(kind, 5, away);
    world.serve(kind, 20_000);
    let voters = world.members_in(1).unwrap().iter().filter(|it| it.role != "none").count();
    assert!(voters == 5, "{}", dump(&mut world, 1));
}

#[test]
fn one_broken_link_evicts_no_healthy_node() {
    let kind = Of::Placed(Placed { evict_after_ms: Some(5_000), ..Placed::of(5) });
    let mut world = with_groups(kind, 4);
    let leader = world.leader();
    let other = leader % 5 + 1;
    world.cut_one_way(other, leader);
    world.serve(kind, 20_000);
    assert_eq!(world[other].stopped, None, "{:?}", world[leader].log);
}

#[test]
fn an_admitted_node_whose_seed_has_died_is_found() {
    let mut world = with_groups(THREE, 4);
    let seed = world.leader() % 3 + 1;
    let kind = Of::Placed(Placed { seeds: 1 << seed, ..Placed::of(3) });
    let computer = admit_and_crash(&mut world, kind, 4);
    world.crash(seed);
    world.start(kind, 4, computer);
    world.serve(kind, 30_000);
    let role = world.members_in(0).unwrap().into_iter().find(|it| it.node == 4).unwrap().role;
    assert!(role != "none", "{}", dump(&mut world, 2));
}

#[test]
fn an_evicted_node_ends_although_most_of_its_partners_have_left() {
    let mut world = with_groups(THREE, 2);
    join(&mut world, THREE, [4]);
    let away = world.crash(3);
    join(&mut world, THREE, [5, 6]);
    for id in [3, 1, 2] {
        assert_eq!(world.dismiss(id), Some(ReplyBody::Leaving));
        world.serve(THREE, 6_000);
    }
    assert_settled(&mut world, 3, 2);
    world.start(THREE, 3, away);
    world.serve(THREE, 30_000);
    assert_eq!(world[3].stopped, Some(Ok(())), "{:?}", world[3].log);
}

#[test]
fn two_evicted_nodes_do_not_keep_each_other_waiting() {
    let mut world = with_groups(THREE, 2);
    join(&mut world, THREE, [4, 5]);
    let away = [3, 4].map(|id| (id, world.crash(id)));
    join(&mut world, THREE, [6, 7]);
    for id in [3, 4, 1, 2] {
        assert_eq!(world.dismiss(id), Some(ReplyBody::Leaving));
        world.serve(THREE, 6_000);
    }
    away.into_iter().for_each(|(id, computer)| world.start(THREE, id, computer));
    world.serve(THREE, 30_000);
    assert!([3, 4].iter().all(|id| world[*id].stopped == Some(Ok(()))), "{:?}", world[3].log);
}

#[test]
fn an_older_copy_with_one_replica_grants_no_lease_twice() {
    let mut world = with_groups(THREE, 3);
    world.direct(Command::SetReplicationFactor(1));
    world.pass(8_000);
    let id = world.members_in(1).unwrap()[0].node as u8;
    let copy = world[id].computer.copy();
    assert!(world.grants(id, 8, 1), "before the fault:");
    world.crash(id);
    let opened =
        Builder::cluster(Placed::of(3).config(id), lease::table).open_on(&copy, world.now());
    assert!(opened.err().unwrap().to_string().contains("--accept-copy"));
}

#[test]
fn a_fourth_node_does_not_make_the_directory_depend_on_a_zone() {
    let kind = Of::Placed(Placed { zones: 3, ..Placed::of(3) });
    let mut world = with_groups(kind, 2);
    join(&mut world, kind, [4]);
    [1, 4].into_iter().for_each(|id| drop(world.crash(id)));
    world.pass(5_000);
    assert_kept(&mut world, 2);
    assert!(world.members_in(0).is_some(), "the directory has no leader");
}

#[test]
fn a_single_founder_with_one_replica_hands_all_over_despite_crashes() {
    let kind = Of::Placed(Placed::of(1));
    for (victim, at) in [1, 2].into_iter().flat_map(|v| (0..6).map(move |it| (v, it * 61))) {
        let mut world = with_groups(kind, 3);
        world.direct(Command::SetReplicationFactor(1));
        join(&mut world, kind, [2]);
        assert_eq!(world.dismiss(1), Some(ReplyBody::Leaving));
        world.pass(25);
        world[victim].holds = |_| true;
        world.pass(at);
        world.restart(kind, victim);
        world.serve(kind, 3_000);
        if world[1].stopped.is_none() {
            world.dismiss(1);
        }
        world.serve(kind, 6_000);
        println!("{victim} {at}");
        assert_settled(&mut world, 1, 3);
        assert_eq!(world[1].stopped, Some(Ok(())));
    }
}

#[test]
fn a_cluster_is_copied_during_moves() {
    for at in (0..5).map(|it| 20 + it * 90) {
        let mut world = with_groups(THREE, 4);
        join(&mut world, THREE, [4]);
        let leader = world.leader();
        world.dismiss(leader);
        world.pass(at);
        let mut clone = clone_of(&mut world, THREE, &[1, 2, 3, 4]);
        clone.serve(THREE, 5_000);
        println!("{at}");
        assert_settled(&mut clone, 3, 4);
    }
}

fn old_cluster(count: u8, groups: u64) -> World {
    let mut world = World::new(Elsewhere::Refuses);
    (1..=count).for_each(|id| {
        start_config(&mut world, id, ruled(count, Policy::Keep)(id), Computer::new(id))
    });
    world.pass(3_000);
    world.create(1, groups);
    grant(&mut world, groups);
    world
}
fn switch(world: &mut World, config: &dyn Fn(u8) -> Config, ids: &[u8]) {
    for &id in ids {
        let computer = world.crash(id);
        start_config(world, id, config(id), computer);
    }
}

#[test]
fn an_old_cluster_with_replacements_gets_its_map() {
    let mut world = old_cluster(3, 3);
    for (id, disk) in [(3, 13), (2, 12), (3, 23), (1, 11)] {
        world.crash(id);
        world.pass(2_000);
        world.direct(Command::Replace(NodeId::new(id.into())));
        start_config(&mut world, id, ruled(3, Policy::Keep)(id), Computer::new(disk));
        serve_config(&mut world, &ruled(3, Policy::Keep), &[1, 2, 3], 5_000);
    }
    switch(&mut world, &ruled(3, Policy::Raise), &[1, 2, 3]);
    world.serve(THREE, 8_000);
    assert_settled(&mut world, 3, 3);
    join(&mut world, THREE, [4, 5, 6]);
    for id in [1, 2, 3] {
        world.dismiss(id);
        world.serve(THREE, 4_000);
    }
    (4..=6).for_each(|id| world.restart(THREE, id));
    world.serve(THREE, 3_000);
    assert_settled(&mut world, 3, 3);
}

#[test]
fn the_first_map_is_made_while_two_old_replacements_are_under_way() {
    // The successors never catch up before the map.
    let mut world = old_cluster(5, 3);
    world.crash(4);
    world.crash(5);
    world.pass(2_000);
    world.direct(Command::Replace(NodeId::new(5)));
    world.direct(Command::Replace(NodeId::new(4)));
    switch(&mut world, &ruled(5, Policy::Raise), &[1, 2, 3]);
    for id in [4, 5] {
        start_config(&mut world, id, ruled(5, Policy::Raise)(id), Computer::new(10 + id));
    }
    world.serve(Of::Cluster(5), 15_000);
    assert_settled(&mut world, 5, 3);
    world.crash(1);
    world.crash(2);
    world.pass(4_000);
    assert_kept(&mut world, 3);
}

#[test]
fn replicas_leave_and_return_while_a_disk_hangs() {
    for victim in 2..=3 {
        let mut world = with_groups(THREE, 6);
        world[victim].holds = |_| true;
        world.pass(100);
        for group in 1..=6 {
            world.acquire_in(group, 9);
        }
        world.pass(4_000);
        for factor in [2, 3, 2, 3] {
            world.direct(Command::SetReplicationFactor(factor));
            world.pass(2_000);
        }
        if victim == 2 {
            world.restart(THREE, victim)
        } else {
            world[victim].release()
        }
        world.serve(THREE, 8_000);
        assert_settled(&mut world, 3, 6);
        world.restart(THREE, victim);
        world.crash(victim % 3 + 1);
        world.serve(THREE, 4_000);
        assert_kept(&mut world, 6);
    }
}

#[test]
fn a_joiner_whose_disk_hangs_can_leave() {
    let mut world = with_groups(THREE, 4);
    let computer = admit_and_crash(&mut world, THREE, 4);
    world.start(THREE, 4, computer);
    while world[4].stopped.is_none() {
        world.pass(1);
    }
    world.restart(THREE, 4);
    world[4].holds = |_| true;
    world.pass(3_000);
    assert_eq!(world.dismiss(4), Some(ReplyBody::Leaving));
    world.serve(THREE, 30_000);
    assert_settled(&mut world, 3, 4);
}

#[test]
fn a_shrinking_group_is_not_left_to_a_hanging_disk() {
    for victim in 2..=3 {
        let mut world = with_groups(THREE, 6);
        world[victim].holds = |_| true;
        for group in 1..=6 {
            world.acquire_in(group, 9);
        }
        world.pass(6_000);
        assert_kept(&mut world, 6);
        world.direct(Command::SetReplicationFactor(2));
        world.pass(20_000);
        assert_kept(&mut world, 6);
    }
}

#[test]
fn a_leave_does_not_stop_the_directory_when_disks_hang() {
    let kind = Of::Placed(Placed::of(3));
    let mut world = with_groups(kind, 2);
    world.direct(Command::SetReplicationFactor(1));
    world.pass(3_000);
    let leader = world.leader();
    let (hangs, leaves) = (leader % 3 + 1, (leader + 1) % 3 + 1);
    world[hangs].holds = |_| true;
    world.create(10, 10);
    world.pass(3_000);
    assert_eq!(world.dismiss(leaves), Some(ReplyBody::Leaving));
    world.pass(20_000);
    world.create(11, 11);
}

#[test]
fn fewer_replicas_just_after_a_crash_stop_no_group() {
    let mut world = with_groups(THREE, 6);
    world.crash(3);
    let end = world.client(7_000 + u16::from(world.leader()));
    end.put(
        &harness::peers::open_and(GroupId::ZERO, 999_999, Command::SetReplicationFactor(2))
            .concat(),
    );
    world.pass(20_000);
    assert_kept(&mut world, 6);
}

#[test]
fn a_node_of_a_copy_ends_no_leaving_node() {
    let mut world = with_groups(THREE, 4);
    join(&mut world, THREE, [4]);
    let fourth = world.crash(4);
    world.pass(4_000);
    assert_eq!(world.dismiss(3), Some(ReplyBody::Leaving));
    world.pass(2_000);
    let mut clone = World::new(Elsewhere::Refuses);
    clone.jump(world.millis());
    (1..=3).for_each(|id| clone.start(THREE, id, world[id].computer.copy()));
    clone.start(THREE, 4, fourth.copy());
    clone.serve(THREE, 12_000);
    align(&mut world, &mut clone);
    assert_kept(&mut world, 4);
    assert_eq!(world[3].stopped, None, "before the fault:");
    world.start(THREE, 4, clone.crash(4));
    world.serve(THREE, 5_000);
    assert!(world[3].stopped.is_none(), "{:?} {}", world[3].stopped.clone(), dump(&mut world, 4));
}

#[test]
fn moves_with_snapshots_and_trimmed_logs() {
    let mut world = with_groups(THREE, 3);
    join(&mut world, THREE, [4]);
    let away = world.crash(4);
    let fill = |world: &mut World, base: u64| {
        for round in 0..12 {
            for id in world.live() {
                let end = world.client(7_000 + u16::from(id));
                for n in 0..100 {
                    let client = base + round * 100 + n;
                    end.put(
                        &harness::peers::open_and(
                            GroupId::new(1),
                            client,
                            harness::peers::acquire(8),
                        )
                        .concat(),
                    );
                    end.put(
                        &harness::peers::open_and(
                            GroupId::ZERO,
                            client,
                            Command::Create { first: GroupId::new(1), last: GroupId::new(1) },
                        )
                        .concat(),
                    );
                }
                world.pass(60);
            }
        }
    };
    fill(&mut world, 1_000_000);
    join(&mut world, THREE, [5, 6]);
    world.dismiss(1);
    world.serve(THREE, 5_000);
    fill(&mut world, 2_000_000);
    world.start(THREE, 4, away);
    world.serve(THREE, 5_000);
    world.dismiss(2);
    world.serve(THREE, 5_000);
    (3..=6).for_each(|id| world.restart(THREE, id));
    world.serve(THREE, 5_000);
    assert_settled(&mut world, 4, 3);
}

#[test]
fn a_move_to_a_node_whose_disk_hangs_does_not_block_an_eviction() {
    let mut world = with_groups(THREE, 8);
    join(&mut world, THREE, [4, 5]);
    world[5].holds = |_| true;
    world.pass(5_000);
    assert_eq!(world.dismiss(2), Some(ReplyBody::Leaving));
    world.serve(THREE, 60_000);
    assert_settled(&mut world, 4, 8);
}

#[test]
fn a_dead_founder_is_replaced_after_a_joiner_has_died() {
    let mut world = with_groups(THREE, 2);
    admit_and_crash(&mut world, THREE, 4);
    world.crash(3);
    world.pass(4_000);
    world.direct(Command::Replace(NodeId::new(4)));
    world.replace_lost(THREE, 3, 13);
    world.start(THREE, 4, Computer::new(14));
    world.serve(THREE, 60_000);
    assert_settled(&mut world, 4, 2);
}

#[test]
fn a_group_that_is_created_just_after_a_crash_gets_a_leader() {
    let mut world = with_groups(THREE, 1);
    join(&mut world, THREE, [4, 5]);
    [4, 5].into_iter().for_each(|id| drop(world.crash(id)));
    world.pass(700);
    world.create(2, 4);
    world.pass(3_000);
    world.replace_lost(THREE, 4, 14);
    world.replace_lost(THREE, 5, 15);
    world.pass(20_000);
    assert!((2..=4).all(|it| world.members_in(it).is_some()), "{}", dump(&mut world, 4));
}

#[test]
fn a_node_leaves_and_joins_again_while_another_one_is_away() {
    let mut world = with_groups(THREE, 6);
    join(&mut world, THREE, [4, 5]);
    let away = world.crash(3);
    world.pass(3_000);
    world.dismiss(4);
    world.serve(THREE, 6_000);
    let old = world.crash(4);
    world.start(THREE, 4, Computer::new(14));
    world.serve(THREE, 6_000);
    world.direct(Command::Remove { first: GroupId::new(6), last: GroupId::new(6) });
    let new = world.crash(4);
    world.start(THREE, 4, old);
    world.start(THREE, 3, away);
    world.serve(THREE, 3_000);
    world.crash(4);
    world.start(THREE, 4, new);
    world.serve(THREE, 10_000);
    assert_settled(&mut world, 5, 5);
    assert_eq!(figure(&mut world, "nodes_silent"), 0);
}

/// The disk hangs from the first step on, and then the power fails: nothing after the opening is on the disk.
fn mark_is_lost(accept: bool) {
    use quorate_host::storage::platform::Platform as _;
    let mut world = with_groups(THREE, 2);
    world.pass(2_000);
    let computer = world.crash(3).copy();
    let mut config = Placed::of(3).config(3);
    config.accept_copy = accept;
    if accept {
        computer.accept_copy(std::path::Path::new(""));
    }
    start_config(&mut world, 3, config, computer.clone());
    let on_disk = computer.copy();
    if accept {
        on_disk.accept_copy(std::path::Path::new(""));
    }
    world[3].holds = |_| true;
    world.pass(5_000);
    world.crash(3);
    world.start(THREE, 3, on_disk);
    world.serve(THREE, 10_000);
    assert!(
        world[3].stopped.is_none() && figure(&mut world, "nodes_silent") == 0,
        "{:?} {}",
        world[3].stopped.clone(),
        dump(&mut world, 2)
    );
}

#[test]
fn a_mark_is_told_only_when_it_is_durable_with_accept_copy() {
    mark_is_lost(true)
}

#[test]
fn a_mark_is_told_only_when_it_is_durable() {
    mark_is_lost(false)
}

#[test]
fn a_leave_just_after_a_crash_does_not_stop_the_directory() {
    let mut bad = Vec::new();
    for wait in [0, 100, 200, 300, 400, 600, 800, 1_200] {
        let mut world = with_groups(THREE, 1);
        world.direct(Command::SetReplicationFactor(2));
        world.pass(3_000);
        world.crash(3);
        world.pass(wait);
        world.dismiss(2);
        world.pass(10_000);
        if world.members_in(0).is_none() {
            bad.push(wait)
        }
    }
    assert!(bad.is_empty(), "{bad:?}");
}
