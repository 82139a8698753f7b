//! Changes of the members that could stop the group.

use super::{
    Client, State, add, adding, addition, change, config, empty, founded, generation, join,
    listing, prepare, present, remove, request, start, with_wrong_keys,
};
use quorate::group::OPERATOR;
use quorate::id::{ClientId, Members, NodeId, Slot};
use quorate_host::client::members::{KnownMembers, MemberChange, NewMember};
use quorate_host::group::council;
use quorate_host::group::hybrid::Packet;
use quorate_host::server::Builder;
use quorate_host::wire::frame::Kind;
use quorate_host::wire::protocol::{Reply, ReplyBody};
use quorate_kit::keys;
use quorate_kit::simulated::peers::open_and;
use quorate_kit::simulated::{GROUP, Listed, Parts as _, World};
use std::sync::{Arc, Mutex};

#[test]
fn an_operator_with_other_ids_of_the_founders_changes_nothing() {
    let mut world = founded();
    let mut members = Listed::all(1..=4);
    members[3].id = 5;
    let file = listing(1, &members).into_hybrid();
    let outcome = request(&mut world, &mut KnownMembers::new(file), &mut adding(6));
    world.pass(1_500);
    assert!((1..=4).all(|id| world[id].stopped.is_none()));
    let said = outcome.unwrap_err();
    assert!(said.contains("1, 2, 3, 4"), "{said}");
    assert_eq!(add(&mut world, 1), 1);
}

#[test]
fn an_operator_with_another_key_of_a_founder_changes_nothing() {
    let mut world = founded();
    let mut known = KnownMembers::new(listing(1, &with_wrong_keys(4, 4..=4)).into_hybrid());
    let asked = prepare(&mut world, &mut known, &mut adding(5)).unwrap().unwrap();
    let mut operator = Client::new(&mut world, &known.config().council, OPERATOR, 0);
    operator.begin(&world, &asked);
    for _ in 0..8 {
        assert_eq!(operator.turn(&world), None);
        world.pass(250);
    }
    assert_eq!(generation(&mut world, 1), Some(0));
}

#[test]
fn a_second_node_that_does_not_run_is_not_added() {
    let mut world = founded();
    change(&mut world, adding(5)).unwrap();
    let said = change(&mut world, adding(6)).unwrap_err();
    assert!(said.contains("127.0.0.1:7005, 127.0.0.1:7006"), "{said}");
    assert_eq!(add(&mut world, 1), 1);
    join(&mut world, 6);
    assert_eq!(add(&mut world, 10), 11);
}

#[test]
fn a_member_that_is_down_is_replaced_only_by_a_node_that_runs_with_the_named_key() {
    let mut world = founded();
    world.kill(4);
    assert!(change(&mut world, adding(5)).unwrap_err().contains("no quorum"));
    start(&mut world, 5);
    let other =
        NewMember::hybrid(NodeId::new(5), "127.0.0.1:7005", "127.0.0.1:7105", keys(9).public());
    let said = change(&mut world, MemberChange::add(other)).unwrap_err();
    assert!(said.contains(&keys(5).public().to_string()), "{said}");
    change(&mut world, adding(5)).unwrap();
    remove(&mut world, 4).unwrap();
    assert_eq!(add(&mut world, 1), 1);
}

#[test]
fn a_member_that_is_down_is_not_replaced_by_a_node_with_wrong_keys_of_the_members() {
    refuses_wrong_keys(founded(), 5);
    let mut world = founded();
    join(&mut world, 5);
    remove(&mut world, 5).unwrap();
    refuses_wrong_keys(world, 6);
}

