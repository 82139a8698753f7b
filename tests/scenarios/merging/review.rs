//! Faults that a review has found.

use super::world::{ALONE, World, add, delete, name, text, write};
use quorate::crdt::{Actor, Document, Error, Wanted};
use quorate::data::{Command, Data, Place, Response, Text};
use quorate::group::Mergeable;
use quorate::hlc::Stamp;
use quorate::id::{Index, Slot};
use quorate::limits::ACTORS;
use quorate::rules::RulesNumber;

pub(super) fn actor(slot: usize, since: usize) -> Actor {
    Actor::new(Slot::new(slot as u8), Index::new(since as u64))
}

/// The place at which a command writes.
pub(super) fn place_of(command: &Command) -> Place {
    let mut world = World::new();
    world.commit(command);
    let part = world.log.document().missing(&Wanted::default(), 1).unwrap();
    part.delta.values().next().unwrap().1.clone()
}

/// The merge command by which each of these actors adds one to the counter `theirs`.
fn additions(log: &Data, actors: impl IntoIterator<Item = Actor>, now: Stamp) -> Command {
    let (mut other, place) = (Document::<Place, Text>::default(), place_of(&add("theirs", 1)));
    for actor in actors {
        let mut dot = other.next(actor, Stamp::ZERO);
        dot.stamp = dot.stamp.max(now);
        other.join(&other.add(dot, &place, 1).unwrap()).unwrap();
    }
    Command::Merge(other.missing(&log.document().wanted(), usize::MAX).unwrap().delta)
}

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

/// With its own actor the member knows so many that a log would retire some.
#[test]
fn a_restarted_member_does_not_remove_what_the_log_has_merged_meanwhile() {
    let mut world = World::new();
    let incarnations = (0..ACTORS / 2).map(|since| actor(3, since));
    assert_eq!(world.commit(&additions(&world.log, incarnations, Stamp::ZERO)), Response::Done);
    world.split();
    world.write_alone(&add("visits", 1)).unwrap();
    world.restart_from_records();
    let log = world.log.document();
    let late =
        log.write(log.next(actor(3, 0), Stamp::ZERO), &place_of(&write("late", "")), text("x"));
    assert_eq!(world.commit(&Command::Merge(late.unwrap())), Response::Done);
    world.merge();
    assert_eq!(world.log.text(name("late")), Some(&text("x")));
}

/// The merge has the highest timestamp that the log takes, so the next change has a higher one.
#[test]
fn a_member_restarts_from_its_records_after_a_merge_from_the_far_future() {
    let mut world = World::new();
    world.split();
    world.write_alone(&add("visits", 1)).unwrap();
    let far = Stamp::at_millis(1 << 46).plus(1 << 32);
    assert_eq!(world.commit(&additions(&world.log, [actor(3, 0)], far)), Response::Done);
    world.heal();
    world.run(1);
    world.split();
    world.write_alone(&add("visits", 1)).unwrap();
    world.restart_from_records();
    world.merge();
    assert_eq!(world.log.count(name("visits")), 2);
}

#[test]
fn a_merge_leaves_the_log_room_for_its_own_actor() {
    let actors = || (0..ACTORS).map(|slot| actor(slot, 0));
    let change = |slot| {
        let other = Document::<Place, Text>::default();
        Command::Merge(
            other.insert(other.next(slot, Stamp::ZERO), &place_of(&add("x", 1))).unwrap(),
        )
    };
    for merges in
        [vec![additions(&World::new().log, actors(), Stamp::ZERO)], actors().map(change).collect()]
    {
        let mut world = World::new();
        for merge in &merges {
            world.commit(merge);
        }
        assert_eq!(world.commit(&add("visits", 1)), Response::Count(1));
    }
}

/// The log has no room for the member's actor, and says so only at the last part.
#[test]
fn a_merge_that_does_not_fit_is_not_repeated_without_pause() {
    let mut world = World::new();
    world.commit(&add("visits", 1));
    world.split();
    for nth in 0..12 {
        world.write_alone(&write(&format!("n{nth}"), &"x".repeat(1_000))).unwrap();
    }
    let others = (0..ACTORS).filter(|slot| *slot != ALONE).map(|slot| actor(slot, 0));
    assert_eq!(world.commit(&additions(&world.log, others, Stamp::ZERO)), Response::Done);
    world.heal();
    world.run(1_000);
    assert!(world.merges <= 12, "{} merge commands in a second", world.merges);
}

#[test]
fn a_text_does_not_grow_in_a_full_document_after_a_clock_was_ahead() {
    let mut world = World::new();
    world.ahead = 3_600_000;
    world.split();
    world.write_alone(&add("visits", 1)).unwrap();
    world.merge();
    world.commit(&write("address", "short"));
    world.commit(&Command::SetLimit { bytes: 1 });
    assert_eq!(world.commit(&write("address", "longer")), Response::Refused(Error::Full));
    assert_eq!(world.commit(&write("address", "equal")), Response::Done);
}

/// The member remembers one removal, so it names all its values. Between two parts the majority writes more than one part can name.
#[test]
fn a_whole_document_is_merged_while_the_majority_writes_faster_than_it_is_sent() {
    let mut world = World::new();
    world.log.document_mut().set_history(1);
    for gone in ["one", "two"] {
        world.commit(&write(gone, "x"));
    }
    world.split();
    for gone in ["one", "two"] {
        world.write_alone(&delete(gone)).unwrap();
    }
    world.run(190);
    world.heal();
    for _ in 0..20 {
        for nth in 0..2_100 {
            world.commit(&write(&format!("n{nth}"), "x"));
        }
        world.run(1);
    }
    let texts = ["one", "two"].map(|it| world.log.text(name(it)));
    assert_eq!(texts, [None; 2], "after {} merge commands", world.merges);
    assert_eq!(world.log.names(name("a")).count(), 2_100);
}
