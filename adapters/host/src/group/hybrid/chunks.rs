//! The messages by which a long state travels [in chunks](quorate::__private::wiring::Copies).
//!
//! Each message travels as a [`Packet::State`](super::Packet::State). Version 0.1.0 drops it, because its digest is wrong.

use quorate::__private::wiring::Place;
use quorate::group::Checkpoint;
use serde::{Deserialize, Serialize};

/// The longest state that travels whole.
const WHOLE: usize = crate::wire::frame::MOST - 4_096;
/// The bytes of a state in one chunk.
const CHUNK: usize = 512 << 10;
/// How a message begins. No snapshot does.
const MARK: &[u8] = b"quorate: a chunk of a state";

#[derive(PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(super) enum Message<'a> {
    /// Asks for the chunk that begins here.
    Want(Place),
    /// A chunk of a state of this length.
    Chunk(Place, usize, #[serde(serialize_with = "crate::wire::bytes::serialize")] &'a [u8]),
}

impl<'a> Message<'a> {
    pub(super) fn from_bytes(bytes: &'a [u8]) -> Option<Self> {
        postcard::from_bytes(bytes.strip_prefix(MARK)?).ok()
    }

    pub(super) fn to_bytes(&self) -> Option<Vec<u8>> {
        postcard::to_extend(self, MARK.to_vec()).ok()
    }
}

/// The answer to a request for a state: all of it, or its first chunk.
pub(super) fn begin(checkpoint: Checkpoint, state: &[u8]) -> Option<Vec<u8>> {
    if state.len() <= WHOLE {
        Some(state.to_vec())
    } else {
        chunk(Place { checkpoint, offset: 0 }, state)
    }
}

/// The answer to a request for a chunk.
pub(super) fn chunk(place: Place, state: &[u8]) -> Option<Vec<u8>> {
    Message::Chunk(place, state.len(), place.chunk_of(state, CHUNK)?).to_bytes()
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate::__private::wiring::{Copies, Next};
    use quorate::codec::Codec;
    use quorate::id::Slot;
    use quorate::limits::MOST;

    fn checkpoint(byte: u8) -> Checkpoint {
        Checkpoint::decode(&mut &[byte; 128][..]).unwrap()
    }

    fn take(copies: &mut Copies, from: u8, bytes: &[u8]) -> Option<Next> {
        let Some(Message::Chunk(place, length, chunk)) = Message::from_bytes(bytes) else {
            panic!("no chunk")
        };
        copies.take(Slot::new(from), place, length, chunk)
    }

    #[test]
    fn a_long_state_arrives_once_although_chunks_are_lost_and_a_liar_sends_its_own() {
        let (of, state) = (checkpoint(1), [1, 2, 3].repeat(WHOLE / 3 + 1));
        assert_eq!(begin(of, &state[..WHOLE]).map(|it| it.len()), Some(WHOLE));
        let (mut copies, first) = (Copies::default(), begin(of, &state).unwrap());
        copies.want(Some(of));
        let (mut answer, mut requests) = (first.clone(), 0);
        let whole = loop {
            take(&mut copies, 3, &chunk(Place { checkpoint: of, offset: 0 }, b"false").unwrap());
            let request = match take(&mut copies, 1, &answer).unwrap() {
                Next::Whole(whole) => break whole,
                Next::Ask(place) => Message::Want(place).to_bytes().unwrap(),
            };
            let Some(Message::Want(place)) = Message::from_bytes(&request) else {
                panic!("no request")
            };
            requests += 1;
            answer = if requests % 4 == 0 { first.clone() } else { chunk(place, &state).unwrap() };
        };
        assert!(*whole == *state);
        assert_eq!((requests, take(&mut copies, 1, &first)), (41, None));
    }

    #[test]
    fn chunks_of_other_states_and_of_too_long_ones_take_no_memory() {
        let (mut copies, from) = (Copies::default(), Slot::new(1));
        let [wanted, other] = [1, 2].map(|it| Place { checkpoint: checkpoint(it), offset: 0 });
        copies.want(Some(wanted.checkpoint));
        let before = copies.clone();
        assert_eq!(copies.take(from, other, 10, b"abc"), None);
        let longest = MOST.snapshot * quorate::limits::SNAPSHOT_RESERVE;
        assert_eq!(copies.take(from, wanted, longest + 1, b"abc"), None);
        assert_eq!(copies, before);
        assert!(matches!(copies.take(from, wanted, longest, b"abc"), Some(Next::Ask(_))));
        assert_eq!(chunk(Place { offset: u32::MAX, ..wanted }, b"abc"), None);
    }
}
