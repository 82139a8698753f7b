//! Follows a transfer of leadership to its one outcome.

use super::mode::Context;
use super::{Mode, Output, Status};
use crate::id::{NodeId, Slot};
use crate::machine::Refused;
use crate::replica::Input;

/// A transfer that the host has asked for.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) struct Transfer {
    to: Slot,
}

impl Context<'_> {
    pub(super) fn begin_transfer(
        &mut self,
        mode: &mut impl Mode,
        to: NodeId,
    ) -> Result<(), Refused> {
        let voters = mode.replica().raft().configuration().voters();
        let to =
            voters.iter().find(|it| mode.node_at(*it) == Some(to)).ok_or(Refused::Meaningless)?;
        mode.feed(Input::Transfer(to), self)?;
        self.waiting.transfer = Some(Transfer { to });
        Ok(())
    }

    /// A transfer has ended once the member knows who leads, or has waited for that so long that it campaigns itself.
    #[inline]
    pub(super) fn follow_transfer(&mut self, mode: &impl Mode, is_usable: bool) {
        let Some(Transfer { to }) = self.waiting.transfer else { return };
        let raft = mode.replica().raft();
        let is_settled = raft.leader().is_some() || raft.leads_or_campaigns();
        let is_running = is_usable && mode.status() == Status::Running;
        if !is_running || (is_settled && !raft.is_transferring()) {
            self.waiting.transfer = None;
            self.output(Output::Transferred(raft.leader() == Some(to)));
        }
    }
}
