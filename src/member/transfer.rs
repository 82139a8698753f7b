//! Follows a transfer of leadership to its one outcome.

use super::mode::Context;
use super::{Mode, Output, Status};
use crate::id::{NodeId, Slot};
use crate::machine::Refused;
use crate::replica::Input;
use crate::time::Instant;

/// A transfer that the host has asked for.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) struct Transfer {
    to: Slot,
    /// From then on the member no longer waits to learn who leads.
    until: Instant,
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
        let until = self.now.mono.after(self.own.config.timeout.times(2));
        self.waiting.transfer = Some(Transfer { to, until });
        Ok(())
    }

    /// A transfer has ended once the member knows who leads, or has waited too long. Its election timer makes a step due then.
    #[inline]
    pub(super) fn follow_transfer(&mut self, mode: &impl Mode, is_usable: bool) {
        let Some(Transfer { to, until }) = self.waiting.transfer else { return };
        let raft = mode.replica().raft();
        let is_settled = raft.leader().is_some() || self.now.mono >= until;
        let is_running = is_usable && mode.status() == Status::Running;
        if !is_running || (is_settled && !raft.is_transferring()) {
            self.waiting.transfer = None;
            self.output(Output::Transferred(raft.leader() == Some(to)));
        }
    }
}
