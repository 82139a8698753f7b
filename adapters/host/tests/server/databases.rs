//! Nodes with a database: slow commands, nodes that catch up, and the files of their transfers.

use crate::shelves::{FAST, PADDING, Stored, stored, with_databases};
use crate::writer::{self, Asked, CHUNK, EXPORT, Said, Writer, order, send, short};
use quorate::limits::Limits;
use quorate::rng::Rng;
use quorate_host::disk::Disk as _;
use quorate_host::storage::platform::Platform as _;
use quorate_host::wire::protocol::ReplyBody;
use quorate_kit::Kind::Raft;
use quorate_kit::simulated::{End, GROUP, World};
use quorate_sim::__private::few_or_all;
use std::path::Path;

const TRANSFERS: &str = "/memory/data/transfers";
/// At this rate a state takes about five seconds.
const SLOW: u64 = 32 << 10;
/// The number of the only group.
const ONLY: u64 = GROUP.number();

fn is_commit(touched: &str) -> bool {
    touched.contains("commit")
}

fn reply(end: &End) -> Option<Said> {
    writer::reply(end, ONLY).map(|it| it.body)
}

fn running(members: u8, rate: u64, limits: fn(Limits) -> Limits) -> Writer {
    let mut world = with_databases(Raft.founders(members), rate);
    world.limits = limits;
    Writer::new(world.founded(), ONLY)
}

fn followers(world: &World) -> Vec<u8> {
    let leaders = world.leaders(GROUP);
    world.live().into_iter().filter(|it| !leaders.contains(it)).collect()
}

/// Takes followers away until they need a whole state.
fn outrun(writer: &mut Writer, count: usize) -> Vec<u8> {
    let away = followers(&writer.world)[..count].to_vec();
    writer.world.kill_each(away.clone());
    writer.write(ONLY, 150);
    writer.world.pass(2_000);
    writer.world.restart_each(writer.world.started());
    writer.write(ONLY, 1);
    away
}

/// Three nodes, of which one has about two fifths of a state. Returns its sender and itself.
fn in_transfer() -> (Writer, u8, u8) {
    let mut writer = running(3, SLOW, short);
    let away = outrun(&mut writer, 1)[0];
    let sender = writer.world.leader();
    writer.world.start(away);
    until_received(&mut writer.world, away, 8 * CHUNK);
    (writer, sender, away)
}

fn until_received(world: &mut World, id: u8, bytes: u64) {
    for _ in 0..400 {
        if world.figure_at(id, "transfer_received_bytes") >= bytes {
            return;
        }
        world.pass(50);
    }
    panic!("node {id} receives too little: {}", world.logs());
}

fn database(world: &World, id: u8) -> Stored {
    stored(world, id).remove(0).1
}

fn imports(world: &World, id: u8) -> usize {
    database(world, id).imports
}

/// Each node that was started gets each command once, within so many seconds.
#[track_caller]
fn agree_within(writer: &mut Writer, seconds: u64) {
    let all = Vec::from_iter(1..=writer.written[&ONLY].orders as u64);
    let world = &mut writer.world;
    let mut lacking = Vec::new();
    for _ in 0..seconds * 4 {
        world.pass(250);
        lacking = world.started();
        lacking.retain(|id| database(world, *id).now.shop.orders != all);
        if lacking.is_empty() {
            return;
        }
    }
    panic!("the nodes {lacking:?} do not catch up: {}", world.logs());
}

#[track_caller]
fn have_no_files(world: &mut World) {
    world.pass(5_000);
    for id in world.started() {
        assert_eq!(world[id].computer.files(TRANSFERS), [""; 0], "node {id}");
    }
}

/// Changes a byte near the end of the first file that a node keeps for others.
fn damage(world: &World, id: u8) {
    let computer = &world[id].computer;
    let disk = computer.open(Path::new(TRANSFERS)).unwrap();
    let file = disk.open(&computer.files(TRANSFERS)[0]).unwrap();
    let offset = disk.length(&file).unwrap() - 40;
    let mut byte = [0];
    disk.read_at(&file, offset, &mut byte).unwrap();
    disk.write_at(&file, offset, &[!byte[0]]).unwrap();
}

#[test]
fn a_transfer_resumes_after_a_cut_from_a_sender_that_no_longer_leads() {
    let (mut writer, sender, away) = in_transfer();
    writer.world.cut(sender, (1..=3).filter(|it| *it != sender));
    writer.world.pass(4_000);
    assert_ne!(writer.world.leader(), sender);
    writer.world.cuts.clear();
    agree_within(&mut writer, 20);
    let leader = writer.world.leader();
    assert_eq!(
        (imports(&writer.world, away), writer.world.figure_at(leader, "transfer_sent_bytes")),
        (1, 0)
    );
    assert!(writer.world.figure_at(away, "transfer_received_bytes") < PADDING as u64 + 2 * CHUNK);
    assert_eq!(writer.world.figure_at(away, "transfer_resumed"), 1);
    have_no_files(&mut writer.world);
}

