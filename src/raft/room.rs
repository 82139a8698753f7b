//! For how many entries the log has room.

use super::{Configuration, Raft, message};
use crate::id::{Index, Term};
use crate::limits::{Limit, Limits};
use crate::machine::Refused;

impl Raft {
    #[cfg_attr(feature = "alloc", inline(always))]
    pub(super) fn check_proposal(&self, count: u32) -> Result<(), Refused> {
        if self.is_transferring() {
            Err(Refused::Transferring)
        } else if count == 0 {
            Err(Refused::Meaningless)
        } else if count as usize > self.config.limits.batch {
            Err(Refused::Full(Limit::Batch))
        } else if self.room_for_proposals() < u64::from(count) {
            Err(Refused::Full(Limit::Entries))
        } else {
            Ok(())
        }
    }

    /// How many more entries this member could propose.
    #[cfg_attr(feature = "alloc", inline(always))]
    pub(crate) fn room_for_proposals(&self) -> u64 {
        let last = self.log.last().index;
        let spare = self.most_entries().wrapping_sub(self.usual_entries());
        self.last_index_with_room(self.term, last, None).above(last).saturating_sub(spare as u64)
    }

    /// The highest index up to which the log has room for entries of `term` after the entry at `before`.
    ///
    /// One entry is kept free for each run that can still begin, on every member alike. So a member that has
    /// room for another run also has room for its first entry. Otherwise a member with a full log could
    /// neither campaign nor compact after a restart, because it does not know then which entries are
    /// committed.
    ///
    /// Where members may lie, the entries of leaders also leave room for openings (C17).
    #[cfg_attr(feature = "alloc", inline(always))]
    pub(super) fn last_index_with_room(
        &self,
        term: Term,
        before: Index,
        configuration: Option<&Configuration>,
    ) -> Index {
        let Limits { runs, .. } = self.config.limits;
        if !self.has_room_for(before, term, configuration) {
            return before;
        }
        let future_runs = runs.saturating_sub(self.log.runs_with(before, term));
        let mut entries = self.most_entries().saturating_sub(future_runs);
        if self.has_liars() {
            let openings = self.openings_reserved(term);
            if future_runs < openings {
                return before;
            }
            entries = entries.saturating_sub(self.config.limits.batch.saturating_mul(openings));
        }
        let end = self.log.start().index.plus(entries as u64);
        end.min(message::LAST_POSITION).max(before)
    }
}
