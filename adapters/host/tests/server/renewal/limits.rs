//! Changes of the members at the same time, beyond the last slot, with old rules, and beside signed reads.

use super::{
    Client, State, add, adding, addition, ask, change, config, empty, founded, generation, ids,
    join, listing, prepare, present, remove, request, start, sum_in,
};
use quorate::client::broadcast::{Kind, Outcome};
use quorate::group::OPERATOR;
use quorate::id::{ClientId, Members, NodeId};
use quorate_host::client::members::{KnownMembers, MemberChange, NewMember};
use quorate_host::client::signed::Call;
use quorate_host::config::ServerConfig;
use quorate_host::group::hybrid::{Certified, MEMBERS_CHANGED, Rules};
use quorate_host::service::rules::Policy;
use quorate_host::wire::frame::{self, value_of};
use quorate_kit::Kind::Hybrid;
use quorate_kit::shop::Summary;
use quorate_kit::simulated::programs::Both;
use quorate_kit::simulated::{Computer, Launch, Listed, World};
use std::time::Duration;

/// Two operators prepare their changes for the same members. The second request arrives while the first change is under way.
fn at_once(world: &mut World, mut changes: [MemberChange; 2]) -> [Result<(), String>; 2] {
    let mut known = present(world);
    let asked = changes.each_mut().map(|it| prepare(world, &mut known, it).unwrap().unwrap());
    let mut operator = Client::new(world, &known.config().council, OPERATOR, 0);
    operator.begin(world, &asked[0]);
    changes[0].hear(known.generation(), &operator.finish(world)).unwrap();
    operator.begin(world, &asked[1]);
    for _ in 0..10 {
        if let Some(answer) = operator.turn(world) {
            changes[1].hear(known.generation(), &answer).unwrap();
        }
        world.pass(10);
    }
    changes.map(|it| change(world, it))
}

#[test]
fn of_two_changes_at_once_the_second_is_checked_against_the_result_of_the_first() {
    let mut world = founded();
    let [fifth, sixth] = at_once(&mut world, [adding(5), adding(6)]);
    assert_eq!(fifth, Ok(()));
    let said = sixth.unwrap_err();
    assert!(said.contains("no quorum"), "{said}");

    start(&mut world, 5);
    world.pass(2_000);
    let removing = |id| MemberChange::remove(NodeId::new(id));
    let [second, third] = at_once(&mut world, [removing(2), removing(3)]);
    assert_eq!(second, Ok(()));
    assert!(third.unwrap_err().contains("at least four"));
    assert_eq!(ids(&mut world), [(1, 0), (3, 2), (4, 3), (5, 4)]);
    assert_eq!(add(&mut world, 1), 1);
}

/// The founders, and a node with an id of two digits. Clients have the keys with the low numbers.
pub(super) fn late(id: u8) -> ServerConfig {
    let mut members = Listed::all(1..=4);
    members.push(Listed { key: id + 100, ..Listed::of(id) });
    listing(id, &members)
}

/// Replaces the oldest member so many times, with a critical command after each. The file of a new node has only the founders.
fn replace_members(count: usize) {
    let (mut world, mut known) = (founded(), KnownMembers::new(config(1)));
    let ids = Vec::from_iter(
        (1..=4).chain((10..).filter(|it| !(100..=104).contains(it))).take(4 + count),
    );
    let start = |world: &mut World, id: u8, through: u8, computer: Computer| {
        let launch = Launch {
            id: id % 100,
            config: late(id),
            computer,
            through: Some(through),
            ..world.launch(1)
        };
        world.start_as(launch);
    };
    for (sum, nodes) in (1..).zip(ids.windows(5)) {
        let (old, new) = (nodes[0], nodes[4]);
        start(&mut world, new, nodes[3], Computer::new(new));
        let added = NewMember::of(&late(new)).unwrap();
        for mut change in [MemberChange::add(added), MemberChange::remove(NodeId::new(old.into()))]
        {
            while request(&mut world, &mut known, &mut change).unwrap() {}
            world.pass(1_500);
        }
        world.kill(old % 100);
        let computer = world.kill(new % 100);
        start(&mut world, new, nodes[3], computer);
        // Every quorum needs the new node.
        world.suspended = Some(nodes[1] % 100);
        world.pass(1_000);
        let mut client = Client::new(&mut world, &known.config().council, ClientId::new(11), 11);
        client.begin(&world, &addition(1));
        assert_eq!(sum_in(&client.finish(&mut world)), sum);
        world.suspended = None;
    }
}