#[test]
fn a_transfer_that_outlasts_the_log_needs_one_state() {
    let (mut writer, sender, away) = in_transfer();
    writer.write(ONLY, 400);
    assert!(writer.world[sender].server.raft().unwrap().log().start().index.number() > 400);
    assert_eq!(imports(&writer.world, away), 0);
    agree_within(&mut writer, 20);
    assert_eq!(imports(&writer.world, away), 1);
    have_no_files(&mut writer.world);
}

/// The follower crashes so many milliseconds after the last command.
fn returns_without_a_whole_state(millis: u64) {
    let mut writer = running(3, FAST, short);
    let away = followers(&writer.world)[0];
    writer.world.pass(millis);
    writer.world.kill(away);
    writer.write(ONLY, 300);
    writer.world.start(away);
    agree_within(&mut writer, 10);
    assert_eq!(imports(&writer.world, away), 0);
    have_no_files(&mut writer.world);
}

#[test]
fn a_follower_that_was_away_needs_no_whole_state() {
    returns_without_a_whole_state(2_000);
}

#[test]
fn a_follower_that_crashed_before_its_database_was_synced_needs_no_whole_state() {
    returns_without_a_whole_state(0);
}

#[test]
fn a_transfer_keeps_its_rate() {
    let (mut writer, sender, _) = in_transfer();
    let before = writer.world.figure_at(sender, "transfer_sent_bytes");
    writer.world.pass(2_000);
    let sent = writer.world.figure_at(sender, "transfer_sent_bytes") - before;
    assert!(sent.abs_diff(2 * SLOW) <= CHUNK + 200, "{sent}");
}

#[test]
fn a_slow_transfer_that_loses_nothing_sends_each_chunk_once() {
    let mut writer = running(3, 2 * CHUNK, short);
    let away = outrun(&mut writer, 1)[0];
    let sender = writer.world.leader();
    writer.world.delay_ms = 2;
    writer.world.start(away);
    agree_within(&mut writer, 40);
    writer.world.delay_ms = 0;
    let sent = writer.world.figure_at(sender, "transfer_sent_bytes");
    assert!(sent < PADDING as u64 + 2 * CHUNK, "{sent} bytes for a state of {PADDING}");
}

#[test]
fn slow_commands_cause_no_election_and_reads_wait_for_them() {
    let mut writer = running(3, FAST, short);
    let leader = writer.world.leader();
    let terms = |world: &World| [1, 2, 3].map(|id| world[id].server.raft().unwrap().term());
    let before = terms(&writer.world);
    let [writes, reads] = [(); 2].map(|()| writer.world.client(leader));
    for nth in 1..=10 {
        (1..=3).for_each(|id| writer.world[id].holds = is_commit);
        send(&writes, ONLY, nth, order(nth, 0));
        writer.world.pass(1);
        send(&reads, ONLY, nth, Asked::Query(None));
        writer.world.pass(400);
        assert!(reply(&writes).is_none() && reply(&reads).is_none());
        (1..=3).for_each(|id| writer.world[id].release());
        writer.world.pass(1);
        assert!(matches!(reply(&writes), Some(ReplyBody::Done(_))));
        assert!(
            matches!(reply(&reads), Some(ReplyBody::Answer(it)) if it.orders.len() as u64 == nth)
        );
    }
    assert_eq!(terms(&writer.world), before);
}

#[test]
fn a_node_catches_up_if_its_sender_dies_or_either_restarts() {
    for (is_sender, returns) in [(true, false), (true, true), (false, true)] {
        let (mut writer, sender, away) = in_transfer();
        let id = if is_sender { sender } else { away };
        writer.world.kill(id);
        if returns {
            writer.world.start(id);
        }
        agree_within(&mut writer, 30);
        writer.write(ONLY, 1);
        have_no_files(&mut writer.world);
    }
}

#[test]
fn a_node_catches_up_after_a_write_has_failed_on_either_side() {
    for is_sender in [false, true] {
        let mut writer = running(3, SLOW, short);
        let away = outrun(&mut writer, 1)[0];
        let id = if is_sender { writer.world.leader() } else { away };
        writer.world.start(away);
        writer.world[id].computer.state().fails = Some("transfers");
        writer.world.pass(2_000);
        assert_eq!(writer.world[id].said("it is broken"), 1);
        writer.world[id].computer.state().fails = None;
        agree_within(&mut writer, 45);
        have_no_files(&mut writer.world);
    }
}

#[test]
fn a_node_catches_up_if_the_export_is_damaged() {
    let (mut writer, sender, away) = in_transfer();
    damage(&writer.world, sender);
    agree_within(&mut writer, 30);
    assert_eq!(writer.world[away].said("cannot take the state"), 1);
}

#[test]
fn two_nodes_catch_up_if_the_export_that_they_share_is_damaged() {
    let mut writer = running(5, CHUNK * 2, short);
    let away = outrun(&mut writer, 2);
    let sender = writer.world.leader();
    writer.world.start(away[0]);
    until_received(&mut writer.world, away[0], 12 * CHUNK);
    damage(&writer.world, sender);
    writer.world.start(away[1]);
    agree_within(&mut writer, 150);
}

