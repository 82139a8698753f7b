//! A liar opens normal sessions until those of critical commands are evicted.

use super::states::{ANN, BOB, Size};
use super::world::{LIAR, SMALL, World};
use quorate::id::ClientId;
use quorate::limits::Limits;
use quorate::replica::{Body, Outcome, Request};

const FEW: Limits = Limits { sessions: 2, ..SMALL };

/// The other members commit the liar's entries in one step.
fn evict_all_sessions(world: &mut World<Size>) {
    let open = |it| Body::Request(Request::Open { client: ClientId::new(it) });
    world.forge((100..106).map(open).collect(), world.stamp());
    world.is_up[LIAR] = false;
    world.run(2_000);
    for group in &world.groups[..LIAR] {
        assert_eq!(group.replica().outcome(ClientId::new(105), 0), Outcome::Opened);
    }
}

/// The client asks again if the first answers were lost.
#[test]
fn the_response_to_a_critical_command_outlives_its_session() {
    let mut world = World::new(FEW, Size::default);
    let first = world.critical(ANN, 7);
    world.run(1_000);
    evict_all_sessions(&mut world);
    (0..LIAR).for_each(|at| assert_eq!(world.response(at, ANN, first), Some(7)));

    let second = world.critical(ANN, 8);
    world.run(1_000);
    assert_eq!(world.response(0, ANN, second), Some(8));
    assert_eq!(world.groups[0].outcome(ANN, first), Outcome::Superseded);
}

/// A host stops waiting for a command that is superseded.
#[test]
fn a_critical_command_that_waits_is_not_taken_for_superseded() {
    let mut world = World::new(FEW, Size::default);
    evict_all_sessions(&mut world);
    world.is_ordering = false;
    let bobs = world.critical(BOB, 8);
    assert_eq!(world.groups[0].outcome(BOB, bobs), Outcome::NoSession);
    world.order_what_waits();
    world.run(1_000);
    assert_eq!(world.response(0, BOB, bobs), Some(8));
}
