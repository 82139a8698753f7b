//! The messages by which a certified state travels [in chunks](quorate::__private::transfer).
//!
//! Each message travels as a [`Packet::State`]. Version 0.1.0 drops it, because its digest is wrong. That version knows only
//! [`Packet::NeedState`], and the whole state as the answer.

use super::packet::Packet;
use super::{Effect, HybridMember};
use crate::group::hybrid::core::GroupHolder;
use crate::group::raft::member::Host;
use crate::service::Service;
use quorate::__private::pace::Window;
use quorate::__private::transfer::{Next, Request};
use quorate::__private::wiring::{Place, StateChunk};
use quorate::codec::Codec;
use quorate::group::{Checkpoint, Input};
use quorate::id::{Members, Slot};
use quorate::time::Now;
use serde::{Deserialize, Serialize};

/// The longest state that travels whole.
const WHOLE: usize = crate::wire::frame::MOST - 4_096;
/// The most bytes of a state in one chunk.
const CHUNK: usize = 512 << 10;
/// How a message begins. No snapshot does.
const MARK: &[u8] = b"quorate: a chunk of a state";

#[derive(PartialEq, Eq, Debug, Serialize, Deserialize)]
enum Message<'a> {
    /// Asks for what follows this place.
    Want(Place),
    /// A chunk of a state of this length.
    Chunk(Place, usize, #[serde(serialize_with = "crate::wire::bytes::serialize")] &'a [u8]),
}

impl<'a> Message<'a> {
    fn from_bytes(bytes: &'a [u8]) -> Option<Self> {
        postcard::from_bytes(bytes.strip_prefix(MARK)?).ok()
    }

    fn to<C>(&self, member: Slot) -> Option<Effect<C>> {
        let bytes = postcard::to_extend(self, MARK.to_vec()).ok()?;
        Some(Effect::Send(Members::only(member), Packet::State(bytes)))
    }
}

impl<S: Service<Command: Codec>, M: GroupHolder<S>, H: Host> HybridMember<S, M, H> {
    pub(super) fn ask_for_state(
        &mut self,
        now: Now,
        checkpoint: Checkpoint,
        effects: &mut Vec<Effect<S::Command>>,
    ) {
        let has_asked = self.wiring.copies.wanted() == Some(checkpoint.at.entry.index);
        let group = self.node.driver.core().inner().group();
        for (to, place) in self.wiring.ask_for_state(now.mono, group, checkpoint) {
            effects.extend(Message::Want(place).to(to));
            if has_asked && place.offset == 0 {
                effects.push(Effect::Send(Members::only(to), Packet::NeedState(checkpoint)));
            }
        }
    }

    /// Answers a request for a whole state. A member that takes chunks gets the first bytes, and then says where its copy goes on.
    pub(super) fn serve_state(
        &mut self,
        now: Now,
        from: Slot,
        checkpoint: Checkpoint,
        effects: &mut Vec<Effect<S::Command>>,
    ) {
        let group = self.node.driver.core().inner().group();
        let Some(state) = group.state_at(&checkpoint) else { return };
        let of = checkpoint.at.entry.index;
        if state.len() > WHOLE || self.wiring.streams.has(from, of) {
            let first = &state[..state.len().min(Window::SHORT as usize)];
            let place = Place { checkpoint, offset: 0 };
            return effects.extend(Message::Chunk(place, state.len(), first).to(from));
        }
        // The whole state counts as the only piece of a stream, so it is repeated ever more rarely.
        let timeout = group.replica().raft().config().election_timeout;
        let request = Request { from, of, position: 0 };
        if !self.whole_states.chunks(now.mono, timeout, request, 1, 1).is_empty() {
            effects.push(Effect::Send(Members::only(from), Packet::State(state.to_vec())));
        }
    }

    pub(super) fn hear_state(
        &mut self,
        now: Now,
        from: Slot,
        bytes: &[u8],
        effects: &mut Vec<Effect<S::Command>>,
    ) {
        match Message::from_bytes(bytes) {
            Some(Message::Want(place)) => {
                let group = self.node.driver.core().inner().group();
                let chunks = self.wiring.serve_chunks(now.mono, group, from, place, CHUNK);
                effects.extend(
                    chunks.filter_map(|it| Message::Chunk(it.place, it.length, it.bytes).to(from)),
                );
            }
            Some(Message::Chunk(place, length, bytes)) => {
                match self.wiring.take_chunk(now.mono, from, StateChunk { place, length, bytes }) {
                    Some(Next::Ask(received)) => {
                        effects.extend(Message::Want(place.after(received)).to(from))
                    }
                    Some(Next::Whole(state)) => self.feed(now, Input::State(&state)),
                    None => {}
                }
            }
            None => self.feed(now, Input::State(bytes)),
        }
    }
}
