#![allow(clippy::arithmetic_side_effects, reason = "a test that overflows has failed")]

use super::{Chunk, Copies, Next, Request, Streams};
use crate::id::{Index, Members, Slot};
use crate::rng::Rng;
use crate::time::{Instant, Span};
use std::collections::BTreeMap;
use std::vec::Vec;

const LENGTH: usize = if cfg!(feature = "alloc") { 1_000_000 } else { 100_000 };
const TIMEOUT: Span = Span::millis(150);
const OF: Index = Index::new(7);

#[derive(Clone, Copy)]
struct Peer {
    /// Bytes a second, before and after it has sent a third of the state.
    rates: [u64; 2],
    lies: bool,
}

const QUICK: Peer = Peer { rates: [1_000_000; 2], lies: false };
const SLOW: Peer = Peer { rates: [20_000; 2], lies: false };

enum Flight {
    Request(Slot, usize),
    Chunk(Slot, core::ops::Range<usize>),
    Review,
}

struct Fetched {
    /// In hundredths of what one quick source needs, and of the state.
    time: u64,
    bytes: usize,
}

/// Fetches a state from three sources. So many of a thousand messages are lost.
fn fetch(peers: [Peer; 3], lost: u64) -> Fetched {
    fetch_with_room::<3>(peers, lost)
}

fn fetch_with_room<const ROOM: usize>(peers: [Peer; 3], lost: u64) -> Fetched {
    let rng = &mut Rng::new(1);
    let state: Vec<u8> = (0..LENGTH).map(|_| rng.draw().to_le_bytes()[0]).collect();
    let garbage = std::vec![0; LENGTH];
    let mut copies = std::boxed::Box::new(Copies::<LENGTH, ROOM>::default());
    let mut streams = [Streams::NONE; 3];
    let mut free_at = [Instant::ORIGIN; 3];
    let mut flights = BTreeMap::from([((Instant::ORIGIN, 0), Flight::Review)]);
    let mut sent = 0;
    copies.want(Some(OF));
    loop {
        let ((now, _), flight) = flights.pop_first().unwrap();
        assert!(now.since(Instant::ORIGIN) < Span::secs(100));
        let soon = now.after(Span::millis(1));
        match flight {
            Flight::Review => {
                for source in copies.review(now, TIMEOUT, Members::first(3)).iter() {
                    flights.insert(
                        (soon, rng.draw()),
                        Flight::Request(source, copies.received(source)),
                    );
                }
                flights.insert((now.after(TIMEOUT), 0), Flight::Review);
            }
            _ if rng.below(1_000) < lost => {}
            Flight::Request(source, position) => {
                let at = source.position();
                let request = Request { from: Slot::new(3), of: OF, position: position as u64 };
                for range in streams[at].chunks(now, TIMEOUT, request, LENGTH, 64 << 10).iter() {
                    let rate = peers[at].rates[usize::from(range.start > LENGTH / 3)];
                    free_at[at] =
                        free_at[at].max(soon).after(Span::secs(range.len() as u64).divided(rate));
                    flights.insert((free_at[at], rng.draw()), Flight::Chunk(source, range.clone()));
                    sent += range.len();
                }
            }
            Flight::Chunk(from, range) => {
                let whole = if peers[from.position()].lies { &garbage } else { &state };
                let chunk = Chunk {
                    from,
                    of: OF,
                    length: LENGTH,
                    offset: range.start,
                    bytes: &whole[range],
                };
                match copies.take(now, chunk) {
                    Some(Next::Ask(next)) => {
                        flights.insert((soon, rng.draw()), Flight::Request(from, next));
                    }
                    Some(Next::Whole(it)) if *it == *state => {
                        let time = now.as_micros() * 100 / LENGTH as u64;
                        return Fetched { time, bytes: sent * 100 / LENGTH };
                    }
                    _ => {}
                }
            }
        }
    }
}

