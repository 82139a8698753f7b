//! One group of a cluster is restored or recovered, while the others serve.

use crate::placement::placed;
use quorate::id::{GroupId, NodeId};
use quorate::lease::Response;
use quorate_host::__private::{CENSUS, Census, Condition, Exchange, Refounded, refound};
use quorate_host::client::backup::Download;
use quorate_host::client::session::Failure;
use quorate_host::group::cluster::directory::{Command, DIRECTORY};
use quorate_host::service::rules::Policy;
use quorate_host::storage::backup::Backup;
use quorate_host::wire::frame::{self, Kind};
use quorate_host::wire::protocol::{Reply, ReplyBody};
use quorate_kit::simulated::peers::{acquire, open_and};
use quorate_kit::simulated::{Computer, Elsewhere, World};
use std::time::Duration;

const ONE: GroupId = GroupId::new(1);

/// The connections of a command that is killed after so many requests.
struct Line<'a>(&'a mut World, usize);

impl Exchange for Line<'_> {
    fn ask(&mut self, to: &str, frame: Vec<u8>, _: bool) -> Result<ReplyBody<(), ()>, Failure> {
        let silence = || Failure::Unknown { within: Duration::ZERO };
        self.1 = self.1.checked_sub(1).ok_or_else(silence)?;
        let id = self.0.live().into_iter().find(|it| to.ends_with(&format!(":700{it}")));
        let end = self.0.client(id.ok_or_else(silence)?);
        end.put(&frame);
        self.0.pass(2);
        Ok(end.take::<Reply<(), ()>>(Kind::Reply, DIRECTORY).body)
    }

    fn pause(&mut self) -> Result<(), Duration> {
        (self.1 > 0).then(|| self.0.pass(50)).ok_or(Duration::ZERO)
    }
}

fn run_for(
    world: &mut World,
    requests: usize,
    backup: Option<&Backup>,
    stopped: &[u8],
) -> Result<Refounded, String> {
    let nodes = Vec::from_iter(world.live().iter().take(2).map(|it| format!("127.0.0.1:700{it}")));
    let random = world.millis() << 16;
    let stopped = Vec::from_iter(stopped.iter().map(|it| NodeId::new((*it).into())));
    refound(&mut Line(world, requests), (&nodes, random), (ONE, backup), &stopped)
        .map_err(|it| it.to_string())
}

pub(crate) fn run(
    world: &mut World,
    backup: Option<&Backup>,
    stopped: &[u8],
) -> Result<Refounded, String> {
    run_for(world, 1_000, backup, stopped)
}

/// The token, if the lease with this number was free.
#[track_caller]
fn grant(world: &mut World, number: u64) -> Option<u64> {
    // The leadership may just pass to a node that was asked before.
    let response = world.acquire_in(1, number).or_else(|| world.acquire_in(1, number));
    let Response::Granted { token, .. } = response.unwrap() else { return None };
    Some(token.index().number())
}

fn holders(world: &World) -> Vec<u8> {
    world.live().into_iter().filter(|it| world[*it].server.raft_in(ONE).is_some()).collect()
}

/// A group with the leases 7 and 8, its nodes, and a backup that lacks the second lease.
fn cluster() -> (World, Vec<u8>, Backup) {
    with_group(World::running(placed(5)))
}

fn with_group(mut world: World) -> (World, Vec<u8>, Backup) {
    world.create(1, 1);
    grant(&mut world, 7).unwrap();
    let (all, mut download) = (holders(&world), Download::default());
    let end = world.client(all[0]);
    end.put(&download.request(ONE).unwrap());
    world.pass(100);
    let Reply { body, .. } = end.take(Kind::Reply, ONE);
    grant(&mut world, 8).unwrap();
    (world, all, download.hear(body).ok().flatten().unwrap())
}

#[test]
fn a_group_is_recovered_only_if_it_is_lost_and_its_dead_nodes_can_leave_then() {
    let (mut world, all, mut backup) = cluster();
    world.kill(all[1]);
    assert!(run(&mut world, None, &all[1..]).unwrap_err().contains("has a quorum"));
    world.kill(all[2]);
    let advice = format!("--stopped {},{}", all[1], all[2]);
    assert!(run(&mut world, None, &all[2..]).unwrap_err().contains(&advice));
    assert!(run(&mut world, None, &all).unwrap_err().contains("still runs"));
    backup.kind = "shop".to_owned();
    assert!(run(&mut world, Some(&backup), &all[1..]).unwrap_err().contains("shop"));
    backup.group = 2;
    assert!(run(&mut world, Some(&backup), &all[1..]).unwrap_err().contains("of group 2"));

    let done = run(&mut world, None, &all[1..]).unwrap();
    assert_eq!([7, 8].map(|it| grant(&mut world, it)), [None; 2]);
    assert!(grant(&mut world, 9) > Some(done.at.number()));
    let again = run(&mut world, None, &all[1..]).unwrap();
    assert!(again.at == done.at && again.state.is_none() && done.state.is_some());
    for id in &all[1..] {
        assert_eq!(world.dismiss(*id), Some(ReplyBody::Leaving));
        world.pass(3_000);
    }
    assert_eq!((world.figure_of(all[0], "nodes"), holders(&world).len()), (3, 3));
    assert_eq!(grant(&mut world, 9), None);
}

