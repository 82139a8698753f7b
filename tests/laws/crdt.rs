//! Random replicas of a document that change it, and exchange parts of it in any order.

use quorate::codec::{Codec, NoRoom, Sink, decode_all};
use quorate::crdt::{Actor, Delta, Document, Error};
use quorate::hlc::Stamp;
use quorate::id::{Index, Slot};
use quorate::rules::RulesNumber;
use std::collections::BTreeMap;
use std::fmt::Debug;

pub(crate) type Doc = Document<u8, u16>;

/// One replica, and what its user did.
struct Replica {
    document: Doc,
    actor: Actor,
    /// What it added to each counter.
    added: BTreeMap<u8, i64>,
}

struct Replicas {
    all: Vec<Replica>,
    /// Parts that are under way. They may arrive late, twice, in any order, or never.
    flying: Vec<Delta<u8, u16>>,
}

/// Places 0 to 3 are counters, which are never removed. Others are registers and sets.
const COUNTERS: u8 = 4;

impl Replicas {
    fn new(count: u8, rules: RulesNumber) -> Self {
        let replica = |slot| Replica {
            document: Doc::with_rules(rules),
            actor: Actor::new(Slot::new(slot), Index::ZERO),
            added: BTreeMap::new(),
        };
        Self { all: (0..count).map(replica).collect(), flying: Vec::new() }
    }

    fn change(&mut self, at: usize, how: u8, place: u8, now: u8) {
        let Replica { document, actor, added } = &mut self.all[at];
        let dot = document.next(*actor, Stamp::at_millis(1_000 + u64::from(now)));
        let other = COUNTERS + place % 8;
        let delta = match how % 5 {
            0 => {
                *added.entry(place % COUNTERS).or_default() += i64::from(now) - 20;
                document.add(dot, &(place % COUNTERS), i64::from(now) - 20)
            }
            1 => document.write(dot, &other, now.into()),
            2 => document.insert(dot, &other),
            3 => document.remove(dot, &other, |it| *it == other),
            _ => document.remove(dot, &COUNTERS, |it| *it <= other),
        };
        let Ok(delta) = delta else {
            assert_eq!(delta, Err(Error::TooManyRemoved));
            return;
        };
        assert_eq!(document.join(&delta), Ok(true));
        assert_eq!(document.join(&delta), Ok(false), "a part that is known changes nothing");
        self.flying.push(delta);
    }

    /// Joins a part that may be too early. Then nothing changes.
    fn arrive(&mut self, at: usize, nth: u8) {
        // Mostly one of the newest, which may depend on others that are under way.
        let Some(delta) = self.flying.iter().rev().nth(usize::from(nth) % 16) else { return };
        let document = &mut self.all[at].document;
        let before = document.clone();
        match document.join(delta) {
            Ok(_) => assert!(document.seen().includes(before.seen())),
            Err(Error::Gap) => assert_eq!(*document, before),
            Err(other) => panic!("{other}"),
        }
        check(document);
    }

    /// Sends a few parts of what one replica lacks of another.
    fn send(&mut self, from: usize, to: usize, bytes: usize, parts: usize) {
        let mut wanted = self.all[to].document.wanted();
        for _ in 0..parts {
            let Some(part) = self.all[from].document.missing(&wanted, bytes) else { return };
            let encoded = encode(&part.delta);
            assert_eq!(decode_all::<Delta<u8, u16>>(&encoded).as_ref(), Ok(&part.delta));
            self.all[to].document.join(&part.delta).expect("it continues what the replica has");
            check(&self.all[to].document);
            wanted = self.all[to].document.wanted();
            wanted.all_after = part.next;
            self.flying.push(part.delta);
        }
    }

    /// All replicas exchange everything, and must then be equal.
    fn converge(&mut self, bytes: usize) {
        for _ in 0..2 {
            for from in 0..self.all.len() {
                (0..self.all.len())
                    .filter(|to| *to != from)
                    .for_each(|to| self.send(from, to, bytes, 10_000));
            }
        }
        let first = &self.all[0].document;
        for it in &self.all {
            assert_eq!(contents(&it.document), contents(first));
        }
        for counter in 0..COUNTERS {
            let added = self.all.iter().filter_map(|it| it.added.get(&counter)).sum::<i64>();
            assert_eq!(
                first.count(&counter),
                added,
                "nothing that was added is lost or counted twice"
            );
        }
    }
}

/// Without the feature `alloc`, the library does not write into a `Vec`.
struct Bytes(Vec<u8>);

impl Sink for Bytes {
    fn put(&mut self, bytes: &[u8]) -> Result<(), NoRoom> {
        self.0.extend_from_slice(bytes);
        Ok(())
    }
}

pub(crate) fn encode(value: &impl Codec) -> Vec<u8> {
    let mut bytes = Bytes(Vec::new());
    value.encode(&mut bytes).unwrap();
    bytes.0
}

/// What replicas that have seen the same changes have in common.
pub(crate) fn contents(document: &Doc) -> impl PartialEq + Debug + use<> {
    let values: Vec<_> = document.places(&0).map(|(place, value)| (*place, *value)).collect();
    (encode(document.seen()), document.digest(), values)
}

/// A document is equal to its encoding, and its digest to one that is computed anew.
fn check(document: &Doc) {
    let again: Doc = decode_all(&encode(document)).unwrap();
    assert_eq!((again.digest(), again.seen()), (document.digest(), document.seen()));
}

/// Interprets random bytes as changes, arrivals, exchanges and restarts.
pub(crate) fn replicas_agree(choices: &[u8]) {
    agree_by(RulesNumber::FIRST, choices);
    agree_by(RulesNumber::NEWEST, choices);
}

fn agree_by(rules: RulesNumber, choices: &[u8]) {
    let mut replicas = Replicas::new(3, rules);
    if let Some(records) = choices.last().filter(|it| **it < 128) {
        replicas.all.iter_mut().for_each(|it| it.document.set_history(usize::from(records / 8)));
    }
    for choice in choices.chunks_exact(4) {
        let [what, at, place, how] = [choice[0], choice[1], choice[2], choice[3]];
        let (at, to) = (usize::from(at % 3), usize::from(how % 3));
        match what % 8 {
            0..=3 => replicas.change(at, how, place, what / 8),
            4 | 5 => replicas.arrive(at, place),
            6 if at != to => replicas.send(at, to, usize::from(place), usize::from(how / 64)),
            // It restarts from its disk. With rules 1 it then no longer knows which change removed what.
            _ => {
                let document = &mut replicas.all[at].document;
                *document = decode_all(&encode(document)).unwrap();
            }
        }
    }
    replicas.converge(choices.first().map_or(0, |it| usize::from(*it) * 4));
}
