//! What hundreds of groups do at the same time must not overload their node.

use super::{plan, with_groups};
use quorate::Machine as _;
use quorate::raft::Raft;
use quorate::time::Span;
use quorate_host::client::group::SignedRequest;
use quorate_kit::simulated::hybrid_cluster::{Response, WITHIN, acquire, group};
use quorate_kit::simulated::programs::Both;
use quorate_kit::simulated::{ANN, BOB, Line, Wires, World};
use std::time::Duration;

#[test]
fn a_primary_leads_for_a_limited_time_only_while_its_group_has_commands() {
    let mut world = with_groups(4, 4, 1);
    assert!(world.acquires(ANN, 1));
    world.pass(70_000);
    assert_eq!(world.figure_in(1, 1, "council_view"), 0);
    (0..33).for_each(|_| assert!(!world.acquires(BOB, 1)));
    assert_eq!([1, 2, 3, 4].map(|id| world.figure_in(id, 1, "council_view")), [1; 4]);
}

/// Heartbeats in all groups that wait in line would take the time that the admitted ones need.
#[test]
fn a_critical_command_that_waits_in_line_does_not_wake_its_group() {
    const GROUPS: u64 = 60;
    let mut world = with_groups(4, 4, GROUPS);
    let (mut client, mut wires) = (world.signing_client(ANN, 1), Wires::default());
    for is_first in [true, false] {
        world.pass(2_000);
        let ask = |number| {
            let it = SignedRequest::<Response>::critical::<Both>(acquire(ANN, WITHIN)).unwrap();
            client.ask(world.now(), group(number), (it.kind, it.asked), WITHIN)
        };
        let tickets = Vec::from_iter((1..=GROUPS).map(ask));
        if !is_first {
            let until = world.now().mono.after(Span::millis(5));
            while world.now().mono < until {
                client.wait(&mut Line(&mut world, &mut wires), until);
            }
            let last = |id: u8| world[id].server.raft_in(group(GROUPS)).unwrap();
            assert!((1..=4).all(|id| last(id).is_quiesced()));
        }
        for ticket in tickets {
            client.finish(&mut Line(&mut world, &mut wires), ticket).unwrap();
        }
    }
}

/// Each job that checks signatures takes a turn of the node.
#[test]
fn the_questions_of_hundreds_of_new_groups_share_jobs() {
    let mut world = with_groups(5, 5, 1);
    let began = world.now().mono;
    assert_eq!(
        world.operate(1, |it| it
            .create(group(2), group(201))
            .and_then(|_| it.await_all())
            .map(drop)),
        Ok(())
    );
    let took = world.now().mono.since(began);
    assert!(took < Span::millis(1_500), "{took:?}");
}

/// The groups without a quorum ask for votes again and again, so the line is longer than an election timeout.
#[test]
fn groups_without_a_quorum_keep_no_other_from_its_election() {
    const GROUPS: u64 = 400;
    let mut world =
        World::new(plan(5, 4).with(|it| it.election_timeout(Duration::from_millis(30))));
    world.start_founders();
    world.operate(1, |it| it.create(group(1), group(GROUPS)).and_then(|_| it.await_all())).unwrap();
    world.pass(1_000);
    world.kill_each([4, 5]);
    world.pass(1_000);
    let (mut with_quorum, mut leaderless, mut following) = (0, 0, 0);
    for number in 1..=GROUPS {
        let replicas = (1..=3).filter_map(|id| world[id].server.raft_in(group(number)));
        if replicas.clone().count() == 3 {
            with_quorum += 1;
            leaderless += usize::from(world.leader_in(group(number)).is_none());
        } else {
            following += replicas.filter(|it| it.leader().is_some()).count();
        }
    }
    assert_eq!((with_quorum, leaderless, following), (GROUPS * 2 / 5, 0, 0));
}

fn distant(delay_ms: usize, groups: u64) -> World {
    let mut world = World::new(plan(4, 4));
    world.delay_ms = delay_ms;
    world.start_founders();
    world.operate(1, |it| it.create(group(1), group(groups)).and_then(|_| it.await_all())).unwrap();
    world
}

#[test]
fn few_groups_hold_an_election_at_a_time() {
    const GROUPS: u64 = 160;
    let mut world = distant(30, GROUPS);
    world.pass(3_000);
    let orphans = Vec::from_iter((1..=GROUPS).filter(|it| world.leader_in(group(*it)) == Some(4)));
    drop(world.kill(4));
    let mut most = 0;
    for _ in 0..400 {
        world.pass(10);
        let all = orphans.iter().filter_map(|it| world[1].server.raft_in(group(*it)));
        let asks = |it: &&Raft| ["canvasser", "candidate"].contains(&it.role());
        most =
            most.max(all.filter(asks).filter(|it| it.deadline() > Some(world.now().mono)).count());
    }
    assert!((1..=8).contains(&most), "{most}");
    assert!(orphans.iter().all(|it| world.leader_in(group(*it)).is_some()));
}
