//! Single histories of documents that random ones hardly ever contain, and documents at their limits.

use crate::crdt::{Doc, contents, encode};
use quorate::codec::decode_all;
use quorate::crdt::{Actor, Delta, Document, Dot, Error, Wanted};
use quorate::hlc::Stamp;
use quorate::id::{Index, Slot};
use quorate::limits::{ACTORS, PART, VALUES};

fn actor(number: u64) -> Actor {
    Actor::new(Slot::new(0), Index::new(number))
}

fn next<K: Ord, T>(document: &Document<K, T>, number: u64) -> Dot {
    document.next(actor(number), Stamp::at_millis(1))
}

/// Sends everything that a replica lacks, in parts of this size. The replica joins them together.
fn send(from: &Doc, to: &mut Doc, bytes: usize) {
    let (mut wanted, mut parts) = (Wanted::after(to.seen().clone()), Vec::new());
    while let Some(part) = from.missing(&wanted, bytes) {
        wanted.advance(&part);
        parts.push(part.delta);
    }
    to.join_all(&parts).unwrap();
}

fn restart(document: &mut Doc) {
    *document = decode_all(&encode(document)).unwrap();
}

#[test]
fn a_removal_waits_for_the_value_that_it_removes() {
    let (ann, mut bob, mut carl) = (Doc::default(), Doc::default(), Doc::default());
    let added = ann.insert(next(&ann, 1), &7).unwrap();
    bob.join(&added).unwrap();
    let removed = bob.remove(next(&bob, 2), &7, |it| *it == 7).unwrap();
    assert_eq!(carl.join(&removed), Err(Error::Gap));
    assert_eq!(carl, Doc::default());
    carl.join(&added).unwrap();
    carl.join(&removed).unwrap();
    assert!(!carl.contains(&7));
}

#[test]
fn a_replica_that_cannot_know_who_removed_a_value_sends_its_whole_document() {
    let (mut ann, mut bob, mut carl) = (Doc::default(), Doc::default(), Doc::default());
    let added = ann.insert(next(&ann, 1), &7).unwrap();
    for it in [&mut ann, &mut bob, &mut carl] {
        it.join(&added).unwrap();
    }
    ann.join(&ann.remove(next(&ann, 1), &7, |it| *it == 7).unwrap()).unwrap();
    restart(&mut ann);
    send(&ann, &mut bob, 0);
    assert!(!bob.contains(&7), "Ann no longer knows the removal, but she lacks the value");
    send(&bob, &mut carl, 0);
    assert!(!carl.contains(&7), "Bob has never known the removal");
}

#[test]
fn after_a_restart_only_new_changes_are_sent() {
    let (mut ann, mut bob) = (Doc::default(), Doc::default());
    for place in 0..20 {
        ann.join(&ann.insert(next(&ann, u64::from(place % 3)), &place).unwrap()).unwrap();
    }
    send(&ann, &mut bob, usize::MAX);
    restart(&mut ann);
    ann.join(&ann.insert(next(&ann, 0), &20).unwrap()).unwrap();
    let part = ann.missing(&Wanted::after(bob.seen().clone()), usize::MAX).unwrap();
    assert_eq!(part.delta.values().count(), 1);
}

#[test]
fn a_whole_document_begins_again_if_its_sender_restarts() {
    let (mut ann, mut bob, mut carl) = (Doc::default(), Doc::default(), Doc::default());
    let added = ann.insert(next(&ann, 1), &7).unwrap();
    for it in [&mut ann, &mut bob, &mut carl] {
        it.join(&added).unwrap();
    }
    let removed = carl.remove(next(&carl, 3), &7, |it| *it == 7).unwrap();
    ann.join(&ann.insert(next(&ann, 1), &8).unwrap()).unwrap();
    ann.join(&ann.insert(next(&ann, 2), &9).unwrap()).unwrap();
    restart(&mut ann);

    let mut wanted = Wanted::after(bob.seen().clone());
    let first = ann.missing(&wanted, 0).unwrap();
    wanted.advance(&first);
    assert_eq!(first.delta.values().next().map(|it| it.1), Some(7));
    ann.join(&removed).unwrap();
    restart(&mut ann);
    let mut parts = vec![first.delta];
    while let Some(part) = ann.missing(&wanted, 0) {
        wanted.advance(&part);
        parts.push(part.delta);
    }
    bob.join_all(&parts).unwrap();
    assert_eq!(contents(&bob), contents(&ann));
}

