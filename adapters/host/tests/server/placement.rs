//! Nodes that join a cluster, leave it, move, or are evicted, and the replicas that follow them.

use crate::harness::{Computer, Of, Placed, World};
use quorate::id::{GroupId, NodeId};
use quorate::lease::Response;
use quorate_host::group::cluster::directory::Command;
use quorate_host::wire::protocol::{Ask, ReplyBody};

const THREE: Of = Of::Placed(Placed::of(3));

/// A cluster in whose groups the lease 7 is granted.
fn with_groups(kind: Of, groups: u64) -> World {
    let mut world = World::running(kind);
    world.create(1, groups);
    for group in 1..=groups {
        assert!(matches!(world.acquire_in(group, 7), Some(Response::Granted { .. })), "{group}");
    }
    world
}

fn join(world: &mut World, kind: Of, ids: impl IntoIterator<Item = u8>) {
    ids.into_iter().for_each(|id| world.start(kind, id, Computer::new(id)));
    world.serve(kind, 12_000);
}

fn shares(world: &mut World) -> Vec<(u64, u64)> {
    world.live().into_iter().map(|id| (world.figure_of(id, "replicas"), world.leads(id))).collect()
}

fn nodes_of(world: &mut World, group: u64) -> Vec<u64> {
    world.members_in(group).unwrap().iter().map(|it| it.node).collect()
}

#[track_caller]
fn assert_kept(world: &mut World, groups: u64) {
    for group in 1..=groups {
        assert!(
            matches!(world.acquire_in(group, 7), Some(it) if !matches!(it, Response::Granted { .. })),
            "{group}"
        );
    }
}

#[test]
fn nodes_that_join_get_their_share_and_one_that_leaves_gives_it_back() {
    let mut world = with_groups(THREE, 20);
    join(&mut world, THREE, [4, 5]);
    assert_eq!(shares(&mut world), [(12, 4); 5]);
    assert_eq!(world.dismiss(1), Some(ReplyBody::Leaving));
    world.serve(THREE, 8_000);
    assert_eq!(world[1].stopped, Some(Ok(())));
    assert_eq!(shares(&mut world), [(15, 5); 4]);
    (2..=5).for_each(|id| world.restart(THREE, id));
    world.serve(THREE, 3_000);
    assert_kept(&mut world, 20);

    world.restart(THREE, 1);
    world.serve(THREE, 2_000);
    assert_eq!(world[1].stopped, Some(Ok(())), "it has left for good");
    let again = Of::Placed(Placed { seeds: 1 << 5, ..Placed::of(3) });
    world.start(again, 1, Computer::new(21));
    world.serve(again, 12_000);
    assert_eq!(shares(&mut world), [(12, 4); 5]);
    assert_kept(&mut world, 20);
}

#[test]
fn a_node_that_the_groups_need_may_not_leave() {
    let mut world = with_groups(THREE, 2);
    assert!(
        matches!(world.dismiss(2), Some(ReplyBody::Rejected(it)) if it.contains("too few nodes"))
    );
    assert!(matches!(world.dismiss(9), Some(ReplyBody::Rejected(it)) if it.contains("no node 9")));
    for (factor, size) in [(1, 1), (2, 2), (8, 3)] {
        world.direct(Command::SetReplicationFactor(factor));
        world.pass(3_000);
        assert_eq!(nodes_of(&mut world, 1).len(), size);
    }
    assert_kept(&mut world, 2);
}

#[test]
fn a_silent_node_is_evicted_only_if_others_can_take_its_replicas() {
    let kind = Of::Placed(Placed { evict_after_ms: Some(2_000), ..Placed::of(3) });
    let mut world = with_groups(kind, 8);
    let lost = world.crash(2);
    world.pass(10_000);
    assert_eq!(nodes_of(&mut world, 1), [1, 2, 3]);
    join(&mut world, kind, [4]);
    assert!((0..=8).all(|it| nodes_of(&mut world, it) == [1, 3, 4]));
    world.start(kind, 2, lost);
    world.serve(kind, 2_000);
    assert_eq!(world[2].stopped, Some(Ok(())));
    world.crash(1);
    world.pass(2_000);
    assert_kept(&mut world, 8);
}

