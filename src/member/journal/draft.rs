//! A large snapshot of a member with Raft alone begins the next image. So it is written once, and over several steps.
//!
//! 1. The *draft* is the other file with a head and the first *slices* of the snapshot. It has no seal that counts, so a restart takes it
//!    for an image that was cut off. Meanwhile all other records go to the present file.
//! 2. Each sync takes one more slice. So no sync of the log waits for more than that. A slice is a record of its own, because a
//!    host may append zeros at each sync.
//! 3. The step with the last slice writes the rest of the image. The replica hears that the snapshot is stored once that image is durable.
//! 4. If the replica drops the snapshot, for example for that of a leader, the draft is erased.
//!
//! A hybrid member needs its former snapshot until the next one is certified. So it appends that one to the present file.

use super::Journal;
use crate::member::buffers::USUAL;
use crate::member::mode::{Context, FORMAT};
use crate::member::records::Kind;
use crate::member::sum::Sum;
use crate::raft::Snapshot;
use crate::replica::Replica;
use crate::state_machine::StateMachine;
use core::mem::swap;

/// The bytes of a slice.
const SLICE: usize = 4 << 20;
const SCALED_SLICE: usize = 256;

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) struct Draft {
    snapshot: Snapshot,
    /// How many of its bytes the file has.
    written: usize,
    /// These three are as in the journal.
    file: usize,
    length: usize,
    sum: Sum,
}

impl Journal {
    /// The snapshot with which the image begins that is being written.
    pub(in crate::member) fn drafted(&self) -> Option<Snapshot> {
        self.draft.map(|it| it.snapshot)
    }

    /// The log has become shorter, so an image may pay now.
    pub(in crate::member) const fn note_compaction(&mut self) {
        self.shortest = 0;
    }

    /// An image that keeps most of a file would only write it twice.
    #[cold]
    fn postpone_image<S: StateMachine>(&mut self, replica: &Replica<S>) {
        let kept: usize = replica.bytes_in_image().try_into().unwrap_or(usize::MAX);
        self.shortest = kept.saturating_mul(3);
    }

    fn swap_files(&mut self, draft: &mut Draft) {
        swap(&mut self.file, &mut draft.file);
        swap(&mut self.length, &mut draft.length);
        swap(&mut self.sum, &mut draft.sum);
    }
}

impl Context<'_> {
    /// Begins to store a snapshot, in the place of any other that is not whole yet.
    pub(in crate::member) fn begin_draft(&mut self, snapshot: Snapshot) {
        self.erase_draft();
        let file = self.journal.file ^ 1;
        self.journal.draft = Some(Draft { snapshot, written: 0, file, length: 0, sum: Sum::NEW });
    }

    fn erase_draft(&mut self) {
        if let Some(draft) = self.journal.draft.take().filter(|it| it.length > 0) {
            self.output(crate::member::Output::Erase { file: draft.file });
        }
    }

    /// Call this after the last record of a step. Returns whether the draft has its whole snapshot, and [must end](Self::end_draft).
    #[inline(always)]
    pub(in crate::member) fn prepare_image<S: StateMachine>(
        &mut self,
        replica: &Replica<S>,
    ) -> bool {
        let it = &mut *self.journal;
        if it.length.saturating_add(USUAL) >= it.longest.max(it.shortest) && it.is_open {
            it.postpone_image(replica);
        }
        it.draft.is_some() && self.write_slice(replica)
    }

    #[cold]
    fn write_slice<S: StateMachine>(&mut self, replica: &Replica<S>) -> bool {
        let Some(mut draft) = self.journal.draft else { return false };
        let Some(bytes) = replica.whole_bytes_of(&draft.snapshot) else {
            self.erase_draft();
            return false;
        };
        // The end of the sync brings another step. Until the present image is durable, the other file has the one that counts.
        if self.journal.is_syncing() || self.journal.image.is_some() {
            return false;
        }
        // This seal also causes the next sync.
        self.seal();
        self.journal.swap_files(&mut draft);
        let rest = bytes.get(draft.written..).unwrap_or_default();
        let slice = if self.own.config.is_scaled_down { SCALED_SLICE } else { SLICE };
        // A program with rules 7 reads no slices. And clients would wait for the other slices if the log became full.
        let may_cut = self.journal.format == FORMAT && !replica.is_crowded();
        let part = rest.get(..slice).filter(|_| may_cut).unwrap_or(rest);
        if self.journal.length == 0 {
            self.record_head();
            self.record_with(Kind::Snapshot, encoding!(draft.snapshot), part);
        } else {
            self.record_with(Kind::Slice, encoding!(()), part);
        }
        self.flush();
        self.journal.swap_files(&mut draft);
        draft.written = draft.written.saturating_add(part.len());
        self.journal.draft = Some(draft);
        draft.written == bytes.len()
    }

    /// Lets `image` write everything but the snapshot, and goes on in the file of the draft.
    #[cold]
    pub(in crate::member) fn end_draft(&mut self, image: impl FnOnce(&mut Self)) {
        let Some(mut draft) = self.journal.draft else { return };
        self.journal.swap_files(&mut draft);
        image(self);
        self.seal();
        let it = &mut *self.journal;
        it.draft = None;
        it.image = Some(it.sealed);
        it.longest = it.length.saturating_mul(3).saturating_add(it.slack);
        it.written.snapshot = Some(draft.snapshot);
    }
}
