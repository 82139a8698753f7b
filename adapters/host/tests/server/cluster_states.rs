//! The groups of a cluster that have a database each.

mod memory;
mod refounding;

use crate::placement::placed;
use crate::shelves::{FAST, PADDING, open_databases, stored, with_databases};
use crate::writer::{CHUNK, EXPORT, Writer, ask_once, await_reply, order, reply, send, short};
use quorate::id::GroupId;
use quorate::raft::Raft;
use quorate::rng::Rng;
use quorate_host::group::cluster::directory;
use quorate_host::storage::platform::Platform as _;
use quorate_host::wire::diagnostics::FIGURES;
use quorate_host::wire::protocol::{Ask, ReplyBody};
use quorate_kit::shop::Summary;
use quorate_kit::simulated::peers::figure_named;
use quorate_kit::simulated::{End, World};
use quorate_sim::__private::few_or_all;
use std::path::Path;

/// The numbers of all replies that have arrived, in rising order.
fn answered(end: &End, group: u64) -> Vec<u64> {
    let replies = std::iter::from_fn(|| reply::<Summary>(end, group));
    let mut all = Vec::from_iter(replies.map(|it| it.number));
    all.sort_unstable();
    all
}

/// Three founders with so many groups. Each node sends so many bytes of its databases a second.
fn databases(groups: u64, rate: u64) -> Writer {
    let mut world = with_databases(placed(3), rate);
    world.limits = short;
    Writer::new(world.founded(), groups)
}

fn raft(world: &World, id: u8, group: u64) -> Option<&Raft> {
    world.raft(id, GroupId::new(group))
}

fn leader_of(world: &World, group: u64) -> u8 {
    world.leader_in(GroupId::new(group)).unwrap()
}

/// A figure that a node has for a group, or zero.
fn figure(world: &mut World, id: u8, group: u64, name: &str) -> u64 {
    match ask_once(world, id, group, FIGURES, Ask::Status) {
        Some(ReplyBody::Busy(all)) => figure_named(&all, name).unwrap_or(0),
        _ => 0,
    }
}

fn remove(writer: &mut Writer, group: u64) {
    writer.written.remove(&group);
    let group = GroupId::new(group);
    writer.world.direct(directory::Command::Remove { first: group, last: group });
}

fn replicas(writer: &Writer, id: u8) -> Vec<u64> {
    writer.written.keys().copied().filter(|it| raft(&writer.world, id, *it).is_some()).collect()
}

/// The groups of a node's database folders, each with the number of its orders.
fn folders(world: &World, id: u8) -> Vec<(u64, usize)> {
    stored(world, id).into_iter().map(|(group, it)| (group, it.now.shop.orders.len())).collect()
}

/// Within so many seconds each group has three databases with all its commands, and no node has any other.
#[track_caller]
fn agree_within(writer: &mut Writer, seconds: u64) {
    let Writer { world, written } = writer;
    let wanted = Vec::from_iter(written.iter().flat_map(|(group, it)| [(*group, it.orders); 3]));
    let mut all = Vec::new();
    for _ in 0..seconds * 4 {
        world.pass(250);
        all = world.live().into_iter().flat_map(|id| folders(world, id)).collect();
        all.sort_unstable();
        if all == wanted {
            return;
        }
    }
    panic!("the databases have {all:?}, not {wanted:?}: {}", world.logs());
}

/// So many groups, for each of which node 3 needs a whole state. It is down.
fn outrun(groups: u64, rate: u64) -> Writer {
    let mut writer = databases(groups, rate);
    writer.world.kill(3);
    (1..=groups).for_each(|group| writer.write(group, 70));
    writer.world.pass(2_000);
    writer.world.restart_each([1, 2]);
    (1..=groups).for_each(|group| writer.write(group, 1));
    writer
}

/// The groups of node 3 that receive a part of their state within so many milliseconds, and that still lack the rest.
fn fetching(writer: &mut Writer, millis: u64) -> Vec<u64> {
    let groups = replicas(writer, 3);
    let world = &mut writer.world;
    let received = |world: &mut World| {
        Vec::from_iter(groups.iter().map(|it| figure(world, 3, *it, "transfer_received_bytes")))
    };
    let before = received(world);
    world.pass(millis);
    let both = before.into_iter().zip(received(world));
    let goes_on = |(before, after): (u64, u64)| before < after && after < PADDING as u64;
    groups.iter().zip(both).filter(|it| goes_on(it.1)).map(|it| *it.0).collect()
}

