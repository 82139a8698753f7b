//! Any bytes are a part of a document, a document, or an error. A part from anywhere leaves a document sound.
#![no_main]

use libfuzzer_sys::fuzz_target;
use quorate::codec::{Codec, decode_all};
use quorate::crdt::{Actor, Delta, Document, Part, Wanted};
use quorate::hlc::Stamp;
use quorate::id::{Index, Slot};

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

/// A document of two actors, and parts that it can receive.
fn small() -> (Doc, Vec<Delta<u8, u16>>) {
    let mut document = Doc::default();
    for change in 0..12_u8 {
        let actor = Actor::new(Slot::new(change % 2), Index::ZERO);
        let (dot, place) = (document.next(actor, Stamp::at_millis(1)), change % 4);
        let delta = match change % 5 {
            0 => document.add(dot, &place, 1),
            1 => document.insert(dot, &place),
            2 => document.remove(dot, &place, |it| *it == place),
            _ => document.write(dot, &place, change.into()),
        };
        document.join(&delta.expect("the next dot")).expect("the next change");
    }
    let mut parts = missing(&document, Wanted::default(), 60);
    let restarted: Doc = decode_all(&encode(&document)).expect("it was encoded");
    parts.extend(missing(&restarted, Wanted::default(), 60));
    (document, parts)
}

fn check(document: &Doc) {
    let again: Doc = read(&encode(document)).expect("a document can be decoded");
    assert_eq!((again.digest(), again.seen()), (document.digest(), document.seen()));
    let mut copy = Doc::default();
    copy.join_all(&missing(document, Wanted::default(), 30)).expect("the parts follow each other");
    assert_eq!((copy.seen(), copy.digest()), (document.seen(), document.digest()));
}

fn join(mut document: Doc, delta: &Delta<u8, u16>) {
    let before = document.clone();
    if document.join(delta).is_err() {
        assert_eq!(document, before);
        return;
    }
    assert!(document.seen().includes(before.seen()));
    let once = document.clone();
    assert_eq!(document.join(delta), Ok(false));
    assert_eq!(document, once);
    check(&document);
}

fuzz_target!(|bytes: &[u8]| {
    read::<Part<u8, u16>>(bytes);
    read::<Wanted>(bytes);
    if let Some(document) = read::<Doc>(bytes) {
        check(&document);
    }
    if let Some(delta) = read(bytes) {
        join(Doc::default(), &delta);
    }
    // A part with some wrong bytes gets further than any bytes.
    let (document, parts) = small();
    let Some(([which, upto], wrong)) = bytes.split_first_chunk() else { return };
    let mut part = encode(&parts[usize::from(*which) % parts.len()]);
    for wrong in wrong.chunks_exact(2) {
        let at = usize::from(wrong[0]) % part.len();
        part[at] ^= wrong[1];
    }
    if let Some(delta) = read(&part) {
        let mut begun = Doc::default();
        let known = usize::from(*upto) % (parts.len() / 2 + 1);
        begun.join_all(&parts[..known]).expect("they follow each other");
        join(begun, &delta);
        join(document, &delta);
    }
});
