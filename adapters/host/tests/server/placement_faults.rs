//! Faults at awkward moments of joins, leaves and moves, and copies of a cluster that meet their original.

use crate::placement::{create_and_grant, evicting, placed, with_groups, zoned};
use quorate::id::{GroupId, NodeId};
use quorate::lease::Response;
use quorate_host::group::cluster::directory::Command;
use quorate_host::service::rules::Policy;
use quorate_host::wire::protocol::ReplyBody;
use quorate_kit::Kind::Cluster;
use quorate_kit::simulated::peers::{acquire, open_and};
use quorate_kit::simulated::{Computer, Launch, Parts as _, World};

fn join(world: &mut World, ids: impl IntoIterator<Item = u8>) {
    ids.into_iter().for_each(|id| world.join(id));
    world.serve(8_000);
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
fn admit_and_crash(world: &mut World, id: u8) -> Computer {
    let before = figure(world, "nodes");
    world.start_on(id, Computer::new(id));
    for _ in 0..500 {
        world.pass(5);
        if figure(world, "nodes") > before {
            return world.kill(id);
        }
    }
    panic!("before the fault: not admitted");
}
fn clone_of(world: &mut World, ids: &[u8]) -> World {
    let mut clone = World::new(&world.plan);
    clone.jump(world.millis());
    ids.iter().for_each(|id| clone.start_on(*id, world[*id].computer.copy()));
    clone.serve(8_000);
    clone
}
fn align(a: &mut World, b: &mut World) {
    let to = a.millis().max(b.millis());
    a.pass(to - a.millis());
    b.pass(to - b.millis());
}

#[test]
fn a_node_that_dies_right_after_its_admission_can_leave() {
    let mut world = with_groups(placed(3), 4);
    admit_and_crash(&mut world, 4);
    world.pass(5_000);
    assert_eq!(world.dismiss(4), Some(ReplyBody::Leaving));
    world.serve(60_000);
    assert_settled(&mut world, 3, 4);
}

#[test]
fn a_joiner_that_loses_its_disk_while_another_node_is_dead() {
    let mut world = with_groups(placed(3), 2);
    world.kill(3);
    world.pass(4_000);
    admit_and_crash(&mut world, 4);
    assert_eq!(world.dismiss(3), Some(ReplyBody::Leaving));
    world.pass(4_000);
    world.replace_lost(4, 14);
    join(&mut world, [5]);
    world.serve(60_000);
    assert_settled(&mut world, 4, 2);
}

#[test]
fn a_leave_that_waits_for_a_quorum_does_not_block_the_repair() {
    let mut world = World::running(placed(5));
    world.kill_each([4, 5]);
    world.pass(4_000);
    create_and_grant(&mut world, 2);
    assert_eq!(world.dismiss(1), Some(ReplyBody::Leaving));
    world.pass(2_000);
    join(&mut world, [6, 7]);
    for id in [4, 5] {
        assert_eq!(world.dismiss(id), Some(ReplyBody::Leaving));
        world.pass(2_000);
    }
    world.serve(60_000);
    assert_settled(&mut world, 4, 2);
}

#[test]
fn a_dead_node_can_leave_after_the_groups_have_shrunk() {
    let mut world = with_groups(placed(3), 6);
    let dead = if world.leader() == 3 { 2 } else { 3 };
    world.kill(dead);
    world.direct(Command::SetReplicationFactor(2));
    world.pass(4_000);
    assert_eq!(world.dismiss(dead), Some(ReplyBody::Leaving));
    world.serve(60_000);
    assert_settled(&mut world, 2, 6);
}

#[test]
fn a_founder_is_replaced_while_another_founder_is_down() {
    let mut world = with_groups(placed(3), 2);
    join(&mut world, [4, 5]);
    assert_eq!(world.dismiss(1), Some(ReplyBody::Leaving));
    world.serve(6_000);
    assert_eq!(world[1].stopped, Some(Ok(())));
    world.kill(3);
    world.replace_lost(3, 13);
    world.serve(30_000);
    let role = world.members_in(0).unwrap().into_iter().find(|it| it.node == 3).unwrap().role;
    assert!(role != "none", "{}", dump(&mut world, 2));
}

#[test]
fn a_node_of_a_copy_stops_no_node_after_both_have_grown() {
    let mut world = with_groups(placed(3), 2);
    let mut clone = clone_of(&mut world, &[1, 2, 3]);
    clone.start_on(4, Computer::new(44));
    clone.serve(8_000);
    for n in 0..100 {
        clone.acquire_in(1, 100 + n);
    }
    clone.restart(3);
    clone.serve(2_000);
    join(&mut world, [4]);
    align(&mut world, &mut clone);
    let own = world.kill(3);
    world.start_on(3, clone.kill(3));
    world.serve(5_000);
    world.kill(3);
    world.start_on(3, own);
    world.serve(20_000);
    assert!(
        world[3].stopped.is_none() && figure(&mut world, "nodes_silent") == 0,
        "{:?} {}",
        world[3].stopped.clone(),
        dump(&mut world, 2)
    );
}

#[test]
fn a_node_of_the_original_stops_no_node_of_the_copy() {
    let mut old = with_groups(placed(3), 2);
    let mut world = clone_of(&mut old, &[1, 2, 3]);
    for n in 0..100 {
        old.acquire_in(1, 100 + n);
    }
    old.restart(3);
    old.serve(2_000);
    align(&mut world, &mut old);
    let own = world.kill(3);
    world.start_on(3, old.kill(3));
    world.serve(5_000);
    world.kill(3);
    world.start_on(3, own);
    world.serve(20_000);
    assert!(
        world[3].stopped.is_none() && figure(&mut world, "nodes_silent") == 0,
        "{:?} {}",
        world[3].stopped.clone(),
        dump(&mut world, 2)
    );
}

#[test]
fn the_copy_takes_no_membership_of_the_original() {
    let mut old = with_groups(placed(3), 2);
    let mut world = clone_of(&mut old, &[1, 2, 3]);
    join(&mut old, [4, 5]);
    old.direct(Command::SetReplicationFactor(2));
    align(&mut world, &mut old);
    let own = world.kill(3);
    world.start_on(3, old.kill(3));
    world.serve(5_000);
    world.kill(3);
    world.start_on(3, own);
    world.serve(20_000);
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
    let mut world = with_groups(Cluster.founders(5), 1);
    let away = world.kill(5);
    for disk in 10..38 {
        world.kill(4);
        world.pass(1_500);
        world.direct(Command::Replace(NodeId::new(4)));
        world.start_on(4, Computer::new(disk));
        world.serve(2_000);
    }
    world.start_on(5, away);
    world.serve(20_000);
    let voters = world.members_in(1).unwrap().iter().filter(|it| it.role != "none").count();
    assert!(voters == 5, "{}", dump(&mut world, 1));
}

#[test]
fn one_broken_link_evicts_no_healthy_node() {
    let mut world = with_groups(evicting(5, 5_000), 4);
    let leader = world.leader();
    let other = leader % 5 + 1;
    world.cut_one_way(other, leader);
    world.serve(20_000);
    assert_eq!(world[other].stopped, None, "{:?}", world[leader].log);
}

#[test]
fn an_admitted_node_whose_seed_has_died_is_found() {
    let mut world = with_groups(placed(3), 4);
    let seed = world.leader() % 3 + 1;
    world.through = Some(seed);
    let computer = admit_and_crash(&mut world, 4);
    world.kill(seed);
    world.start_on(4, computer);
    world.serve(30_000);
    let role = world.members_in(0).unwrap().into_iter().find(|it| it.node == 4).unwrap().role;
    assert!(role != "none", "{}", dump(&mut world, 2));
}

#[test]
fn an_evicted_node_ends_although_most_of_its_partners_have_left() {
    let mut world = with_groups(placed(3), 2);
    join(&mut world, [4]);
    let away = world.kill(3);
    join(&mut world, [5, 6]);
    for id in [3, 1, 2] {
        assert_eq!(world.dismiss(id), Some(ReplyBody::Leaving));
        world.serve(6_000);
    }
    assert_settled(&mut world, 3, 2);
    world.start_on(3, away);
    world.serve(30_000);
    assert_eq!(world[3].stopped, Some(Ok(())), "{:?}", world[3].log);
}

#[test]
fn two_evicted_nodes_do_not_keep_each_other_waiting() {
    let mut world = with_groups(placed(3), 2);
    join(&mut world, [4, 5]);
    let away = [3, 4].map(|id| (id, world.kill(id)));
    join(&mut world, [6, 7]);
    for id in [3, 4, 1, 2] {
        assert_eq!(world.dismiss(id), Some(ReplyBody::Leaving));
        world.serve(6_000);
    }
    away.into_iter().for_each(|(id, computer)| world.start_on(id, computer));
    world.serve(30_000);
    assert!([3, 4].iter().all(|id| world[*id].stopped == Some(Ok(()))), "{:?}", world[3].log);
}

#[test]
fn an_older_copy_with_one_replica_grants_no_lease_twice() {
    let mut world = with_groups(placed(3), 3);
    world.direct(Command::SetReplicationFactor(1));
    world.pass(8_000);
    let id = world.members_in(1).unwrap()[0].node as u8;
    let copy = world[id].computer.copy();
    assert!(world.grants(id, 8, 1), "before the fault:");
    world.kill(id);
    let opened = world.open(Launch { computer: copy, ..world.launch(id) });
    assert!(opened.err().unwrap().to_string().contains("--accept-copy"));
}

#[test]
fn a_fourth_node_does_not_make_the_directory_depend_on_a_zone() {
    let mut world = zoned(3);
    create_and_grant(&mut world, 2);
    join(&mut world, [4]);
    world.kill_each([1, 4]);
    world.pass(5_000);
    assert_kept(&mut world, 2);
    assert!(world.members_in(0).is_some(), "the directory has no leader");
}

#[test]
fn a_single_founder_with_one_replica_hands_all_over_despite_crashes() {
    for (victim, at) in [1, 2].into_iter().flat_map(|v| (0..6).map(move |it| (v, it * 61))) {
        let mut world = with_groups(placed(1), 3);
        world.direct(Command::SetReplicationFactor(1));
        join(&mut world, [2]);
        assert_eq!(world.dismiss(1), Some(ReplyBody::Leaving));
        world.pass(25);
        world[victim].holds = |_| true;
        world.pass(at);
        world.restart(victim);
        world.serve(3_000);
        if world[1].stopped.is_none() {
            world.dismiss(1);
        }
        world.serve(6_000);
        println!("{victim} {at}");
        assert_settled(&mut world, 1, 3);
        assert_eq!(world[1].stopped, Some(Ok(())));
    }
}

#[test]
fn a_cluster_is_copied_during_moves() {
    for at in (0..5).map(|it| 20 + it * 90) {
        let mut world = with_groups(placed(3), 4);
        join(&mut world, [4]);
        let leader = world.leader();
        world.dismiss(leader);
        world.pass(at);
        let mut clone = clone_of(&mut world, &[1, 2, 3, 4]);
        clone.serve(5_000);
        println!("{at}");
        assert_settled(&mut clone, 3, 4);
    }
}

/// Its nodes keep their rules, and so does each that starts later.
fn old_cluster(count: u8, groups: u64) -> World {
    let mut world = World::new(Cluster.founders(count));
    world.rules = Policy::Keep;
    let mut world = world.founded();
    create_and_grant(&mut world, groups);
    world
}

#[test]
fn an_old_cluster_with_replacements_gets_its_map() {
    let mut world = old_cluster(3, 3);
    for (id, disk) in [(3, 13), (2, 12), (3, 23), (1, 11)] {
        world.kill(id);
        world.pass(2_000);
        world.direct(Command::Replace(NodeId::new(id.into())));
        world.start_on(id, Computer::new(disk));
        world.serve(5_000);
    }
    world.rules = Policy::Raise;
    world.restart_each(1..=3);
    world.plan = placed(3);
    world.serve(8_000);
    assert_settled(&mut world, 3, 3);
    join(&mut world, [4, 5, 6]);
    for id in [1, 2, 3] {
        world.dismiss(id);
        world.serve(4_000);
    }
    world.restart_each(4..=6);
    world.serve(3_000);
    assert_settled(&mut world, 3, 3);
}

#[test]
fn the_first_map_is_made_while_two_old_replacements_are_under_way() {
    // The successors never catch up before the map.
    let mut world = old_cluster(5, 3);
    world.kill(4);
    world.kill(5);
    world.pass(2_000);
    world.direct(Command::Replace(NodeId::new(5)));
    world.direct(Command::Replace(NodeId::new(4)));
    world.rules = Policy::Raise;
    world.restart_each(1..=3);
    for id in [4, 5] {
        world.start_on(id, Computer::new(10 + id));
    }
    world.serve(15_000);
    assert_settled(&mut world, 5, 3);
    world.kill(1);
    world.kill(2);
    world.pass(4_000);
    assert_kept(&mut world, 3);
}

#[test]
fn replicas_leave_and_return_while_a_disk_hangs() {
    for victim in 2..=3 {
        let mut world = with_groups(placed(3), 6);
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
            world.restart(victim)
        } else {
            world[victim].release()
        }
        world.serve(8_000);
        assert_settled(&mut world, 3, 6);
        world.restart(victim);
        world.kill(victim % 3 + 1);
        world.serve(4_000);
        assert_kept(&mut world, 6);
    }
}

