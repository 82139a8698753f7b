//! The backups of a member that merges are those of the mode that it wraps.

use super::Merging;
use crate::codec::Sink;
use crate::group::{Degraded, Mergeable};
use crate::member::backup::BackUp;
use crate::member::{BackupError, Config, Mode};
#[cfg(feature = "alloc")]
use crate::member::{RecoverError, mode::Context};
use crate::state_machine::Position;

impl<M: Mode<State: Mergeable>> BackUp<M::Keys> for Merging<M> {
    fn write_backup(&self, config: &Config, sink: &mut dyn Sink) -> Result<Position, BackupError> {
        self.inner.write_backup(config, sink)
    }

    /// A hybrid member backs up a stored snapshot, so this merge is not in its backup.
    fn salvage(&mut self) {
        self.inner.salvage();
        let Some(unmerged) = self.degraded.as_ref().and_then(Degraded::document) else { return };
        let state = &mut self.inner.state_mut().inner;
        let mut merged = state.document().clone();
        if merged.catch_up(unmerged).is_ok() {
            *state.document_mut() = merged;
            state.document_changed();
        }
    }

    #[cfg(feature = "alloc")]
    fn prepare_backup(&mut self, epoch: u32, cx: &mut Context<'_>) -> bool {
        self.inner.prepare_backup(epoch, cx)
    }

    #[cfg(feature = "alloc")]
    fn snapshot_in<'a>(
        bytes: &'a [u8],
        former: &Config,
        keys: Option<&M::Keys>,
    ) -> Result<&'a [u8], RecoverError> {
        M::snapshot_in(bytes, former, keys)
    }
}
