//! The room on the disk and the rate that a sender may use.

use crate::group::raft::database::wire::WINDOW;
use quorate::time::{Instant, Span};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

/// What a sender may use. Its clones share the rate.
#[derive(Clone)]
pub(crate) struct Allowance {
    /// How many bytes of entries are kept. It is twice the size of an export if that is more.
    pub(super) kept: u64,
    /// In bytes a second, and when the next chunk may be read. Only the event loop uses that.
    rate: u64,
    read_at: Arc<AtomicU64>,
}

impl Allowance {
    pub(crate) fn new(kept: u64, rate: u64) -> Self {
        Self { kept, rate, read_at: Arc::default() }
    }

    /// When a chunk of so many bytes may be read. Senders get their turns in the order in which they ask.
    pub(super) fn reserve(&self, now: Instant, bytes: u64) -> Instant {
        let time = Span::micros(bytes * 1_000_000 / self.rate);
        // Unused time counts for one window at most.
        let at =
            Instant::from_micros(self.read_at.load(Relaxed)).max(now.before(time.times(WINDOW)));
        self.read_at.store(at.after(time).as_micros(), Relaxed);
        at
    }
}
