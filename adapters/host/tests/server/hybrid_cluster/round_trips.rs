//! Timers that follow round trips end an overload, and do not delay a cluster that has none.

use super::plan;
use super::slow::SlowCluster;
use quorate::raft::Raft;
use quorate::time::Span;
use quorate_host::client::group::SignedRequest;
use quorate_host::wire::frame::{self, Kind};
use quorate_kit::simulated::hybrid_cluster::{Response, WITHIN, acquire, group};
use quorate_kit::simulated::programs::Both;
use quorate_kit::simulated::{ANN, Wires, World};
use serde::ser::{Serialize, SerializeTuple as _, Serializer};
use std::rc::Rc;

const GROUPS: u64 = 40;

/// The body of a frame between nodes. Each item has a group, a variant, a number and bytes.
pub(super) struct Items<'a>(pub(super) Vec<(u64, u8, u64, &'a [u8])>);

impl Serialize for Items<'_> {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let mut all = to.serialize_tuple(self.0.len())?;
        self.0.iter().try_for_each(|it| all.serialize_element(it))?;
        all.end()
    }
}

/// Nodes that answer a probe with what this returns for their id and its number.
fn answering(answer: impl Fn(u8, u64) -> Option<u64> + 'static) -> World {
    let mut world = World::new(plan(5, 5));
    world.rewrites = Some(Rc::new(move |from, _, frame| {
        let Ok(mut body) = frame::body_of(&frame, Kind::Member, group(0)) else { return frame };
        let mut items = Vec::new();
        while let Ok((item, rest)) = postcard::take_from_bytes(body) {
            items.extend(match item {
                (u64::MAX, 2, number, bytes) => {
                    answer(from, number).map(|it| (u64::MAX, 2, it, bytes))
                }
                other => Some(other),
            });
            body = rest;
        }
        frame::encode(Kind::Member, group(0), &Items(items)).unwrap()
    }));
    world
}

/// The milliseconds until each group has a leader on a running node.
fn until_led(it: &mut SlowCluster, clients: u64) -> u64 {
    let began = it.world.millis();
    while it.count(Raft::leads) < GROUPS && it.world.millis() < began + 20_000 {
        it.run(clients, 10);
    }
    it.world.millis() - began
}

/// The same after a crash of node 5.
fn failover(it: &mut SlowCluster, clients: u64) -> u64 {
    it.world.kill(5);
    it.running = 4;
    assert!(it.count(Raft::leads) < GROUPS, "node 5 has led no group");
    until_led(it, clients)
}

/// Fast nodes that have just probed each other.
fn busy(world: World) -> SlowCluster {
    let mut it = SlowCluster::on(world, GROUPS, 60);
    it.run(GROUPS, 500);
    it
}

/// Sends one critical command to each of the first groups. Returns how many succeed.
fn burst(it: &mut SlowCluster, groups: u64) -> u64 {
    let (mut client, mut wires) = (it.world.signing_client(ANN, 1), Wires::default());
    for number in 1..=groups {
        let request =
            SignedRequest::<Response>::critical::<Both>(acquire(ANN, Span::secs(3_600))).unwrap();
        client.ask(it.world.now(), group(number), (request.kind, request.asked), WITHIN);
    }
    let mut ended = Vec::new();
    while ended.len() < groups as usize {
        client.tick(it.world.now());
        wires.pump(&mut it.world, &mut client);
        it.run(0, 10);
        ended.extend(client.take_ended().values().map(Result::is_ok));
    }
    ended.into_iter().filter(|it| *it).count() as u64
}

/// Whether all groups get a leader and quiesce within a minute.
fn comes_to_rest(it: &mut SlowCluster) -> bool {
    (0..120).any(|_| {
        it.run(0, 500);
        (it.count(Raft::leads), it.count(|it| !it.is_quiesced())) == (GROUPS, 0)
    })
}

/// Signed messages cost so much that a few groups can keep their nodes overloaded.
#[test]
fn an_overload_by_critical_commands_in_few_groups_ends() {
    for (groups, cost) in [(6, 400), (12, 200)] {
        let mut it = SlowCluster::new(GROUPS, cost);
        assert_eq!((burst(&mut it, groups), comes_to_rest(&mut it)), (groups, true));
    }
}

#[test]
fn an_overload_by_critical_commands_in_many_groups_ends() {
    let mut it = SlowCluster::new(GROUPS, 400);
    assert_eq!((burst(&mut it, 24), comes_to_rest(&mut it)), (24, true));
}

/// The connections of node 1 break just before the groups quiesce, and with them the last probes.
#[test]
fn a_lost_probe_does_not_delay_a_later_failover() {
    let mut it = busy(World::new(plan(5, 5)));
    it.run(0, 30);
    it.world.cut(1, 2..=5);
    it.run(0, 100);
    it.world.cuts.clear();
    it.run(0, 2_500);
    let took = failover(&mut it, 0);
    assert!(took < 1_000, "{took} ms");
}

/// Node 1 answers old probes when it resumes, and the next ten without delay.
#[test]
fn a_pause_of_one_node_does_not_delay_a_later_failover() {
    let mut it = busy(World::new(plan(5, 5)));
    it.world.suspended = Some(1);
    it.run(GROUPS, 1_000);
    it.world.suspended = None;
    it.run(GROUPS, 500);
    let took = failover(&mut it, GROUPS);
    assert!(took < 800, "{took} ms");
}

#[test]
fn one_node_that_forges_its_answers_lengthens_no_timeout() {
    for forged in [u64::MAX, 0] {
        let it = busy(answering(move |id, number| Some(if id == 1 { forged } else { number })));
        assert_eq!(it.count(|it| it.config().election_timeout != Span::millis(150)), 0);
    }
}

#[test]
fn a_node_that_ignores_probes_does_not_delay_a_failover() {
    let mut it = busy(answering(|id, number| (id != 1).then_some(number)));
    let took = failover(&mut it, GROUPS);
    assert!(took < 600, "{took} ms");
}

#[test]
fn an_overload_leaves_each_write_applied_once_and_the_timers_as_configured() {
    let is_stretched = |it: &Raft| it.config().election_timeout != Span::millis(150);
    let mut it = busy(World::new(plan(5, 5)));
    it.costs = [3_000; _];
    let mut failed = it.run(GROUPS, 4_000).failed;
    assert_eq!(it.count(is_stretched), GROUPS);
    it.costs = [60; _];
    failed += it.run(0, 12_000).failed + it.run(GROUPS, 200).failed;
    assert_eq!((failed, it.count(is_stretched)), (0, 0));
    for number in 1..=GROUPS {
        let seen = Vec::from_iter(it.counters.iter().filter(|it| it.0 == number).map(|it| it.1));
        assert_eq!(seen, Vec::from_iter(1..=seen.len() as i64), "group {number}");
    }
}