#[test]
fn more_members_are_replaced_than_there_are_seats() {
    replace_members(quorate_sim::__private::few_or_all(2, Members::MOST));
}

#[test]
#[ignore = "makes 200 changes of the members"]
fn a_hundred_members_are_replaced() {
    replace_members(100);
}

#[test]
fn one_member_that_keeps_the_rules_keeps_the_members_until_it_is_started_without_that() {
    let mut world = empty();
    world.start_each(1..=3);
    world.rules = Policy::Keep;
    world.start(4);
    world.rules = Policy::Raise;
    world.pass(3_000);
    assert_eq!(add(&mut world, 1), 1);
    let said = change(&mut world, adding(5)).unwrap_err();
    assert!(said.contains("has rules 1, and this change needs rules 4"), "{said}");

    world.restart(4);
    join(&mut world, 5);
    // The new node replays a log that has begun with rules 1, and every quorum needs it.
    world.kill(3);
    world.pass(2_000);
    assert_eq!(add(&mut world, 10), 11);
}

#[test]
fn nodes_that_their_owner_restarts_take_a_member_that_their_files_lack() {
    let mut world = World::running(Hybrid);
    request(&mut world, &mut KnownMembers::new(config(1)), &mut adding(5)).unwrap();
    world.pass(1_000);
    for id in 1..=4 {
        assert_eq!(world[id].failure(), MEMBERS_CHANGED);
        world.restart(id);
    }
    world.pass(3_000);
    assert_eq!(generation(&mut world, 4), Some(1));
    assert!(world[world.leader()].server.raft().unwrap().term().epoch() > 0);
    assert!(!world.attempts_on(7_105).is_empty());
    let mut known = KnownMembers::new(config(1));
    while let Some((address, number)) = known.question() {
        known.hear::<Both>(ask(&mut world, &address, number), Duration::ZERO);
    }
    assert_eq!((known.is_confirmed(), known.members(None).len()), (true, 5));
}

/// The sum that `f + 1` members sign, and how many milliseconds ago they say it was current.
fn signed_read(world: &mut World) -> (i64, u64) {
    let council = present(world).config().council.clone();
    let mut it = Client::new(world, &council, ClientId::new(11), 11);
    let asked = Certified::<Summary>::request(&None::<String>, 0).unwrap();
    assert!(it.caller.ask(world.now(), Kind::StaleRead, &asked, &mut it.calls));
    loop {
        match it.calls.pop().expect("the members answer at once") {
            Call::Send(_, request) => {
                it.ends
                    .iter()
                    .for_each(|end| end.send(frame::Kind::Request, council.group, &*request));
            }
            Call::Done(Outcome::Done(done)) => {
                let read = Certified::<Summary>::of(done.at, &done.answer).unwrap();
                return (
                    read.answer.stock,
                    world.now().wall.unwrap().as_millis() - read.at.stamp.millis(),
                );
            }
            other => panic!("{other:?}"),
        }
        world.settle();
        for frame in it.ends.iter().filter_map(|end| end.frame()) {
            let reply = value_of(&frame, frame::Kind::Reply, council.group).unwrap();
            it.caller.hear::<Rules<State>>(world.now(), reply, &mut it.calls);
        }
    }
}

#[test]
fn a_signed_read_is_as_old_as_its_epoch_also_after_a_change_of_the_members() {
    let mut world = founded();
    let before = world.millis();
    assert_eq!(add(&mut world, 1), 1);
    world.pass(5_000);
    let (sum, age) = signed_read(&mut world);
    assert!(sum == 1 && (5_000..=world.millis() - before).contains(&age), "{sum} {age}");

    join(&mut world, 5);
    let before = world.millis();
    remove(&mut world, 2).unwrap();
    // Node 5 must sign too.
    world.kill_each(3..=4);
    let (sum, age) = signed_read(&mut world);
    assert!(sum == 1 && (1_500..=world.millis() - before).contains(&age), "{sum} {age}");
}
