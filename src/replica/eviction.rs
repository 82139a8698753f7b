//! The sessions that were used longest ago, which make room for new ones.

use crate::bounded::List;
use crate::id::{ClientId, Index};
use crate::limits;
use core::hash::{Hash, Hasher};

/// How many sessions one search finds. Without it, every new session of a full table would search all others.
const COUNT: usize = if limits::MOST.sessions < 1_024 { 1 } else { 64 };

/// The sessions whose last entries were the oldest at the time of the last search.
///
/// A session that is used later only becomes younger, and so do the sessions that were not found. So the oldest session of the table
/// is the oldest of these that was not used since. They follow from the table, so comparisons and hashes ignore them.
#[derive(Clone, Debug)]
pub(super) struct EvictionOrder {
    /// The oldest is the last.
    found: List<(Index, ClientId), COUNT>,
}

impl EvictionOrder {
    pub(super) const fn new() -> Self {
        Self { found: List::new() }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.found.is_empty()
    }

    /// Removes and returns the oldest session that the last search found.
    pub(super) fn pop(&mut self) -> Option<(Index, ClientId)> {
        self.found.pop()
    }

    /// Searches all sessions, each given with the index of its last entry.
    pub(super) fn search(&mut self, sessions: impl Iterator<Item = (Index, ClientId)>) {
        self.found.clear();
        for session in sessions {
            if self.found.is_full() {
                if self.found.first().is_some_and(|youngest| session >= *youngest) {
                    continue;
                }
                self.found.remove(0);
            }
            let at = self.found.partition_point(|other| *other > session);
            let _ = self.found.insert(at, session); // It has room.
        }
    }
}

impl PartialEq for EvictionOrder {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Eq for EvictionOrder {}

impl Hash for EvictionOrder {
    fn hash<H: Hasher>(&self, _: &mut H) {}
}
