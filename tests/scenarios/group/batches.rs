//! Several critical commands in one request (C26).

use super::states::{ANN, BOB, Size};
use super::world::{SMALL, World};
use quorate::bounded::List;
use quorate::group::{Answer, BATCHED, Decree, Listing, OPERATOR, client_of};
use quorate::id::{ClientId, Index, Slot};
use quorate::limits::{Limits, REQUESTS, SERVER};
use std::ops::Range;

const FULL: Range<u64> = 0..BATCHED as u64;

fn order(world: &mut World<Size>, client: ClientId, commands: Range<u64>) -> (Index, Answer) {
    let mut all = List::new();
    all.extend(&Vec::from_iter(commands)).unwrap();
    world.order_request((client, world.position + 1), &Decree::Batch(all))
}

/// Checks the responses of a member as soon as it has any, which is when a host answers.
#[track_caller]
fn assert_answered(world: &mut World<Size>, client: ClientId, at: Index, commands: Range<u64>) {
    let until = world.millis + 5_000;
    while world.groups[1].responses(client, at).next().is_none() && world.millis < until {
        world.run(1);
    }
    let responses = Vec::from_iter(world.groups[1].responses(client, at).copied());
    assert_eq!(responses, Vec::from_iter(commands.rev()));
}

#[test]
fn batches_in_one_opening_have_their_own_responses_also_after_a_restart() {
    let mut world = World::new(SERVER, Size::default);
    let all = [(ANN, 100..101), (ANN, FULL), (BOB, 200..203), (ANN, 300..302)];
    let places = all.clone().map(|(client, commands)| order(&mut world, client, commands).0);
    for _ in 0..2 {
        for ((client, commands), at) in all.clone().into_iter().zip(places) {
            assert_answered(&mut world, client, at, commands);
        }
        world.restart(1, Size::default());
    }
}

#[test]
fn a_batch_that_takes_many_openings_has_all_its_responses() {
    let mut world = World::new(Limits { batch: 8, ..SERVER }, Size::default);
    for _ in 0..2 {
        let at = order(&mut world, ANN, FULL).0;
        assert_answered(&mut world, ANN, at, FULL);
    }
}

#[test]
fn a_batch_without_room_for_its_last_command_is_refused_as_a_whole() {
    let mut world = World::new(SERVER, Size::default);
    world.critical(BOB, 1);
    for _ in 1..REQUESTS / BATCHED {
        assert_eq!(order(&mut world, ANN, FULL).1, Answer::AcceptedBatch);
    }
    assert_eq!(order(&mut world, ANN, FULL).1, Answer::Full);
    let (at, answer) = order(&mut world, ANN, 1..FULL.end);
    assert_eq!((answer, world.charter.queue().len()), (Answer::AcceptedBatch, REQUESTS));
    assert_answered(&mut world, ANN, at, 1..FULL.end);
}

#[test]
fn a_batch_needs_a_command_a_client_that_is_not_locked_out_and_rules_7() {
    let mut world = World::new(SMALL, Size::default);
    world.order(OPERATOR, &Decree::List(Listing::new(BOB, None, None, None)));
    for client in [BOB, OPERATOR, ClientId::ZERO, client_of(Slot::new(0))] {
        assert_eq!(order(&mut world, client, 0..1).1, Answer::NotAllowed);
    }
    assert_eq!(order(&mut world, ANN, 0..0).1, Answer::NotAllowed);
    let mut world = world.electing();
    assert_eq!(order(&mut world, ANN, 0..1).1, Answer::NotAllowed);
    assert!(world.charter.queue().is_empty());
}

/// Two programs share Ann's key, and an opening has three commands.
#[test]
fn the_next_batch_of_a_key_leaves_a_slow_batch_its_responses() {
    let mut world = World::new(Limits { batch: 8, ..SERVER }, Size::default);
    let first = order(&mut world, ANN, FULL).0;
    order(&mut world, ANN, 100..102);
    assert_answered(&mut world, ANN, first, FULL);
}

/// A state machine that contains a charter and was written before `entries_taken_by` gives each request one entry.
#[test]
fn a_batch_for_which_the_council_has_left_no_numbers_is_refused() {
    let mut world = World::new(SERVER, Size::default);
    world.position = 1_000;
    world.critical(ANN, 7);
    world.run(500);
    world.position -= FULL.end - 1;
    assert_eq!(order(&mut world, ANN, 100..108).1, Answer::NotAllowed);
}
