//! Changes of the map travel in the directory's log as parts of a fixed size, because its commands are `Copy`, and every entry of
//! every group is as large as the largest of them.

use super::change::Change;
use serde::{Deserialize, Serialize};

const BYTES: usize = 48;
/// The most parts of one list of changes. They share a batch with the entry that opens their session.
const PARTS: usize = 250;

/// The most bytes of such a list, if a batch has so many entries.
pub(crate) fn most_bytes(batch: usize) -> usize {
    BYTES * PARTS.min(batch.saturating_sub(1))
}

/// A part of a list of changes that the leader of the directory makes.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct Part {
    number: u8,
    count: u8,
    bytes: [[u8; BYTES / 2]; 2],
}

/// The parts for these bytes of a list of changes.
pub(crate) fn split(bytes: &[u8]) -> impl Iterator<Item = Part> {
    let count = bytes.len().div_ceil(BYTES).min(PARTS) as u8;
    (0..count).zip(bytes.chunks(BYTES)).map(move |(number, chunk)| {
        let mut bytes = [[0; BYTES / 2]; 2];
        bytes.as_flattened_mut().iter_mut().zip(chunk).for_each(|(to, from)| *to = *from);
        Part { number, count, bytes }
    })
}

impl Part {
    /// Adds this part to the bytes of those before it. Returns the changes after the last part. A leader may lose the end of its
    /// log, so a first part drops what is left over.
    pub(crate) fn join(&self, before: &mut Vec<u8>) -> Option<Vec<Change>> {
        let is_next = before.len() == usize::from(self.number) * BYTES;
        if !is_next {
            before.clear();
        }
        if is_next || self.number == 0 {
            before.extend(self.bytes.as_flattened());
        }
        let is_whole = before.len() == usize::from(self.count) * BYTES;
        is_whole.then(|| postcard::from_bytes(&std::mem::take(before)).ok()).flatten()
    }
}
