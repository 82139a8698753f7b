//! Lengthens the log of a large state, so that its snapshots come by bytes and not by a fixed number of entries.
//!
//! 1. The log is lengthened only after a *stored snapshot* that has rules 8. Older programs refuse a longer log. The applied state
//!    would not do: a restart forgets what is committed, and a member would then have no room for the log of its leader.
//! 2. From then on, every member *accepts* [`LOG_ENTRIES`] entries, whatever the size of its snapshot. So a follower that has compacted as
//!    far as its leader has room for that leader's whole log. Otherwise a new leader might never commit its first entry.
//! 3. A leader takes *proposals* only up to one entry for each 64 bytes of its snapshot, and snapshots are due at parts of that number.
//!    So the memory of the log stays in proportion to the state.

use super::Replica;
use crate::bounded::Unhashed;
use crate::id::Index;
use crate::limits::{LOG_ENTRIES, MOST};
use crate::raft::Raft;
use crate::rules::RulesNumber;
use crate::state_machine::StateMachine;
use core::num::NonZeroU64;

/// The bytes of a snapshot for which the log may have one entry.
const EACH_ENTRY: usize = MOST.snapshot / LOG_ENTRIES;

/// The first entry after which this replica has seen its state with rules 8.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default)]
pub(super) struct Length {
    allowed_from: Unhashed<Option<NonZeroU64>>,
}

impl Length {
    /// Call this after each applied entry.
    #[inline(always)]
    pub(super) fn note_rules(&mut self, state: &impl StateMachine, at: Index) {
        if self.allowed_from.0.is_none() && state.rules_number() >= Some(RulesNumber::EIGHTH) {
            self.allowed_from.0 = NonZeroU64::new(at.number().max(1));
        }
    }
}

/// A witness has no state that would tell it the rules, and its entries take no memory. So it always has room for a lengthened log.
pub(super) fn lengthened_for_witness(mut raft: Raft) -> Raft {
    if raft.config().limits.entries == MOST.entries {
        raft.set_length(MOST.entries, LOG_ENTRIES);
    }
    raft
}

impl<S: StateMachine> Replica<S> {
    /// Treats every state as large, so that short simulations reach what large states do.
    pub(crate) const fn scale_down(&mut self) {
        self.is_scaled_down.0 = true;
    }

    /// Whether a step may encode or write so many bytes of a state.
    pub(crate) const fn is_small(&self, bytes: u64) -> bool {
        bytes < super::size::SMALL as u64 && !self.is_scaled_down.0
    }

    /// Call this after the state was replaced.
    pub(super) fn follow_restored_state(&mut self) {
        self.length.allowed_from.0 = None;
        self.length.note_rules(&self.state, self.applied.entry.index);
        self.follow_stored_snapshot();
    }

    /// Sets the length of the log by the snapshot at its start.
    pub(super) fn follow_stored_snapshot(&mut self) {
        let Some(snapshot) = self.raft.snapshot() else { return };
        let entries = self.raft.config().limits.entries;
        let (each, most) = match entries {
            _ if self.is_scaled_down.0 => (4, entries.saturating_mul(4)),
            // A lower limit is the user's choice.
            _ if entries < MOST.entries || self.state.is_detached() => return,
            _ => (EACH_ENTRY, LOG_ENTRIES),
        };
        if self.length.allowed_from.0.is_some_and(|it| it.get() <= snapshot.boundary.index.number())
        {
            self.raft.set_length((snapshot.size as usize).checked_div(each).unwrap_or(0), most);
        }
    }
}