#[test]
fn a_database_that_hangs_delays_no_other_group_and_causes_no_election() {
    let mut writer = databases(3, FAST);
    let terms = |world: &World| [0, 1, 2, 3].map(|it| raft(world, 1, it).unwrap().term());
    let before = terms(&writer.world);
    let end = writer.world.client(leader_of(&writer.world, 1));
    (1..=3).for_each(|id| writer.world[id].holds = |it| it.contains("commit 1;"));
    for nth in 1..=400 {
        send(&end, 1, nth, if nth % 4 == 0 { Ask::Query(None) } else { order(nth, 0) });
        writer.world.pass(1);
    }
    let began = writer.world.millis();
    [2, 3].into_iter().for_each(|group| writer.write(group, 150));
    assert!(writer.world.millis() - began < 1_500);
    writer.world.pass(5_000);
    (1..=3).for_each(|id| writer.world[id].release());
    writer.world.pass(2_000);
    assert_eq!(answered(&end, 1), Vec::from_iter(1..=400));
    assert_eq!(terms(&writer.world), before);
}

#[test]
fn a_backup_that_hangs_and_is_asked_for_again_delays_no_other_group() {
    let mut writer = databases(4, FAST);
    let other = (2..=4)
        .find(|it| leader_of(&writer.world, *it) == leader_of(&writer.world, 1))
        .unwrap_or(2);
    let leader = leader_of(&writer.world, 1);
    let end = writer.world.client(leader);
    writer.world[leader].holds = |it| it.contains("export 1;");
    for _ in 0..300 {
        send(&end, 1, EXPORT, Ask::Status);
        writer.world.pass(20);
    }
    writer.write(other, 1);
    agree_within(&mut writer, 2);
}

#[test]
fn each_request_gets_one_reply_when_its_group_is_removed() {
    let mut writer = databases(2, FAST);
    let leader = leader_of(&writer.world, 1);
    let end = writer.world.client(leader);
    writer.world[leader].holds = |it| it.contains("answer 1;") || it.contains("commit 1;");
    for nth in 1..=200 {
        let is_query = nth < 8 || nth % 4 == 0;
        send(&end, 1, nth, if is_query { Ask::Query(None) } else { order(nth, 0) });
        writer.world.pass(1);
    }
    send(&end, 1, EXPORT, Ask::Status);
    remove(&mut writer, 1);
    assert_eq!(answered(&end, 1), Vec::from_iter((1..=200).chain([EXPORT])));
    assert_eq!(folders(&writer.world, leader).len(), 2, "a job still has the database");
    writer.world[leader].release();
    agree_within(&mut writer, 1);
    assert_eq!((end.count(), open_databases(leader)), (0, 1));
}

#[test]
fn a_folder_stays_until_the_log_has_lost_its_group_and_a_leftover_goes_at_the_next_start() {
    let mut writer = databases(3, FAST);
    (1..=3).for_each(|group| writer.write(group, 70));
    let id = writer.world.leader() % 3 + 1;
    writer.world[id].holds = |it| it.contains("/log/");
    remove(&mut writer, 1);
    assert_eq!(folders(&writer.world, id).len(), 3);
    writer.world.restart(id);
    agree_within(&mut writer, 5);

    let id = writer.world.leader() % 3 + 1;
    writer.world[id].computer.state().fails = Some("remove /memory/data/database");
    remove(&mut writer, 2);
    assert_eq!(
        (folders(&writer.world, id).len(), writer.world[id].said("stays until its next start")),
        (2, 1)
    );
    writer.world[id].computer.state().fails = None;
    writer.world.restart(id);
    agree_within(&mut writer, 5);
}

