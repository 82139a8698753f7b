//! Bounds the bytes of the log. A replica holds its log in memory, and a limit of entries alone would allow 64 GiB of long commands.

use super::{Output, Replica};
use crate::id::Index;
use crate::limits::LOG_BYTES;
use crate::machine::Outbox;
use crate::state_machine::StateMachine;

/// No lighter log is shortened because of its bytes.
const LIGHT: u64 = 16 << 20;
/// Nor is one that has fewer bytes than this for each entry that it may hold.
const EACH_ENTRY: u64 = 1 << 10;
/// The bytes between two snapshots of a state that has nearly reached its limit.
const NEAR_THE_LIMIT: u64 = 2 * LIGHT;

impl<S: StateMachine> Replica<S> {
    /// How many bytes of entries are worth a snapshot. They are at least those of the last one, so that snapshots at most double what
    /// the disk writes. Near the limit they are fewer, because only a snapshot shows how large the state is.
    fn worth_a_snapshot(&self) -> u64 {
        if self.state.is_detached() {
            return LIGHT;
        }
        let of_entries = EACH_ENTRY.saturating_mul(self.raft.config().limits.entries as u64);
        let of_state = self.stored_snapshot.as_ref().map_or(0, |it| it.snapshot().size);
        let room = (self.state_limit() as u64).saturating_sub(of_state.into());
        LIGHT.max(of_entries.max(of_state.into()).min((room / 2).max(NEAR_THE_LIMIT)))
    }

    /// What the entries of the log weigh.
    pub(crate) fn log_bytes(&self) -> u64 {
        self.window.bytes()
    }

    /// Whether the log has the bytes that are worth a snapshot.
    pub(crate) fn is_heavy(&self) -> bool {
        self.weighs_quarters(4)
    }

    /// Whether it has so many quarters of them.
    pub(crate) fn weighs_quarters(&self, quarters: u64) -> bool {
        self.window.bytes().saturating_mul(4) >= self.worth_a_snapshot().saturating_mul(quarters)
    }

    /// Whether a leader refuses commands.
    #[inline]
    pub(crate) fn has_no_bytes_left(&self) -> bool {
        self.window.bytes() >= LOG_BYTES
    }

    /// Takes a snapshot if the entries that were applied after `before` have made the log heavy.
    #[inline]
    pub(super) fn shorten_heavy_log<X: Outbox<Output> + ?Sized>(
        &mut self,
        before: Index,
        out: &mut X,
    ) {
        if self.window.bytes() >= LIGHT && self.is_due_by_bytes(before) && self.may_take_snapshot()
        {
            self.begin_snapshot(out);
        }
    }

    /// A snapshot is due each time that the applied entries pass a multiple of what is worth one. The first multiple does not count while
    /// a follower catches up.
    #[cold]
    fn is_due_by_bytes(&self, before: Index) -> bool {
        let (first, unit) = (self.raft.log().start().index.next(), self.worth_a_snapshot());
        let multiples = |last| self.window.weight(first, last).checked_div(unit).unwrap_or(0);
        let (applied, passed) = (self.applied.entry.index, multiples(before));
        let is_needed = !self.raft.followers_before(applied).is_empty();
        multiples(applied) > passed.max(is_needed.into())
            || self.has_no_bytes_left() && applied == self.raft.log().last().index
    }
}
