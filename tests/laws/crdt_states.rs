//! Every document that a few changes can lead to: each change arrives early, late, twice or never, replicas exchange all
//! that they lack while they go on, and restart from their encoding.
//!
//! Each of these documents has the values that [`live`] computes from the changes that it has seen. So replicas that have
//! seen the same changes are equal, whatever happened on the way.

#![allow(clippy::disallowed_types, reason = "the order of the hash tables has no effect")]

use crate::crdt::{Doc, encode};
use quorate::codec::decode_all;
use quorate::crdt::{Actor, Delta, Dot, Error, Value, VersionVector, Wanted};
use quorate::hlc::Stamp;
use quorate::id::{Index, Slot};
use std::collections::{BTreeMap, HashMap, HashSet};

/// What a user does.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Act {
    Add(u8),
    Insert(u8),
    Write(u8),
    /// Removes everything at these places.
    Remove(u8, u8),
}

/// A change, and what it removed by the definition of the types, not by the document.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
struct Change {
    /// What its actor had seen.
    after: VersionVector,
    removed: Vec<Dot>,
    written: Option<(u8, Value<u16>)>,
    delta: Delta<u8, u16>,
}

type Changes = BTreeMap<Dot, Change>;

/// What is live for a replica that has seen these changes: no change that it has seen removed it.
fn live(changes: &Changes, seen: &VersionVector) -> Vec<(u8, Dot, Value<u16>)> {
    let known = changes.iter().filter(|it| seen.has(*it.0));
    let removed: Vec<Dot> = known.clone().flat_map(|it| it.1.removed.clone()).collect();
    let written = known.filter_map(|(dot, it)| it.written.map(|(at, value)| (at, *dot, value)));
    let mut live: Vec<_> = written.filter(|it| !removed.contains(&it.1)).collect();
    live.sort_unstable();
    live
}

fn change(changes: &Changes, document: &Doc, actor: Actor, act: Act) -> (Dot, Change) {
    let dot = document.next(actor, Stamp::at_millis(1));
    let number = dot.stamp.counter() + 1;
    let mut removed = live(changes, document.seen());
    let (delta, written) = match act {
        Act::Add(place) => {
            removed.retain(|(at, by, value)| {
                *at == place && by.actor == actor && matches!(value, Value::Count(_))
            });
            let share = match removed[..] {
                [(_, _, Value::Count(share))] => share,
                _ => 0,
            };
            let share = Value::Count(share + i64::from(number));
            (document.add(dot, &place, number.into()), Some((place, share)))
        }
        Act::Insert(place) => {
            removed.retain(|(at, _, value)| *at == place && *value == Value::Mark);
            (document.insert(dot, &place), Some((place, Value::Mark)))
        }
        Act::Write(place) => {
            removed.retain(|(at, _, value)| *at == place && matches!(value, Value::Data(_)));
            (document.write(dot, &place, number), Some((place, Value::Data(number))))
        }
        Act::Remove(first, last) => {
            removed.retain(|(at, ..)| (first..=last).contains(at));
            (document.remove(dot, &first, |it| *it <= last), None)
        }
    };
    let removed = removed.into_iter().map(|it| it.1).collect();
    (dot, Change { after: document.seen().clone(), removed, written, delta: delta.unwrap() })
}

/// A replica asks for all that it lacks, in parts of one change. The sender is `first` for some parts, then `later`.
/// Returns the parts.
fn receive(
    to: &mut Doc,
    (first, parts_of_first): (&Doc, usize),
    later: &Doc,
) -> Vec<Delta<u8, u16>> {
    let (mut wanted, mut parts) = (Wanted::after(to.seen().clone()), Vec::new());
    loop {
        let from = if parts.len() < parts_of_first { first } else { later };
        let Some(part) = from.missing(&wanted, 0) else { break };
        let before = wanted.clone();
        wanted.advance(&part);
        assert_ne!(wanted, before, "each part makes progress");
        parts.push(part.delta);
        if part.is_last && parts.len() >= parts_of_first {
            break;
        }
    }
    to.join_all(&parts).expect("they continue what the replica has");
    assert!(to.seen().includes(later.seen()));
    let once = to.clone();
    assert_eq!(to.join_all(&parts), Ok(false), "parts that are known change nothing");
    assert_eq!(*to, once);
    parts
}

/// The documents that some changes can lead to.
struct Documents<'a> {
    changes: &'a Changes,
    all: Vec<Doc>,
    numbers: HashMap<Doc, usize>,
    /// What each of them can become next.
    next: Vec<HashSet<usize>>,
}

