//! Faults that a review has found.

use super::world::{World, add, delete, name};
use quorate::data::Command;
use quorate::rules::RulesNumber;

#[test]
fn a_counter_that_was_begun_anew_with_rules_1_is_not_reduced_by_its_former_sum() {
    let mut world = World::with_rules(RulesNumber::FIRST);
    world.split();
    world.write_alone(&add("visits", 100)).unwrap();
    world.merge();
    world.split();
    world.write_alone(&delete("visits")).unwrap();
    world.write_alone(&add("visits", 5)).unwrap();
    world.commit(&Command::RaiseRules { to: RulesNumber::NEWEST });
    world.commit(&delete("visits"));
    world.merge();
    assert_eq!(world.log.count(name("visits")), 5);
}

#[test]
fn of_a_share_from_rules_1_only_what_is_added_during_its_deletion_stays() {
    let mut world = World::with_rules(RulesNumber::FIRST);
    world.commit(&add("visits", 100));
    world.commit(&Command::RaiseRules { to: RulesNumber::NEWEST });
    world.split();
    world.write_alone(&delete("visits")).unwrap();
    world.commit(&add("visits", 1));
    world.merge();
    assert_eq!(world.log.count(name("visits")), 1);
}
