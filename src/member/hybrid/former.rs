//! A member drops a certified state as soon as its council executes the next certificate. The signatures for that come later, and never
//! if the quorum is lost just then. So the member keeps the state for [backups](super::backup) meanwhile. A board has no room for it.

use super::Hybrid;
use crate::bounded::Shared;
use crate::group::Checkpoint;
use crate::group::wiring::Governing;
use crate::id::Index;
use crate::member::mode::Context;
use crate::member::records::Records;
use crate::member::{Config, Keys, State, log};
use crate::replica::SnapshotBytes;

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Former {
    state: Shared<SnapshotBytes>,
    /// The position of the council from which on its state certifies a later one.
    until: Index,
}

impl Former {
    pub(super) fn state_at(&self, checkpoint: &Checkpoint) -> Option<&[u8]> {
        (self.state.snapshot().boundary == checkpoint.at.entry).then_some(self.state.bytes())
    }

    pub(super) fn record(&self, cx: &mut Context<'_>) {
        log::store((self.state.snapshot(), self.state.bytes()), cx);
    }
}

impl<S: State, K: Keys> Hybrid<S, K> {
    #[cold]
    fn former_of(&self, state: Shared<SnapshotBytes>) -> Former {
        Former { state, until: self.council.council().executed() }
    }

    /// Call this before the group learns the charter.
    #[inline]
    pub(super) fn keep_former(&mut self) {
        let [newest, _] = self.constitution().charter().checkpoints();
        if self.former.is_none() && newest != self.group.checkpoint() {
            self.former = self.group.replica().share_stored().map(|it| self.former_of(it));
        }
    }

    /// Drops the state once the next one has its signatures.
    #[inline]
    pub(super) fn release_former(&mut self, cx: &mut Context<'_>) {
        let is_replaced = |former: &mut Former| {
            let stable = self.council.council().pbft().stable();
            stable.checkpoint.index >= former.until
        };
        if self.former.take_if(is_replaced).is_some() {
            cx.journal.note_compaction();
        }
    }

    /// Call this after a restart has read the council and the log.
    pub(super) fn recover_former(&mut self, config: &Config, records: Records<'_>) {
        let start = self.group.replica().raft().log().start().index;
        let Some((_, signed)) = self.signed_checkpoints(config) else { return };
        let is_signed = |it: &log::Recorded<'_>| signed[0].at.entry == it.snapshot.boundary;
        let older = log::snapshots(records).filter(|it| it.snapshot.boundary.index < start);
        let state = older.filter(is_signed).last().and_then(|it| SnapshotBytes::of(&it.bytes()));
        self.former = state.map(|it| self.former_of(Shared::new(it)));
    }
}
