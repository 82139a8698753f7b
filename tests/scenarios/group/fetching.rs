//! A member that lacks a part of the certified log. It is member 0, which with rules 6 asks member 2 first after it has held epoch 1.

use super::states::{ANN, BOB, Size, acquire, custody, is_granted, name};
use super::world::{Packet, SMALL, World};
use quorate::StateMachine;
use quorate::group::{Command, Mode, session_of};
use quorate::id::{Index, Term};
use quorate::lease::custody;
use quorate::limits::SERVER;
use quorate::replica::{Body, Request};
use quorate::time::Span;
use std::cell::Cell;
use std::rc::Rc;

const LIAR: usize = 2;

/// Member 0 gets no more messages of Raft.
fn leave_behind<S: StateMachine<Command: Command>>(world: &mut World<S>) {
    world.passes = Box::new(|_, to, packet| !(to == 0 && matches!(packet, Packet::Raft(..))));
    world.run(1_000);
}

/// The liar sends the true entries up to the opening, then two false ones in the opening's own term, and then nothing. Raft replaces
/// an entry only if its term differs.
#[test]
fn a_liar_cannot_slip_a_false_command_into_an_opening() {
    let mut world = World::new(SMALL, custody).electing();
    let first = world.critical(ANN, acquire("door", "ann", 600));
    world.run(1_000);
    assert!(is_granted(world.response(0, ANN, first)));

    leave_behind(&mut world);
    assert!(world.submit(acquire("other", "ann", 600)));
    world.run(20);
    world.is_heard[0] = false;
    let has_lied = Rc::new(Cell::new(false));
    let lies = Rc::clone(&has_lied);
    world.rewrite = Box::new(move |from, packet| {
        let Packet::Segment(segment, entries) = packet else { return true };
        if from != LIAR || segment.term != Term::of_epoch(2) {
            return true;
        }
        if entries.len() < 3 {
            return false;
        }
        let (scope, to, duration) = (name("door"), name("bob"), Span::secs(600));
        let command = custody::Command::Migrate { scope, to, duration };
        entries[0].body = Body::Request(Request::Open { client: session_of(BOB) });
        entries[1].body = Body::Request(Request::Command {
            client: session_of(ANN),
            sequence: 1_000_000,
            command,
        });
        entries.truncate(2);
        segment.count = 2;
        lies.set(true);
        true
    });
    let second = world.critical(BOB, acquire("door", "bob", 600));
    world.run(3_000);

    assert!(has_lied.get());
    let responses = [0, 1].map(|at| world.response(at, BOB, second));
    assert!(
        responses[1].is_some() && !is_granted(responses[1]),
        "Ann holds the lease for ten minutes"
    );
    assert_eq!(responses[0], responses[1], "two correct members answer one critical command");
}

/// The liar sends one true entry just before each timeout. It does not report, so the group needs the member that it serves.
#[test]
fn a_slow_liar_does_not_keep_a_member_behind() {
    let mut world = World::new(SERVER, Size::default).electing();
    world.critical(ANN, 1);
    world.run(1_000);
    leave_behind(&mut world);
    for _ in 0..250 {
        assert!(world.submit(2));
        world.run(3);
    }
    world.is_heard[0] = false;
    world.rewrite = Box::new(|from, packet| {
        if let (LIAR, Packet::Segment(segment, entries)) = (from, packet) {
            entries.truncate(1);
            segment.count = 1;
        }
        true
    });
    world.segment_delay[LIAR] = 140;
    world.critical(ANN, 3);
    world.run(200);
    (world.is_heard[0], world.is_heard[LIAR]) = (true, false);
    let sequence = world.critical(BOB, 4);
    world.run(1_000);
    assert_eq!(world.response(1, BOB, sequence), Some(4), "{:?}", world.modes());
}

/// Member 2 is correct here, but all its answers except one entry are lost in its first turn. Member 3 sends one entry before each timeout.
#[test]
fn a_turn_that_loss_has_spoiled_does_not_leave_the_pace_to_a_slow_liar() {
    let mut world = World::new(SERVER, Size::default).electing();
    world.critical(ANN, 1);
    world.run(1_000);
    leave_behind(&mut world);
    for _ in 0..250 {
        assert!(world.submit(2));
        world.run(3);
    }
    let answers = Rc::new(Cell::new([0; 4]));
    let counted = Rc::clone(&answers);
    world.rewrite = Box::new(move |from, packet| {
        let Packet::Segment(segment, entries) = packet else { return true };
        let mut count = counted.get();
        count[from] += 1;
        counted.set(count);
        let is_spoiled = from == 2 && count[3] == 0;
        if from == 3 || is_spoiled {
            entries.truncate(1);
            segment.count = 1;
        }
        !is_spoiled || count[2] == 1
    });
    world.segment_delay[3] = 140;
    world.critical(ANN, 3);
    world.run(2_000);
    assert!(answers.get()[3] > 1, "the liar has not kept a turn");
    assert_eq!(world.modes()[0], Mode::Open);
}

