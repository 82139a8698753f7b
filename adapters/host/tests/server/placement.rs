//! Nodes that join a cluster, leave it, move, or are evicted, and the replicas that follow them.

use quorate::id::{GroupId, NodeId};
use quorate::lease::Response;
use quorate_host::group::cluster::directory::Command;
use quorate_host::wire::protocol::{Ask, ReplyBody};
use quorate_kit::Kind::Cluster;
use quorate_kit::Plan;
use quorate_kit::simulated::{Computer, Parts as _, World, address};
use std::time::Duration;

/// A cluster whose groups have three replicas.
pub(crate) fn placed(founders: u8) -> Plan {
    Cluster.founders(founders).with(|it| it.replication_factor(3))
}

/// Such a cluster, from which a node must leave that was silent for so many milliseconds.
pub(crate) fn evicting(founders: u8, millis: u64) -> Plan {
    placed(founders).with(move |it| it.evict_after(Duration::from_millis(millis)))
}

/// Such a cluster that runs. Node N is in the zone N modulo 3.
pub(crate) fn zoned(founders: u8) -> World {
    let mut world = World::new(placed(founders));
    world.adjust(|id, config| config.cluster().zone = Some(format!("rack {}", id % 3)));
    world.founded()
}

/// A cluster in whose groups the lease 7 is granted.
pub(crate) fn with_groups(plan: Plan, groups: u64) -> World {
    let mut world = World::running(plan);
    create_and_grant(&mut world, groups);
    world
}

#[track_caller]
pub(crate) fn create_and_grant(world: &mut World, groups: u64) {
    world.create(1, groups);
    for group in 1..=groups {
        assert!(matches!(world.acquire_in(group, 7), Some(Response::Granted { .. })), "{group}");
    }
}

fn join(world: &mut World, ids: impl IntoIterator<Item = u8>) {
    ids.into_iter().for_each(|id| world.join(id));
    world.serve(12_000);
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
    let mut world = with_groups(placed(3), 20);
    join(&mut world, [4, 5]);
    assert_eq!(shares(&mut world), [(12, 4); 5]);
    assert_eq!(world.dismiss(1), Some(ReplyBody::Leaving));
    world.serve(8_000);
    assert_eq!(world[1].stopped, Some(Ok(())));
    assert_eq!(shares(&mut world), [(15, 5); 4]);
    world.restart_each(2..=5);
    world.serve(3_000);
    assert_kept(&mut world, 20);

    world.restart(1);
    world.serve(2_000);
    assert_eq!(world[1].stopped, Some(Ok(())), "it has left for good");
    world.through = Some(5);
    world.start_on(1, Computer::new(21));
    world.serve(12_000);
    assert_eq!(shares(&mut world), [(12, 4); 5]);
    assert_kept(&mut world, 20);
}

#[test]
fn a_node_that_the_groups_need_may_not_leave() {
    let mut world = with_groups(placed(3), 2);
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
    let mut world = with_groups(evicting(3, 2_000), 8);
    let lost = world.kill(2);
    world.pass(10_000);
    assert_eq!(nodes_of(&mut world, 1), [1, 2, 3]);
    join(&mut world, [4]);
    assert!((0..=8).all(|it| nodes_of(&mut world, it) == [1, 3, 4]));
    world.start_on(2, lost);
    world.serve(2_000);
    assert_eq!(world[2].stopped, Some(Ok(())));
    world.kill(1);
    world.pass(2_000);
    assert_kept(&mut world, 8);
}

#[test]
fn two_lost_disks_of_five_are_replaced_one_after_the_other() {
    let mut world = with_groups(Cluster.founders(5), 3);
    world.kill_each([4, 5]);
    world.replace_lost(4, 14);
    assert_eq!(world.members_in(1).unwrap()[3].role.replace("leader", "voter"), "voter");
    world.kill(1);
    world.pass(2_000);
    assert_kept(&mut world, 3);
}

#[test]
fn a_node_is_replaced_more_often_than_a_group_has_slots() {
    let mut world = with_groups(placed(3), 1);
    for disk in 10..50 {
        world.kill(3);
        world.pass(1_500);
        world.direct(Command::Replace(NodeId::new(3)));
        world.start_on(3, Computer::new(disk));
        world.serve(2_000);
    }
    world.kill(1);
    world.pass(2_000);
    assert_kept(&mut world, 1);
}

#[test]
fn the_replicas_of_a_group_are_in_different_zones() {
    let mut world = zoned(2);
    create_and_grant(&mut world, 12);
    join(&mut world, [4, 5]);
    join(&mut world, [3, 6]);
    for group in 1..=12 {
        let mut zones = Vec::from_iter(nodes_of(&mut world, group).iter().map(|it| it % 3));
        zones.sort_unstable();
        assert_eq!(zones, [0, 1, 2], "group {group}");
    }
    world.kill_each([1, 4]);
    world.pass(3_000);
    assert_kept(&mut world, 12);
}

