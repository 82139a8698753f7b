//! Normal and critical commands at the same time, and what the end of an epoch costs.

use quorate::group::Decree;
use quorate::lease::Name;
use quorate::lease::custody::{Command, Response};
use quorate_host::group::council::Asked;
use quorate_host::service::lease::{Answer, Query};
use quorate_host::wire::frame::{self, Kind};
use quorate_host::wire::protocol::{Ask, Reply, ReplyBody, Request};
use quorate_kit::Kind::Hybrid;
use quorate_kit::simulated::peers::{acquire, client, open_and, signed_request};
use quorate_kit::simulated::{Elsewhere, End, GROUP, World};

const ALL: [u8; 4] = [1, 2, 3, 4];

/// A hybrid group with the newest rules, whose packets take 1 ms.
fn group() -> World {
    let mut world = World::of(Hybrid, ALL, Elsewhere::Refuses);
    world.delay_ms = 1;
    world.pass(4_000);
    world
}

fn signer(world: &mut World) -> [End; 4] {
    ALL.map(|id| world.prove_to(id, client(11)))
}

/// Asks for the lease with this number, by the critical command with this number.
fn send_critical(ends: &[End], number: u64) {
    let asked = Asked::<_, ()>::Command(Decree::Critical(Command::Lease(acquire(number))));
    let frame = signed_request(Hybrid, 11, number, &asked.to_bytes().unwrap());
    ends.iter().for_each(|it| it.put(&frame));
}

fn replies(end: &End) -> Vec<ReplyBody<Response, Answer>> {
    let body = |it: Vec<u8>| frame::value_of::<Reply<_, _>>(&it, Kind::Reply, GROUP).unwrap().body;
    std::iter::from_fn(|| end.frame()).map(body).collect()
}

#[test]
fn clients_notice_only_a_delay_and_no_leader_is_elected() {
    let mut world = group();
    let leader = world.leader();
    let signer = signer(&mut world);
    let [writer, reader] = [leader, leader % 4 + 1].map(|id| world.client(id));
    let counts =
        |world: &mut World| ["elections_started", "leader_changes"].map(|it| world.sum_of(it));
    let before = counts(&mut world);
    for millis in 0..500 {
        if millis % 50 == 0 {
            send_critical(&signer, 1 + millis / 50);
        }
        writer.put(&open_and(GROUP, 100 + millis, Command::Lease(acquire(100 + millis))).concat());
        let ask = Ask::<(), _>::Query(Query::One { scope: Name::new("1").unwrap() });
        reader.send(Kind::Request, GROUP, &Request { number: 1, ask });
        world.pass(1);
    }
    world.pass(20);
    let (written, read) = (replies(&writer), replies(&reader));
    let is_success =
        |it: &&_| matches!(it, ReplyBody::Opened | ReplyBody::Done(_) | ReplyBody::Answer(_));
    assert_eq!(written.iter().chain(&read).find(|it| !is_success(it)), None);
    assert_eq!((written.len(), read.len(), signer.map(|it| it.count())), (1_000, 500, [10; 4]));
    assert_eq!(counts(&mut world), before);
}

#[test]
fn each_request_gets_one_outcome_if_no_opening_comes() {
    let mut world = group();
    let (leader, signer) = (world.leader(), signer(&mut world));
    let writer = world.client(leader);
    ALL.into_iter().filter(|it| *it != leader).for_each(|id| drop(world.kill(id)));
    let [logged, held] = open_and(GROUP, 7, Command::Lease(acquire(7)));
    writer.put(&logged);
    world.pass(1);
    send_critical(&signer, 1);
    world.pass(1);
    writer.put(&held);
    world.pass(700);
    assert_eq!(replies(&writer), []);
    world.pass(100);
    assert_eq!(replies(&writer), [ReplyBody::NotLeader { leader: None }, ReplyBody::Unknown]);
}

/// The median leaves out the commands with which the log begins a new segment.
#[test]
fn a_lone_critical_command_takes_one_position_and_at_most_ten_fsyncs_of_each_member() {
    let mut world = group();
    let (signer, before) = (signer(&mut world), world.sum_of("council_committed"));
    let mut syncs = Vec::from_iter((1..=9).map(|number| {
        ALL.iter().for_each(|id| world[*id].computer.state().syncs = 0);
        send_critical(&signer, number);
        world.pass(200);
        ALL.map(|id| world[id].computer.state().syncs).into_iter().max().unwrap()
    }));
    syncs.sort_unstable();
    assert!(syncs[4] <= 10, "{syncs:?}");
    assert_eq!(world.sum_of("council_committed") - before, 4 * 9);
}

#[test]
fn states_in_the_log_of_the_council_survive_a_power_failure_at_any_moment() {
    let (mut world, mut number) = (group(), 0);
    for millis in 0..10 {
        let signer = signer(&mut world);
        for pause in [100, 100, 100, millis] {
            number += 1;
            send_critical(&signer, number);
            world.pass(pause);
        }
        assert!(signer.iter().all(|it| it.count() >= 3), "after {millis} ms");
        world.restart_each(ALL);
        world.pass(4_000);
        assert!(world.has_lease(GROUP, number - 1));
    }
}
