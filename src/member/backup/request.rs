//! Follows an [`Input::Backup`](crate::member::Input::Backup) to its one outcome.

use crate::limits::Limit;
use crate::machine::Refused;
use crate::member::mode::Context;
use crate::member::{Mode, Output, Status};
use crate::time::{Instant, Span};

/// A member gives up after so many election timeouts. A council has longer timeouts than Raft, so it waits at least the second time.
const PATIENCE: u64 = 128;
const LEAST_PATIENCE: Span = Span::secs(20);

/// A backup that the host has asked for.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(in crate::member) struct Asked {
    /// The opening of this epoch covers all that the member had applied.
    epoch: u32,
    pub(in crate::member) repeat_at: Instant,
    until: Instant,
}

impl Context<'_> {
    #[cold]
    pub(in crate::member) fn begin_backup(
        &mut self,
        mode: &impl Mode,
        status: Status,
    ) -> Result<(), Refused> {
        if status != Status::Running {
            return Err(Refused::NotLeader { leader: None });
        }
        if self.waiting.backup.is_some() {
            return Err(Limit::Requests.into());
        }
        let epoch = mode.replica().applied().entry.term.epoch().saturating_add(1);
        let patience = self.own.config.timeout.times(PATIENCE).max(LEAST_PATIENCE);
        let now = self.now.mono;
        self.waiting.backup = Some(Asked { epoch, repeat_at: now, until: now.after(patience) });
        Ok(())
    }

    /// Asks again when that is due. The request of a member that no longer takes part ends at once.
    #[inline]
    pub(in crate::member) fn follow_backup(&mut self, mode: &mut impl Mode, is_usable: bool) {
        let Some(asked) = self.waiting.backup else { return };
        let now = self.now.mono;
        if !is_usable || matches!(mode.status(), Status::Left | Status::Stopped(_)) {
            self.end_backup(false);
        } else if asked.repeat_at <= now {
            let repeat_at = now.after(self.own.config.timeout);
            self.waiting.backup = Some(Asked { repeat_at, ..asked });
            let is_ready = mode.prepare_backup(asked.epoch, self);
            if is_ready || asked.until <= now {
                self.end_backup(is_ready);
            }
        }
    }

    fn end_backup(&mut self, is_ready: bool) {
        self.waiting.backup = None;
        self.output(Output::Backup(is_ready));
    }
}