#[test]
fn two_lost_disks_of_five_are_replaced_one_after_the_other() {
    let kind = Of::Cluster(5);
    let mut world = with_groups(kind, 3);
    [4, 5].into_iter().for_each(|id| drop(world.crash(id)));
    world.replace_lost(kind, 4, 14);
    assert_eq!(world.members_in(1).unwrap()[3].role.replace("leader", "voter"), "voter");
    world.crash(1);
    world.pass(2_000);
    assert_kept(&mut world, 3);
}

#[test]
fn a_node_is_replaced_more_often_than_a_group_has_slots() {
    let mut world = with_groups(THREE, 1);
    for disk in 10..50 {
        world.crash(3);
        world.pass(1_500);
        world.direct(Command::Replace(NodeId::new(3)));
        world.start(THREE, 3, Computer::new(disk));
        world.serve(THREE, 2_000);
    }
    world.crash(1);
    world.pass(2_000);
    assert_kept(&mut world, 1);
}

#[test]
fn the_replicas_of_a_group_are_in_different_zones() {
    let kind = Of::Placed(Placed { zones: 3, ..Placed::of(2) });
    let mut world = with_groups(kind, 12);
    join(&mut world, kind, [4, 5]);
    join(&mut world, kind, [3, 6]);
    for group in 1..=12 {
        let mut zones = Vec::from_iter(nodes_of(&mut world, group).iter().map(|it| it % 3));
        zones.sort_unstable();
        assert_eq!(zones, [0, 1, 2], "group {group}");
    }
    [1, 4].into_iter().for_each(|id| drop(world.crash(id)));
    world.pass(3_000);
    assert_kept(&mut world, 12);
}

#[test]
fn a_node_without_a_replica_names_one_that_has_it() {
    let mut world = with_groups(THREE, 6);
    join(&mut world, THREE, 4..=9);
    assert_eq!(world.members_in(0).unwrap().iter().filter(|it| it.role != "none").count(), 7);
    for group in 1..=6 {
        let nodes = nodes_of(&mut world, group);
        for id in (1..=9).filter(|it| !nodes.contains(&u64::from(*it))) {
            let answer = world.admin(id, group, Ask::Members);
            assert!(
                matches!(answer, Some(ReplyBody::NotLeader { leader: Some((it, _)) }) if nodes.contains(&it.number()))
            );
        }
    }
    world.direct(Command::Remove { first: GroupId::new(1), last: GroupId::new(5) });
    assert_eq!(shares(&mut world).iter().map(|it| it.0).sum::<u64>(), 3);
}

#[test]
fn nodes_that_move_find_each_other_through_one_that_has_not() {
    let mut world = with_groups(THREE, 3);
    let moved = Of::Placed(Placed { moved_by: 100, ..Placed::of(3) });
    [2, 3].into_iter().for_each(|id| world.restart(moved, id));
    world.pass(3_000);
    world.crash(1);
    world.pass(3_000);
    let leader = world.leader();
    let commit = world[leader].server.raft().unwrap().commit();
    [2, 3].into_iter().for_each(|id| world.restart(moved, id));
    world.pass(3_000);
    assert!(
        world[world.leader()].server.raft().unwrap().commit() > commit,
        "the addresses are stored"
    );
}

#[test]
fn a_node_that_was_away_while_all_others_changed_is_found_by_the_new_ones() {
    let mut world = with_groups(THREE, 4);
    join(&mut world, THREE, [4]);
    let away = world.crash(3);
    for (new, old) in [(5, 1), (6, 2), (7, 4)] {
        let kind = Of::Placed(Placed { seeds: 1 << old, ..Placed::of(3) });
        join(&mut world, kind, [new]);
        world.dismiss(old);
        world.serve(kind, 5_000);
        assert_eq!(world[old].stopped, Some(Ok(())));
    }
    world.start(THREE, 3, away);
    world.serve(THREE, 5_000);
    world.crash(5);
    world.pass(3_000);
    assert_kept(&mut world, 4);
}

#[test]
fn a_node_of_a_copy_of_the_cluster_stops_no_node() {
    let mut world = with_groups(THREE, 2);
    let mut clone = World::new(crate::harness::Elsewhere::Refuses);
    clone.jump(world.millis());
    (1..=3).for_each(|id| clone.start(THREE, id, world[id].computer.copy()));
    clone.serve(THREE, 8_000);
    clone.direct(Command::Remove { first: GroupId::new(1), last: GroupId::new(1) });
    world.pass(10_000);
    let own = world.crash(3);
    world.start(THREE, 3, clone.crash(3));
    world.serve(THREE, 5_000);
    assert!(
        [1, 2].iter().all(|id| world[*id].said("a copy of this cluster") == 1),
        "{:?}",
        world[1].log
    );
    assert_kept(&mut world, 2);
    world.start(THREE, 3, own);
    world.crash(1);
    world.serve(THREE, 3_000);
    assert_kept(&mut world, 2);
}