#[test]
fn a_later_part_of_a_whole_document_waits_for_the_parts_before_it() {
    let (mut ann, mut bob) = (Doc::default(), Doc::default());
    ann.join(&ann.insert(next(&ann, 1), &7).unwrap()).unwrap();
    ann.join(&ann.insert(next(&ann, 1), &6).unwrap()).unwrap();
    send(&ann, &mut bob, usize::MAX);
    ann.join(&ann.remove(next(&ann, 1), &7, |it| *it == 7).unwrap()).unwrap();
    ann.join(&ann.insert(next(&ann, 1), &8).unwrap()).unwrap();
    restart(&mut ann);

    let mut wanted = Wanted::after(bob.seen().clone());
    let first = ann.missing(&wanted, 0).unwrap();
    wanted.advance(&first);
    let second = ann.missing(&wanted, 0).unwrap();
    assert!(second.is_last);
    let before = bob.clone();
    assert_eq!(bob.join(&second.delta), Err(Error::Gap), "the first part says that 7 is removed");
    assert_eq!(bob, before);
    bob.join(&first.delta).unwrap();
    restart(&mut bob);
    bob.join(&second.delta).unwrap();
    assert_eq!(contents(&bob), contents(&ann));
}

#[test]
fn an_old_change_that_arrives_late_is_sent_alone() {
    let (mut ann, mut carl) = (Doc::default(), Doc::default());
    for place in 0..8 {
        ann.join(&ann.insert(next(&ann, 1), &place).unwrap()).unwrap();
    }
    restart(&mut ann);
    let late = carl.insert(next(&carl, 3), &9).unwrap();
    carl.join(&late).unwrap();

    let (mut wanted, mut sent) = (Wanted::default(), Vec::new());
    while let Some(part) = ann.missing(&wanted, 0) {
        wanted.advance(&part);
        sent.extend(part.delta.values().map(|it| it.1));
        if sent.len() == 6 {
            ann.join(&late).unwrap();
        }
    }
    assert_eq!(sent, [0, 1, 2, 3, 4, 5, 9, 6, 7]);
}

#[test]
fn a_register_that_is_written_again_is_never_empty() {
    let (mut ann, mut bob) = (Doc::default(), Doc::default());
    ann.join(&ann.write(next(&ann, 1), &7, 1).unwrap()).unwrap();
    send(&ann, &mut bob, 0);
    for data in 2..5 {
        ann.join(&ann.write(next(&ann, 1), &7, data).unwrap()).unwrap();
    }
    let (mut wanted, mut parts) = (Wanted::after(bob.seen().clone()), Vec::new());
    while let Some(part) = ann.missing(&wanted, 0) {
        wanted.advance(&part);
        parts.push(part.delta);
    }
    assert_eq!(parts.len(), 3);
    // A part alone has the changes, but not what later ones have replaced.
    let mut alone = bob.clone();
    alone.join(&parts[0]).unwrap();
    assert_eq!(alone.latest(&7), None);
    bob.join_all(&parts).unwrap();
    assert_eq!(bob.latest(&7), Some(&4));
}

#[test]
fn parts_are_joined_all_or_none() {
    let (mut ann, mut bob) = (Doc::default(), Doc::default());
    let deltas = [1, 2, 3].map(|place| {
        let delta = ann.insert(next(&ann, 1), &place).unwrap();
        ann.join(&delta).unwrap();
        delta
    });
    assert_eq!(bob.join_all(&[deltas[0].clone(), deltas[2].clone()]), Err(Error::Gap));
    assert_eq!(bob, Doc::default());
    assert_eq!(bob.join_all(&deltas), Ok(true));
    assert_eq!(bob.len(), 3);
}

#[test]
fn a_dot_is_used_once() {
    let mut ann = Doc::default();
    let dot = next(&ann, 1);
    ann.join(&ann.insert(dot, &7).unwrap()).unwrap();
    assert_eq!(ann.insert(dot, &8).unwrap_err(), Error::UsedDot);
    let earlier = Doc::default().next(actor(2), Stamp::at_millis(0));
    assert_eq!(ann.insert(earlier, &8).unwrap_err(), Error::UsedDot);
}

#[test]
fn every_budget_makes_progress() {
    let mut ann = Doc::default();
    for change in 0..24_u8 {
        let (dot, place) = (next(&ann, u64::from(change % 3)), change % 5);
        let delta = match change % 4 {
            0 => ann.insert(dot, &place),
            1 => ann.add(dot, &place, 1),
            2 => ann.write(dot, &place, change.into()),
            _ => ann.remove(dot, &place, |it| *it == place),
        };
        ann.join(&delta.unwrap()).unwrap();
    }
    let mut restarted = ann.clone();
    restart(&mut restarted);
    for from in [&ann, &restarted] {
        let mut most = usize::MAX;
        for bytes in 0..600 {
            let (mut bob, mut wanted, mut parts) = (Doc::default(), Wanted::default(), 0);
            while let Some(part) = from.missing(&wanted, bytes) {
                assert_eq!(bob.join(&part.delta), Ok(true), "with {bytes} bytes");
                wanted.advance(&part);
                parts += 1;
            }
            assert_eq!(contents(&bob), contents(&ann));
            assert!(parts <= most, "a larger budget needs no more parts");
            most = parts;
        }
        assert!(most <= 24_usize.div_ceil(PART), "everything fits into {most} parts");
    }
}

