//! What changes mean that two sides make at the same time.

use super::world::{ALONE, World, add, delete, name, text, write};
use quorate::StateMachine;
use quorate::crdt::Error;
use quorate::data::{Command, Response};
use quorate::id::Index;
use quorate::rules::RulesNumber;

/// Both sides have added to the counter before.
fn with_debt(rules: RulesNumber) -> World {
    let mut world = World::with_rules(rules);
    world.commit(&add("debt", 1_000));
    world.split();
    world.write_alone(&add("debt", 100)).unwrap();
    world.merge();
    world.split();
    world
}

#[test]
fn a_deleted_counter_keeps_only_what_was_added_meanwhile() {
    let (one, gone) = (add("debt", 1), delete("debt"));
    for (alone, majority, expected) in [
        (vec![&gone], vec![&one], 1),
        (vec![&one], vec![&gone], 1),
        (vec![&gone], vec![&gone], 0),
        (vec![&one, &gone, &one], vec![&one, &one], 3),
        (vec![&gone, &one], vec![&gone, &one], 2),
        (vec![&one, &one], vec![&gone, &gone, &one], 3),
    ] {
        let mut world = with_debt(RulesNumber::NEWEST);
        for command in &alone {
            world.write_alone(command).unwrap();
        }
        for command in &majority {
            world.commit(command);
        }
        world.merge();
        world.restore_log();
        assert_eq!(
            world.commit(&add("debt", 10)),
            Response::Count(expected + 10),
            "{alone:?} {majority:?}"
        );
        world.commit(&gone);
        assert_eq!((world.log.count(name("debt")), world.log.names(name("a")).count()), (0, 0));
    }
}

/// The recovered group lacks the last addition that the member had seen.
#[test]
fn a_counter_that_was_deleted_before_a_recovery_does_not_become_negative() {
    for added in [0, 1] {
        let mut world = World::new();
        world.commit(&add("debt", 100));
        let mut recovered = world.log.clone();
        world.commit(&add("debt", 5));
        world.split();
        world.write_alone(&delete("debt")).unwrap();
        recovered.group_begins(Index::ZERO);
        world.log = recovered;
        world.restore_log();
        (0..added).for_each(|_| assert_eq!(world.commit(&add("debt", 1)), Response::Count(101)));
        world.merge();
        assert_eq!(world.commit(&add("debt", 10)), Response::Count(added + 10));
    }
}

#[test]
fn with_rules_1_a_deleted_counter_replays_as_it_did() {
    let mut world = with_debt(RulesNumber::FIRST);
    world.write_alone(&delete("debt")).unwrap();
    world.commit(&add("debt", 1));
    world.merge();
    assert_eq!(world.log.count(name("debt")), 1_001);
}

#[test]
fn a_counter_refuses_to_overflow_and_loses_nothing_if_two_sides_make_it() {
    let mut world = World::new();
    world.commit(&add("debt", i64::MAX - 1));
    world.split();
    assert_eq!(world.commit(&add("debt", 1)), Response::Count(i64::MAX));
    assert_eq!(world.commit(&add("debt", 1)), Response::Refused(Error::Overflow));
    assert_eq!(world.write_alone(&add("debt", 1)), Ok(Response::Count(i64::MAX)));
    world.merge();
    assert_eq!(world.commit(&add("debt", -3)), Response::Count(i64::MAX - 2));
}

#[test]
fn one_side_can_add_more_than_64_bits_hold_while_the_other_subtracts() {
    let mut world = World::new();
    for _ in 0..3 {
        assert_eq!(world.commit(&add("debt", i64::MAX)), Response::Count(i64::MAX));
        world.split();
        assert_eq!(world.write_alone(&add("debt", -i64::MAX)), Ok(Response::Count(0)));
        world.merge();
    }
}

#[test]
fn the_later_text_counts_after_a_clock_was_wrong_once() {
    for is_alone_later in [true, false] {
        let mut world = World::new();
        world.split();
        world.ahead = 86_400_000;
        world.write_alone(&add("visits", 1)).unwrap();
        world.ahead = 0;
        world.merge();

        world.split();
        for (is_alone, value, count) in
            [(!is_alone_later, "earlier", 3), (is_alone_later, "later", 1)]
        {
            for _ in 0..count {
                if is_alone {
                    world.write_alone(&write("address", value)).unwrap();
                } else {
                    world.commit(&write("address", value));
                }
            }
            world.run(10);
        }
        world.merge();
        assert_eq!(world.log.text(name("address")), Some(&text("later")));
        assert_eq!(
            world.log.texts(name("address")).collect::<Vec<_>>(),
            [&text("earlier"), &text("later")]
        );
    }
}

#[test]
fn a_large_set_can_be_deleted_on_either_side() {
    let mut world = World::new();
    for (set, nth) in (0..10_000).flat_map(|nth| [("users", nth), ("guests", nth)]) {
        world.commit(&Command::Insert { name: name(set), element: text(&nth.to_string()) });
    }
    world.split();
    assert_eq!(world.commit(&delete("users")), Response::Done);
    assert_eq!(world.write_alone(&delete("guests")), Ok(Response::Done));
    assert_eq!(world.degraded[ALONE].state().unwrap().elements(name("guests")).count(), 0);
    world.merge();
    assert_eq!(world.log.names(name("a")).count(), 0);
}