#[test]
fn an_idle_node_sends_no_more_in_a_larger_cluster_and_a_new_one_takes_only_its_share() {
    let mut world = World::running(THREE);
    world.create(1, 96);
    let mut rates = Vec::new();
    let replicas = |world: &World| {
        let all =
            world.live().into_iter().flat_map(|id| (1..=96).map(move |it| (id, GroupId::new(it))));
        std::collections::BTreeSet::from_iter(
            all.filter(|(id, group)| world[*id].server.raft_in(*group).is_some()),
        )
    };
    for count in [8, 16, 32] {
        let first = world.live().len() as u8 + 1;
        join(&mut world, THREE, first..count);
        let before = replicas(&world);
        join(&mut world, THREE, [count]);
        assert_eq!(replicas(&world).difference(&before).count(), 96 * 3 / usize::from(count));
        let sent = world.traffic();
        world.pass(5_000);
        rates.push((world.traffic() - sent) / usize::from(count) / 5);
    }
    println!("bytes a second from and to an idle node, with 8, 16 and 32 nodes: {rates:?}");
    assert!(rates[1] <= rates[0] && rates[2] <= rates[1] * 5 / 4, "{rates:?}");

    world.start(THREE, 33, Computer::new(33));
    world.serve(THREE, 2_000);
    assert!(world[33].said("no room for more") > 0);
    // A node that hangs closes no connection, so only gossip finds it.
    world.crash(33);
    world.suspended = Some(if world.leader() == 20 { 21 } else { 20 });
    world.pass(6_000);
    let others = Vec::from_iter(world.live().into_iter().filter(|it| world.suspended != Some(*it)));
    assert_eq!(others.into_iter().map(|id| world.leads(id)).sum::<u64>(), 96);
}

#[test]
fn idle_groups_keep_their_leases_through_a_step_of_the_clocks_and_a_restart_of_all_nodes() {
    let mut world = with_groups(THREE, 3);
    world.serve(THREE, 3_000);
    world.set_forward = 3_700_000;
    world.serve(THREE, 1_000);
    (1..=3).for_each(|id| world.restart(THREE, id));
    world.serve(THREE, 3_000);
    assert_kept(&mut world, 3);
}

#[test]
fn a_replacement_that_gives_groups_up_is_refused_unless_it_is_forced() {
    let mut world = with_groups(THREE, 12);
    join(&mut world, THREE, [4, 5]);
    let mut lost = nodes_of(&mut world, 1);
    lost.pop();
    lost.iter().for_each(|id| drop(world.crash(*id as u8)));
    world.serve(THREE, 6_000);
    let replies = world.submit_to_directory(Command::Replace(NodeId::new(lost[0])));
    let names_it = |it: &_| matches!(it, ReplyBody::Rejected(why) if why.contains("group 1 ") || why.contains("groups 1,"));
    assert!(replies.iter().any(names_it), "{replies:?}");
    world.direct(quorate_host::__private::force_replace(NodeId::new(lost[0])));
}

#[test]
fn a_lease_stays_while_a_hundred_nodes_are_replaced() {
    let mut world = with_groups(THREE, 1);
    for nth in 0..quorate_sim::__private::few_or_all(2, 100) {
        let [old, through, new] = [nth, nth + 2, nth + 3].map(|it| (it % 50 + 1) as u8);
        let kind = Of::Placed(Placed { founders: 0, seeds: 1 << through, ..Placed::of(3) });
        world.start(kind, new, Computer::new(nth as u8 + 4));
        world.serve(kind, 3_000);
        assert_eq!(world.dismiss(old), Some(ReplyBody::Leaving), "{nth}");
        for _ in 0..100 {
            world.serve(kind, if world[old].stopped.is_none() { 200 } else { 0 });
        }
        assert_eq!(world[old].stopped, Some(Ok(())), "{nth}");
        world.crash(old);
        assert_kept(&mut world, 1);
    }
}
