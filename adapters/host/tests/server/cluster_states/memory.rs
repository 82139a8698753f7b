//! The groups of a cluster whose states are in memory, and are large or beyond their limit.

use super::{figure, leader_of, raft, remove};
use crate::placement::placed;
use crate::writer::{Writer, short};
use quorate::limits::Limits;
use quorate_host::start::cluster::LIMITS;
use quorate_host::wire::protocol::ReplyBody;
use quorate_kit::shop::{HAS_ENCODED, SAYS_WHAT_SHRINKS};
use quorate_kit::simulated::{World, programs};
use std::collections::BTreeSet;

/// Three founders with two groups.
fn in_memory(limits: fn(Limits) -> Limits) -> Writer {
    let mut world = World::new(placed(3)).with_program(programs::shop);
    world.limits = limits;
    Writer::new(world.founded(), 2)
}

/// Whether the job that has just run has encoded a state in memory.
fn is_encoding(touched: &str) -> bool {
    HAS_ENCODED.take() && touched.is_empty()
}

/// A group whose state is beyond its limit after about 190 texts of 500 bytes.
pub(super) fn too_large() -> Writer {
    let mut writer = in_memory(|it| Limits { snapshot: 74_900, ..short(it) });
    assert!((0..300).any(|_| !writer.change(1, Some(500))));
    writer.world.pass(100);
    writer
}

#[test]
fn the_log_grows_with_the_state_and_is_replayed_after_a_restart() {
    let mut writer = in_memory(|it| it);
    let length = |writer: &Writer, id| {
        let log = raft(&writer.world, id, 1).unwrap().log();
        log.last().index.above(log.start().index)
    };
    (0..10).for_each(|_| assert!(writer.change(1, Some(8_000))));
    writer.write(1, 3_300);
    assert!((1..=3).all(|id| length(&writer, id) > LIMITS.entries as u64));
    writer.world.restart_each(1..=3);
    writer.write(1, 1);
    writer.assert_reads_all(1);
}

#[test]
fn a_follower_that_has_missed_the_growth_of_the_log_and_a_new_replica_have_room_for_it() {
    let mut writer = in_memory(|it| it);
    let absent = leader_of(&writer.world, 1) % 3 + 1;
    writer.world.kill(absent);
    (0..10).for_each(|_| assert!(writer.change(1, Some(8_000))));
    writer.write(1, 3_300);
    let leader = leader_of(&writer.world, 1);
    writer.world.kill(leader);
    writer.world.start(absent);
    writer.write(1, 1);
    writer.world.start(leader);
    writer.world.start(4);
    writer.world.pass(5_000);
    let gone = (1..=3).find(|id| raft(&writer.world, *id, 1).is_some()).unwrap();
    assert_eq!(writer.world.dismiss(gone), Some(ReplyBody::Leaving));
    writer.world.pass(10_000);
    let commit = |id| raft(&writer.world, id, 1).unwrap().commit();
    assert_eq!(commit(4), commit(leader_of(&writer.world, 1)));
    writer.assert_reads_all(1);
}

#[test]
fn a_state_that_is_too_large_takes_short_commands_in_a_log_that_has_grown() {
    let mut writer = in_memory(|it| Limits { snapshot: 74_900, ..it });
    SAYS_WHAT_SHRINKS.set(false);
    (0..8).for_each(|_| assert!(writer.change(1, Some(8_000))));
    writer.write(1, 3_000);
    assert!((0..100).any(|_| !writer.change(1, Some(8_000))));
    assert!(writer.change(1, None));
}

#[test]
fn a_state_stays_too_large_across_restarts_and_leaders_and_for_a_replica_that_is_new() {
    let mut writer = too_large();
    assert!((1..=3).all(|id| writer.world[id].said("group 1: the state is larger") == 1));
    writer.world.restart_each(1..=3);
    assert!(!writer.change(1, Some(500)) && writer.change(2, Some(500)));
    writer.world.start(4);
    writer.world.pass(5_000);
    let gone = (1..=3).find(|id| raft(&writer.world, *id, 1).is_some()).unwrap();
    assert_eq!(writer.world.dismiss(gone), Some(ReplyBody::Leaving));
    writer.world.pass(10_000);
    assert_eq!(writer.world[4].said("group 1: the state is larger"), 1, "{}", writer.world.logs());
    assert_eq!(
        [0, 1, 2].map(|group| figure(&mut writer.world, 4, group, "state_too_large")),
        [1, 1, 0]
    );
    assert!(figure(&mut writer.world, 4, 1, "state_bytes") > 74_900);
    writer.world.kill(leader_of(&writer.world, 1));
    assert!(!writer.change(1, Some(500)) && writer.change(1, None));
    writer.assert_reads_all(1);
}

