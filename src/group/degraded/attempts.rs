//! The pauses between merges that have no effect.
//!
//! A member offers no changes for which the log has no room. But a member of version 0.1.2 does, and a state machine may refuse a merge for
//! reasons of its own. The log refuses a merge only at its end, so repeating it without pauses would wear out the disks of all members.
//! A group with boards may undo the last part instead. The earlier parts then stay in the log's document, and only that one is repeated.

use crate::crdt::{Delta, Document};
use crate::reconcile::Part;
use crate::time::{Instant, Span};

/// So many merges may begin without a pause. A change of the leader loses one.
const FREE: u8 = 4;
/// How often the pause doubles.
const DOUBLINGS: u8 = 12;

/// How often something was tried, and when it may be tried again.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
struct Tries {
    count: u8,
    next_at: Instant,
}

impl Tries {
    const NONE: Self = Self { count: 0, next_at: Instant::ORIGIN };

    /// Says whether to try now, and counts that try then.
    fn admit(&mut self, now: Instant, pause: Span) -> bool {
        if now < self.next_at {
            return false;
        }
        self.count = self.count.saturating_add(1);
        if let Some(doublings) = self.count.checked_sub(FREE) {
            self.next_at = now.after(pause.times(1 << doublings.min(DOUBLINGS)));
        }
        true
    }
}

/// What a leader has submitted since the log's document last merged something or became smaller.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) struct Attempts {
    /// What the document had merged at the first attempt, and its bytes.
    merged: u64,
    bytes: usize,
    first_parts: Tries,
    /// The later parts since the document had this [progress](Document::progress).
    later_parts: Tries,
    progress: u64,
}

impl Attempts {
    pub(super) const NONE: Self = Self {
        merged: 0,
        bytes: 0,
        first_parts: Tries::NONE,
        later_parts: Tries::NONE,
        progress: 0,
    };

    /// Says whether to submit a part now, and counts it then. `pause` is the first one.
    pub(super) fn admit<K: Part, T: Part>(
        &mut self,
        now: Instant,
        pause: Span,
        log: &Document<K, T>,
        part: &Delta<K, T>,
    ) -> bool {
        let merged = log.merged();
        let is_first_attempt = part.is_first() && self.first_parts.count == 0;
        if is_first_attempt || merged != self.merged || log.bytes() < self.bytes {
            *self = Self { merged, bytes: log.bytes(), ..Self::NONE };
        }
        if self.progress != log.progress() {
            self.progress = log.progress();
            self.later_parts = Tries::NONE;
        }
        let tries = if part.is_first() { &mut self.first_parts } else { &mut self.later_parts };
        tries.admit(now, pause)
    }
}
