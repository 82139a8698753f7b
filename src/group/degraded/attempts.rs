//! The pauses between merges that have no effect.
//!
//! A member offers no changes for which the log has no room. But a member of version 0.1.2 does, and a state machine may refuse a merge for
//! reasons of its own. The log refuses a merge only at its end, so repeating it without pauses would wear out the disks of all members.

use crate::crdt::{Delta, Document};
use crate::reconcile::Part;
use crate::time::{Instant, Span};

/// So many merges may begin without a pause. A change of the leader loses one.
const FREE: u8 = 4;
/// How often the pause doubles.
const DOUBLINGS: u8 = 12;

/// The merges that a leader has begun since the log's document last merged something or became smaller.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) struct Attempts {
    /// What the document had merged at the first of them, and its bytes.
    merged: u64,
    bytes: usize,
    count: u8,
    next_at: Instant,
}

impl Attempts {
    pub(super) const NONE: Self = Self { merged: 0, bytes: 0, count: 0, next_at: Instant::ORIGIN };

    /// Says whether to submit a part now, and counts it then. `pause` is the first one.
    pub(super) fn admit<K: Part, T: Part>(
        &mut self,
        now: Instant,
        pause: Span,
        log: &Document<K, T>,
        part: &Delta<K, T>,
    ) -> bool {
        if !part.is_first() {
            return true;
        }
        let merged = log.merged();
        if self.count == 0 || merged != self.merged || log.bytes() < self.bytes {
            *self = Self { merged, bytes: log.bytes(), ..Self::NONE };
        }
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