#[test]
fn databases_move_to_nodes_that_join_and_from_one_that_leaves() {
    let mut writer = databases(5, 64 * CHUNK);
    (1..=5).for_each(|group| writer.write(group, 70));
    writer.world.start_each([4, 5]);
    for _ in 0..60 {
        (1..=5).for_each(|group| writer.write(group, 1));
        writer.world.pass(150);
    }
    agree_within(&mut writer, 20);
    assert_eq!([1, 2, 3, 4, 5].map(|id| folders(&writer.world, id).len()), [3; 5]);
    assert_eq!(writer.world.dismiss(1), Some(ReplyBody::Leaving));
    writer.world.pass(15_000);
    assert_eq!((writer.world[1].stopped.clone(), open_databases(1)), (Some(Ok(())), 0));
    agree_within(&mut writer, 5);
    (1..=5).for_each(|group| writer.assert_reads_all(group));
}

#[test]
fn each_query_gets_one_reply_when_its_group_moves_away() {
    let mut writer = databases(2, FAST);
    writer.write(2, 70);
    let leader = leader_of(&writer.world, 1);
    let end = writer.world.client(leader);
    writer.world[leader].holds = |it| it.contains("answer 1;");
    for nth in 1..=10 {
        send(&end, 1, nth, Ask::Query(None));
        writer.world.pass(1);
    }
    writer.world.start(4);
    // The second group cannot move, so the node that leaves goes on.
    writer.world[4].holds = |it| it.contains("commit 2;");
    writer.world.pass(3_000);
    assert_eq!(writer.world.dismiss(leader), Some(ReplyBody::Leaving));
    writer.world.pass(4_000);
    assert_eq!(replicas(&writer, leader), [2]);
    assert_eq!(answered(&end, 1), Vec::from_iter(1..=10));
    writer.world[leader].release();
    writer.world.pass(100);
    assert_eq!((end.count(), open_databases(leader)), (0, 1));
}

#[test]
fn each_command_takes_effect_once_while_nodes_crash_stall_and_join() {
    for seed in 0..std::env::var("SEEDS").map_or(few_or_all(1, 4), |it| it.parse().unwrap()) {
        println!("seed {seed}");
        let mut rng = Rng::new(seed);
        let mut writer = databases(3, 32 * CHUNK);
        for round in 0..8 {
            if round == 2 {
                writer.world.start(4);
            }
            let live = writer.world.live();
            let id = live[rng.draw() as usize % live.len()];
            match rng.draw() % 3 {
                0 => drop(writer.world.kill(id)),
                1 => writer.world[id].holds = |it| it.contains("transfers"),
                _ => writer.world.cut(id, live.iter().copied().filter(|it| *it != id)),
            }
            (1..=3).for_each(|group| writer.write(group, rng.draw() % 60));
            writer.world.cuts.clear();
            if writer.world.is_down(id) {
                writer.world.start(id);
            }
            writer.world[id].release();
            if rng.draw().is_multiple_of(4) {
                live.into_iter().for_each(|id| writer.world.restart(id));
            }
            writer.world.pass(rng.draw() % 1_500);
            (1..=3).for_each(|group| writer.assert_reads_all(group));
        }
        agree_within(&mut writer, 40);
    }
}

#[test]
fn at_most_four_states_are_on_their_way_to_a_node_while_the_senders_keep_their_rate() {
    let mut writer = outrun(10, 8 * CHUNK);
    writer.world.start(3);
    for _ in 0..20 {
        writer.world.pass(250);
        let mut lacking =
            Vec::from_iter(folders(&writer.world, 3).iter().filter(|it| it.1 == 0).map(|it| it.0));
        lacking.retain(|it| figure(&mut writer.world, 3, *it, "transfer_active") == 1);
        assert!(lacking.len() <= 4, "{lacking:?}");
    }
    agree_within(&mut writer, 40);
}

#[test]
fn the_transfers_of_a_node_share_its_rate() {
    let mut writer = outrun(4, 4 * CHUNK);
    writer.world.start(3);
    writer.world.pass(1_000);
    assert_eq!(fetching(&mut writer, 1_500), [1, 2, 3, 4]);
}

