//! A node of the former group has deleted something without a quorum, and hands that in to the restored group.

use super::restores::{Log, add, name, write};
use quorate::data::{Command, Text};

fn delete(place: &str) -> Command {
    Command::Delete { name: name(place) }
}

/// The restored group after the merge. The backup has the first command, and lacks the `lost` ones.
fn merged(saved: &Command, lost: &[Command], alone: &[Command]) -> Log {
    let mut group = Log::new();
    group.commit(saved);
    let backup = group.data.clone();
    lost.iter().for_each(|it| group.commit(it));
    let node = group.alone(alone);
    group.restore(backup);
    group.merge(&node);
    group
}

#[test]
fn a_text_that_the_lost_log_has_changed_is_deleted() {
    let group = merged(&write("note", "first"), &[write("note", "second")], &[delete("note")]);
    assert_eq!(group.data.text(name("note")).map(Text::as_str), None);
}

#[test]
fn a_counter_that_the_lost_log_has_changed_is_deleted_and_counts_from_zero() {
    let mut group = merged(&add("sold", 5), &[add("sold", 100)], &[delete("sold")]);
    let deleted = group.data.count(name("sold"));
    group.commit(&add("sold", 1));
    assert_eq!((deleted, group.data.count(name("sold"))), (0, 1));
}

#[test]
fn a_deletion_counts_although_the_node_has_forgotten_who_made_it() {
    let mut alone = vec![delete("note")];
    alone.resize(70_000, add("visits", 1));
    let group = merged(&write("note", "first"), &[], &alone);
    assert_eq!(group.data.text(name("note")).map(Text::as_str), None);
}
