//! Every acknowledged change reaches the log, and no reader sees half of a merge.

use super::world::{ALONE, FOLLOWER, LEADER, World, add, name, text, write};
use quorate::data::{Command, Response};
use quorate::rules::RulesNumber;

const BOTH: [RulesNumber; 2] = [RulesNumber::FIRST, RulesNumber::NEWEST];

/// The majority makes more removals than a document remembers.
fn count_long(world: &mut World) {
    for _ in 0..70_000 {
        world.commit(&add("visits", 1));
    }
}

#[test]
fn a_removal_survives_a_busy_majority_and_a_restart() {
    for (rules, restarts) in BOTH.into_iter().flat_map(|it| [(it, false), (it, true)]) {
        let mut world = World::with_rules(rules);
        for element in ["eve", "mallory", "ann"] {
            world.commit(&Command::Insert { name: name("admins"), element: text(element) });
        }
        world.split();
        for element in ["eve", "mallory"] {
            let remove = Command::Remove { name: name("admins"), element: text(element) };
            assert_eq!(world.write_alone(&remove), Ok(Response::Done));
        }
        if restarts {
            world.restart_alone();
        }
        count_long(&mut world);
        world.merge();
        assert_eq!(world.log.elements(name("admins")).collect::<Vec<_>>(), [&text("ann")]);
        assert_eq!(world.log.count(name("visits")), 70_000);
    }
}

/// A member that remembers one removal sends its whole document.
#[test]
fn a_merge_ends_while_the_majority_goes_on() {
    use quorate::group::Mergeable;
    for (rules, history) in BOTH.into_iter().flat_map(|it| [(it, usize::MAX), (it, 1)]) {
        let mut world = World::with_rules(rules);
        world.log.document_mut().set_history(history);
        world.split();
        for nth in 0..300 {
            for value in ["draft", &"x".repeat(100)] {
                assert_eq!(
                    world.write_alone(&write(&format!("note{nth}"), value)),
                    Ok(Response::Done)
                );
            }
        }
        count_long(&mut world);
        world.heal();
        for _ in 0..1_000 {
            world.commit(&add("visits", 1));
            world.run(1);
        }
        let merged = (0..300).filter(|nth| world.log.text(name(&format!("note{nth}"))).is_some());
        assert_eq!(merged.count(), 300, "after a second and {} merge commands", world.merges);
        assert_eq!(world.log.count(name("visits")), 71_000);
    }
}

/// The first part removes the old text and the old share, and lacks the new ones.
#[test]
fn half_a_merge_changes_nothing_and_is_continued_after_a_snapshot() {
    let mut world = World::new();
    world.commit(&write("address", "old"));
    world.split();
    world.write_alone(&add("sold", 1_000)).unwrap();
    world.merge();

    world.split();
    world.write_alone(&write("address", "newer")).unwrap();
    world.write_alone(&add("sold", 1)).unwrap();
    for nth in 0..20 {
        world.write_alone(&write(&format!("n{nth}"), &"x".repeat(1_000))).unwrap();
    }
    world.write_alone(&write("address", "newest")).unwrap();
    world.write_alone(&add("sold", 1)).unwrap();
    (world.merges, world.merges_until_split) = (0, Some(1));
    world.heal();
    world.run(10_000);
    let read =
        |world: &World| (world.log.text(name("address")).cloned(), world.log.count(name("sold")));
    assert_eq!((read(&world), world.merges), ((Some(text("old")), 1_000), 1));
    world.restore_log();
    world.merge();
    assert_eq!((read(&world), world.merges), ((Some(text("newest")), 1_002), 3));
}

#[test]
fn with_rules_1_a_whole_document_that_was_cut_off_is_merged_later() {
    let mut world = World::with_rules(RulesNumber::FIRST);
    world.split();
    for nth in 0..20 {
        world.write_alone(&write(&format!("n{nth}"), &"x".repeat(1_000))).unwrap();
    }
    world.restart_alone();
    world.merges_until_split = Some(1);
    world.heal();
    world.run(10_000);
    world.merge();
    assert_eq!((world.log.names(name("a")).count(), world.merges), (20, 3));
}

#[test]
fn changes_from_before_the_rules_rose_are_merged() {
    let mut world = World::with_rules(RulesNumber::FIRST);
    world.commit(&write("address", "old"));
    world.split();
    for nth in 0..20 {
        world.write_alone(&write(&format!("n{nth}"), &"x".repeat(1_000))).unwrap();
    }
    world.write_alone(&write("address", "new")).unwrap();
    world.commit(&Command::RaiseRules { to: RulesNumber::NEWEST });
    world.commit(&add("visits", 1));
    world.merge();
    assert_eq!(world.log.texts(name("address")).collect::<Vec<_>>(), [&text("new")]);
    assert_eq!(world.log.names(name("a")).count(), 22);
}

#[test]
fn a_leader_whose_disk_is_full_merges_the_changes_of_others() {
    let mut world = World::new();
    world.has_full_disk[LEADER] = true;
    world.split();
    world.write_alone(&add("visits", 5)).unwrap();
    world.merge();
    assert_eq!(world.log.count(name("visits")), 5);
}

#[test]
fn a_change_that_is_not_durable_stays_with_its_member() {
    let mut world = World::new();
    world.split();
    world.has_full_disk[ALONE] = true;
    world.write_alone(&add("visits", 5)).unwrap();
    world.heal();
    world.run(3_000);
    assert_eq!(world.log.count(name("visits")), 0);
}

#[test]
fn a_follower_passes_on_the_changes_of_a_member_that_does_not_reach_the_leader() {
    let mut world = World::new();
    world.reaches_follower = true;
    world.split();
    world.write_alone(&add("visits", 5)).unwrap();
    world.commit(&add("visits", 1));
    world.run(5_000);
    assert_eq!(world.log.count(name("visits")), 6);
    assert_eq!(world.degraded[ALONE].state().unwrap().count(name("visits")), 6);
    assert!(world.degraded[FOLLOWER].state().is_none());
}

#[test]
fn a_repeated_request_gets_its_answer_when_the_quorum_is_back() {
    let mut world = World::new();
    world.split();
    assert_eq!(world.write_alone(&add("visits", 5)), Ok(Response::Count(5)));
    world.merge();
    world.sequence -= 1;
    assert_eq!(world.write_alone(&add("visits", 5)), Ok(Response::Count(5)));
    assert!(world.write_alone(&add("visits", 5)).is_err(), "a new request goes to the group");
    assert_eq!(world.log.count(name("visits")), 5);
}
