//! What a hybrid node writes beside its logs: below rules 8 how far the group's time is held back, and changes without a quorum.

use quorate::id::ClientId;
use quorate::lease::{Name, custody};
use quorate::{data, replica};
use quorate_host::service::either::Extended;
use quorate_host::service::rules::Policy;
use quorate_host::wire::degraded::accepting;
use quorate_host::wire::frame::Kind;
use quorate_host::wire::protocol::{Ask, Reply, ReplyBody, Request};
use quorate_kit::Kind::Hybrid;
use quorate_kit::simulated::peers::{acquire, open_and, status};
use quorate_kit::simulated::{End, GROUP, World};

const TWO_HOURS: u64 = 7_200_000;

/// A group that has granted the lease 7 for an hour.
fn with_lease(rules: Policy) -> World {
    let mut world = World::new(Hybrid);
    world.rules = rules;
    let mut world = world.founded();
    let client = world.client(world.leader());
    client.put(&open_and(GROUP, 7, custody::Command::Lease(acquire(7))).concat());
    world.pass(100);
    assert!(world.has_lease(GROUP, 7));
    world
}

#[test]
fn a_lease_outlasts_clocks_that_are_set_forward_and_a_restart_of_all_nodes() {
    for rules in [Policy::default(), Policy::Keep] {
        let mut world = with_lease(rules);
        world.set_forward = TWO_HOURS;
        world.pass(1_000);
        world.restart_each(1..=4);
        world.pass(5_000);
        assert!(world.has_lease(GROUP, 7), "{rules:?}");
    }
}

#[test]
fn a_node_with_the_newest_rules_writes_nothing_about_the_time_and_reports_its_clock() {
    let mut world = with_lease(Policy::default());
    world.pass(5_000);
    world[1].holds = |it| it.contains("/held-back/");
    world[1].clock_ahead = TWO_HOURS;
    world.pass(4_000);
    assert!(world[1].held.is_empty());
    assert_eq!([1, 2].map(|id| world[id].said("ahead of the group's time")), [1, 0]);
}

#[test]
fn a_node_answers_nobody_until_it_has_written_that_the_time_is_held_back_by_25_ms_more() {
    let mut world = with_lease(Policy::Keep);
    let client = world.client(1);
    for (more, is_written) in [(TWO_HOURS, true), (24, false), (1, true)] {
        world[1].holds = |it| it.contains("/held-back/");
        world.set_forward += more;
        client.put(&status());
        world.settle();
        assert_eq!((world[1].held.len() == 1, client.count() == 0), (is_written, is_written));
        world[1].release();
        world.settle();
        assert_eq!(client.count() == 1, is_written);
    }
}

#[test]
fn a_node_stops_if_it_cannot_write_that_the_time_is_held_back() {
    let mut world = with_lease(Policy::Keep);
    let client = world.client(1);
    world[1].computer.state().fails = Some("/held-back/");
    world.set_forward = TWO_HOURS;
    client.put(&status());
    world.settle();
    assert!(world[1].failure().starts_with("the record of the group's time"));
    assert_eq!(client.count(), 0);
}

#[test]
fn a_change_without_a_quorum_is_answered_when_it_is_durable_and_refused_while_the_disk_fails() {
    type Body = ReplyBody<Extended<custody::Response, data::Response>, ()>;
    fn change(world: &mut World, end: &End, sequence: u64) {
        let add = data::Command::Add { name: Name::new("n").unwrap(), amount: 1 };
        let (client, command) = (ClientId::new(7), Extended::<custody::Command, _>::Second(add));
        let ask = Ask::<_, ()>::Submit(replica::Request::Command { client, sequence, command });
        end.send(Kind::Request, GROUP, &Request { number: accepting(1), ask });
        world.settle();
    }
    let answer = |end: &End| -> Body { end.take::<Reply<_, _>>(Kind::Reply, GROUP).body };
    let mut world = World::running(Hybrid);
    world.kill_each(2..=4);
    world.pass(5_000);
    let end = world.client(1);
    world[1].holds = |it| it.contains("/aside/");
    change(&mut world, &end, 1);
    assert_eq!(end.count(), 0);
    world[1].release();
    world.settle();
    assert!(matches!(answer(&end), Body::Done(_)));

    world[1].computer.state().fails = Some("/aside/");
    (2..=3).for_each(|it| change(&mut world, &end, it));
    assert!(matches!([answer(&end), answer(&end)], [Body::Unknown, Body::Busy(_)]));
    assert_eq!(
        (world[1].said("are refused until they can be stored"), &world[1].stopped),
        (1, &None)
    );

    world[1].computer.state().fails = None;
    world.pass(2_000);
    change(&mut world, &end, 4);
    assert!(matches!(answer(&end), Body::Done(_)));
}