#[test]
#[cfg(feature = "alloc")]
fn a_state_comes_about_once_and_from_the_quickest_source() {
    for peers in [[QUICK; 3], [SLOW, SLOW, QUICK]] {
        let Fetched { time, bytes } = fetch(peers, 0);
        assert!(time < 110 && bytes < 115, "{time} % of the time, {bytes} % of the bytes");
    }
}

#[test]
#[cfg(feature = "alloc")]
fn a_liar_that_wins_the_race_costs_at_most_one_more_transfer() {
    let slows_down = Peer { rates: [2_000_000, 20_000], lies: false };
    let sends_garbage = Peer { rates: [2_000_000; 2], lies: true };
    for liar in [slows_down, sends_garbage] {
        let Fetched { time, bytes } = fetch([liar, QUICK, SLOW], 0);
        assert!(time < 200 && bytes < 230, "{time} % of the time, {bytes} % of the bytes");
    }
}

#[test]
fn a_transfer_ends_although_messages_are_lost() {
    for lost in [10, 100] {
        assert!(fetch([QUICK; 3], lost).bytes < 400);
    }
}

#[test]
fn with_room_for_one_copy_a_liar_costs_one_turn() {
    let silent = Peer { rates: [1; 2], lies: false };
    let sends_garbage = Peer { rates: [2_000_000; 2], lies: true };
    let turn = TIMEOUT.times(17).as_micros() * 100 / LENGTH as u64;
    for liar in [silent, SLOW, sends_garbage] {
        let Fetched { time, .. } = fetch_with_room::<1>([liar, QUICK, QUICK], 0);
        assert!(time < turn + 150, "{time} % of the time");
    }
}

#[test]
fn with_room_for_one_copy_turns_grow_until_a_slow_source_ends_its_copy() {
    let rate = LENGTH as u64 / 4;
    let Fetched { bytes, .. } =
        fetch_with_room::<1>([Peer { rates: [rate; 2], lies: false }; 3], 10);
    assert!((150..1_000).contains(&bytes), "{bytes} % of the bytes");
}

/// A group reviews between two attempts to fetch entries, and a liar can make each attempt longer than the last.
#[test]
fn rare_reviews_do_not_lengthen_the_turn_of_a_liar() {
    let mut copies = Copies::<100, 1>::default();
    copies.want(Some(OF));
    let liar = Slot::new(0);
    let loses_turn = |nth: &u64| {
        let now = Instant::ORIGIN.after(TIMEOUT.times(1 << nth));
        let asked = copies.review(now, TIMEOUT, Members::first(3));
        let offset = copies.received(liar);
        copies.take(now, Chunk { from: liar, of: OF, length: 100, offset, bytes: b"a" });
        !asked.contains(liar)
    };
    assert_eq!((0..20).find(loses_turn), Some(5));
}

#[test]
fn turns_grow_until_a_distant_source_answers_in_its_own() {
    for round_trip in 1..16 {
        let mut copies = Copies::<100, 1>::default();
        copies.want(Some(OF));
        let source = Slot::new(1);
        let mut answers = Vec::new();
        let ends = |nth| {
            let now = Instant::ORIGIN.after(TIMEOUT.times(nth));
            if copies.review(now, TIMEOUT, Members::first(3)).contains(source) {
                answers.push(nth + round_trip);
            }
            let chunk = Chunk { from: source, of: OF, length: 1, offset: 0, bytes: b"a" };
            answers.contains(&nth) && copies.take(now, chunk).is_some()
        };
        assert!((0..200).any(ends), "a round trip of {round_trip} timeouts");
    }
}

const STATE: [u8; 3_072] = [7; 3_072];

struct ShortState;

impl super::Source for ShortState {
    fn end_of_piece(&self, start: u64, most: u32) -> Option<u64> {
        let length = STATE.len() as u64;
        (start < length).then(|| length.min(start + u64::from(most)))
    }

    fn bytes(&self, between: core::ops::Range<u64>) -> u64 {
        between.end.saturating_sub(between.start)
    }
}