impl<'a> Documents<'a> {
    fn of(changes: &'a Changes) -> Self {
        let mut found =
            Self { changes, all: Vec::new(), numbers: HashMap::new(), next: Vec::new() };
        found.number(Doc::default());
        let mut at = 0;
        while at < found.all.len() {
            for change in changes.values() {
                found.then(at, |it| match it.join(&change.delta) {
                    Ok(_) | Err(Error::Gap) => {}
                    Err(other) => panic!("{other}"),
                });
            }
            found.then(at, |it| *it = decode_all(&encode(it)).unwrap());
            for other in 0..at {
                for (to, from) in [(at, other), (other, at)] {
                    let from = found.all[from].clone();
                    found.then(to, |it| drop(receive(it, (&from, 0), &from)));
                }
            }
            at += 1;
        }
        found
    }

    fn then(&mut self, at: usize, act: impl Fn(&mut Doc)) {
        let mut document = self.all[at].clone();
        act(&mut document);
        let next = self.number(document);
        self.next[at].insert(next);
    }

    fn number(&mut self, document: Doc) -> usize {
        if let Some(number) = self.numbers.get(&document) {
            return *number;
        }
        self.check(&document);
        self.numbers.insert(document.clone(), self.all.len());
        self.all.push(document);
        self.next.push(HashSet::new());
        self.all.len() - 1
    }

    fn check(&self, document: &Doc) {
        let live = live(self.changes, document.seen());
        let live = live.iter().map(|(place, _, value)| (place, value));
        assert!(document.places(&0).eq(live), "{document:?} is wrong after {:?}", self.changes);
        let again: Doc = decode_all(&encode(document)).unwrap();
        assert_eq!(again.digest(), document.digest());
    }

    /// Everything that this document can become.
    fn later(&self, at: usize) -> HashSet<usize> {
        let (mut later, mut open) = (HashSet::new(), vec![at]);
        while let Some(at) = open.pop() {
            open.extend(self.next[at].iter().filter(|it| later.insert(**it)));
        }
        later
    }

    /// A replica that joins some parts of an exchange alone is right once it has seen everything.
    fn check_cut(&self, cut: &Doc) {
        let have_all = |other: &&Doc| {
            self.changes.keys().all(|dot| cut.seen().has(*dot) || other.seen().has(*dot))
        };
        for other in self.all.iter().filter(have_all) {
            let (mut here, mut there) = (cut.clone(), other.clone());
            receive(&mut here, (other, 0), other);
            receive(&mut there, (cut, 0), cut);
            self.check(&here);
            self.check(&there);
        }
    }

    /// The sender changes, or restarts, between any two parts of an exchange.
    fn check_exchanges(&self) {
        let (mut known, mut known_cuts) = (HashSet::new(), HashSet::new());
        for to in self.all.iter().filter(|it| known.insert(encode(it.seen()))) {
            for (at, from) in self.all.iter().enumerate() {
                let parts = receive(&mut to.clone(), (from, 0), from);
                if parts.len() < 2 {
                    continue;
                }
                let mut cut = to.clone();
                for part in &parts {
                    cut.join(part).unwrap();
                    if known_cuts.insert(cut.clone()) {
                        self.check_cut(&cut);
                    }
                }
                let sent = |later| (1..parts.len()).map(move |sent| (later, sent));
                for (later, sent) in self.later(at).into_iter().flat_map(sent) {
                    let mut to = to.clone();
                    receive(&mut to, (from, sent), &self.all[later]);
                    self.check(&to);
                }
            }
        }
    }
}

/// Visits all documents that up to `most` of these acts can lead to. Returns how many histories there are.
pub(crate) fn explore(acts: &[Act], most: usize) -> usize {
    let (mut histories, mut open) = (HashSet::new(), vec![Changes::new()]);
    while let Some(changes) = open.pop() {
        let documents = Documents::of(&changes);
        documents.check_exchanges();
        let (mut known, actors) =
            (HashSet::new(), [0, 1, 2].map(|it| Actor::new(Slot::new(it), Index::ZERO)));
        let last = |actor| changes.iter().rfind(|it| it.0.actor == actor);
        for document in &documents.all {
            if changes.len() == most || !known.insert(encode(document.seen())) {
                continue;
            }
            // Replicas differ only in their number, so they begin in order.
            let begun = actors.iter().take_while(|it| last(**it).is_some()).count();
            for actor in actors.into_iter().take(begun + 1) {
                let has_seen = |(dot, it): (&Dot, &Change)| {
                    document.seen().has(*dot) && document.seen().includes(&it.after)
                };
                if !last(actor).is_none_or(has_seen) {
                    continue; // This is not the actor's own document.
                }
                for act in acts {
                    let mut changes = changes.clone();
                    let (dot, change) = change(&changes, document, actor, *act);
                    changes.insert(dot, change);
                    if histories.insert(changes.clone()) {
                        open.push(changes);
                    }
                }
            }
        }
    }
    histories.len()
}
