//! States of checkpoints: kept for members that lack one, and fetched from them.
//!
//! A short state is sent as one packet. A long one would not fit into a frame, and would keep other packets
//! waiting, so it is fetched in parts, one after the other. Only the digest of the whole state is proved, so:
//!
//! - **All parts come from one member.** If the whole is wrong, or comes too slowly, that member lies or is
//!   overloaded, and the next one is asked. So each of the `f` liars delays the fetch once.
//!
//! A part is requested and sent like a payload, under a digest that names the part. Members of the first release
//! ignore such a request, and send a state only as a whole.

use super::input::{ABOUT_EACH, QUOTA};
use super::{Effect, Member, Served};
use crate::group::council::wire::{MOST_PAYLOAD, Packet};
use crate::service::Service;
use crate::signing::state_digest;
use quorate::council::Input;
use quorate::id::{Digest, Index, Members, Slot};
use quorate::pbft::Checkpoint;
use quorate::time::{Instant, Now};
use std::sync::Arc;

/// The length of a part. A longer state is sent in parts.
const PART: usize = 2 * MOST_PAYLOAD;

/// The longest state that is fetched. A liar can make a member store so much of a wrong state.
const MOST_STATE: u64 = 256 << 20;

/// The beginning of each digest that names a part. The digests of payloads are random.
const MARK: [u8; 8] = *b"stateprt";

/// A part of a state.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Part {
    index: Index,
    /// The beginning of the state's digest.
    state: [u8; 8],
    nth: u64,
}

impl Part {
    fn new(of: &Checkpoint, nth: u64) -> Self {
        let state = of.state.bytes().first_chunk().copied().unwrap_or_default();
        Self { index: of.index, state, nth }
    }

    /// The part that a digest names.
    pub(crate) fn named(digest: Digest) -> Option<Self> {
        let (chunks, _) = digest.bytes().as_chunks::<8>();
        let &[MARK, index, state, nth] = chunks else { return None };
        let (index, nth) = (Index::new(u64::from_le_bytes(index)), u64::from_le_bytes(nth));
        Some(Self { index, state, nth })
    }

    fn name(self) -> Digest {
        let chunks = [MARK, self.index.number().to_le_bytes(), self.state, self.nth.to_le_bytes()];
        let mut bytes = [0; 32];
        bytes.iter_mut().zip(chunks.as_flattened()).for_each(|(to, from)| *to = *from);
        Digest::new(bytes)
    }
}

/// A state that is being fetched in parts.
pub(super) struct Fetch {
    checkpoint: Checkpoint,
    from: Slot,
    since: Instant,
    bytes: Vec<u8>,
}

impl Fetch {
    fn next(&self) -> Part {
        Part::new(&self.checkpoint, (self.bytes.len() / PART) as u64)
    }
}

impl<S: Service> Member<S> {
    /// Requests the states from which this member could continue.
    pub(super) fn request_states(&mut self, now: Now, effects: &mut Vec<Effect>) {
        let wanted: Vec<_> = self.council.fetching().collect();
        let timeout = self.council.pbft().config().timeout;
        if let Some(fetch) = self.fetch.take_if(|it| {
            let parts = (it.bytes.len() / PART) as u64;
            let allowed = timeout.plus(timeout.divided(8).times(parts));
            !wanted.contains(&it.checkpoint) || now.mono >= it.since.after(allowed)
        }) && wanted.contains(&fetch.checkpoint)
        {
            self.slow = self.slow.with(fetch.from);
        }
        if let Some(fetch) = &self.fetch {
            // The request or the answer was perhaps lost.
            let ask = Packet::NeedPayload(fetch.next().name());
            effects.push(Effect::Send(Members::only(fetch.from), Arc::new(ask)));
            return;
        }
        let others = self.council.pbft().config().members.without(self.me);
        if others.minus(self.slow).is_empty() {
            self.slow = Members::NONE;
        }
        for checkpoint in wanted {
            // In this order: a member that sends the first part ignores the request for the whole state.
            let part = Packet::NeedPayload(Part::new(&checkpoint, 0).name());
            effects.push(Effect::Send(others.minus(self.slow), Arc::new(part)));
            effects.push(Effect::Send(others, Arc::new(Packet::NeedState(checkpoint))));
        }
    }

    /// Whether a part is the next one that this member needs.
    pub(super) fn wants_part(&self, from: Slot, part: Part) -> bool {
        match &self.fetch {
            Some(fetch) => fetch.from == from && fetch.next() == part,
            None => part.nth == 0 && self.council.fetching().any(|it| Part::new(&it, 0) == part),
        }
    }

