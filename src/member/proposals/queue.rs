//! The proposals that have no outcome yet. Their commands lie behind each other, in the encoding with which they travel.

use crate::bounded::{List, Ring, Scratch};
use crate::codec::encode_list;
use crate::limits::{COMMAND, PROPOSALS, by_backend};
use crate::time::Instant;

/// The most bytes of all proposals. A command's length takes up to 5 bytes.
const BYTES: usize = by_backend(64 << 20, PROPOSALS * (COMMAND + 5));
/// The bytes of ended proposals stay until they are as many as the others.
const ROOM: usize = by_backend(2 * BYTES, BYTES);

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
struct Proposal {
    since: Instant,
    /// The bytes of all earlier proposals.
    offset: u64,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Queue {
    proposals: Ring<Proposal, PROPOSALS>,
    /// The number of the first of them.
    oldest: u64,
    bytes: List<u8, ROOM>,
    /// How many bytes came before those.
    dropped: u64,
}

impl Queue {
    pub(super) const fn new() -> Self {
        Self { proposals: Ring::new(), oldest: 1, bytes: List::new(), dropped: 0 }
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.proposals.len() == 0
    }

    pub(super) const fn oldest(&self) -> u64 {
        self.oldest
    }

    /// The number of the next proposal.
    pub(super) const fn end(&self) -> u64 {
        self.oldest.saturating_add(self.proposals.len() as u64)
    }

    /// When the oldest proposal was made.
    #[inline]
    pub(super) fn waits_since(&self) -> Option<Instant> {
        self.proposals.get(0).map(|it| it.since)
    }

    /// The bytes of all proposals before this one. It must not have ended.
    #[inline]
    pub(super) fn offset(&self, number: u64) -> u64 {
        let place = number.saturating_sub(self.oldest).try_into().unwrap_or(usize::MAX);
        let end = self.dropped.saturating_add(self.bytes.len() as u64);
        self.proposals.get(place).map_or(end, |it| it.offset)
    }

    #[inline]
    fn place(&self, number: u64) -> usize {
        self.offset(number).saturating_sub(self.dropped).try_into().unwrap_or(usize::MAX)
    }

    /// The commands from one number up to another.
    #[inline]
    pub(super) fn bytes(&self, first: u64, end: u64) -> &[u8] {
        self.bytes.get(self.place(first)..self.place(end)).unwrap_or_default()
    }

    /// Adds a proposal, and returns its number. `None` if the queue is full.
    #[inline]
    pub(super) fn push(&mut self, now: Instant, command: &[u8]) -> Option<u64> {
        let ended = self.place(self.oldest);
        let kept = self.bytes.len().saturating_sub(ended);
        if self.proposals.room() == 0
            || kept.saturating_add(command.len()).saturating_add(5) > BYTES
        {
            return None;
        }
        if ended > 0 && (ended >= kept || ROOM == BYTES) {
            self.drop_bytes(ended);
        }
        let number = self.end();
        let offset = self.dropped.saturating_add(self.bytes.len() as u64);
        encode_list(command, &mut self.bytes).ok()?;
        self.proposals.push(Proposal { since: now, offset }).ok().map(|()| number)
    }

    #[inline(never)]
    fn drop_bytes(&mut self, count: usize) {
        self.bytes.drop_front(count);
        self.dropped = self.dropped.saturating_add(count as u64);
    }

    /// Ends the oldest proposal.
    #[inline]
    pub(super) fn pop(&mut self) {
        self.proposals.pop_front();
        self.oldest = self.oldest.saturating_add(1);
        if self.is_empty() {
            self.dropped = self.dropped.saturating_add(self.bytes.len() as u64);
            // An idle member keeps little room.
            let mut room = Scratch::default();
            room.keep(&mut self.bytes);
            self.bytes = room.take();
        }
    }
}
