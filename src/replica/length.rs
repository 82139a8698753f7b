//! Lengthens the log of a large state, so that its snapshots come by bytes and not by a fixed number of entries.
//!
//! 1. The log is lengthened only after a *stored snapshot* that has rules 8. Older programs refuse a longer log. The applied state
//!    would not do: a restart forgets what is committed, and a member would then have no room for the log of its leader.
//! 2. From then on, every member *accepts* [`LOG_ENTRIES`] entries, whatever the size of its snapshot. So a follower that has compacted as
//!    far as its leader has room for that leader's whole log. Otherwise a new leader might never commit its first entry.
//! 3. A leader takes *proposals* only up to a number that grows with its snapshot, and snapshots are due at parts of that number.
//!    So the memory of the log stays in proportion to the state.

use super::Replica;
use crate::bounded::Unhashed;
use crate::id::Index;
use crate::limits::{LOG_ENTRIES, MOST};
use crate::raft::Raft;
use crate::rules::RulesNumber;
use crate::state_machine::StateMachine;
use core::num::NonZeroU64;

/// The bytes of a snapshot for which a log may have one entry, up to the default limit of entries. A snapshot then costs each
/// command 16 bytes.
const EACH_FIRST_ENTRY: usize = 8;
/// The same for a longer log, whose memory counts for more.
const EACH_ENTRY: usize = MOST.snapshot / LOG_ENTRIES;

/// How many entries a log may have after a snapshot of so many bytes.
fn entries_after(bytes: usize) -> usize {
    (bytes / EACH_FIRST_ENTRY).min(MOST.entries).max(bytes / EACH_ENTRY)
}

/// Which logs are lengthened.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Scale {
    /// Those with the default limit of entries. A lower limit is the user's choice.
    Usual,
    /// Those with any limit.
    AnyLimit,
    /// Every state counts as large, so that short simulations reach what large states do.
    Down,
}

/// The same replica, whose log grows with its snapshot although it has a low limit of entries. Call this before the log is replayed, for
/// all members of a group.
#[must_use]
pub fn with_growing_log<S: StateMachine>(mut replica: Replica<S>) -> Replica<S> {
    replica.scale.0 = Scale::AnyLimit;
    replica.follow_stored_snapshot();
    replica
}

/// The entries up to which the log takes proposals at present. A snapshot is due at half of them.
#[must_use]
pub const fn usual_entries<S: StateMachine>(replica: &Replica<S>) -> usize {
    replica.raft.usual_entries()
}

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
    /// Treats every state as large.
    pub(crate) const fn scale_down(&mut self) {
        self.scale.0 = Scale::Down;
    }

    /// Whether a step may encode or write so many bytes of a state.
    pub(crate) const fn is_small(&self, bytes: u64) -> bool {
        bytes < super::size::SMALL as u64 && !matches!(self.scale.0, Scale::Down)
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
        let bytes = snapshot.size as usize;
        let (usual, most) = match self.scale.0 {
            Scale::Down => (bytes / 4, entries.saturating_mul(4)),
            Scale::Usual if entries < MOST.entries => return,
            _ if self.state.is_detached() => return,
            _ => (entries_after(bytes), LOG_ENTRIES),
        };
        if self.length.allowed_from.0.is_some_and(|it| it.get() <= snapshot.boundary.index.number())
        {
            self.raft.set_length(usual, most);
        }
    }
}
