//! The monotonic clock of the councils on one node. It may run slow.
//!
//! PBFT is safe with any timeouts, and the charter takes the time of commands from the members' reports. So a slow clock here only makes
//! a council repeat its messages less often, and wait longer for its primary.

use quorate::time::{Now, Span};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// How many microseconds it has lost. Clones share that.
#[derive(Clone, Debug)]
pub(crate) struct CouncilClock(Arc<AtomicU64>);

impl CouncilClock {
    pub(crate) fn new() -> Self {
        Self(Arc::default())
    }

    pub(crate) fn lag(&self) -> Span {
        Span::micros(self.0.load(Ordering::Relaxed))
    }

    /// Its reading at this time.
    pub(crate) fn at(&self, now: Now) -> Now {
        Now { mono: now.mono.before(self.lag()), ..now }
    }

    /// Lets it lose a part of the time that has passed since it was last read.
    pub(crate) fn lose(&self, time: Span) {
        self.0.fetch_add(time.as_micros(), Ordering::Relaxed);
    }
}
