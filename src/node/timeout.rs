//! One election timeout for all groups of a node, which its host lengthens during an overload.

use super::Node;
use crate::replica::Replica;
use crate::state_machine::StateMachine;
use crate::time::{Instant, Span};

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct SharedTimeout {
    /// `None` while each replica has its own setting.
    present: Option<Span>,
    /// The longest one that a replica may still have.
    longest: Span,
}

impl SharedTimeout {
    pub(super) const NONE: Self = Self { present: None, longest: Span::ZERO };

    /// A replica with a read lease keeps its own timeout, because its safety depends on that.
    #[inline]
    pub(super) fn apply<S: StateMachine>(&self, now: Instant, replica: &mut Replica<S>) {
        let config = replica.raft().config();
        if let Some(timeout) = self.present
            && timeout != config.election_timeout
            && config.clock_drift.is_none()
        {
            replica.set_election_timeout(now, timeout);
        }
    }
}

/// Gives each group this election timeout with its next step. The followers of a dead leader take no step, so a sweep begins
/// when the timeout has halved.
pub fn set_election_timeout<S: StateMachine>(node: &mut Node<S>, timeout: Span) {
    let it = &mut node.election_timeout;
    (it.present, it.longest) = (Some(timeout), it.longest.max(timeout));
    if it.longest >= timeout.times(2) {
        it.longest = timeout;
        (node.sweep.left, node.sweep.at) = (node.groups.len(), node.now);
    }
}
