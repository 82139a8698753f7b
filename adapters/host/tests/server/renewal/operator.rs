//! What the operator and other clients believe of the members, and which changes they refuse to send.

use super::{
    State, add, adding, ask, change, config, founded, generation, ids, join, remove, request,
    round, start,
};
use quorate::id::NodeId;
use quorate_host::client::members::{KnownMembers, MemberChange, NewMember};
use quorate_host::wire::diagnostics::GENERATION;
use quorate_kit::keys;
use std::time::Duration;

#[test]
fn an_operator_whose_configuration_has_the_new_node_adds_it() {
    let mut world = founded();
    let (mut known, mut fifth) = (KnownMembers::new(config(5)), adding(5));
    round(&mut world, &mut known);
    assert_eq!((known.is_confirmed(), known.members(None).len()), (true, 4));
    while request(&mut world, &mut known, &mut fifth).unwrap() {}
    assert_eq!(ids(&mut world).len(), 5);
}

#[test]
fn nodes_that_speak_of_later_members_do_not_confirm_the_earlier_ones() {
    let mut world = founded();
    change(&mut world, adding(5)).unwrap();
    let mut known = KnownMembers::new(config(1));
    while let Some((address, number)) = known.question() {
        // No proof arrives.
        let answer = ask(&mut world, &address, number).filter(|_| number == GENERATION);
        known.hear::<State>(answer, Duration::ZERO);
    }
    assert_eq!((known.generation(), known.is_confirmed()), (0, false));
}

#[test]
fn a_removal_whose_call_was_dropped_is_completed_by_the_next_call() {
    let mut world = founded();
    join(&mut world, 5);
    let mut dropped = MemberChange::remove(NodeId::new(2));
    request(&mut world, &mut KnownMembers::new(config(1)), &mut dropped).unwrap();
    remove(&mut world, 2).unwrap();
    assert_eq!(generation(&mut world, 1), Some(2));
}

#[test]
fn a_member_is_not_added_again_with_other_addresses_in_silence() {
    let mut world = founded();
    change(&mut world, adding(5)).unwrap();
    let moved =
        NewMember::hybrid(NodeId::new(5), "127.0.0.1:7009", "127.0.0.1:7109", keys(5).public());
    let said = change(&mut world, MemberChange::add(moved)).unwrap_err();
    assert!(said.contains("127.0.0.1:7005"), "{said}");
}

#[test]
fn no_member_is_removed_that_the_others_need_for_their_quorum() {
    let mut world = founded();
    (5..=7).for_each(|id| join(&mut world, id));
    // Seven members need five, and so do six.
    world.kill_each(6..=7);
    let said = remove(&mut world, 2).unwrap_err();
    assert!(said.contains("127.0.0.1:7006"), "{said}");
    remove(&mut world, 7).unwrap();
    assert_eq!(add(&mut world, 1), 1);
}

#[test]
fn beside_a_dead_member_no_node_counts_at_once_that_reaches_no_member() {
    let mut world = founded();
    world.kill(4);
    world.cut(5, 1..=4);
    start(&mut world, 5);
    let said = change(&mut world, adding(5)).unwrap_err();
    assert!(said.contains("no member has answered it"), "{said}");
    assert_eq!(add(&mut world, 1), 1);
    world.cuts.clear();
    change(&mut world, adding(5)).unwrap();
    assert_eq!(add(&mut world, 1), 2);
}

#[test]
fn no_running_node_counts_at_once_that_reaches_no_member_although_the_others_are_a_quorum() {
    let mut world = founded();
    world.cut(5, 1..=4);
    start(&mut world, 5);
    let said = change(&mut world, adding(5)).unwrap_err();
    assert!(said.contains("no member has answered it"), "{said}");
    assert_eq!(ids(&mut world).len(), 4);
}
