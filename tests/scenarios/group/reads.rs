//! The state from which members answer signed reads.

use super::states::{ANN, Size};
use super::world::{SMALL, World};
use quorate::group::{CertifiedState, Input};

#[test]
fn a_second_state_stays_at_the_opening_while_the_log_goes_on_and_is_shortened() {
    let mut world = World::new(SMALL, Size::default);
    let mut follower = CertifiedState::new(Size(99));
    for size in 1..40 {
        world.critical(ANN, size);
        world.run(300);
        for _ in 0..5 {
            assert!(world.submit(1_000));
            world.run(5);
        }
        let group = &world.groups[0];
        assert!(*group.replica().state() == Size(1_000) && group.certified_state().is_none());
        // An epoch may also have ended because the log was long.
        let certified = Size(if group.opening().commands.is_empty() { 1_000 } else { size });
        assert!(follower.follow(group) == Some(&certified), "{size}");
        assert!(CertifiedState::new(Size(99)).follow(group) == Some(&certified), "{size}");
    }
    assert!(world.groups[0].replica().raft().snapshot().is_some());
}

#[test]
fn an_epoch_ends_for_a_reader_once_a_correct_member_wishes_it() {
    let mut world = World::new(SMALL, Size::default);
    let mut second = CertifiedState::new(Size(0));
    world.submit(7);
    for (at, seen) in [(0, 0), (1, 7)] {
        world.step(at, Input::Wish);
        // Later, the others would join the first wish (C28).
        world.run(200);
        assert!(second.follow(&world.groups[2]) == Some(&Size(seen)));
    }
    assert_eq!(world.charter.opening().epoch, 1);
}
