//! Leases that critical commands have granted.

use super::states::{ANN, BOB, acquire, custody, is_granted, name, token_of};
use super::world::{LIAR, SMALL, World};
use quorate::group::{Charter, Decree, Input, OPERATOR};
use quorate::id::Members;
use quorate::lease::custody::{self, Custody};
use quorate::lease::{self, holder};
use quorate::replica::Body;
use quorate::rules::RulesNumber;
use quorate::time::Span;

/// Members leave the epoch when a request arrives. The council is slow, and then orders a later request first.
#[test]
fn a_critical_command_is_not_stamped_before_it_was_sent() {
    for arrival in [Input::Request { client: ANN, sequence: 0 }, Input::Critical] {
        let mut world = World::new(SMALL, custody);
        world.is_ordering = false;
        (0..4).for_each(|at| world.step(at, arrival.clone()));
        world.run(3_000);

        let sent_at = world.now().mono;
        let anns = world.critical(ANN, acquire("door", "ann", 10));
        world.critical(BOB, acquire("other", "bob", 10));
        world.order_what_waits();
        world.run(500);
        assert!(is_granted(world.response(0, ANN, anns)));

        world.run(7_500);
        assert_bob_is_refused(&mut world);
        assert!(world.now().mono < sent_at.after(holder::Config::default().usable(Span::secs(10))));
    }
}

/// Two programs use Ann's key and one number. The request of the first never reaches the council.
#[test]
fn nor_if_the_charter_knows_requests_only_by_their_numbers() {
    for (rules, names_requests) in [(6, true), (7, false)] {
        let mut world = World::founded(SMALL, custody, 0, Span::millis(150));
        world.charter =
            Charter::with_rules(Members::first(4), &SMALL, RulesNumber::new(rules).unwrap());
        let charter = world.charter.clone();
        (0..4).for_each(|at| world.step(at, Input::Charter(&charter)));
        world.run(1_000);
        (world.is_ordering, world.names_requests) = (false, names_requests);
        let sequence = world.position + 1;
        (0..4).for_each(|at| world.step(at, Input::Request { client: ANN, sequence }));
        world.run(3_000);

        let anns = world.critical(ANN, acquire("door", "ann", 10));
        world.order_what_waits();
        world.run(8_000);
        assert!(is_granted(world.response(0, ANN, anns)));
        assert_bob_is_refused(&mut world);
    }
}

fn assert_bob_is_refused(world: &mut World<Custody>) {
    let bobs = world.critical(BOB, acquire("door", "bob", 10));
    world.run(300);
    let response = world.response(0, BOB, bobs);
    assert!(
        matches!(response, Some(custody::Response::Lease(lease::Response::Held { .. }))),
        "{response:?}"
    );
}

/// The liar need not be elected: followers take any member with a higher term for their leader.
#[test]
fn a_liar_cannot_take_back_a_lease_that_a_critical_command_granted() {
    let mut world = World::new(SMALL, custody);
    let anns = world.critical(ANN, acquire("door", "ann", 600));
    world.run(1_000);
    let token = token_of(world.response(0, ANN, anns)).expect("the scope was free");
    let release = custody::Command::Lease(lease::Command::Release { scope: name("door"), token });
    world.forge(vec![Body::Due(release)], world.stamp());
    world.is_up[LIAR] = false;
    assert_bob_is_refused(&mut world);
}

/// In an idle group the liar appends an entry with an old timestamp, and after the grant one with the present time.
#[test]
fn a_liar_cannot_set_the_time_back_and_forth_to_end_a_lease() {
    let mut world = World::new(SMALL, custody);
    let long_ago = world.stamp();
    world.run(30_000);
    world.forge(vec![Body::Barrier], long_ago);
    world.is_up[LIAR] = false;
    let anns = world.critical(ANN, acquire("door", "ann", 10));
    world.run(1_000);
    assert!(is_granted(world.response(0, ANN, anns)));
    world.forge(vec![Body::Barrier], world.stamp());
    assert_bob_is_refused(&mut world);
}

/// The operator asks for a change and takes it back. The reports for it are slow.
#[test]
fn a_change_that_is_taken_back_lets_no_command_be_stamped_before_it_was_sent() {
    let mut world = World::new(SMALL, custody);
    world.is_ordering = false;
    world.order(OPERATOR, &Decree::Change { members: Members::first(5) });
    world.order(OPERATOR, &Decree::Change { members: Members::first(4) });
    world.run(3_000);

    let sent_at = world.now().mono;
    let anns = world.critical(ANN, acquire("door", "ann", 10));
    world.order_what_waits();
    world.run(500);
    assert!(is_granted(world.response(0, ANN, anns)));
    world.run(7_500);
    let bobs = world.critical(BOB, acquire("door", "bob", 10));
    world.run(300);
    assert!(world.now().mono < sent_at.after(holder::Config::default().usable(Span::secs(10))));
    let response = world.response(0, BOB, bobs);
    assert!(response.is_some() && !is_granted(response), "Ann still uses it: {response:?}");
}
