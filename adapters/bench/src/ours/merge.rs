//! Two replicas of a set: one changes it, the other receives what it lacks.

use crate::load::Measured;
use quorate::codec::{Codec, decode_all};
use quorate::crdt::{Actor, Document, Part, Wanted};
use quorate::hlc::Stamp;
use quorate::id::{Index, Slot};
use quorate::rules::RulesNumber;

/// The elements of the set.
pub(crate) const ELEMENTS: u32 = 10_000;

type Set = Document<u32, ()>;

/// Makes some changes, `units` times: every other one removes the oldest element. If `is_sent`, the other replica receives
/// them each time.
pub(crate) fn run(changes: u32, is_sent: bool, units: u64) -> Measured {
    let (mut here, mut there) =
        (Set::with_rules(RulesNumber::NEWEST), Set::with_rules(RulesNumber::NEWEST));
    (0..ELEMENTS).for_each(|element| insert(&mut here, element));
    let (mut measured, mut oldest) = (Measured::default(), 0);
    send(&here, &mut there, &mut Measured::default());
    for _ in 0..units {
        for _ in 0..changes / 2 {
            insert(&mut here, oldest + ELEMENTS);
            let removed = here.remove(next(&here), &oldest, |it| *it == oldest);
            here.join(&removed.expect("one element")).expect("it is the next change");
            oldest += 1;
        }
        if is_sent {
            send(&here, &mut there, &mut measured);
            assert_eq!(here.digest(), there.digest());
        }
    }
    measured
}

fn next(set: &Set) -> quorate::crdt::Dot {
    set.next(Actor::new(Slot::new(0), Index::ZERO), Stamp::at_millis(1_790_000_000_000))
}

fn insert(set: &mut Set, element: u32) {
    let inserted = set.insert(next(set), &element).expect("there is room");
    set.join(&inserted).expect("it is the next change");
}

/// Sends the question and the answers as bytes.
fn send(from: &Set, to: &mut Set, measured: &mut Measured) {
    loop {
        let question: Wanted = pass(&to.wanted(), measured);
        let Some(part) = from.missing(&question, usize::MAX) else { break };
        let part: Part<u32, ()> = pass(&part, measured);
        to.join(&part.delta).expect("there is room");
        if part.is_last {
            break;
        }
    }
}

fn pass<T: Codec>(message: &T, measured: &mut Measured) -> T {
    let mut bytes = Vec::new();
    message.encode(&mut bytes).expect("a vector has room");
    measured.messages += 1;
    measured.bytes += bytes.len() as u64;
    decode_all(&bytes).expect("it was encoded")
}
