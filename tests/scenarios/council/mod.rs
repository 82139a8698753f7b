//! A member of a council fetches a long state, while the others go on.

mod host;
mod world;

use host::{BALLAST, Mail, Order, Said};
use quorate::id::{Digest, Index, Members, Slot, View};
use quorate::pbft::Checkpoint;
use quorate::time::Span;
use world::World;

const LATE: usize = 3;
const ANN: u8 = 1;
const BOB: u8 = 2;

/// The late member has executed the first request of Ann, and then missed many of Bob. It gets no bytes of the state that it asks for.
fn fetching() -> World {
    let mut world = World::new();
    world.order(ANN, [1]);
    world.cut = Members::only(Slot::new(3));
    world.order(BOB, 1..=19);
    world.cut = Members::NONE;
    world.withholding = Members::first(3);
    world.order(BOB, 20..=23);
    world.run(Span::secs(1));
    assert!(wanted(&world).is_some());
    world
}

fn wanted(world: &World) -> Option<Index> {
    world.council(LATE).fetching().next().map(|it| it.index)
}

#[track_caller]
fn finish(world: &mut World) {
    world.withholding = Members::NONE;
    world.run(Span::secs(6));
    assert_eq!(world.council(LATE).executed(), world.council(1).executed());
    assert_eq!(world.council(LATE).state(), world.council(1).state());
}

#[test]
fn a_state_is_of_use_although_many_windows_pass_before_it_arrives() {
    let world = &mut fetching();
    let first = wanted(world);
    world.order(BOB, 24..=150);
    assert_eq!(wanted(world), first);
    finish(world);
}

#[test]
fn a_state_is_of_use_although_the_view_changes_before_it_arrives() {
    let world = &mut fetching();
    let first = wanted(world);
    world.order(BOB, 24..=41);
    world.cut = Members::only(Slot::new(0));
    world.order(BOB, [42]);
    world.run(Span::secs(10));
    world.cut = Members::NONE;
    world.run(Span::secs(1));
    world.order(BOB, 43..=60);
    assert!(world.council(LATE).pbft().view() > View::ZERO);
    assert_eq!(wanted(world), first);
    finish(world);
}

#[test]
fn a_member_that_misses_positions_during_a_fetch_takes_a_later_state() {
    let world = &mut fetching();
    let first = wanted(world);
    world.order(BOB, 24..=41);
    world.cut = Members::only(Slot::new(3));
    world.order(BOB, 42..=60);
    world.cut = Members::NONE;
    world.order(BOB, 61..=90);
    assert!(wanted(world) > first);
    finish(world);
}

/// The late member has executed the second and third request of Ann from its backlog.
fn after_backlog() -> World {
    let mut world = fetching();
    world.order(BOB, 24..=30);
    world.order(ANN, [2, 3]);
    world.order(BOB, 31..=50);
    finish(&mut world);
    world
}

#[test]
fn no_answer_from_the_backlog_has_the_name_of_an_earlier_request() {
    let world = &mut after_backlog();
    let last = Order { client: ANN, sequence: 3 };
    let right = Said::Answer { name: last.name(), response: 3 };
    let said = world.ask(LATE, last).unwrap();
    assert!([right, Said::Unknown].contains(&said), "{said:?}");
}

#[test]
fn no_request_of_the_backlog_is_called_void() {
    let world = &mut after_backlog();
    world.order(ANN, [4]);
    assert_eq!(world.ask(LATE, Order { client: ANN, sequence: 2 }), Some(Said::Unknown));
}

/// The bytes that the first member sends at this moment, if the late one confirms each chunk of this state at once.
fn drain(world: &mut World, state: Checkpoint) -> usize {
    let now = world.now();
    let source = &mut world.nodes[0];
    let mut sent = 0_usize;
    loop {
        let index = state.index.number().to_le_bytes();
        let offset = (sent as u64).to_le_bytes();
        let name = [b"statebyt", &index[..], &state.state.bytes()[..8], &offset].concat();
        source.take(now, Slot::new(3), Mail::NeedPayload(Digest::new(name.try_into().unwrap())));
        if source.desk.outbox.is_empty() {
            return sent;
        }
        for (_, mail) in source.desk.outbox.drain(..) {
            let Mail::Payload(_, bytes) = mail else { panic!("no chunk") };
            sent += bytes.len() - size_of::<u64>();
        }
    }
}

#[test]
fn a_liar_that_asks_for_two_states_in_turn_gets_each_only_once() {
    let world = &mut World::new();
    let states = [1..=4, 5..=8].map(|numbers| {
        world.order(BOB, numbers);
        world.council(0).pbft().stable().checkpoint
    });
    let sent: usize = states.iter().cycle().take(200).map(|it| drain(world, *it)).sum();
    assert_eq!(sent / BALLAST, 2);
}