    /// Handles a part: the length of the whole state, and the bytes.
    pub(super) fn on_part(
        &mut self,
        now: Now,
        from: Slot,
        part: Part,
        bytes: &[u8],
        effects: &mut Vec<Effect>,
    ) {
        let Some((length, bytes)) = bytes.split_first_chunk() else { return };
        let length = u64::from_le_bytes(*length);
        if !self.wants_part(from, part) {
            return;
        }
        if self.fetch.is_none() {
            let checkpoint = self.council.fetching().find(|it| Part::new(it, 0) == part);
            let begin = |checkpoint| Fetch { checkpoint, from, since: now.mono, bytes: Vec::new() };
            self.fetch = checkpoint.map(begin);
        }
        let Some(fetch) = &mut self.fetch else { return };
        let rest = length.saturating_sub(fetch.bytes.len() as u64);
        if length > MOST_STATE || bytes.len() as u64 != rest.min(PART as u64) || bytes.is_empty() {
            self.slow = self.slow.with(from);
            self.fetch = None;
            return;
        }
        fetch.bytes.extend_from_slice(bytes);
        if (fetch.bytes.len() as u64) < length {
            let ask = Packet::NeedPayload(fetch.next().name());
            effects.push(Effect::Send(Members::only(from), Arc::new(ask)));
            return;
        }
        let Some(Fetch { checkpoint, bytes, .. }) = self.fetch.take() else { return };
        if state_digest(&bytes) != checkpoint.state {
            self.slow = self.slow.with(from);
            return;
        }
        self.slow = Members::NONE;
        self.restore(now, checkpoint, bytes, effects);
    }

    /// Gives the machine a state that was fetched.
    pub(super) fn restore(
        &mut self,
        now: Now,
        checkpoint: Checkpoint,
        bytes: Vec<u8>,
        effects: &mut Vec<Effect>,
    ) {
        if self.feed(now, Input::Restore { checkpoint, bytes: &bytes }, effects) {
            self.keep_state(checkpoint, bytes, effects);
        }
    }

    /// Sends a part of a long state to a member that has asked for it, unless it has used up its quota.
    pub(super) fn serve_part(&mut self, now: Now, to: Slot, part: Part, effects: &mut Vec<Effect>) {
        let Some((checkpoint, state)) = self.states.get(&part.index) else { return };
        let at = usize::try_from(part.nth).ok().and_then(|it| it.checked_mul(PART));
        let rest = at.and_then(|at| state.get(at..)).filter(|it| !it.is_empty());
        let is_it = Part::new(checkpoint, part.nth) == part && state.len() > PART;
        let Some(rest) = rest.filter(|_| is_it) else { return };
        let mut bytes = (state.len() as u64).to_le_bytes().to_vec();
        bytes.extend_from_slice(rest.get(..PART).unwrap_or(rest));
        let pause = self.council.pbft().config().resend.divided(2);
        let served = self.served.entry(to).or_insert(Served::none_at(now.mono));
        served.state = Some((part.index, now.mono));
        served.takes_parts = true;
        if served.payloads.has_room(now.mono, pause, QUOTA) {
            served.payloads.spend(bytes.len());
            let packet = Arc::new(Packet::Payload(part.name(), bytes));
            effects.push(Effect::Send(Members::only(to), packet));
        }
    }

    /// Sends a whole state to a member that has asked for it, with a pause between two.
    pub(super) fn serve_state(
        &mut self,
        now: Now,
        to: Slot,
        it: Checkpoint,
        effects: &mut Vec<Effect>,
    ) {
        let pause = self.council.pbft().config().resend.divided(2);
        let Some((_, bytes)) = self.states.get(&it.index).filter(|known| known.0 == it) else {
            return;
        };
        let served = self.served.entry(to).or_insert(Served::none_at(now.mono));
        let is_long = bytes.len() > PART && served.takes_parts;
        if is_long || bytes.len() > crate::wire::frame::MOST.saturating_sub(ABOUT_EACH) {
            return;
        }
        if served.state.is_none_or(|(_, last)| now.mono >= last.after(pause)) {
            served.state = Some((it.index, now.mono));
            let packet = Packet::State(it, bytes.clone());
            effects.push(Effect::Send(Members::only(to), Arc::new(packet)));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate::hlc::Stamp;

    #[test]
    fn a_digest_names_one_part_and_other_digests_name_none() {
        let checkpoint = |index, state| {
            let (index, state) = (Index::new(index), Digest::new([state; 32]));
            Checkpoint { index, state, stamp: Stamp::ZERO }
        };
        let parts = [(64, 1, 0), (64, 1, 1), (64, 2, 0), (128, 1, 0)];
        let parts = parts.map(|(index, state, nth)| Part::new(&checkpoint(index, state), nth));
        for (at, part) in parts.iter().enumerate() {
            assert_eq!(Part::named(part.name()), Some(*part));
            assert!(parts.iter().skip(at + 1).all(|it| it.name() != part.name()));
        }
        assert_eq!(Part::named(state_digest(b"a state")), None);
    }
}