#[test]
fn a_quiesced_group_takes_the_first_command_long_after_its_state_has_shrunk() {
    let mut writer = too_large();
    (0..55).for_each(|_| assert!(writer.change(1, None)));
    writer.world.pass(60_000);
    let is_taken = [(); 2].map(|()| writer.change(1, Some(500)));
    assert_eq!(is_taken, [true; 2]);
}

#[test]
fn all_nodes_of_a_quiesced_group_say_that_its_state_has_shrunk() {
    let mut writer = too_large();
    (0..55).for_each(|_| assert!(writer.change(1, None)));
    writer.world.pass(60_000);
    assert_eq!([1, 2, 3].map(|id| figure(&mut writer.world, id, 1, "state_too_large")), [0; 3]);
    assert!((1..=3).all(|id| writer.world[id].said("within its limit again") == 1));
}

#[test]
fn a_state_that_is_too_large_can_be_emptied_by_more_commands_than_its_log_holds() {
    let mut writer = too_large();
    while writer.written[&1].texts > 0 {
        assert!(writer.change(1, None));
    }
    writer.world.pass(5_000);
    assert!(writer.change(1, Some(500)));
}

/// Two groups. The state of the first has more than 1 MiB, so a job encodes it.
pub(super) fn large() -> Writer {
    let mut writer = in_memory(|it| Limits { chunk: 64 << 10, ..short(it) });
    (0..80).for_each(|_| assert!(writer.change(1, Some(15_000))));
    writer
}

/// Lets a node begin a snapshot of the first group, whose job does not end.
fn hold_snapshot(writer: &mut Writer, id: u8) {
    HAS_ENCODED.set(false);
    writer.world[id].holds = is_encoding;
    assert!((0..100).any(|_| (writer.write(1, 1), !writer.world[id].held.is_empty()).1));
}

#[test]
fn a_snapshot_of_a_job_does_not_bring_back_a_group_that_was_removed() {
    let mut writer = large();
    hold_snapshot(&mut writer, 1);
    remove(&mut writer, 1);
    writer.world[1].release();
    writer.write(2, 1);
    writer.world.restart(1);
    assert!(raft(&writer.world, 1, 1).is_none());
    writer.write(2, 1);
}

#[test]
fn a_snapshot_of_a_job_that_the_leader_has_overtaken_is_dropped() {
    let mut writer = large();
    let slow = leader_of(&writer.world, 1) % 3 + 1;
    hold_snapshot(&mut writer, slow);
    writer.write(1, 200);
    writer.world.pass(2_000);
    let start = |world: &World| raft(world, slow, 1).unwrap().log().start().index;
    let overtaken = start(&writer.world);
    assert!(overtaken.number() > 200);
    writer.world[slow].release();
    writer.world.pass(100);
    writer.world.restart(slow);
    // The node may have taken a later snapshot since.
    let restarted = start(&writer.world);
    assert!(restarted >= overtaken);
    writer.write(1, 70);
    writer.world.pass(1_000);
    assert!(start(&writer.world) > restarted);
}

#[test]
fn a_group_is_written_anew_while_a_job_encodes_it_and_a_crash_loses_nothing() {
    let mut writer = large();
    hold_snapshot(&mut writer, 1);
    let files = |world: &World| BTreeSet::from_iter(world[1].computer.files("/memory/data/log"));
    let before = files(&writer.world);
    for _ in 0..600 {
        assert!(writer.change(2, Some(15_000)) && writer.change(2, None));
    }
    assert!(
        before.intersection(&files(&writer.world)).count() < 3,
        "the log has kept its old segments"
    );
    writer.world[1].release();
    writer.write(1, 1);
    writer.world.restart_each(1..=3);
    [1, 2].into_iter().for_each(|group| writer.assert_reads_all(group));
}
