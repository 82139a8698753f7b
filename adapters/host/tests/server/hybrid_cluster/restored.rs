//! What is left of the time before a restore or a lockout: former replicas, former keys, and the time of the backup.

use super::annex::{backup, fails_with, nodes_with, restore_first, set_client};
use super::batches::increment;
use super::life::{node, start};
use super::rig::{ANN, BOB, Command, Line, Rig, WITHIN, Wires, acquire, group};
use crate::clock_steps::TWO_HOURS;
use crate::harness::Computer;
use crate::harness::files::Both;
use quorate::id::GroupId;
use quorate::time::Span;
use quorate_host::__private::among_liars::Source;
use quorate_host::client::group::SignedRequest;
use quorate_host::group::hybrid_cluster::directory::DIRECTORY;
use quorate_host::group::hybrid_cluster::wire::ToNode;
use quorate_host::group::{council, hybrid};
use quorate_host::server::Liar;
use quorate_host::service::rules::Policy;
use quorate_host::storage::backup::Backup;
use quorate_host::wire::frame::Kind;
use quorate_host::wire::inbox::Inbox;

fn save(rig: &mut Rig) -> Backup {
    backup(rig, nodes_with(rig, 1)[0], 1)
}

/// Cuts the power of so many nodes with group 1.
fn lose(rig: &mut Rig, count: usize) -> Vec<(u8, Computer)> {
    nodes_with(rig, 1).into_iter().rev().take(count).map(|id| (id, rig.world.crash(id))).collect()
}

fn restore(rig: &mut Rig, saved: &Backup, down: &[(u8, Computer)]) {
    let stopped = Vec::from_iter(down.iter().map(|it| node(it.0)));
    restore_first(rig, Source::Backup(saved, None), &stopped).unwrap();
}

/// Starts former nodes of group 1. Their replicas of the directory are mute, so they do not catch up.
fn start_behind(rig: &mut Rig, down: Vec<(u8, Computer)>) -> Vec<u8> {
    let ids = Vec::from_iter(down.iter().map(|it| it.0));
    for (id, computer) in down {
        let mute: Liar = Box::new(|config, to, bytes| {
            Vec::from_iter((config.node.group.id > 0).then(|| (to, bytes.to_vec())))
        });
        rig.start_as(id, computer, Some(mute));
    }
    ids
}

#[test]
fn k9_a_former_majority_that_returns_runs_no_replica() {
    let mut rig = Rig::with_groups(10, 4, 1);
    let (saved, down) = (save(&mut rig), lose(&mut rig, 3));
    restore(&mut rig, &saved, &down);
    let former = start_behind(&mut rig, down);
    for _ in 0..230 {
        rig.world.pass(10);
        assert!(former.iter().all(|id| rig.replicas_on(*id, 1) == 0));
    }
}

#[test]
fn k9_a_former_replica_ends_when_its_node_reaches_the_others_and_starts_on_no_removed_node() {
    let mut rig = Rig::with_groups(7, 4, 1);
    let (saved, mut down) = (save(&mut rig), lose(&mut rig, 2));
    restore(&mut rig, &saved, &down);
    let cut_off = start_behind(&mut rig, down.split_off(1))[0];
    rig.world.cut(cut_off, 1..=7);
    rig.world.pass(2_500);
    assert_eq!(rig.replicas_on(cut_off, 1), 1, "it cannot know, and must serve sound groups");
    rig.world.cuts.clear();
    rig.world.pass(1_000);
    assert_eq!(rig.replicas_on(cut_off, 1), 0);

    rig.restart(cut_off);
    rig.remove(down[0].0).unwrap();
    let removed = start_behind(&mut rig, down)[0];
    for _ in 0..230 {
        rig.world.pass(10);
        assert_eq!(rig.replicas_on(removed, 1), 0);
    }
}

#[test]
fn k10_a_liar_cannot_use_a_former_key_in_a_group_that_has_missed_the_lockout() {
    let mut rig = Rig::with_groups(7, 4, 1);
    rig.world.pass(2_000);
    let mut client = rig.client(BOB, 1);
    let [first, second] = [increment(), acquire(BOB, Span::secs(3_600))]
        .map(|it| SignedRequest::critical::<Both>(it).unwrap());
    let ticket = client.ask(rig.world.now(), group(1), (first.kind, first.asked), WITHIN);
    client.finish(&mut Line(&mut rig.world, &mut Wires::default()), ticket).unwrap();
    client.ask(rig.world.now(), group(1), (second.kind, second.asked), WITHIN);
    let mut inbox = Inbox::default();
    inbox.room().extend_from_slice(client.take_frames().values().next().unwrap());
    let taken = inbox.take::<(GroupId, ToNode)>(Kind::Request, DIRECTORY).unwrap().unwrap();
    let ToNode::Request(_, request) = taken.1 else { panic!("{taken:?}") };
    let stolen = hybrid::Packet::<Command>::Council(council::Packet::Request(request)).to_bytes();

    let (nodes, down) = (nodes_with(&rig, 1), lose(&mut rig, 2));
    fails_with(set_client(&mut rig, BOB, None), "group 1");
    // They forget the operator's request.
    nodes[..2].iter().for_each(|id| rig.restart(*id));
    let behind = start_behind(&mut rig, down);
    rig.world.pass(500);
    assert!(behind.iter().all(|id| rig.replicas_on(*id, 1) == 0), "they would take the key");
    let mut liar: Option<Liar> =
        Some(Box::new(move |_, to, bytes| vec![(to, stolen.clone()), (to, bytes.to_vec())]));
    for id in behind {
        let computer = rig.world.crash(id);
        rig.start_as(id, computer, liar.take());
    }
    rig.world.pass(4_000);
    assert!(rig.acquires(ANN, 1));
}

#[test]
fn a_lease_in_a_backup_with_rules_6_outlasts_a_step_of_the_clocks_and_causes_no_warning() {
    let mut rig = Rig::empty(7, 4);
    for id in 1..=7 {
        let config = rig.config(id);
        start(&mut rig, (id, config), None, (Computer::new(id), Policy::Keep));
    }
    rig.operate(1, |it| it.create(group(1), group(1))).unwrap();
    assert!(rig.acquires(ANN, 1));
    let saved = save(&mut rig);
    (1..=7).for_each(|id| rig.restart(id));
    rig.world.pass(3_000);
    rig.world.set_forward += TWO_HOURS;
    rig.world.pass(500);
    assert!(!rig.acquires(BOB, 1));
    let down = lose(&mut rig, 2);
    let running = Vec::from_iter((1..=7).filter(|id| down.iter().all(|it| it.0 != *id)));
    running.iter().for_each(|id| rig.restart(*id));
    restore(&mut rig, &saved, &down);
    assert!(!rig.acquires(BOB, 1), "the lease has two holders");
    for id in running {
        assert_eq!(rig.world[id].said("clock"), 0, "{:?}", rig.world[id].log);
        assert!(rig.figure(id, 0, "clock_ahead_ms") < 200);
    }
}