#[test]
fn at_most_four_groups_fetch_after_their_transfers_have_stalled() {
    let mut writer = outrun(10, FAST);
    writer.world.start(3);
    writer.world[3].holds = |it| it.contains("transfers");
    writer.world.pass(5_000);
    // Each round lets every transfer take one step. In the first one they write what they have asked for while they had a turn.
    let mut counts = Vec::new();
    for _ in 0..5 {
        let node = &mut writer.world[3];
        node.event_loop.inputs.append(&mut node.held);
        writer.world.pass(20);
        counts.push(writer.world[3].held.len());
    }
    assert_eq!(
        counts[1..].iter().max(),
        Some(&4),
        "so many groups write chunks at a time: {counts:?}"
    );
    writer.world[3].release();
    agree_within(&mut writer, 10);
}

#[test]
fn transfers_that_stall_do_not_block_the_others() {
    let mut writer = outrun(6, FAST);
    writer.world.start(3);
    writer.world[3].holds = |it| (1..=4).any(|group| it.contains(&format!("transfers/{group}-")));
    writer.world.pass(4_000);
    assert_eq!(folders(&writer.world, 3), [(1, 0), (2, 0), (3, 0), (4, 0), (5, 71), (6, 71)]);
    writer.world[3].release();
    agree_within(&mut writer, 10);
}

#[test]
fn a_group_that_is_removed_during_a_transfer_leaves_no_file() {
    let mut writer = outrun(2, 4 * CHUNK);
    writer.world.start(3);
    writer.world.pass(1_000);
    let group = fetching(&mut writer, 1_000)[0];
    remove(&mut writer, group);
    agree_within(&mut writer, 15);
    for id in 1..=3 {
        let names =
            writer.world[id].computer.subfolders(Path::new("/memory/data/transfers")).unwrap();
        assert!(!names.iter().any(|it| it.starts_with(&format!("{group}-"))), "{names:?}");
    }
}

#[test]
fn each_group_gives_a_backup_with_all_its_commands() {
    let mut writer = databases(3, FAST);
    for group in 1..=3 {
        writer.write(group, 10 * group);
        let end = writer.world.client(leader_of(&writer.world, group));
        let mut bytes = Vec::new();
        for nth in 0.. {
            send(&end, group, EXPORT - nth, Ask::Status);
            let Some(ReplyBody::Answer((size, part))) =
                await_reply::<(u64, Vec<u8>)>(&mut writer.world, &end, group)
            else {
                panic!()
            };
            bytes.extend(part);
            if size == bytes.len() as u64 {
                break;
            }
        }
        let orders = postcard::to_stdvec(&Vec::from_iter(1..=10 * group)).unwrap();
        assert!(bytes[PADDING..].windows(orders.len()).any(|it| it == orders));
    }
}

#[test]
fn a_node_ends_with_all_databases_closed_and_synced() {
    let mut writer = databases(3, FAST);
    writer.world[1].holds = |it| it.contains("commit 1;");
    [2, 3].into_iter().for_each(|group| writer.write(group, 5));
    let end = writer.world.client(leader_of(&writer.world, 1));
    send(&end, 1, 1, order(1, 0));
    writer.world.pass(10);
    writer.world.stop(1);
    writer.world.pass(600);
    assert_eq!(writer.world[1].stopped, None, "a job still has a database");
    writer.world[1].release();
    writer.world.pass(100);
    assert_eq!((writer.world[1].stopped.clone(), open_databases(1)), (Some(Ok(())), 0));
    let durable = stored(&writer.world, 1).into_iter().map(|it| it.1.durable.shop.orders.len());
    assert_eq!(Vec::from_iter(durable.skip(1)), [5, 5]);
}

#[test]
fn a_node_whose_database_fails_ends_with_all_of_them_closed() {
    let mut writer = databases(3, FAST);
    writer.world[1].holds = |it| it.contains("commit 2;");
    writer.world[1].computer.state().fails = Some("commit");
    [2, 3].into_iter().for_each(|group| {
        let end = writer.world.client(leader_of(&writer.world, group));
        send(&end, group, 1, order(1, 0));
        writer.world.pass(100);
    });
    writer.world[1].release();
    writer.world.pass(100);
    assert!(writer.world[1].failure().contains("the database has failed"));
    assert_eq!(open_databases(1), 0);
}