/// After how many timeouts a board has a state of three chunks, if within 100,000. The first source sends one byte for each request, and the
/// other two are correct. It reviews the transfer every two timeouts.
fn fetch_in_turns(seed: u64, round_trip: Span, lost: u64) -> Option<u64> {
    let rng = &mut Rng::new(seed);
    let mut copies = Copies::<{ STATE.len() }, 1>::default();
    let mut streams = [Streams::NONE; 3];
    let mut flights = BTreeMap::from([((Instant::ORIGIN, 0), Flight::Review)]);
    let liar = Slot::new(0);
    copies.want(Some(OF));
    loop {
        let ((now, _), flight) = flights.pop_first().unwrap();
        let timeouts = now.as_micros() / TIMEOUT.as_micros();
        let arrival = now.after(round_trip.divided(2));
        match flight {
            _ if timeouts > 100_000 => return None,
            Flight::Review => {
                for source in copies.review(now, TIMEOUT, Members::first(3)).iter() {
                    let offset = copies.received(source);
                    if source == liar {
                        let length = STATE.len();
                        copies.take(now, Chunk { from: liar, of: OF, length, offset, bytes: b"a" });
                    } else {
                        flights.insert((arrival, rng.draw()), Flight::Request(source, offset));
                    }
                }
                flights.insert((now.after(TIMEOUT.times(2)), 0), Flight::Review);
            }
            _ if rng.below(1_000) < lost => {}
            Flight::Request(source, position) => {
                let request = Request { from: Slot::new(3), of: OF, position: position as u64 };
                let stream = &mut streams[source.position()];
                // A board sends one chunk for each request.
                if let Some(it) = stream.pieces(now, TIMEOUT, request, ShortState).next() {
                    let [start, end] = [it.start, it.end].map(|it| usize::try_from(it).unwrap());
                    flights.insert((arrival, rng.draw()), Flight::Chunk(source, start..end));
                }
            }
            Flight::Chunk(from, range) => {
                let (length, offset) = (STATE.len(), range.start);
                match copies.take(now, Chunk { from, of: OF, length, offset, bytes: &STATE[range] })
                {
                    Some(Next::Ask(next)) => {
                        flights.insert((arrival, rng.draw()), Flight::Request(from, next));
                    }
                    Some(Next::Whole(_)) => return Some(timeouts),
                    None => {}
                }
            }
        }
    }
}

#[test]
fn a_distant_source_ends_its_copy_although_messages_are_lost() {
    for (round_trip, seed) in (1..=6).flat_map(|it| (0..50).map(move |seed| (it, seed))) {
        let time = fetch_in_turns(seed, TIMEOUT.times(round_trip), 300);
        assert!(time.is_some_and(|it| it < 1_000), "{time:?}, {round_trip}, seed {seed}");
    }
}

#[test]
fn a_member_that_confirms_nothing_gets_ever_fewer_bytes() {
    let mut streams = Streams::NONE;
    let request = Request { from: Slot::new(1), of: OF, position: 0 };
    let mut ask = |millis| {
        let now = Instant::ORIGIN.after(Span::millis(millis));
        streams
            .chunks(now, TIMEOUT, request, LENGTH, LENGTH)
            .iter()
            .map(ExactSizeIterator::len)
            .sum::<usize>()
    };
    assert!((0..10_000).map(&mut ask).sum::<usize>() < 30_000);
}

#[test]
fn chunks_of_other_states_and_of_too_long_ones_take_no_memory() {
    let mut copies = Copies::<100>::default();
    copies.want(Some(OF));
    copies.review(Instant::ORIGIN, TIMEOUT, Members::first(3));
    let before = copies.clone();
    let chunk = Chunk { from: Slot::new(1), of: OF, length: 100, offset: 0, bytes: b"abc" };
    for wrong in [
        Chunk { of: OF.next(), ..chunk },
        Chunk { length: 101, ..chunk },
        Chunk { offset: 98, ..chunk },
    ] {
        assert_eq!(copies.take(Instant::ORIGIN, wrong), None);
    }
    assert_eq!(copies, before);
    assert_eq!(copies.take(Instant::ORIGIN, chunk), Some(Next::Ask(3)));
}
