//! What is left of the time before a restore or a lockout: former replicas, former keys, and the time of the backup.

use super::annex::{backup, fails_with, nodes_with, restore_first, set_client, token};
use super::batches::increment;
use super::life::node;
use super::{start_lying, with_groups, with_rules_6};
use crate::clock_steps::TWO_HOURS;
use quorate::client::broadcast;
use quorate::group::{Decree, Listing};
use quorate::id::{ClientId, GroupId};
use quorate::time::Span;
use quorate_host::__private::among_liars::Source;
use quorate_host::client::group::SignedRequest;
use quorate_host::group::hybrid_cluster::directory::DIRECTORY;
use quorate_host::group::hybrid_cluster::wire::ToNode;
use quorate_host::group::{council, hybrid};
use quorate_host::server::Liar;
use quorate_host::storage::backup::Backup;
use quorate_host::wire::frame::Kind;
use quorate_host::wire::inbox::Inbox;
use quorate_kit::simulated::hybrid_cluster::{Command, WITHIN, acquire, group};
use quorate_kit::simulated::programs::Both;
use quorate_kit::simulated::{ANN, BOB, Line, OPERATOR, Wires, World, holder};

fn save(world: &mut World) -> Backup {
    backup(world, nodes_with(world, 1)[0], 1)
}

/// Cuts the power of so many nodes with group 1.
fn lose(world: &mut World, count: usize) -> Vec<u8> {
    let lost = Vec::from_iter(nodes_with(world, 1).into_iter().rev().take(count));
    world.kill_each(lost.clone());
    lost
}

fn restore(world: &mut World, saved: &Backup, down: &[u8]) {
    let stopped = Vec::from_iter(down.iter().map(|it| node(*it)));
    restore_first(world, Source::Backup(saved, None), &stopped).unwrap();
}

/// Starts former nodes of group 1. Their replicas of the directory are mute, so they do not catch up.
fn start_behind(world: &mut World, down: &[u8]) {
    for &id in down {
        let mute: Liar = Box::new(|config, to, bytes| {
            Vec::from_iter((config.node.group.id > 0).then(|| (to, bytes.to_vec())))
        });
        start_lying(world, id, Some(mute));
    }
}

#[test]
fn k9_a_former_majority_that_returns_runs_no_replica() {
    let mut world = with_groups(10, 4, 1);
    let saved = save(&mut world);
    let down = lose(&mut world, 3);
    restore(&mut world, &saved, &down);
    start_behind(&mut world, &down);
    for _ in 0..230 {
        world.pass(10);
        assert!(down.iter().all(|id| world.replicas_on(*id, 1) == 0));
    }
}

#[test]
fn k9_a_former_replica_ends_when_its_node_reaches_the_others_and_starts_on_no_removed_node() {
    let mut world = with_groups(7, 4, 1);
    let saved = save(&mut world);
    let down = lose(&mut world, 2);
    restore(&mut world, &saved, &down);
    let [removed, cut_off] = down[..] else { panic!("two nodes are down") };
    start_behind(&mut world, &[cut_off]);
    world.cut(cut_off, 1..=7);
    world.pass(2_500);
    assert_eq!(world.replicas_on(cut_off, 1), 1, "it cannot know, and must serve sound groups");
    world.cuts.clear();
    world.pass(1_000);
    assert_eq!(world.replicas_on(cut_off, 1), 0);

    world.restart(cut_off);
    world.remove_node(removed).unwrap();
    start_behind(&mut world, &[removed]);
    for _ in 0..230 {
        world.pass(10);
        assert_eq!(world.replicas_on(removed, 1), 0);
    }
}

#[test]
fn k10_a_liar_cannot_use_a_former_key_in_a_group_that_has_missed_the_lockout() {
    let mut world = with_groups(7, 4, 1);
    world.pass(2_000);
    let mut client = world.signing_client(BOB, 1);
    let [first, second] = [increment(), acquire(BOB, Span::secs(3_600))]
        .map(|it| SignedRequest::critical::<Both>(it).unwrap());
    let ticket = client.ask(world.now(), group(1), (first.kind, first.asked), WITHIN);
    client.finish(&mut Line(&mut world, &mut Wires::default()), ticket).unwrap();
    client.ask(world.now(), group(1), (second.kind, second.asked), WITHIN);
    let mut inbox = Inbox::default();
    inbox.room().extend_from_slice(client.take_frames().values().next().unwrap());
    let taken = inbox.take::<(GroupId, ToNode)>(Kind::Request, DIRECTORY).unwrap().unwrap();
    let ToNode::Request(_, request) = taken.1 else { panic!("{taken:?}") };
    let stolen = hybrid::Packet::<Command>::Council(council::Packet::Request(request)).to_bytes();

    let nodes = nodes_with(&world, 1);
    let behind = lose(&mut world, 2);
    fails_with(set_client(&mut world, BOB, None), "group 1");
    // They forget the operator's request.
    nodes[..2].iter().for_each(|id| world.restart(*id));
    start_behind(&mut world, &behind);
    world.pass(500);
    assert!(behind.iter().all(|id| world.replicas_on(*id, 1) == 0), "they would take the key");
    let mut liar: Option<Liar> =
        Some(Box::new(move |_, to, bytes| vec![(to, stolen.clone()), (to, bytes.to_vec())]));
    for id in behind {
        world.kill(id);
        start_lying(&mut world, id, liar.take());
    }
    world.pass(4_000);
    assert!(world.acquires(ANN, 1));
}

#[test]
fn a_key_that_was_replaced_in_one_group_stays_out_of_it_after_a_restore() {
    let mut world = with_groups(7, 4, 2);
    world.pass(3_000);
    set_client(&mut world, BOB, Some(BOB)).unwrap();
    let key = *quorate_kit::keys(99).public().bytes();
    let listing =
        Listing::<Command>::new(ClientId::new(BOB.into()), Some(key), Some(holder(BOB)), None);
    let asked = council::Asked::<_, ()>::Command(Decree::List(listing)).to_bytes().unwrap();
    let mut operator = world.signing_client(OPERATOR, 1);
    let ticket = operator.ask(world.now(), group(1), (broadcast::Kind::Command, asked), WITHIN);
    operator.finish(&mut Line(&mut world, &mut Wires::default()), ticket).unwrap();
    world.pass(1_000);
    assert_eq!(token(&mut world, BOB, 1), None);
    let saved = save(&mut world);
    let down = lose(&mut world, 2);
    restore(&mut world, &saved, &down);
    assert_eq!(token(&mut world, BOB, 1), None);
    assert!(world.acquires(ANN, 1));
}

#[test]
fn a_lease_in_a_backup_with_rules_6_outlasts_a_step_of_the_clocks_and_causes_no_warning() {
    let mut world = with_rules_6(7);
    world.operate(1, |it| it.create(group(1), group(1))).unwrap();
    assert!(world.acquires(ANN, 1));
    let saved = save(&mut world);
    world.restart_each(1..=7);
    world.pass(3_000);
    world.set_forward += TWO_HOURS;
    world.pass(500);
    assert!(!world.acquires(BOB, 1));
    let down = lose(&mut world, 2);
    let running = world.started();
    running.iter().for_each(|id| world.restart(*id));
    restore(&mut world, &saved, &down);
    assert!(!world.acquires(BOB, 1), "the lease has two holders");
    for id in running {
        assert_eq!(world[id].said("clock"), 0, "{:?}", world[id].log);
        assert!(world.figure_in(id, 0, "clock_ahead_ms") < 200);
    }
}
