//! A counter with more shares and resets at one place than honest members put there.

use super::review::{actor, place_of};
use super::world::{World, add, delete, encode};
use quorate::Position;
use quorate::codec::{Codec, Malformed, NoRoom, Sink, decode_all};
use quorate::crdt::Document;
use quorate::data::{Command, Place, Response, Text};
use quorate::hlc::Stamp;
use quorate::id::EntryId;
use quorate::limits::PART;
use quorate::rules::RulesNumber;
use std::cell::Cell;
use std::cmp::Ordering;

thread_local! {
    static COMPARISONS: Cell<usize> = const { Cell::new(0) };
}

/// A place that counts its comparisons. A document compares the place of each value that it visits.
#[derive(Clone, Eq, Debug)]
struct Counted(Place);

impl Ord for Counted {
    fn cmp(&self, other: &Self) -> Ordering {
        COMPARISONS.set(COMPARISONS.get() + 1);
        self.0.cmp(&other.0)
    }
}

impl PartialOrd for Counted {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Counted {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Codec for Counted {
    fn encode<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        self.0.encode(sink)
    }

    fn decode(bytes: &mut &[u8]) -> Result<Self, Malformed> {
        Place::decode(bytes).map(Self)
    }
}

/// Two encoded deltas for the counter `visits`: one full of shares, and one full of resets.
fn forged_deltas() -> [Vec<u8>; 2] {
    let place = encode(&place_of(&add("visits", 1)));
    let stamp = |nth: usize| encode(&Stamp::ZERO.plus(nth as u64));
    let of = encode(&actor(3, 0));
    [0, PART].map(|first| {
        let span = [&of[..], &stamp(first), &stamp(first + PART)].concat();
        let count = encode(&(PART as u32));
        let mut bytes = [&encode(&1_u16)[..], &span, &[0; 3], &count].concat();
        for nth in first + 1..=first + PART {
            let kind = if first == 0 { vec![3] } else { [&[4][..], &stamp(1), &of].concat() };
            bytes.extend(
                [&stamp(nth)[..], &of, &place, &kind, &stamp(nth), &encode(&1_i64)].concat(),
            );
        }
        bytes.extend([0; 4]);
        bytes
    })
}

#[test]
fn forged_shares_and_resets_change_no_response() {
    let mut world = World::new();
    for bytes in forged_deltas() {
        assert_eq!(world.commit(&Command::Merge(decode_all(&bytes).unwrap())), Response::Done);
    }
    assert_eq!(world.commit(&add("visits", 1)), Response::Count(PART as i64 + 1));
    assert_eq!(world.commit(&delete("visits")), Response::Done);
    world.commit(&Command::SetLimit { bytes: 1 });
    world.commit(&add("more", 1));
}

#[test]
fn forged_shares_and_resets_do_not_make_a_counter_slow() {
    let mut document = Document::<Counted, Text>::with_rules(RulesNumber::NEWEST);
    for bytes in forged_deltas() {
        document.join(&decode_all(&bytes).unwrap()).unwrap();
    }
    // The merges look each value up a few times. The commands after them may do that too, but not visit all values for each one.
    let merging = COMPARISONS.take();
    let visits = Counted(place_of(&add("visits", 1)));
    let more = Counted(place_of(&add("more", 1)));
    let at = |millis| Position { entry: EntryId::ZERO, stamp: Stamp::at_millis(millis) };

    let addition = document.add(document.dot_at(at(1)), &visits, 1).unwrap();
    document.join(&addition).unwrap();
    assert_eq!(document.count(&visits), PART as i64 + 1);
    document.remove_all(at(2), &visits, |it| *it == visits).unwrap();
    assert_eq!(document.count(&visits), 0);
    // With this limit, the next change looks for spent resets.
    assert!(document.set_limit(1));
    let _refused = document.add(document.dot_at(at(3)), &more, 1);

    let commands = COMPARISONS.take();
    assert!(commands < 20 * merging, "{commands} comparisons after {merging}");
}