fn refuses_wrong_keys(mut world: World, id: u8) {
    world.kill(4);
    world.start_with(id, listing(id, &with_wrong_keys(id, 1..=4)));
    let outcome = change(&mut world, adding(id));
    assert!(outcome.as_ref().is_err_and(|it| it.contains("trusts too few")), "{outcome:?}");
    world.pass(3_000);

    let council = present(&mut world).config().council.clone();
    let mut client = Client::new(&mut world, &council, ClientId::new(11), 11);
    client.begin(&world, &addition(1));
    let is_answered = (0..20).any(|_| {
        world.pass(250);
        client.turn(&world).is_some()
    });
    assert!(is_answered, "the group has stopped after a change that ended with {outcome:?}");
}

#[test]
fn a_node_that_waits_to_be_added_sends_clients_on() {
    let mut world = empty();
    start(&mut world, 5);
    let client = world.client(5);
    client.put(&open_and(GROUP, 1, ())[0]);
    world.settle();
    let reply: Reply<(), ()> = client.take(Kind::Reply, GROUP);
    assert_eq!(reply.body, ReplyBody::NotLeader { leader: None });
}

/// Which packets the network loses.
#[derive(Clone, Copy)]
struct Losses {
    /// Only these get entries.
    holders: Members,
    /// The report of this node does not arrive.
    silent: u8,
}

/// Only the leader and one follower have the entry from which the next epoch continues. That follower fails for good when it has
/// reported, and the others get no entries for a second.
fn goes_on_with_one_holder(is_removal: bool) {
    let mut world = empty();
    let losses = Arc::new(Mutex::new(None));
    for id in 1..=if is_removal { 5 } else { 4 } {
        let losses = Arc::clone(&losses);
        let network = move |to: Members, packet: Packet<_>| match (*losses.lock().unwrap(), &packet)
        {
            (Some(Losses { holders, .. }), Packet::Log(_) | Packet::Segment(..)) => {
                vec![(to.minus(to.minus(holders)), packet)]
            }
            (Some(it), Packet::Council(council::Packet::Request(_))) if it.silent == id => vec![],
            _ => vec![(to, packet)],
        };
        world.start_built(id, |config| {
            Builder::<State, _>::application(config).lying_in_hybrid(Some(Box::new(network)))
        });
    }
    world.pass(3_000);
    if is_removal {
        change(&mut world, adding(5)).unwrap();
    } else {
        start(&mut world, 5);
    }
    assert_eq!(add(&mut world, 1), 1);
    world.pass(1_000);
    let leads = |id: &u8| world[*id].server.raft().is_some_and(|it| it.leads());
    let leader = (1..=5).find(leads).unwrap();
    // No primary of the first views is among them.
    let others = Vec::from_iter([4, 3, 2].into_iter().filter(|it| *it != leader));
    let (follower, silent) = (others[0], others[1]);
    let mut next =
        if is_removal { MemberChange::remove(NodeId::new(follower.into())) } else { adding(5) };
    let mut known = KnownMembers::new(config(1));
    prepare(&mut world, &mut known, &mut next).unwrap();

    let holders = [leader, follower].map(|it| Slot::new(it - 1)).into_iter().collect();
    *losses.lock().unwrap() = Some(Losses { holders, silent });
    let client = world.client(leader);
    client.put(&open_and(GROUP, 1, ())[0]);
    world.pass(5);
    assert_eq!(request(&mut world, &mut known, &mut next), Ok(true));
    world.pass(20);
    let last = |id: u8| world[id].server.raft().unwrap().log().last().index;
    assert!(last(leader) > last(silent).next(), "the opening follows an entry that others lack");
    world.kill(follower);
    world.pass(1_000);
    *losses.lock().unwrap() = None;
    world.pass(30_000);
    assert_eq!(generation(&mut world, silent), Some(known.generation() + 1));
    assert_eq!(present(&mut world).generation(), known.generation() + 1);
    assert_eq!(add(&mut world, 10), 11);
}

#[test]
fn a_node_is_added_although_only_one_correct_member_has_the_last_entries() {
    goes_on_with_one_holder(false);
}

#[test]
fn a_node_is_removed_although_only_one_correct_member_has_the_last_entries() {
    goes_on_with_one_holder(true);
}
