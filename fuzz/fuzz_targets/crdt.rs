//! Any bytes are a part of a document, a document, or an error. A part from anywhere leaves a document sound, with old
//! rules and with the newest.
#![no_main]

use libfuzzer_sys::fuzz_target;
use quorate::codec::{Codec, decode_all};
use quorate::crdt::{Actor, Delta, Document, Error, Part, Wanted};
use quorate::hlc::Stamp;
use quorate::id::{Index, Slot};
use quorate::rules::RulesNumber;

type Doc = Document<u8, u16>;

fn encode(value: &impl Codec) -> Vec<u8> {
    let mut bytes = Vec::new();
    value.encode(&mut bytes).expect("a vector has room");
    bytes
}

/// What can be decoded is encoded to the same bytes.
fn read<T: Codec>(bytes: &[u8]) -> Option<T> {
    let value = decode_all(bytes).ok()?;
    assert_eq!(encode(&value), bytes);
    Some(value)
}

/// Everything that a replica with these changes lacks, in parts of this size.
fn missing(document: &Doc, mut wanted: Wanted, bytes: usize) -> Vec<Delta<u8, u16>> {
    let mut parts = Vec::new();
    while let Some(part) = document.missing(&wanted, bytes) {
        wanted.advance(&part);
        parts.push(part.delta);
    }
    parts
}

/// A document of two actors that remembers so many removals, and the parts that an empty one receives from it.
fn small(rules: RulesNumber, history: usize) -> (Doc, Vec<Delta<u8, u16>>) {
    let mut document = Doc::with_rules(rules);
    document.set_history(history);
    for change in 0..24_u8 {
        let actor = Actor::new(Slot::new(change / 3 % 2), Index::ZERO);
        let (dot, place) = (document.next(actor, Stamp::at_millis(1)), change % 4);
        let delta = match change % 5 {
            0 | 4 => document.add(dot, &place, 1),
            1 => document.insert(dot, &place),
            2 => document.remove(dot, &place, |it| *it == place),
            _ => document.write(dot, &place, change.into()),
        };
        document.join(&delta.expect("the next dot")).expect("the next change");
    }
    let parts = missing(&document, Doc::with_rules(rules).wanted(), 40);
    (document, parts)
}

fn check(document: &Doc) {
    let again: Doc = read(&encode(document)).expect("a document can be decoded");
    assert_eq!((again.digest(), again.seen()), (document.digest(), document.seen()));
    // A document refuses timestamps that are far beyond its own and those of every clock.
    let is_late = document.seen().iter().any(|it| it.1.millis() >= 1 << 46);
    for rules in [RulesNumber::FIRST, RulesNumber::NEWEST] {
        let mut copy = Doc::with_rules(rules);
        match copy.join_all(&missing(document, copy.wanted(), 30)) {
            Ok(_) => assert_eq!((copy.seen(), copy.digest()), (document.seen(), document.digest())),
            Err(error) => assert!(error == Error::UsedDot && is_late, "{error}"),
        }
    }
}

fn join(mut document: Doc, delta: &Delta<u8, u16>) {
    let before = document.clone();
    if document.join(delta).is_err() {
        // A transfer that is refused is dropped. No reader has seen its parts.
        assert_eq!((document.seen(), document.digest()), (before.seen(), before.digest()));
        assert!(document == before || delta.rules_needed() > RulesNumber::FIRST);
        return;
    }
    assert!(document.seen().includes(before.seen()));
    let once = document.clone();
    assert_ne!(document.join(delta), Ok(true));
    assert_eq!((document.seen(), document.digest()), (once.seen(), once.digest()));
    assert!(document == once || delta.rules_needed() > RulesNumber::FIRST);
    check(&document);
}

/// Whatever a replica asks for, it can decode the answer.
fn answer(document: &Doc, wanted: &Wanted) {
    if let Some(part) = document.missing(wanted, 40) {
        read::<Part<u8, u16>>(&encode(&part)).expect("a part can be decoded");
    }
}

/// The encoding of a value, with some wrong bytes. That gets further than any bytes.
fn spoilt<T: Codec>(value: &T, wrong: &[u8]) -> Option<T> {
    let mut bytes = encode(value);
    for wrong in wrong.chunks_exact(3) {
        let at = usize::from(u16::from_le_bytes([wrong[0], wrong[1]])) % bytes.len();
        bytes[at] ^= wrong[2];
    }
    read(&bytes)
}

fuzz_target!(|bytes: &[u8]| {
    read::<Part<u8, u16>>(bytes);
    read::<Wanted>(bytes);
    if let Some(document) = read::<Doc>(bytes) {
        check(&document);
    }
    if let Some(delta) = read(bytes) {
        join(Doc::with_rules(RulesNumber::FIRST), &delta);
        join(Doc::with_rules(RulesNumber::NEWEST), &delta);
    }
    let Some(([kind, which, upto], wrong)) = bytes.split_first_chunk() else { return };
    let rules = if kind & 1 == 0 { RulesNumber::FIRST } else { RulesNumber::NEWEST };
    let (document, parts) = small(rules, if kind & 2 == 0 { 2 } else { 100 });
    let mut begun = Doc::with_rules(rules);
    begun.join_all(&parts[..usize::from(*upto) % parts.len()]).expect("they follow each other");
    if let Some(wanted) = spoilt(&begun.wanted(), wrong) {
        answer(&document, &wanted);
    }
    for document in [&document, &begun].into_iter().filter_map(|it| spoilt(it, wrong)) {
        check(&document);
    }
    if let Some(delta) = spoilt(&parts[usize::from(*which) % parts.len()], wrong) {
        join(begun, &delta);
        join(document, &delta);
    }
});