#[test]
fn a_joiner_whose_disk_hangs_can_leave() {
    let mut world = with_groups(placed(3), 4);
    let computer = admit_and_crash(&mut world, 4);
    world.start_on(4, computer);
    while world[4].stopped.is_none() {
        world.pass(1);
    }
    world.restart(4);
    world[4].holds = |_| true;
    world.pass(3_000);
    assert_eq!(world.dismiss(4), Some(ReplyBody::Leaving));
    world.serve(30_000);
    assert_settled(&mut world, 3, 4);
}

#[test]
fn a_shrinking_group_is_not_left_to_a_hanging_disk() {
    for victim in 2..=3 {
        let mut world = with_groups(placed(3), 6);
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
    let mut world = with_groups(placed(3), 2);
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
    let mut world = with_groups(placed(3), 6);
    world.kill(3);
    let end = world.client(world.leader());
    end.put(&open_and(GroupId::ZERO, 999_999, Command::SetReplicationFactor(2)).concat());
    world.pass(20_000);
    assert_kept(&mut world, 6);
}

#[test]
fn a_node_of_a_copy_ends_no_leaving_node() {
    let mut world = with_groups(placed(3), 4);
    join(&mut world, [4]);
    let fourth = world.kill(4);
    world.pass(4_000);
    assert_eq!(world.dismiss(3), Some(ReplyBody::Leaving));
    world.pass(2_000);
    let mut clone = World::new(placed(3));
    clone.jump(world.millis());
    (1..=3).for_each(|id| clone.start_on(id, world[id].computer.copy()));
    clone.start_on(4, fourth.copy());
    clone.serve(12_000);
    align(&mut world, &mut clone);
    assert_kept(&mut world, 4);
    assert_eq!(world[3].stopped, None, "before the fault:");
    world.start_on(4, clone.kill(4));
    world.serve(5_000);
    assert!(world[3].stopped.is_none(), "{:?} {}", world[3].stopped.clone(), dump(&mut world, 4));
}

#[test]
fn moves_with_snapshots_and_trimmed_logs() {
    let mut world = with_groups(placed(3), 3);
    join(&mut world, [4]);
    let away = world.kill(4);
    let fill = |world: &mut World, base: u64| {
        for round in 0..12 {
            for id in world.live() {
                let end = world.client(id);
                for n in 0..100 {
                    let client = base + round * 100 + n;
                    end.put(&open_and(GroupId::new(1), client, acquire(8)).concat());
                    end.put(
                        &open_and(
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
    join(&mut world, [5, 6]);
    world.dismiss(1);
    world.serve(5_000);
    fill(&mut world, 2_000_000);
    world.start_on(4, away);
    world.serve(5_000);
    world.dismiss(2);
    world.serve(5_000);
    world.restart_each(3..=6);
    world.serve(5_000);
    assert_settled(&mut world, 4, 3);
}

#[test]
fn a_move_to_a_node_whose_disk_hangs_does_not_block_an_eviction() {
    let mut world = with_groups(placed(3), 8);
    join(&mut world, [4, 5]);
    world[5].holds = |_| true;
    world.pass(5_000);
    assert_eq!(world.dismiss(2), Some(ReplyBody::Leaving));
    world.serve(60_000);
    assert_settled(&mut world, 4, 8);
}

#[test]
fn a_dead_founder_is_replaced_after_a_joiner_has_died() {
    let mut world = with_groups(placed(3), 2);
    admit_and_crash(&mut world, 4);
    world.kill(3);
    world.pass(4_000);
    world.direct(Command::Replace(NodeId::new(4)));
    world.replace_lost(3, 13);
    world.start_on(4, Computer::new(14));
    world.serve(60_000);
    assert_settled(&mut world, 4, 2);
}

#[test]
fn a_group_that_is_created_just_after_a_crash_gets_a_leader() {
    let mut world = with_groups(placed(3), 1);
    join(&mut world, [4, 5]);
    world.kill_each([4, 5]);
    world.pass(700);
    world.create(2, 4);
    world.pass(3_000);
    world.replace_lost(4, 14);
    world.replace_lost(5, 15);
    world.pass(20_000);
    assert!((2..=4).all(|it| world.members_in(it).is_some()), "{}", dump(&mut world, 4));
}

#[test]
fn a_node_leaves_and_joins_again_while_another_one_is_away() {
    let mut world = with_groups(placed(3), 6);
    join(&mut world, [4, 5]);
    let away = world.kill(3);
    world.pass(3_000);
    world.dismiss(4);
    world.serve(6_000);
    let old = world.kill(4);
    world.start_on(4, Computer::new(14));
    world.serve(6_000);
    world.direct(Command::Remove { first: GroupId::new(6), last: GroupId::new(6) });
    let new = world.kill(4);
    world.start_on(4, old);
    world.start_on(3, away);
    world.serve(3_000);
    world.kill(4);
    world.start_on(4, new);
    world.serve(10_000);
    assert_settled(&mut world, 5, 5);
    assert_eq!(figure(&mut world, "nodes_silent"), 0);
}

/// The disk hangs from the first step on, and then the power fails: nothing after the opening is on the disk.
fn mark_is_lost(accept: bool) {
    use quorate_host::storage::platform::Platform as _;
    let mut world = with_groups(placed(3), 2);
    world.pass(2_000);
    let computer = world.kill(3).copy();
    let mut config = world.config(3);
    config.cluster().accept_copy = accept;
    if accept {
        computer.accept_copy(std::path::Path::new(""));
    }
    world.start_as(Launch { config, computer: computer.clone(), ..world.launch(3) });
    let on_disk = computer.copy();
    if accept {
        on_disk.accept_copy(std::path::Path::new(""));
    }
    world[3].holds = |_| true;
    world.pass(5_000);
    world.kill(3);
    world.start_on(3, on_disk);
    world.serve(10_000);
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
        let mut world = with_groups(placed(3), 1);
        world.direct(Command::SetReplicationFactor(2));
        world.pass(3_000);
        world.kill(3);
        world.pass(wait);
        world.dismiss(2);
        world.pass(10_000);
        if world.members_in(0).is_none() {
            bad.push(wait)
        }
    }
    assert!(bad.is_empty(), "{bad:?}");
}
