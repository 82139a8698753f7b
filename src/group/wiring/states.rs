//! A certified state travels [in chunks](crate::transfer).

use super::Wiring;
use crate::bounded::List;
use crate::group::{Checkpoint, Command, Group, HashFunction};
use crate::id::Slot;
use crate::limits::LONGEST_SNAPSHOT;
use crate::state_machine::StateMachine;
use crate::time::Instant;
use crate::transfer::{Chunk, Next, Request};

/// A place in the state of a checkpoint.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Place {
    /// The checkpoint.
    pub checkpoint: Checkpoint,
    /// The number of bytes before it.
    pub offset: u32,
}

crate::impl_codec!(struct Place { checkpoint, offset });

impl Place {
    /// The place after so many bytes of the same state.
    #[must_use]
    pub fn after(self, bytes: usize) -> Self {
        Self { offset: bytes.try_into().unwrap_or(u32::MAX), ..self }
    }
}

/// A chunk of a state.
#[derive(Clone, Copy, Debug)]
pub struct StateChunk<'a> {
    /// Where it begins.
    pub place: Place,
    /// The length of the whole state.
    pub length: usize,
    /// Its bytes.
    pub bytes: &'a [u8],
}

impl Wiring {
    /// The group lacks this state. Returns the members to ask now, each with the place at which its copy goes on.
    pub fn ask_for_state<S: StateMachine<Command: Command>, H: HashFunction>(
        &mut self,
        now: Instant,
        group: &Group<S, H>,
        checkpoint: Checkpoint,
    ) -> impl Iterator<Item = (Slot, Place)> {
        let [members, former] = group.members();
        self.copies.want(Some(checkpoint.at.entry.index));
        let sources = members.and(former).without(self.me);
        let asked = self.copies.review(now, group.election_timeout(), sources);
        let start = Place { checkpoint, offset: 0 };
        asked.iter().map(move |it| (it, start.after(self.copies.received(it))))
    }

    /// Takes a chunk that this member has asked for.
    #[cfg_attr(not(feature = "alloc"), inline(never))]
    pub fn take_chunk(
        &mut self,
        now: Instant,
        from: Slot,
        chunk: StateChunk<'_>,
    ) -> Option<Next<LONGEST_SNAPSHOT>> {
        let StateChunk { place, length, bytes } = chunk;
        let of = place.checkpoint.at.entry.index;
        self.copies.take(now, Chunk { from, of, length, offset: place.offset as usize, bytes })
    }

    /// The chunks to send to a member that asks for what follows this place. Each has at most `longest` bytes.
    pub fn serve_chunks<'a, S: StateMachine<Command: Command>, H: HashFunction>(
        &mut self,
        now: Instant,
        group: &'a Group<S, H>,
        from: Slot,
        place: Place,
        longest: usize,
    ) -> impl Iterator<Item = StateChunk<'a>> + use<'a, S, H> {
        let state = group.state_at(&place.checkpoint);
        let of = place.checkpoint.at.entry.index;
        let request = Request { from, of, position: place.offset.into() };
        let timeout = group.election_timeout();
        let mut ranges = state.map_or(List::new(), |it| {
            self.streams.chunks(now, timeout, request, it.len(), longest)
        });
        core::iter::from_fn(move || {
            let range = ranges.remove(0)?;
            Some(StateChunk {
                place: place.after(range.start),
                length: state?.len(),
                bytes: state?.get(range)?,
            })
        })
    }
}