#[test]
fn a_restore_returns_the_newer_state_that_it_drops() {
    let (mut world, all, backup) = cluster();
    world.pass(500);
    all[1..].iter().for_each(|id| drop(world.kill(*id)));
    let dropped = run(&mut world, Some(&backup), &all[1..]).unwrap().dropped.unwrap();
    assert!(dropped.node == u64::from(all[0]) && dropped.last.index > backup.last.index);
}

#[test]
fn clocks_that_are_set_forward_while_a_group_is_lost_end_no_lease() {
    let (mut world, all, _) = cluster();
    all[1..].iter().for_each(|id| drop(world.kill(*id)));
    world.pass(2_000);
    world.set_forward += 7_200_000;
    world.pass(2_000);
    run(&mut world, None, &all[1..]).unwrap();
    world.pass(15_000);
    assert_eq!(grant(&mut world, 7), None);
}

#[test]
fn a_former_majority_that_returns_grants_nothing() {
    let (mut world, all, backup) = cluster();
    let former = grant(&mut world, 9);
    let lost = Vec::from_iter(all[1..].iter().map(|id| (*id, world.kill(*id))));
    let at = run(&mut world, Some(&backup), &all[1..]).unwrap().at;
    assert!(grant(&mut world, 7).is_none() && grant(&mut world, 8) > former);
    lost.into_iter().for_each(|(id, computer)| world.start_on(id, computer));
    world.settle();
    for (number, id) in (100..140).zip(all[1..].iter().cycle()) {
        let end = world.client(*id);
        end.put(&open_and(ONE, number, acquire(number)).concat());
        world.pass(50);
        while let Some(it) = end.frame() {
            let Reply::<_, ()> { body, .. } = frame::value_of(&it, Kind::Reply, ONE).unwrap();
            assert!(
                !matches!(body, ReplyBody::Done(Response::Granted { token, .. }) if token.index() < at)
            );
        }
    }
    let is_new = |id| world[id].server.raft_in(ONE).unwrap().log().start().index >= at;
    assert_eq!(Vec::from_iter(holders(&world).into_iter().map(is_new)), [true; 3]);
}

/// The first command restores and the second one recovers, so the state shows which has won.
#[test]
fn a_command_and_a_power_cut_at_any_moment_leave_one_whole_state() {
    for requests in 5..12 {
        let (mut world, all, backup) = cluster();
        all[1..].iter().for_each(|id| drop(world.kill(*id)));
        world.pass(2_000);
        drop(run_for(&mut world, requests, Some(&backup), &all[1..]));
        world.restart(all[0]);
        world.pass(2_000);
        let second = run(&mut world, None, &all[1..]);
        assert!(second.as_ref().err().is_none_or(|it| it.contains("has a quorum")), "{second:?}");
        world.pass(1_000);
        let are_held = [7, 8].map(|it| grant(&mut world, it).is_none());
        assert_eq!(are_held, [true, second.is_ok()], "after {requests} requests");
    }
}

#[test]
fn a_node_that_keeps_the_rules_holds_it_back() {
    let mut world = World::of(placed(5), 2..=5, Elsewhere::Refuses);
    world.rules = Policy::Keep;
    world.start(1);
    world.pass(3_000);
    assert!(run(&mut world, None, &[]).unwrap_err().contains("needs rules 7"));
}

/// The plan may choose one node after the other that has just died, as it may for a group that has begun anew.
#[test]
fn a_single_replica_gets_a_partner_after_two_that_never_answered() {
    let mut world = World::running(placed(3));
    world.direct(Command::SetReplicationFactor(1));
    world.create(1, 3);
    (4..=5).for_each(|id| world.start_on(id, Computer::new(id)));
    world.serve(3_000);
    world.kill(4);
    world.pass(500);
    world.kill(5);
    world.direct(Command::SetReplicationFactor(2));
    // The third partner is late, so the first two stay in the placement.
    world.cut(2, [3]);
    world.pass(6_000);
    let census = Census::read(&world.ask_node(1, CENSUS).unwrap()).unwrap();
    assert!(census.groups.iter().all(|it| it.condition != Condition::NoQuorum), "{census:?}");
    world.cuts.clear();
    world.pass(5_000);
    assert_eq!((1..=3).map(|id| world.figure_of(id, "replicas")).sum::<u64>(), 6);
}

