//! A member that has left an epoch alone, and a liar that claims so (C28).

use super::states::{ANN, BOB, Size};
use super::world::{LIAR, SMALL, World};
use quorate::group::{Decree, Group, Input, Mode, client_of};
use quorate::id::Slot;
use quorate::limits::Limits;
use quorate::replica::{self, Replica};
use quorate::rules::RulesNumber;
use quorate::time::Span;
use quorate::{Machine, StateMachine};

/// Ten election timeouts, and the time for an opening.
const RETURN: u64 = 1_600;

fn epoch(world: &World<Size>) -> u32 {
    world.charter.opening().epoch
}

/// A group whose epoch has just begun with a critical command.
fn after_a_command(mut world: World<Size>) -> World<Size> {
    world.critical(ANN, 1);
    world.run(50);
    assert_eq!(world.charter.opening().commands.len(), 1);
    world
}

/// A group whose members quiesce while it is idle.
fn quiescing() -> World<Size> {
    let mut world = World::founded(SMALL, Size::default, 0, Span::millis(150));
    for group in &mut world.groups {
        let mut raft = group.replica().raft().config().clone();
        raft.rests = true;
        let (clock, roster) = Default::default();
        let replica = Replica::new(replica::Config { raft, clock, roster }, Size::default());
        *group = Group::quiescing(replica.unwrap()).unwrap().asking_for_time();
    }
    world.tell_charter();
    world.run(1_000);
    world
}

fn is_asleep(world: &World<Size>) -> bool {
    world.groups.iter().all(|it| it.mode() == Mode::Open && it.deadline().is_none())
}

/// The liar wishes each epoch to end, for 20 s. Returns how many have ended.
fn epochs_ended_by_liar(world: &mut World<Size>) -> u32 {
    let before = epoch(world);
    for _ in 0..40 {
        world.order(client_of(Slot::new(LIAR as u8)), &Decree::Wish { epoch: epoch(world) });
        world.run(500);
    }
    epoch(world) - before
}

#[test]
fn a_member_that_has_left_alone_returns_also_if_all_restart() {
    for restarts in [0, 1, 4] {
        let world = &mut after_a_command(World::new(SMALL, Size::default));
        world.step(0, Input::Request { client: BOB, sequence: 1 });
        world.run(500);
        assert_eq!(world.groups[0].mode(), Mode::Closed);
        (0..restarts).for_each(|at| world.restart(at, Size::default()));
        world.run(RETURN);
        assert_eq!(world.modes(), [Mode::Open; 3], "after {restarts} restarts");
    }
}

/// The others would not end that epoch for it.
#[test]
fn no_member_leaves_early_after_an_opening_without_commands() {
    let world = &mut World::new(SMALL, Size::default);
    for (sequence, mode) in [(1, Mode::Closed), (2, Mode::Open)] {
        world.step(0, Input::Request { client: BOB, sequence });
        world.run(200);
        assert_eq!(world.groups[0].mode(), mode);
        world.run(RETURN);
        assert_eq!((epoch(world), world.groups[0].mode()), (1, Mode::Open));
    }
    let sequence = world.critical(ANN, 7);
    world.run(50);
    assert_eq!(world.response(0, ANN, sequence), Some(7));
}

#[test]
fn a_quiesced_group_takes_a_member_back_and_quiesces_again() {
    for at in 0..4 {
        let world = &mut after_a_command(quiescing());
        world.run(500);
        assert!(is_asleep(world));
        world.step(at, Input::Request { client: BOB, sequence: 1 });
        assert_eq!(world.groups[at].mode(), Mode::Closed);
        world.run(RETURN);
        assert!(is_asleep(world), "{at}: {:?}", world.modes());
    }
}

#[test]
fn a_liar_ends_one_epoch_for_each_opening_with_commands_and_keeps_no_group_awake() {
    let mut world = quiescing();
    for _ in 0..2 {
        assert_eq!(epochs_ended_by_liar(&mut world), 1);
        assert!(is_asleep(&world));
        world = after_a_command(world);
    }
}

#[test]
fn the_last_room_for_openings_goes_to_no_liar_and_no_lone_request() {
    let world = &mut World::new(Limits { snapshot: 4_096, ..SMALL }, Size::default);
    for _ in 0..1_000 {
        world.submit(10_000);
        world.run(5);
    }
    world.critical(BOB, 10_001);
    world.run(1_000);
    assert_eq!(world.charter.opening().commands.len(), 1);
    world.step(0, Input::Request { client: BOB, sequence: 1 });
    assert_eq!(epochs_ended_by_liar(world), 0);
    assert_eq!(world.modes(), [Mode::Open; 3]);
}

#[test]
fn a_member_returns_that_has_left_alone_after_the_rules_were_raised() {
    let world = &mut after_a_command(World::new(SMALL, Size::default).electing());
    world.step(0, Input::Request { client: BOB, sequence: 1 });
    world.run(500);
    assert_eq!(world.groups[0].mode(), Mode::Open);
    world.charter.set_rules_number(RulesNumber::NEWEST);
    let charter = world.charter.clone();
    world.step(0, Input::Charter(&charter));
    world.step(0, Input::Request { client: BOB, sequence: 2 });
    world.run(200);
    assert_eq!(world.groups[0].mode(), Mode::Closed);
    world.run(RETURN);
    assert_eq!(world.modes(), [Mode::Open; 3]);
}

/// The member knows only an epoch that allows early reports, and the others are in one that does not.
#[test]
fn a_request_at_a_member_that_has_missed_an_opening_ends_no_later_epoch() {
    let world = &mut after_a_command(World::new(SMALL, Size::default));
    world.is_up[0] = false;
    assert_eq!(epochs_ended_by_liar(world), 1);
    let before = epoch(world);
    world.is_up[0] = true;
    world.step(0, Input::Request { client: BOB, sequence: 1 });
    assert_eq!(world.groups[0].mode(), Mode::Closed);
    world.tell_charter();
    world.run(RETURN);
    assert_eq!(world.modes(), [Mode::Open; 3]);
    assert_eq!(epoch(world), before);
}
