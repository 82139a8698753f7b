//! Members whose equal states encode to different bytes.

use super::world::{SMALL, World};
use quorate::__private::wiring::shorten_log;
use quorate::codec::{Codec, Malformed, NoRoom, Sink};
use quorate::group::Input;
use quorate::id::Index;
use quorate::limits::Limits;
use quorate::{Event, Position, StateMachine};
use std::cell::Cell;

thread_local! {
    /// The marks of the next states. One byte each, the lowest first.
    static MARKS: Cell<u32> = const { Cell::new(0) };
}

/// Its snapshot is a mark that no restore changes, as the order of a `HashMap` is.
struct Marked(u8);

fn marked() -> Marked {
    Marked(MARKS.replace(MARKS.get() >> 8) as u8)
}

impl StateMachine for Marked {
    type Command = u64;
    type Response = ();
    fn apply(&mut self, _: Position, _: &u64) {}
    fn snapshot<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        self.0.encode(sink)
    }
    fn restore(&mut self, _: &[u8]) -> Result<(), Malformed> {
        Ok(())
    }
}

/// Which members say that the states differ, while clients write so many entries.
fn who_tells(marks: [u8; 4], entries: usize) -> [bool; 4] {
    MARKS.set(u32::from_le_bytes(marks));
    let mut world = World::new(SMALL, marked);
    // Each submission has two entries.
    for _ in 0..entries / 2 {
        world.submit(1);
        world.run(100);
    }
    world.events.map(|all| all.iter().any(|it| matches!(it, Event::StatesDiffer { .. })))
}

#[test]
fn members_that_certify_no_state_say_so_before_their_log_is_full() {
    assert_eq!(who_tells([0, 1, 2, 3], SMALL.entries / 2), [true; 4]);
}

#[test]
fn a_member_whose_state_differs_from_the_certified_one_says_so() {
    assert_eq!(who_tells([0, 0, 0, 1], SMALL.entries), [false, false, false, true]);
}

#[test]
fn members_with_equal_encodings_say_nothing() {
    assert_eq!(who_tells([0; 4], 4 * SMALL.entries), [false; 4]);
}

/// The epoch, and whether the logs are shorter, after all hosts have asked for that whenever they were not.
fn after_asking(marks: [u8; 4]) -> (u32, [bool; 4]) {
    MARKS.set(u32::from_le_bytes(marks));
    let mut world = World::new(Limits { runs: 64, ..SMALL }, marked);
    for _ in 0..10 {
        world.submit(1);
        world.run(100);
    }
    let is_short = |world: &World<Marked>, at: usize| {
        world.groups[at].replica().raft().log().start().index > Index::ZERO
    };
    for _ in 0..60 {
        for at in 0..4 {
            if !is_short(&world, at) && shorten_log(&mut world.groups[at]) {
                world.step(at, Input::Tick);
            }
        }
        world.run(500);
    }
    (world.groups[0].opening().epoch, [0, 1, 2, 3].map(|at| is_short(&world, at)))
}

#[test]
fn a_host_gets_a_shorter_log_with_two_epochs_and_members_whose_states_differ_give_that_up() {
    assert_eq!(after_asking([0; 4]), (2, [true; 4]));
    assert_eq!(after_asking([0, 1, 2, 3]), (7, [false; 4]));
}
