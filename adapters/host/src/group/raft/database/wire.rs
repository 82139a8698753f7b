//! What members say to each other to move a state. Every message may be lost, and the receiver of the state repeats its own.

use quorate::id::Index;
use serde::{Deserialize, Serialize};

/// Begins each message. The bytes of a chunk follow its encoding.
const MARK: &[u8] = b"\xffstate";

/// A receiver asks for no bytes that are more than so many chunks ahead of those that it has written.
pub(super) const WINDOW: u64 = 4;

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(super) enum Message {
    /// The state of the asker ends at this entry.
    Want(Index),
    /// The answer: this file has a later state, or else the next entries. Each chunk but the last has `chunk` bytes.
    Offer {
        after: Index,
        file: u64,
        is_state: bool,
        chunk: u32,
    },
    Pull {
        file: u64,
        nth: u64,
    },
    Chunk {
        file: u64,
        nth: u64,
        is_last: bool,
    },
    /// The sender has not written the chunk yet.
    Wait,
    /// It no longer has this file.
    Gone(u64),
    /// The asker follows the log again.
    Done,
    /// The asker cannot read this file.
    Damaged(u64),
    /// The sender has the chunk, and waits because of its rate.
    Paced,
    /// Comes before an offer. A sender of an earlier release does not say it, and answers only a [`Pull`](Self::Pull).
    TakesRanges,
    /// Asks for so many bytes, which are at most those of a chunk.
    PullRange {
        file: u64,
        offset: u64,
        length: u32,
    },
    Range {
        file: u64,
        offset: u64,
        is_last: bool,
    },
}

impl Message {
    pub(super) fn to_bytes(self) -> Vec<u8> {
        // Encoding into memory cannot fail.
        postcard::to_extend(&self, MARK.to_vec()).unwrap_or_default()
    }

    pub(super) fn from_bytes(bytes: &[u8]) -> Option<(Self, &[u8])> {
        postcard::take_from_bytes(bytes.strip_prefix(MARK)?).ok()
    }
}