#[test]
fn a_node_without_a_replica_names_one_that_has_it() {
    let mut world = with_groups(placed(3), 6);
    join(&mut world, 4..=9);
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
    let mut world = with_groups(placed(3), 3);
    // Each node knows only its own new address.
    world.adjust(|id, config| {
        let config = config.cluster();
        config.node.listen = address(100 + id);
        config.nodes[usize::from(id) - 1].address = address(100 + id);
    });
    world.restart_each([2, 3]);
    world.pass(3_000);
    world.kill(1);
    world.pass(3_000);
    let leader = world.leader();
    let commit = world[leader].server.raft().unwrap().commit();
    world.restart_each([2, 3]);
    world.pass(3_000);
    assert!(
        world[world.leader()].server.raft().unwrap().commit() > commit,
        "the addresses are stored"
    );
}

#[test]
fn a_node_that_was_away_while_all_others_changed_is_found_by_the_new_ones() {
    let mut world = with_groups(placed(3), 4);
    join(&mut world, [4]);
    let away = world.kill(3);
    for (new, old) in [(5, 1), (6, 2), (7, 4)] {
        world.through = Some(old);
        join(&mut world, [new]);
        world.dismiss(old);
        world.serve(5_000);
        assert_eq!(world[old].stopped, Some(Ok(())));
    }
    world.through = None;
    world.start_on(3, away);
    world.serve(5_000);
    world.kill(5);
    world.pass(3_000);
    assert_kept(&mut world, 4);
}

#[test]
fn a_node_of_a_copy_of_the_cluster_stops_no_node() {
    let mut world = with_groups(placed(3), 2);
    let mut clone = World::new(placed(3));
    clone.jump(world.millis());
    (1..=3).for_each(|id| clone.start_on(id, world[id].computer.copy()));
    clone.serve(8_000);
    clone.direct(Command::Remove { first: GroupId::new(1), last: GroupId::new(1) });
    world.pass(10_000);
    let own = world.kill(3);
    world.start_on(3, clone.kill(3));
    world.serve(5_000);
    assert!(
        [1, 2].iter().all(|id| world[*id].said("a copy of this cluster") == 1),
        "{:?}",
        world[1].log
    );
    assert_kept(&mut world, 2);
    world.start_on(3, own);
    world.kill(1);
    world.serve(3_000);
    assert_kept(&mut world, 2);
}

#[test]
fn an_idle_node_sends_no_more_in_a_larger_cluster_and_a_new_one_takes_only_its_share() {
    let mut world = World::running(placed(3));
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
        join(&mut world, first..count);
        let before = replicas(&world);
        join(&mut world, [count]);
        assert_eq!(replicas(&world).difference(&before).count(), 96 * 3 / usize::from(count));
        let sent = world.traffic();
        world.pass(5_000);
        rates.push((world.traffic() - sent) / usize::from(count) / 5);
    }
    println!("bytes a second from and to an idle node, with 8, 16 and 32 nodes: {rates:?}");
    assert!(rates[1] <= rates[0] && rates[2] <= rates[1] * 5 / 4, "{rates:?}");

    world.start_on(33, Computer::new(33));
    world.serve(2_000);
    assert!(world[33].said("no room for more") > 0);
    // A node that hangs closes no connection, so only gossip finds it.
    world.kill(33);
    world.suspended = Some(if world.leader() == 20 { 21 } else { 20 });
    world.pass(6_000);
    let others = Vec::from_iter(world.live().into_iter().filter(|it| world.suspended != Some(*it)));
    assert_eq!(others.into_iter().map(|id| world.leads(id)).sum::<u64>(), 96);
}

#[test]
fn idle_groups_keep_their_leases_through_a_step_of_the_clocks_and_a_restart_of_all_nodes() {
    let mut world = with_groups(placed(3), 3);
    world.serve(3_000);
    world.set_forward = 3_700_000;
    world.serve(1_000);
    world.restart_each(1..=3);
    world.serve(3_000);
    assert_kept(&mut world, 3);
}

#[test]
fn a_replacement_that_gives_groups_up_is_refused_unless_it_is_forced() {
    let mut world = with_groups(placed(3), 12);
    join(&mut world, [4, 5]);
    let mut lost = nodes_of(&mut world, 1);
    lost.pop();
    lost.iter().for_each(|id| drop(world.kill(*id as u8)));
    world.serve(6_000);
    let replies = world.submit_to_directory(Command::Replace(NodeId::new(lost[0])));
    let names_it = |it: &_| matches!(it, ReplyBody::Rejected(why) if why.contains("group 1 ") || why.contains("groups 1,"));
    assert!(replies.iter().any(names_it), "{replies:?}");
    world.direct(quorate_host::__private::force_replace(NodeId::new(lost[0])));
}

#[test]
fn a_lease_stays_while_a_hundred_nodes_are_replaced() {
    let mut world = with_groups(placed(3), 1);
    // A later node with the id of a founder lists no members.
    world.plan = placed(0);
    for nth in 0..quorate_sim::__private::few_or_all(2, 100) {
        let [old, through, new] = [nth, nth + 2, nth + 3].map(|it| (it % 50 + 1) as u8);
        world.through = Some(through);
        world.start_on(new, Computer::new(nth as u8 + 4));
        world.serve(3_000);
        assert_eq!(world.dismiss(old), Some(ReplyBody::Leaving), "{nth}");
        for _ in 0..100 {
            world.serve(if world[old].stopped.is_none() { 200 } else { 0 });
        }
        assert_eq!(world[old].stopped, Some(Ok(())), "{nth}");
        world.kill(old);
        assert_kept(&mut world, 1);
    }
}
