//! A large snapshot is written over several steps. Each sync takes one more *slice* of it, so no sync of the log waits for more than that.
//! A slice is a record of its own, because a host may append zeros at each sync.
//!
//! With Raft alone a new snapshot begins the next image, so it is written once:
//!
//! 1. The *draft* is the other file with a head and the first slices of the snapshot. It has no seal that counts, so a restart takes it
//!    for an image that was cut off. Meanwhile all other records go to the present file.
//! 2. The step with the last slice writes the rest of the image. The replica hears that the snapshot is stored once that image is durable.
//! 3. If the replica drops the snapshot, for example for that of a leader, the draft is erased.
//!
//! A hybrid member needs its former snapshot and its whole log until the next snapshot is certified. So it *appends* that one to the present
//! file, between the other records. A restart ignores a snapshot that lacks a slice.
//!
//! An image that is due because the file is long begins as a draft too, with the snapshot at the log start. An appended snapshot waits for that
//! draft, and begins again after the image. Otherwise frequent checkpoints could keep a file from ever becoming shorter.

use super::Journal;
use crate::member::buffers::USUAL;
use crate::member::mode::{Context, FORMAT};
use crate::member::records::Kind;
use crate::member::sum::Sum;
use crate::raft::Snapshot;
use crate::replica::Replica;
use crate::state_machine::StateMachine;
use core::mem::swap;

/// The bytes of a slice. On a busy machine, the step and the sync of 4 MiB each took longer than an election timeout.
const SLICE: usize = 1 << 20;
/// A member that is scaled down writes so many bytes, or more if a snapshot would have more than so many slices.
const SCALED_SLICE: usize = 256;
const SCALED_SLICES: usize = 32;

/// A snapshot, and how many of its bytes a file has.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) struct Slices {
    snapshot: Snapshot,
    written: usize,
}

impl Slices {
    const fn are_all(self) -> bool {
        self.written >= self.snapshot.size as usize
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) struct Draft {
    slices: Slices,
    /// Whether the replica waits until the snapshot is stored.
    is_awaited: bool,
    /// These three are as in the journal.
    file: usize,
    length: usize,
    sum: Sum,
}

impl Journal {
    /// The snapshot with which the image begins that is being written.
    pub(in crate::member) fn drafted(&self) -> Option<Snapshot> {
        self.draft.map(|it| it.slices.snapshot)
    }

    /// Call this for each image. Returns the snapshot that is being appended, which begins again after the image.
    pub(in crate::member) fn append_again(&mut self) -> Option<Snapshot> {
        let appended = self.appended.as_mut()?;
        appended.written = 0;
        Some(appended.snapshot)
    }

    /// The log has become shorter, so an image may pay now.
    pub(in crate::member) const fn note_compaction(&mut self) {
        self.shortest = 0;
    }

    /// Whether the seal of this step may make an image due.
    #[inline(always)]
    fn is_nearly_long(&self) -> bool {
        self.length.saturating_add(USUAL) >= self.longest.max(self.shortest) && self.is_open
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
    /// Begins to store a large snapshot, in the place of any other that is not whole yet.
    pub(in crate::member) fn store_in_slices<S: StateMachine>(
        &mut self,
        replica: &Replica<S>,
        snapshot: Snapshot,
    ) {
        if replica.raft().has_liars() {
            self.journal.appended = Some(Slices { snapshot, written: 0 });
        } else {
            self.begin_draft(snapshot, true);
        }
    }

    fn begin_draft(&mut self, snapshot: Snapshot, is_awaited: bool) {
        self.erase_draft();
        let slices = Slices { snapshot, written: 0 };
        let file = self.journal.file ^ 1;
        self.journal.draft = Some(Draft { slices, is_awaited, file, length: 0, sum: Sum::NEW });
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
        let it = &*self.journal;
        (it.is_nearly_long() || it.draft.is_some() || it.appended.is_some())
            && self.write_slice(replica)
    }

    #[cold]
    fn write_slice<S: StateMachine>(&mut self, replica: &Replica<S>) -> bool {
        let is_dropped = |it: &Slices| replica.whole_bytes_of(&it.snapshot).is_none();
        self.journal.appended.take_if(|it| is_dropped(it));
        if self.journal.draft.is_some_and(|it| is_dropped(&it.slices)) {
            self.erase_draft();
        }
        // The end of the sync brings another step. Until the present image is durable, the other file has the one that counts.
        let may_write = !self.journal.is_syncing() && self.journal.image.is_none();
        if may_write && self.journal.draft.is_none() {
            self.append_slice(replica);
        }
        self.consider_image(replica);
        let draft = self.journal.draft.filter(|_| may_write);
        draft.is_some_and(|it| self.continue_draft(replica, it))
    }

    fn append_slice<S: StateMachine>(&mut self, replica: &Replica<S>) {
        let Some(mut appended) = self.journal.appended.take() else { return };
        self.record_slice(replica, &mut appended);
        if appended.are_all() {
            self.journal.written.snapshot = Some(appended.snapshot);
        } else {
            self.journal.appended = Some(appended);
        }
    }

    /// Postpones an image that does not pay, and begins one with a large snapshot as a draft.
    fn consider_image<S: StateMachine>(&mut self, replica: &Replica<S>) {
        if self.journal.is_nearly_long() {
            self.journal.postpone_image(replica);
        }
        if self.journal.is_nearly_long()
            && self.journal.draft.is_none()
            && let Some((stored, _)) = replica.stored_bytes()
            && !replica.is_small(stored.size.into())
        {
            self.begin_draft(stored, false);
        }
    }

    fn continue_draft<S: StateMachine>(&mut self, replica: &Replica<S>, mut draft: Draft) -> bool {
        // This seal also causes the next sync.
        self.seal();
        self.journal.swap_files(&mut draft);
        if self.journal.length == 0 {
            self.record_head();
        }
        self.record_slice(replica, &mut draft.slices);
        self.flush();
        self.journal.swap_files(&mut draft);
        self.journal.draft = Some(draft);
        draft.slices.are_all()
    }

    fn record_slice<S: StateMachine>(&mut self, replica: &Replica<S>, slices: &mut Slices) {
        let bytes = replica.whole_bytes_of(&slices.snapshot).unwrap_or_default();
        let rest = bytes.get(slices.written..).unwrap_or_default();
        let scaled = SCALED_SLICE.max(bytes.len() / SCALED_SLICES);
        let slice = if self.own.config.is_scaled_down { scaled } else { SLICE };
        // A program with rules 7 reads no slices.
        let part = rest.get(..slice).filter(|_| self.journal.format == FORMAT).unwrap_or(rest);
        if slices.written == 0 {
            self.record_with(Kind::Snapshot, encoding!(slices.snapshot), part);
        } else {
            self.record_with(Kind::Slice, encoding!(()), part);
        }
        slices.written = slices.written.saturating_add(part.len());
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
        if draft.is_awaited {
            it.written.snapshot = Some(draft.slices.snapshot);
        }
    }
}