#[test]
fn a_node_catches_up_if_a_file_of_kept_entries_is_damaged() {
    let mut writer = running(3, FAST, short);
    let away = followers(&writer.world)[0];
    writer.world.pass(2_000);
    writer.world.kill(away);
    writer.write(ONLY, 150);
    damage(&writer.world, writer.world.leader());
    writer.world.start(away);
    agree_within(&mut writer, 90);
}

#[test]
fn a_node_removes_the_part_of_a_file_that_it_no_longer_needs() {
    let mut writer = running(3, CHUNK, short);
    let leader = writer.world.leader();
    let [away, other] = followers(&writer.world)[..] else { panic!("there are two followers") };
    writer.world.kill(away);
    // The other follower keeps its whole log, because its database is behind.
    writer.world[other].holds = is_commit;
    writer.write_long(ONLY, 80, 2_000);
    writer.world.pass(2_000);
    writer.world.start(away);
    until_received(&mut writer.world, away, CHUNK);
    writer.world.kill(leader);
    writer.world.pass(5_000);
    writer.world[other].release();
    agree_within(&mut writer, 30);
    writer.world.pass(20_000);
    assert_eq!(writer.world.figure_at(away, "transfer_active"), 0);
    // The new leader keeps entries for the old one.
    assert_eq!(writer.world[away].computer.files(TRANSFERS), [""; 0]);
}

#[test]
fn a_backup_whose_file_cannot_be_read_is_refused() {
    let mut writer = running(3, FAST, short);
    let leader = writer.world.leader();
    let end = writer.world.client(leader);
    // The job that exports opens the folder first, and the one that reads opens it next.
    writer.world[leader].computer.state().opens = Some(1);
    send(&end, ONLY, EXPORT, Asked::Status);
    writer.world.pass(3_000);
    assert_eq!(writer.world[leader].said("cannot give the state"), 1);
    assert!(matches!(reply(&end), Some(ReplyBody::Busy(_))), "the client has no outcome");
    have_no_files(&mut writer.world);
}

#[test]
fn a_file_is_removed_although_its_folder_could_not_be_opened_once() {
    let mut writer = running(3, FAST, short);
    let leader = writer.world.leader();
    let away = followers(&writer.world)[0];
    writer.world.kill(away);
    writer.write(ONLY, 150);
    writer.world.pass(2_000);
    assert!(!writer.world[leader].computer.files(TRANSFERS).is_empty());
    // A node that no longer leads keeps nothing for followers.
    writer.world[leader].computer.state().opens = Some(0);
    writer.world.cut(leader, (1..=3).filter(|it| *it != leader));
    writer.world.pass(3_000);
    assert_eq!(writer.world.figure_at(leader, "transfer_kept_bytes"), 0);
    writer.world.pass(35_000);
    have_no_files(&mut writer.world);
}

#[test]
fn a_follower_whose_database_stalls_beyond_its_log_needs_no_whole_state() {
    let mut writer = running(3, FAST, short);
    let slow = followers(&writer.world)[0];
    writer.world[slow].holds = is_commit;
    writer.write(ONLY, 300);
    writer.world.pass(3_000);
    writer.world[slow].release();
    agree_within(&mut writer, 10);
    assert_eq!(imports(&writer.world, slow), 0);
    have_no_files(&mut writer.world);
}

#[test]
fn a_follower_that_takes_no_entries_is_not_flooded_with_them() {
    let mut writer = running(3, FAST, |it| it);
    let slow = followers(&writer.world)[0];
    writer.world[slow].holds = is_commit;
    writer.write_long(ONLY, 650, 15_000);
    let before = writer.world.traffic();
    writer.world.pass(1_000);
    let moved = writer.world.traffic().saturating_sub(before) / 2;
    assert!(writer.world.figure_at(slow, "database_backlog") < 600);
    assert!(moved < 8 << 20, "{moved} bytes in a second");
    writer.world[slow].release();
    agree_within(&mut writer, 5);
}

#[test]
fn each_command_takes_effect_once_across_crashes_cuts_and_stalls() {
    for seed in 0..std::env::var("SEEDS").map_or(few_or_all(1, 6), |it| it.parse().unwrap()) {
        println!("seed {seed}");
        let mut rng = Rng::new(seed);
        let mut writer = running(3, 8 * SLOW, short);
        for _ in 0..8 {
            let id = (rng.draw() % 3) as u8 + 1;
            match rng.draw() % 3 {
                0 => drop(writer.world.kill(id)),
                1 if !writer.world.leaders(GROUP).contains(&id) => {
                    writer.world[id].holds = is_commit
                }
                _ => writer.world.cut(id, (1..=3).filter(|it| *it != id)),
            }
            writer.write(ONLY, rng.draw() % 100);
            writer.world.cuts.clear();
            if writer.world.is_down(id) {
                writer.world.start(id);
            }
            writer.world[id].release();
            writer.world.pass(rng.draw() % 1_500);
            writer.assert_reads_all(ONLY);
        }
        agree_within(&mut writer, 30);
    }
}
