//! Imports and helpers that the PBFT scenarios share.

pub(crate) use super::alone::{Alone, TODAY};
pub(crate) use quorate::event::{Event, Ignored, ViewLeft};
pub(crate) use quorate::hlc::Stamp;
pub(crate) use quorate::id::{Digest, Index, Members, Slot, View};
pub(crate) use quorate::pbft::{
    Checkpoint, Claims, Config, Evidence, Input, Message, NewView, Output, Pbft, Phase, Prepared,
    Stable, Status, Value, Verified, ViewChange, Vote, Write,
};
pub(crate) use quorate::time::{Instant, Now, Span, Wall};
pub(crate) use quorate::{Machine, Refused};
pub(crate) use quorate_sim::pbft::{Ask, Group, Setup, What, payload};

/// A group of `count` members.
pub(crate) fn group(count: u8) -> Group {
    Group::new(count, Setup::of(count))
}

/// The value that a primary would propose now for the payload with this number.
pub(crate) fn value(c: &Group, number: u64) -> Value {
    let wall = c.now().wall.expect("the simulation has one");
    Value { digest: payload(number), stamp: Stamp::at_millis(wall.as_millis()).plus(number) }
}

/// A message with one vote.
pub(crate) fn vote(phase: Phase, view: u64, index: u64, value: Value) -> What {
    let (view, index) = (View::new(view), Index::new(index));
    What::Message(Message::Vote(Vote { phase, view, index, value }), true)
}

/// The set of these slots.
pub(crate) fn members<const N: usize>(slots: [u8; N]) -> Members {
    slots.into_iter().map(Slot::new).collect()
}

/// Sends a client's requests for these payloads to every member. If a member has no room, everything in
/// flight is delivered first.
pub(crate) fn request(c: &mut Group, numbers: impl IntoIterator<Item = u64>) {
    for number in numbers {
        for slot in c.living() {
            if c.ask(slot.number(), Ask::Request(payload(number))).is_err() {
                c.settle();
                let _ = c.ask(slot.number(), Ask::Request(payload(number)));
            }
        }
    }
}

/// The payloads of these numbers.
pub(crate) fn payloads(numbers: impl IntoIterator<Item = u64>) -> Vec<Digest> {
    numbers.into_iter().map(payload).collect()
}

/// The members that this member accuses.
pub(crate) fn accused(c: &Group, slot: u8) -> Members {
    c.machine(slot).machine.accused()
}

/// A checkpoint with a certificate of these members.
pub(crate) fn stable<const N: usize>(index: u64, state: u8, signers: [u8; N]) -> Stable {
    Stable { checkpoint: checkpoint(index, state), signers: members(signers) }
}

/// A checkpoint of a state with this digest.
pub(crate) fn checkpoint(index: u64, state: u8) -> Checkpoint {
    Checkpoint {
        index: Index::new(index),
        state: Digest::new([state; 32]),
        stamp: Stamp::at_millis(TODAY),
    }
}

/// A prepared certificate of these members.
pub(crate) fn prepared<const N: usize>(
    view: u64,
    index: u64,
    value: Value,
    signers: [u8; N],
) -> Prepared {
    let (view, index) = (View::new(view), Index::new(index));
    Prepared { view, index, value, signers: members(signers) }
}

/// A view-change message of a member whose stable checkpoint is the initial state.
pub(crate) fn change(view: u64, claims: impl IntoIterator<Item = Prepared>) -> ViewChange {
    let stable = Stable { checkpoint: Setup::of(4).config.floor, signers: Members::NONE };
    let mut change = ViewChange { view: View::new(view), stable, claims: Claims::new() };
    claims.into_iter().for_each(|it| change.claims.push(it).expect("as many as fit"));
    change
}