/// As [`cluster`], after all nodes of the group but the first have died.
fn lost() -> (World, Vec<u8>, Backup) {
    let (mut world, all, backup) = cluster();
    all[1..].iter().for_each(|id| drop(world.kill(*id)));
    world.pass(2_000);
    (world, all, backup)
}

#[test]
fn the_founder_may_die_as_soon_as_the_command_has_returned() {
    let (mut world, all, _) = lost();
    world.delay_ms = 20;
    world.restart(all[0]);
    world.pass(2_000);
    run(&mut world, None, &all[1..]).unwrap();
    world.kill(all[0]);
    world.pass(3_000);
    assert_eq!(grant(&mut world, 8), None);
}

#[test]
fn a_repeated_command_does_not_wait_for_a_replica_that_has_died_since() {
    let (mut world, all, _) = cluster();
    let down = Vec::from_iter(all[1..].iter().map(|id| (*id, world.kill(*id))));
    run(&mut world, None, &all[1..]).unwrap();
    down.into_iter().for_each(|(id, computer)| world.start_on(id, computer));
    world.pass(3_000);
    world.kill(holders(&world)[0]);
    assert!(run(&mut world, None, &[]).unwrap().state.is_none());
}

#[test]
fn a_founder_acknowledges_nothing_that_it_alone_has() {
    let (mut world, all, _) = lost();
    let has_begun = |it: &World| it[all[0]].said("begins anew") > 0;
    world.delay_ms = 20;
    world.restart(all[0]);
    world.pass(2_000);
    assert!((5..20).any(|requests| {
        drop(run_for(&mut world, requests, None, &all[1..]));
        (0..1_100).any(|_| (world.pass(1), has_begun(&world)).1)
    }));
    world.cut(all[0], world.live());
    world.pass(1_000);
    assert_eq!(world.acquire_in(1, 9), None);
    world.cuts.clear();
    world.pass(5_000);
    assert!(grant(&mut world, 9).is_some());
}

/// Its tokens would be above those of a later restore.
#[test]
fn a_founder_whose_clock_differs_from_all_that_run_takes_no_position_from_it() {
    let (mut world, all, _) = lost();
    world[all[0]].clock_ahead = 7_200_000;
    world.pass(3_000);
    let at = run(&mut world, None, &all[1..]).unwrap().at;
    assert!((1 << 47..world.now().wall.unwrap().as_micros()).contains(&at.number()), "{at}");
    assert_eq!(grant(&mut world, 8), None);
}

#[test]
fn clocks_that_are_set_forward_end_no_lease_of_a_group_without_survivors() {
    let mut world = World::running(placed(5));
    world.direct(Command::SetReplicationFactor(2));
    let (mut world, all, backup) = with_group(world);
    all.iter().for_each(|id| drop(world.kill(*id)));
    world.pass(2_000);
    world.set_forward += 7_200_000;
    world.pass(2_000);
    run(&mut world, Some(&backup), &all).unwrap();
    world.pass(15_000);
    assert_eq!(grant(&mut world, 7), None);
}

#[test]
fn a_group_is_lost_twice_and_all_nodes_lose_power() {
    let (mut world, _, backup) = cluster();
    let mut token = grant(&mut world, 9);
    for _ in 0..2 {
        let all = holders(&world);
        let down = Vec::from_iter(all[..2].iter().map(|id| (*id, world.kill(*id))));
        run(&mut world, Some(&backup), &all[..2]).unwrap();
        assert!(std::mem::replace(&mut token, grant(&mut world, 9)) < token);
        world.live().into_iter().for_each(|id| world.restart(id));
        for (id, computer) in down {
            world.start_on(id, if id == all[0] { computer.copy() } else { computer });
        }
        world.pass(5_000);
        assert_eq!([7, 9].map(|it| grant(&mut world, it)), [None; 2]);
    }
}

/// Without its former replica that node has left, and ends.
#[test]
fn the_command_does_not_wait_for_a_survivor_that_was_leaving() {
    let (mut world, all, _) = with_group(World::running(placed(7)));
    world.dismiss(all[0]);
    all[1..].iter().for_each(|id| drop(world.kill(*id)));
    world.pass(2_000);
    run_for(&mut world, 300, None, &all[1..]).unwrap();
    assert!(!world.live().contains(&all[0]));
    assert_eq!(grant(&mut world, 8), None);
}
