//! The end of an epoch: what it costs, and what a member does if it does not come.

use super::states::{ANN, Size};
use super::world::{DIGESTS, SMALL, World};
use quorate::group::{Input, Mode, OPERATOR, client_of};
use quorate::id::Slot;
use quorate::limits::SERVER;

#[test]
fn a_critical_command_costs_the_same_digests_however_long_its_epoch_was() {
    let digests = [10, 1_000].map(|commands| {
        let mut world = World::new(SERVER, Size::default);
        for _ in 0..commands {
            assert!(world.submit(1));
            world.run(1);
        }
        world.run(200);
        DIGESTS.set(0);
        let sequence = world.critical(ANN, 2);
        world.run(20);
        assert_eq!(world.response(0, ANN, sequence), Some(2));
        DIGESTS.get()
    });
    assert_eq!(digests[0], digests[1]);
}

#[test]
fn a_request_of_a_member_or_of_the_operator_ends_no_epoch() {
    let mut world = World::new(SMALL, Size::default);
    for client in [client_of(Slot::new(3)), OPERATOR] {
        (0..4).for_each(|at| world.step(at, Input::Request { client, sequence: 1 }));
        world.run(1_000);
        assert_eq!((world.charter.opening().epoch, world.modes()), (0, vec![Mode::Open; 3]));
    }
}

#[test]
fn members_go_on_if_the_request_for_which_they_left_is_never_ordered() {
    let mut world = World::new(SMALL, Size::default);
    (0..4).for_each(|at| world.step(at, Input::Request { client: ANN, sequence: 1 }));
    world.run(1_000);
    assert_eq!((world.charter.opening().epoch, world.modes()), (1, vec![Mode::Open; 3]));
}

#[test]
fn a_member_that_has_reported_in_vain_asks_for_other_views_ever_more_rarely() {
    let mut world = World::new(SMALL, Size::default);
    world.is_heard = [true, true, false, false];
    world.critical(ANN, 1);
    let ended = [2_900, 200, 5_800, 200].map(|millis| {
        world.run(millis);
        world.turns_ended
    });
    assert_eq!(ended, [[0; 4], [1, 1, 0, 0], [1, 1, 0, 0], [2, 2, 0, 0]]);
    world.is_heard = [true; 4];
    world.run(30_000);
    assert_eq!(world.turns_ended, [2, 2, 0, 0]);
}
