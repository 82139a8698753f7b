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

use super::{CouncilMember, Host, Packet, Served, SignedRequest, StateBytes};
use crate::bounded::List;
use crate::council::Input;
use crate::id::{Digest, Index, Members, Slot};
use crate::limits::{COUNCIL_STATE, IS_INLINE, by_backend};
use crate::pbft::Checkpoint;
use crate::state_machine::StateMachine;
use crate::time::{Instant, Now};

/// The beginning of each digest that names a part. The digests of payloads are random.
const MARK: [u8; 8] = *b"stateprt";

/// A part of a state.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Part {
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
    #[must_use]
    pub fn named(digest: Digest) -> Option<Self> {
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
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Fetch {
    checkpoint: Checkpoint,
    from: Slot,
    since: Instant,
    parts: u64,
    /// Without an allocator every state fits into one packet.
    bytes: List<u8, { by_backend(COUNCIL_STATE, 0) }>,
}

impl Fetch {
    fn next(&self) -> Part {
        Part::new(&self.checkpoint, self.parts)
    }
}

impl<S: StateMachine, P: Clone, Q: SignedRequest> CouncilMember<S, P, Q> {
    /// Requests the states from which this member could continue.
    #[cfg_attr(not(feature = "alloc"), inline(never))]
    pub(super) fn request_states(&mut self, now: Now, host: &mut impl Host<S, P, Q>) {
        let wanted = List::<_, 2>::first_of(self.council.fetching());
        let timeout = self.council.pbft().config().timeout;
        if let Some(fetch) = self.fetch.take_if(|it| {
            let allowed = timeout.plus(timeout.divided(8).times(it.parts));
            !wanted.contains(&it.checkpoint) || now.mono >= it.since.after(allowed)
        }) && wanted.contains(&fetch.checkpoint)
        {
            self.slow = self.slow.with(fetch.from);
        }
        if let Some(fetch) = &self.fetch {
            // The request or the answer was perhaps lost.
            let ask = Packet::NeedPayload(fetch.next().name());
            host.send(Members::only(fetch.from), ask);
            return;
        }
        let others = self.others();
        if others.minus(self.slow).is_empty() {
            self.slow = Members::NONE;
        }
        for &checkpoint in wanted.iter() {
            // In this order: a member that sends the first part ignores the request for the whole state.
            let part = Packet::NeedPayload(Part::new(&checkpoint, 0).name());
            host.send(others.minus(self.slow), part);
            host.send(others, Packet::NeedState(checkpoint));
        }
    }

    /// Whether a part is the next one that this member needs.
    pub(super) fn wants_part(&self, from: Slot, part: Part) -> bool {
        match &self.fetch {
            _ if IS_INLINE => false,
            Some(fetch) => fetch.from == from && fetch.next() == part,
            None => part.nth == 0 && self.council.fetching().any(|it| Part::new(&it, 0) == part),
        }
    }

    /// Handles a part: the length of the whole state, and the bytes.
    #[cfg_attr(not(feature = "alloc"), inline(never))]
    pub fn on_part(
        &mut self,
        now: Now,
        from: Slot,
        part: Part,
        bytes: &[u8],
        host: &mut impl Host<S, P, Q>,
    ) {
        let Some((length, bytes)) = bytes.split_first_chunk() else { return };
        let length = u64::from_le_bytes(*length);
        if !self.wants_part(from, part) {
            return;
        }
        if self.fetch.is_none() {
            let checkpoint = self.council.fetching().find(|it| Part::new(it, 0) == part);
            let begin = |checkpoint| Fetch {
                checkpoint,
                from,
                since: now.mono,
                parts: 0,
                bytes: List::new(),
            };
            self.fetch = checkpoint.map(begin);
        }
        let Some(fetch) = &mut self.fetch else { return };
        let rest = length.saturating_sub(fetch.bytes.len() as u64);
        if length > COUNCIL_STATE as u64
            || bytes.len() as u64 != rest.min(self.sizes.part as u64)
            || bytes.is_empty()
        {
            self.slow = self.slow.with(from);
            self.fetch = None;
            return;
        }
        // The whole has room.
        let _ = fetch.bytes.extend(bytes);
        fetch.parts = fetch.parts.saturating_add(1);
        if (fetch.bytes.len() as u64) < length {
            let ask = Packet::NeedPayload(fetch.next().name());
            host.send(Members::only(from), ask);
            return;
        }
        let Some(Fetch { checkpoint, bytes, .. }) = self.fetch.take() else { return };
        if host.state_digest(&bytes) != checkpoint.state {
            self.slow = self.slow.with(from);
            return;
        }
        self.slow = Members::NONE;
        #[cfg(feature = "alloc")]
        self.restore(now, checkpoint, bytes, host);
    }

    /// Handles a whole state, which has the digest of the checkpoint.
    #[cfg_attr(not(feature = "alloc"), inline(never))]
    pub fn on_state(
        &mut self,
        now: Now,
        checkpoint: Checkpoint,
        bytes: &[u8],
        host: &mut impl Host<S, P, Q>,
    ) {
        if let Some(bytes) = List::copy_of(bytes) {
            self.restore(now, checkpoint, bytes, host);
        }
    }

    /// Holds a state, if necessary in the place of the oldest one.
    pub(super) fn hold_state(&mut self, checkpoint: Checkpoint, bytes: StateBytes) {
        if let Some((&oldest, _)) = self.states.first().filter(|_| self.states.is_full()) {
            self.states.remove(&oldest);
        }
        let _ = self.states.insert(checkpoint.index, (checkpoint, bytes));
    }

    /// The states that a restart may need.
    pub(crate) fn states(&self) -> impl Iterator<Item = &(Checkpoint, StateBytes)> {
        self.states.values()
    }

    /// Gives the machine a state that was fetched.
    fn restore(
        &mut self,
        now: Now,
        checkpoint: Checkpoint,
        bytes: StateBytes,
        host: &mut impl Host<S, P, Q>,
    ) {
        if self.feed(now, Input::Restore { checkpoint, bytes: &bytes }, host) {
            self.keep_state(checkpoint, bytes, host);
        }
    }

    /// Sends a part of a long state to a member that has asked for it, unless it has used up its quota.
    pub(super) fn serve_part(
        &mut self,
        now: Now,
        to: Slot,
        part: Part,
        host: &mut impl Host<S, P, Q>,
    ) {
        let Some((checkpoint, state)) = self.states.get(&part.index) else { return };
        let is_it = Part::new(checkpoint, part.nth) == part && state.len() > self.sizes.part;
        let nth = usize::try_from(part.nth).ok().filter(|_| is_it);
        let Some(bytes) = nth.and_then(|it| state.chunks(self.sizes.part.max(1)).nth(it)) else {
            return;
        };
        let pause = self.council.pbft().config().resend.divided(2);
        let Some(served) = self.served.or_insert(to, Served::none_at(now.mono)) else { return };
        served.state = Some((part.index, now.mono));
        served.takes_parts = true;
        if served.take(now.mono, pause, bytes.len()) {
            host.send(
                Members::only(to),
                Packet::Payload(part.name(), [&(state.len() as u64).to_le_bytes(), bytes]),
            );
        }
    }

    /// Sends a whole state to a member that has asked for it, with a pause between two.
    pub fn serve_state(
        &mut self,
        now: Now,
        to: Slot,
        it: Checkpoint,
        host: &mut impl Host<S, P, Q>,
    ) {
        let pause = self.council.pbft().config().resend.divided(2);
        let Some((_, bytes)) = self.states.get(&it.index).filter(|known| known.0 == it) else {
            return;
        };
        let Some(served) = self.served.or_insert(to, Served::none_at(now.mono)) else { return };
        let is_long = bytes.len() > self.sizes.part && served.takes_parts;
        if is_long || bytes.len() > self.sizes.whole {
            return;
        }
        if served.state.is_none_or(|(_, last)| now.mono >= last.after(pause)) {
            served.state = Some((it.index, now.mono));
            let packet = Packet::State(it, bytes);
            host.send(Members::only(to), packet);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::hlc::Stamp;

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
        assert_eq!(Part::named(Digest::new([7; 32])), None);
    }
}
