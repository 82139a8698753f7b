//! States of checkpoints: kept for members that lack one, and fetched from them.
//!
//! A member without an allocator asks for the whole state, which fits into one packet. Any other member fetches it in `chunks`. Members of
//! earlier releases ask for a long state in numbered parts of a fixed length.

use super::{CouncilMember, Host, Packet, Served, SignedRequest, StateBytes};
use crate::bounded::{List, apart};
use crate::council::Input;
use crate::id::{Digest, Index, Members, Slot};
use crate::limits::{COUNCIL_STATE, IS_INLINE};
use crate::pbft::Checkpoint;
use crate::state_machine::StateMachine;
use crate::time::Now;

/// The beginnings of the digests that name a part. The digests of payloads are random.
const NUMBERED: [u8; 8] = *b"stateprt";
const AT_OFFSET: [u8; 8] = *b"statebyt";

/// Where a part begins.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Start {
    /// After so many parts of the fixed length.
    Nth(u64),
    /// After so many bytes.
    Offset(u64),
}

/// A part of a state.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Part {
    index: Index,
    /// The beginning of the state's digest.
    state: [u8; 8],
    pub(super) start: Start,
}

impl Part {
    pub(super) fn new(of: &Checkpoint, start: Start) -> Self {
        let state = of.state.bytes().first_chunk().copied().unwrap_or_default();
        Self { index: of.index, state, start }
    }

    pub(super) fn is_of(self, checkpoint: &Checkpoint) -> bool {
        Self::new(checkpoint, self.start) == self
    }

    /// The part that a digest names.
    #[must_use]
    pub fn named(digest: Digest) -> Option<Self> {
        let (chunks, _) = digest.bytes().as_chunks::<8>();
        let &[mark, index, state, number] = chunks else { return None };
        let start = match mark {
            NUMBERED => Start::Nth(u64::from_le_bytes(number)),
            AT_OFFSET => Start::Offset(u64::from_le_bytes(number)),
            _ => return None,
        };
        Some(Self { index: Index::new(u64::from_le_bytes(index)), state, start })
    }

    pub(super) fn name(self) -> Digest {
        let index = self.index.number().to_le_bytes();
        let chunks = match self.start {
            Start::Nth(nth) => [NUMBERED, index, self.state, nth.to_le_bytes()],
            Start::Offset(offset) => [AT_OFFSET, index, self.state, offset.to_le_bytes()],
        };
        let mut bytes = [0; 32];
        bytes.iter_mut().zip(chunks.as_flattened()).for_each(|(to, from)| *to = *from);
        Digest::new(bytes)
    }
}

impl<S: StateMachine, P: Clone, Q: SignedRequest> CouncilMember<S, P, Q> {
    /// Requests the states from which this member could continue.
    #[cfg(not(feature = "alloc"))]
    #[inline(never)]
    pub(super) fn request_states(&mut self, _: Now, host: &mut impl Host<S, P, Q>) {
        self.council.fetching().for_each(|it| host.send(self.others(), Packet::NeedState(it)));
    }

    /// Whether a part is of the state that this member fetches.
    pub(super) fn wants_part(&self, part: Part) -> bool {
        !IS_INLINE && self.council.fetching().next().is_some_and(|it| part.is_of(&it))
    }

    /// Handles a part: the length of the whole state, and the bytes.
    #[cfg(not(feature = "alloc"))]
    pub fn on_part(&mut self, _: Now, _: Slot, _: Part, _: &[u8], _: &mut impl Host<S, P, Q>) {}

    /// Handles a whole state, which has the digest of the checkpoint.
    #[cfg_attr(not(feature = "alloc"), inline(never))]
    pub fn on_state(
        &mut self,
        now: Now,
        checkpoint: Checkpoint,
        bytes: &[u8],
        host: &mut impl Host<S, P, Q>,
    ) {
        if bytes.len() <= COUNCIL_STATE
            && self.feed(now, Input::Restore { checkpoint, bytes }, host)
        {
            apart(|| List::copy_of(bytes).map(|it| self.keep_state(checkpoint, it, host)));
        }
    }

    /// Holds a state, if necessary in the place of the oldest one.
    pub(super) fn hold_state(&mut self, checkpoint: Checkpoint, bytes: StateBytes) {
        let needs_place = self.states.is_full() && self.states.get(&checkpoint.index).is_none();
        if let Some((&oldest, _)) = self.states.first().filter(|_| needs_place) {
            self.states.remove(&oldest);
        }
        let _ = self.states.insert(checkpoint.index, (checkpoint, bytes));
    }

    /// The states that a restart may need.
    pub(crate) fn states(&self) -> impl Iterator<Item = &(Checkpoint, StateBytes)> {
        self.states.values()
    }

    /// Gives the machine a state that was fetched in chunks.
    #[cfg(feature = "alloc")]
    pub(super) fn restore(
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

    /// Sends a part of a state to a member that has asked for it. A numbered one counts toward its quota.
    pub(super) fn serve_part(
        &mut self,
        now: Now,
        to: Slot,
        part: Part,
        host: &mut impl Host<S, P, Q>,
    ) {
        let Some((checkpoint, state)) = self.states.get(&part.index) else { return };
        let nth = match part.start {
            _ if !part.is_of(checkpoint) => return,
            Start::Nth(nth) => usize::try_from(nth).ok().filter(|_| state.len() > self.sizes.part),
            #[cfg(feature = "alloc")]
            Start::Offset(it) => return self.serve_chunks(now.mono, to, *checkpoint, it, host),
            #[cfg(not(feature = "alloc"))]
            Start::Offset(_) => return,
        };
        let Some(bytes) = nth.and_then(|it| state.chunks(self.sizes.part.max(1)).nth(it)) else {
            return;
        };
        let pause = self.council.pbft().config().resend.divided(2);
        let Some(served) = self.served.or_insert(to, Served::none_at(now.mono)) else { return };
        if served.takes_offsets {
            return;
        }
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
        if served.takes_offsets || is_long || bytes.len() > self.sizes.whole {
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
        let parts = [
            Part::new(&checkpoint(64, 1), Start::Nth(0)),
            Part::new(&checkpoint(64, 1), Start::Nth(1)),
            Part::new(&checkpoint(64, 1), Start::Offset(1)),
            Part::new(&checkpoint(64, 2), Start::Nth(0)),
            Part::new(&checkpoint(128, 1), Start::Nth(0)),
        ];
        for (at, part) in parts.iter().enumerate() {
            assert_eq!(Part::named(part.name()), Some(*part));
            assert!(parts.iter().skip(at + 1).all(|it| it.name() != part.name()));
        }
        assert_eq!(Part::named(Digest::new([7; 32])), None);
    }
}
