//! A member drops a certified state as soon as its council executes the next certificate. The signatures for that come later, and never
//! if the quorum is lost just then. So the member keeps a copy for [backups](super::backup) meanwhile. A board has no room for one.

use super::Hybrid;
use crate::group::Checkpoint;
use crate::group::wiring::Governing;
use crate::id::Index;
use crate::member::mode::Context;
use crate::member::records::Records;
use crate::member::{Config, Keys, State, log};
use crate::raft::Snapshot;
use alloc::vec::Vec;

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Former {
    snapshot: Snapshot,
    bytes: Vec<u8>,
    /// The position of the council from which on its state certifies a later one.
    until: Index,
}

impl Former {
    pub(super) fn state_at(&self, checkpoint: &Checkpoint) -> Option<&[u8]> {
        (self.snapshot.boundary == checkpoint.at.entry).then_some(&self.bytes)
    }

    pub(super) fn record(&self, cx: &mut Context<'_>) {
        log::store((self.snapshot, &self.bytes), cx);
    }
}

impl<S: State, K: Keys> Hybrid<S, K> {
    #[cold]
    fn former_of(&self, (snapshot, bytes): log::Stored<'_>) -> Former {
        Former { snapshot, bytes: bytes.to_vec(), until: self.council.council().executed() }
    }

    /// Call this before the group learns the charter.
    #[inline]
    pub(super) fn keep_former(&mut self) {
        let [newest, _] = self.constitution().charter().checkpoints();
        if self.former.is_none() && newest != self.group.checkpoint() {
            self.former = self.group.replica().stored_bytes().map(|it| self.former_of(it));
        }
    }

    /// Drops the copy once the next state has its signatures.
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
        let is_signed = |it: &log::Stored<'_>| signed[0].at.entry == it.0.boundary;
        let older = log::snapshots(records).filter(|it| it.0.boundary.index < start);
        self.former = older.filter(is_signed).last().map(|it| self.former_of(it));
    }
}
