#![allow(clippy::disallowed_types, reason = "their order is what is tested")]

use super::*;
use quorate::codec::decode_all;
use quorate::crdt::Actor;
use quorate::id::{EntryId, Slot, Term};
use serde::Deserialize;
use std::collections::{HashMap, HashSet};

fn in_log(index: u64) -> Position {
    let entry = EntryId::new(Term::new(1), Index::new(index));
    Position { entry, stamp: Stamp::at_millis(index) }
}

#[derive(Clone, Default, Serialize, Deserialize)]
struct Highest(u8);

impl Application for Highest {
    type Command = ();
    type Response = ();
    type Query = ();
    type Answer = u8;

    fn apply(&mut self, _: Position, (): &()) {}

    fn answer(&self, (): &()) -> u8 {
        self.0
    }

    fn merge(&mut self, other: &Self) {
        self.0 = self.0.max(other.0);
    }
}

/// serde cannot decode it without a number.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Label {
    #[serde(skip_serializing_if = "Option::is_none")]
    number: Option<u8>,
}

impl Application for Label {
    type Command = Option<u8>;
    type Response = Self;
    type Query = ();
    type Answer = ();

    fn apply(&mut self, _: Position, number: &Option<u8>) -> Self {
        self.number = *number;
        self.clone()
    }

    fn answer(&self, (): &()) {}
}

#[test]
fn no_response_and_no_state_is_stored_that_cannot_be_read() {
    let mut state = Hosted::<Label>::new(false);
    for number in [None, Some(1)] {
        let mut stored = Vec::new();
        state.apply(in_log(1), &Command::Own(number)).encode(&mut stored).unwrap();
        let is_lost = matches!(decode_all::<Response<Label>>(&stored).unwrap(), Response::Lost);
        let has_failed = state.frozen().unwrap().snapshot(&mut stored).is_err();
        assert_eq!([is_lost, has_failed, state.is_unreadable(Sealed(()))], [number.is_none(); 3]);
    }
}

#[test]
fn a_merge_that_leaves_the_digest_of_the_document_alone_does_not_make_replicas_differ() {
    let empty = Document::<(), Vec<u8>>::with_rules(RulesNumber::NEWEST);
    let [one, other] = [
        // The state 7, and bytes with which the digest of the value is zero.
        (1, vec![7, 7, 29, 7, 56, 15, 7, 62, 22, 8, 6, 9, 12, 4, 27]),
        (2, vec![1]),
    ]
    .map(|(slot, value)| {
        let dot = empty.next(Actor::new(Slot::new(slot), Index::ZERO), Stamp::at_millis(1));
        empty.write(dot, &(), value).unwrap()
    });
    let mut document = empty.clone();
    assert_eq!((document.join(&one), document.digest()), (Ok(true), empty.digest()));

    let (mut running, mut restarted) = (Hosted::<Highest>::new(false), Hosted::new(false));
    let mut snapshot = Vec::new();
    running.apply(in_log(1), &Command::Merge(one));
    running.snapshot(&mut snapshot).unwrap();
    restarted.restore(&snapshot).unwrap();
    let answers = [running, restarted].map(|mut it| {
        it.apply(in_log(2), &Command::Merge(other.clone()));
        it.answer(&())
    });
    assert_eq!(answers[0], answers[1]);
}

/// A critical command is due for all of its reservations.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Reservations(HashSet<u8>);

impl Application for Reservations {
    type Command = Option<Self>;
    type Response = ();
    type Query = ();
    type Answer = ();

    fn apply(&mut self, _: Position, _: &Option<Self>) {}

    fn answer(&self, (): &()) {}

    fn class(_: &Option<Self>) -> Class {
        Class::Critical
    }

    fn due(&self) -> Option<(Stamp, Option<Self>)> {
        Some((Stamp::ZERO, Some(Self((0..40).collect()))))
    }
}

#[test]
fn members_know_a_due_command_in_whatever_order_its_hash_set_is() {
    let mut state = Hosted::<Reservations>::new(true);
    let (_, due) = state.due().unwrap();
    state.set_rules_number(RulesNumber::new(7).unwrap());
    assert_eq!(state.apply(in_log(1), &due), Response::NotCertified, "as released members do");
    state.set_rules_number(RulesNumber::NEWEST);
    assert_eq!(state.apply(in_log(2), &due), Response::Own(()));
    assert_eq!(state.apply(in_log(3), &Command::Own(None)), Response::NotCertified);
}

#[derive(Clone, Default, Serialize, Deserialize)]
struct Shop {
    tags: HashSet<u8>,
    #[serde(serialize_with = "as_pairs")]
    shelves: HashMap<(u8, u8), u8>,
}

fn as_pairs<S: serde::Serializer>(all: &HashMap<(u8, u8), u8>, to: S) -> Result<S::Ok, S::Error> {
    to.collect_seq(all.iter())
}

impl Application for Shop {
    type Command = u8;
    type Response = ();
    type Query = ();
    type Answer = ();

    fn apply(&mut self, _: Position, count: &u8) {
        self.tags.extend(0..*count);
        self.shelves.extend((0..*count).map(|it| ((it, it), 1)));
    }

    fn answer(&self, (): &()) {}
}

/// A hybrid group certifies only such a snapshot, and stops without one.
#[test]
fn members_with_hash_collections_make_the_same_snapshot() {
    let snapshot = || {
        let mut state = Hosted::<Shop>::new(true);
        let mut bytes = Vec::new();
        state.apply(in_log(1), &Command::Own(20));
        state.snapshot(&mut bytes).unwrap();
        bytes
    };
    assert_eq!(snapshot(), snapshot());
}