/// Member 2 sends one entry in its turn, and the answers of the others come after theirs, as behind a narrow link.
#[test]
fn a_turn_that_is_too_short_does_not_make_a_member_fetch_what_it_has() {
    let submit = |world: &mut World<Size>, count: u64| {
        for _ in 0..count {
            assert!(world.submit(2));
            world.run(3);
        }
    };
    let mut world = World::new(SERVER, Size::default).electing();
    world.critical(ANN, 1);
    world.run(1_000);
    submit(&mut world, 50);
    world.run(200);
    leave_behind(&mut world);
    submit(&mut world, 50);
    let commit = world.groups[0].replica().raft().commit();
    let earliest = Rc::new(Cell::new(u64::MAX));
    let seen = Rc::clone(&earliest);
    world.rewrite = Box::new(move |from, packet| {
        if let Packet::Segment(segment, entries) = packet {
            seen.set(seen.get().min(segment.after.index.number()));
            if from == 2 {
                entries.truncate(1);
                segment.count = 1;
            }
        }
        true
    });
    (world.segment_delay[1], world.segment_delay[3]) = (200, 200);
    world.segment_delay[2] = 100;
    world.critical(ANN, 3);
    world.run(5_000);
    assert_eq!(world.modes()[0], Mode::Open);
    assert_eq!(earliest.get(), commit.number());
}

/// Member 0 misses so many epochs, and returns while one more begins every 120 ms. Returns after how many milliseconds it takes
/// part again.
fn time_to_catch_up(world: &mut World<Size>, missed: u64) -> u64 {
    let next_epoch = |world: &mut World<Size>| {
        world.critical(ANN, 1);
        world.run(120);
    };
    world.is_up[0] = false;
    (0..missed).for_each(|_| next_epoch(world));
    world.is_up[0] = true;
    let start = world.millis;
    next_epoch(world);
    while world.groups[0].mode() != Mode::Open {
        assert!(world.millis < start + 60_000, "member 0 does not catch up");
        next_epoch(world);
    }
    world.millis - start
}

/// The member needs 200 round trips of 20 ms. That is longer than an epoch, and longer than a turn.
#[test]
fn a_member_catches_up_while_epochs_go_on() {
    let mut world = World::new(SERVER, Size::default).electing();
    world.segment_delay = [20; 4];
    let took = time_to_catch_up(&mut world, 100);
    assert!(took < 8_000, "{took} ms");
}

#[test]
fn a_member_catches_up_although_answers_are_lost_and_a_liar_spoils_each_of_its_turns() {
    let mut world = World::new(SERVER, Size::default).electing();
    world.segment_delay = [2; 4];
    let sent = Cell::new(0);
    world.rewrite = Box::new(move |from, packet| {
        let Packet::Segment(_, entries) = packet else { return true };
        if from == LIAR {
            entries.iter_mut().for_each(|it| it.body = Body::Due(7));
        }
        sent.set(sent.get() + 1);
        sent.get() % 50 != 0
    });
    time_to_catch_up(&mut world, 100);
    assert!(world.groups[0].replica().state() == world.groups[1].replica().state());
}

/// Member 0 is down, and the others have compacted the entries that it lacks.
pub(super) fn compacted_while_down() -> World<Size> {
    let mut world = World::new(SMALL, Size::default).electing();
    world.is_up[0] = false;
    while world.groups[1].replica().raft().log().start().index < Index::new(300) {
        world.submit(1);
        world.run(5);
    }
    world.run(1_000);
    world
}

/// The member asks all others for a state, and its disk needs two seconds for one.
#[test]
fn a_fetched_state_is_stored_once() {
    let mut world = compacted_while_down();
    (world.is_up[0], world.store_delay[0], world.stores[0]) = (true, 2_000, 0);
    world.tell_charter();
    world.run(1_900);
    assert_eq!(world.stores[0], 1);
    world.run(1_000);
    assert_eq!(world.groups[0].mode(), Mode::Open);
}
