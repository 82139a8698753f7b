//! A state that is too long for one frame travels in chunks.
//!
//! A member that is asked for such a state sends the first chunk, and each further one on request. Only the whole state has a digest, so
//! the member that lacks it takes a copy from each of the others at the same time: no liar can spoil or delay another member's copy.

use crate::bounded::{List, Map};
use crate::group::Checkpoint;
use crate::id::Slot;
use crate::limits::{LONGEST_SNAPSHOT, MOST, by_backend};

type State = List<u8, LONGEST_SNAPSHOT>;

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
    /// The chunk of at most `length` bytes that begins here.
    #[must_use]
    pub fn chunk_of<'a>(&self, state: &'a [u8], length: usize) -> Option<&'a [u8]> {
        state.get(self.offset as usize..)?.chunks(length.max(1)).next()
    }
}

/// What follows from a chunk.
#[derive(PartialEq, Eq, Debug)]
#[allow(clippy::large_enum_variant, reason = "without an allocator, a state must be inline")]
pub enum Next {
    /// Ask the chunk's sender for this one.
    Ask(Place),
    /// The sender's copy is whole. Its digest is not checked yet.
    Whole(State),
}

/// The copies of the state that a member lacks.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub struct Copies {
    of: Option<Checkpoint>,
    /// What each other member has sent. None once its copy was whole.
    received: Map<Slot, Option<State>, { by_backend(MOST.members, MOST.members - 1) }>,
}

impl Copies {
    /// Takes chunks of this state only, or of none.
    pub fn want(&mut self, checkpoint: Option<Checkpoint>) {
        if self.of != checkpoint {
            self.of = checkpoint;
            self.received.clear();
        }
    }

    /// Where the copy of a member goes on, once it has begun.
    pub(crate) fn next_from(&self, from: Slot) -> Option<Place> {
        Some(Place {
            checkpoint: self.of?,
            offset: self.received.get(&from)?.as_ref()?.len().try_into().ok()?,
        })
    }

    /// Lets a member send its copy anew.
    pub(crate) fn forget(&mut self, from: Slot) {
        self.received.remove(&from);
    }

    /// Takes a chunk of a state of this length.
    pub fn take(&mut self, from: Slot, place: Place, length: usize, chunk: &[u8]) -> Option<Next> {
        if self.of != Some(place.checkpoint) || length > LONGEST_SNAPSHOT {
            return None;
        }
        let entry = self.received.or_insert(from, Some(List::new()))?;
        let copy = entry.as_mut()?;
        if place.offset as usize == copy.len() && chunk.len() <= length.saturating_sub(copy.len()) {
            copy.extend(chunk).ok()?;
        } else if place.offset > 0 {
            return None;
        }
        if copy.len() == length {
            return entry.take().map(Next::Whole);
        }
        // The group repeats its request for the state, so the first chunk comes again and again. That makes up for lost messages.
        Some(Next::Ask(Place { offset: copy.len().try_into().ok()?, ..place }))
    }
}
