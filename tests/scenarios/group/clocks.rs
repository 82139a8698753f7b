//! Civil clocks that are set while a lease is held.

use super::states::{ANN, BOB, acquire, custody, is_granted};
use super::world::{LIAR, SMALL, World};
use quorate::lease::Custody;
use quorate::replica::Body;
use quorate::time::Span;

const HOUR: i64 = 3_600_000;

fn grant_to_ann(world: &mut World<Custody>, secs: u64) {
    let anns = world.critical(ANN, acquire("door", "ann", secs));
    world.run(1_000);
    assert!(is_granted(world.response(0, ANN, anns)));
}

fn is_bob_granted(world: &mut World<Custody>) -> bool {
    let bobs = world.critical(BOB, acquire("door", "bob", 600));
    world.run(500);
    let response = world.response(0, BOB, bobs);
    assert!(response.is_some());
    is_granted(response)
}

#[test]
fn members_that_restart_after_the_clocks_were_set_forward_end_no_lease() {
    let mut world = World::new(SMALL, custody);
    grant_to_ann(&mut world, 600);
    world.clocks_set_by = HOUR;
    for at in 0..4 {
        world.restart(at, custody());
        world.run(2_000);
        assert!(world.submit(acquire("other", "ann", 600)));
    }
    assert!(!is_bob_granted(&mut world));
}

#[test]
fn a_liar_cannot_use_clocks_that_were_set_forward() {
    let mut world = World::new(SMALL, custody);
    grant_to_ann(&mut world, 600);
    world.clocks_set_by = HOUR;
    world.forge(vec![Body::Barrier], world.stamp());
    world.is_up[LIAR] = false;
    assert!(!is_bob_granted(&mut world));
}

/// The group was idle for longer than the lease lasts, so its last timestamp is of no use.
#[test]
fn a_lease_that_is_granted_while_the_clocks_are_set_back_lasts() {
    let mut world = World::new(SMALL, custody);
    world.run(30_000);
    world.clocks_set_by = -HOUR;
    grant_to_ann(&mut world, 10);
    world.clocks_set_by = 0;
    assert!(!is_bob_granted(&mut world));
}

#[test]
fn the_group_returns_to_civil_time_when_the_last_lease_has_ended() {
    let mut world = World::new(SMALL, custody);
    grant_to_ann(&mut world, 5);
    world.clocks_set_by = HOUR;
    let held_back = |world: &World<Custody>| -> Vec<_> {
        world.groups.iter().map(|it| it.replica().held_back(world.now()) > Span::ZERO).collect()
    };
    world.run(1_000);
    assert_eq!(held_back(&world), [true; 4]);
    world.run(20_000);
    assert_eq!(held_back(&world), [false; 4]);
    assert!(is_bob_granted(&mut world));
}
