//! A node of the former group hands its changes in to a group that was restored from an earlier backup.

use quorate::crdt::Actor;
use quorate::data::{self, Data, Text};
use quorate::group::Mergeable;
use quorate::hlc::Stamp;
use quorate::id::{EntryId, Index, Slot, Term};
use quorate::lease::Name;
use quorate::rules::RulesNumber;
use quorate::{Position, StateMachine};

const BEGINNING: u64 = 1_766_000_000_000;

#[test]
fn a_merge_into_a_restored_group_leaves_no_text_missing() {
    let mut group = Log::new();
    group.commit(&write("address", "first"));
    let backup = group.data.clone();
    let node = group.alone(&[write("address", "second")]);
    group.merge(&node);
    group.commit(&write("address", "third"));
    let node = group.alone(&[add("visits", 1)]);
    group.restore(backup);
    group.merge(&node);
    assert_eq!(group.data.count(name("visits")), 1);
    assert!(group.data.text(name("address")).is_some(), "no client has deleted the text");
}

#[test]
fn a_group_with_the_first_rules_takes_a_change_that_replaces_a_value_of_the_lost_log() {
    for to in [RulesNumber::FIRST, RulesNumber::NEWEST] {
        let mut group = Log { data: Data::with_rules(RulesNumber::FIRST), ..Log::new() };
        group.commit(&write("address", "first"));
        let backup = group.data.clone();
        group.commit(&data::Command::RaiseRules { to });
        group.commit(&write("address", "second"));
        let node = group.alone(&[write("address", "third")]);
        group.restore(backup);
        group.merge(&node);
        assert_eq!(group.data.text(name("address")).map(Text::as_str), Some("third"), "{to}");
    }
}

/// The node has forgotten who removed what, so it names all values that it has.
#[test]
fn a_merge_into_a_restored_group_removes_nothing_of_the_backup() {
    let mut group = Log::new();
    group.commit(&add("sold", 1_000));
    group.commit(&write("address", "first"));
    let backup = group.data.clone();
    let node = group.alone(&[add("visits", 1), add("visits", 1)]);
    group.merge(&node);
    group.commit(&write("address", "second"));
    (0..70_000).for_each(|_| group.commit(&add("sold", 1)));
    let node = group.alone(&[add("visits", 1)]);
    group.restore(backup);
    group.merge(&node);
    assert_eq!(group.data.count(name("visits")), 3);
    let (sold, address) = (group.data.count(name("sold")), group.data.text(name("address")));
    assert!(sold >= 1_000 && address.is_some(), "the counter is {sold}, the text {address:?}");
}

#[test]
fn the_deletions_of_the_node_count_and_those_of_the_lost_log_do_not() {
    let delete = |it| data::Command::Delete { name: name(it) };
    for busy in [0, 70_000] {
        let mut group = Log::new();
        for command in
            [write("mine", "old"), write("lost", "old"), write("changed", "old"), add("count", 5)]
        {
            group.commit(&command);
        }
        let backup = group.data.clone();
        let node = group.alone(&[add("visits", 1), add("visits", 1)]);
        group.merge(&node);
        group.commit(&delete("lost"));
        (0..busy).for_each(|_| group.commit(&add("sold", 1)));
        let node = group.alone(&[delete("mine"), delete("count"), write("changed", "new")]);
        group.restore(backup);
        group.merge(&node);
        let texts =
            ["mine", "lost", "changed"].map(|it| group.data.text(name(it)).map(Text::as_str));
        assert_eq!((texts, group.data.count(name("count"))), ([None, Some("old"), Some("new")], 0));
    }
}

pub(super) fn name(text: &str) -> Name {
    Name::new(text).unwrap()
}

pub(super) fn add(counter: &str, amount: i64) -> data::Command {
    data::Command::Add { name: name(counter), amount }
}

pub(super) fn write(place: &str, text: &str) -> data::Command {
    data::Command::Write { name: name(place), text: Text::new(text).unwrap() }
}

/// The state of a group. Each command takes a millisecond.
pub(super) struct Log {
    pub(super) data: Data,
    applied: u64,
    actor: Actor,
}

impl Log {
    pub(super) fn new() -> Self {
        let actor = Actor::new(Slot::new(1), Index::ZERO);
        Self { data: Data::with_rules(RulesNumber::NEWEST), applied: 0, actor }
    }

    fn stamp(&mut self) -> Stamp {
        self.applied += 1;
        Stamp::at_millis(BEGINNING + self.applied)
    }

    pub(super) fn commit(&mut self, command: &data::Command) {
        let stamp = self.stamp();
        let entry = EntryId::new(Term::new(1), Index::new(self.applied));
        let response = self.data.apply(Position { entry, stamp }, command);
        assert!(!matches!(response, data::Response::Refused(_)), "{response:?}");
    }

    /// The copy of a node that takes these commands without a quorum.
    pub(super) fn alone(&mut self, commands: &[data::Command]) -> Data {
        let mut copy = self.data.clone();
        for command in commands {
            let stamp = self.stamp();
            copy.apply(self.actor.position(stamp), command);
        }
        copy
    }

    pub(super) fn restore(&mut self, backup: Data) {
        self.data = backup;
        self.data.group_begins(Index::new(self.applied));
    }

    /// What `quorate data merge` does.
    pub(super) fn merge(&mut self, node: &Data) {
        let own = node.document().handed_in_to(self.data.document());
        let mut wanted = self.data.document().wanted().except(Actor::LOG);
        while let Some(part) = own.missing(&wanted, 8_192) {
            wanted.advance(&part);
            self.commit(&Data::merge(part.delta));
            if part.is_last {
                break;
            }
        }
    }
}