type Large = Document<u32, ()>;

/// A document with this many elements. Its own actor may fill half of it, and another one the rest.
fn filled(count: usize) -> Large {
    let by = |number, places: std::ops::Range<usize>| {
        let mut document = Large::default();
        for place in places {
            let place = u32::try_from(place).unwrap();
            document.join(&document.insert(next(&document, number), &place).unwrap()).unwrap();
        }
        document
    };
    let own = count.min(VALUES / 2);
    let (mut document, other) = (by(1, 0..own), by(5, own..count));
    while let Some(part) = other.missing(&Wanted::after(document.seen().clone()), usize::MAX) {
        document.join(&part.delta).unwrap();
    }
    document
}

/// Another replica adds an element.
fn more() -> Delta<u32, ()> {
    let other = Large::default();
    other.insert(next(&other, 6), &u32::MAX).unwrap()
}

fn refuses(document: &mut Large, delta: &Delta<u32, ()>) {
    let before = document.clone();
    assert_eq!(document.join(delta), Err(Error::Full));
    assert_eq!(*document, before);
}

/// A new value in the place of an old one fits into a full document.
fn replace_values(document: &mut Large) {
    document.join(&document.insert(next(document, 1), &3).unwrap()).unwrap();
    assert_eq!(document.len(), VALUES);

    // Two others replace the same element at the same time: one value goes, and two come.
    let (mut ann, bob) = (document.clone(), document.clone());
    let one = ann.insert(next(&ann, 2), &5).unwrap();
    let other = bob.insert(next(&bob, 3), &5).unwrap();
    ann.join(&ann.remove(next(&ann, 4), &9, |it| *it == 9).unwrap()).unwrap();
    ann.join(&one).unwrap();
    ann.join(&other).unwrap();
    assert_eq!(ann.len(), VALUES);
    let seen = document.seen().clone();
    let both = ann.missing(&Wanted::after(seen), usize::MAX).unwrap();
    document.join(&both.delta).unwrap();
    assert_eq!(document.len(), VALUES);
}

#[test]
fn a_full_document_refuses_values_until_something_is_removed() {
    let mut document = filled(VALUES);
    assert_eq!(document.insert(next(&document, 1), &u32::MAX).unwrap_err(), Error::Full);
    refuses(&mut document, &more());
    // Without the feature `alloc`, so many values also have too many bytes for any change of the replica's own.
    if cfg!(feature = "alloc") {
        replace_values(&mut document);
    }
    document.join(&document.remove(next(&document, 1), &0, |it| *it == 0).unwrap()).unwrap();
    document.join(&more()).unwrap();
    assert_eq!(document.len(), VALUES);
}

#[test]
fn one_value_that_is_removed_twice_makes_room_for_one() {
    let mut document = filled(VALUES - 1);
    let mut small = Large::default();
    let first = filled(1);
    let wanted = Wanted::default();
    small.join(&first.missing(&wanted, usize::MAX).unwrap().delta).unwrap();
    // Both replace the first element.
    let one = small.insert(next(&small, 2), &0).unwrap();
    let other = small.insert(next(&small, 3), &0).unwrap();
    small.join(&one).unwrap();
    small.join(&other).unwrap();
    let both = small.missing(&Wanted::after(first.seen().clone()), usize::MAX).unwrap().delta;
    assert_eq!((both.values().count(), both.removed()), (2, 2));
    let mut with_room = document.clone();
    with_room.join(&both).unwrap();
    assert_eq!(with_room.len(), VALUES);

    document.join(&more()).unwrap();
    refuses(&mut document, &both);
}

#[test]
fn one_change_removes_at_most_a_part() {
    let mut document = filled(PART + 1);
    let all = document.remove(next(&document, 1), &0, |_| true);
    assert_eq!(all.unwrap_err(), Error::TooManyRemoved);
    let most = document.remove(next(&document, 1), &1, |_| true).unwrap();
    assert_eq!(most.removed(), PART);
    document.join(&most).unwrap();
    assert_eq!(document.len(), 1);
}

#[test]
fn a_document_with_the_most_actors_refuses_another() {
    let mut document = Large::default();
    for number in 0..ACTORS as u64 {
        // An actor counts also if all that it wrote is removed.
        document.join(&document.insert(next(&document, number), &0).unwrap()).unwrap();
    }
    let more = document.insert(next(&document, ACTORS as u64), &0).unwrap();
    refuses(&mut document, &more);
    document.join(&document.insert(next(&document, 0), &1).unwrap()).unwrap();
    let mut other = Large::default();
    let (mut wanted, mut parts) = (Wanted::default(), Vec::new());
    while let Some(part) = document.missing(&wanted, 100) {
        wanted.advance(&part);
        parts.push(part.delta);
    }
    other.join_all(&parts).unwrap();
    assert_eq!((other.seen(), other.digest()), (document.seen(), document.digest()));
}
