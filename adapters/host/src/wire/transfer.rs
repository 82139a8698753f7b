//! Hands leadership to a node that an operator has chosen: the request, and what a node answers.
//!
//! The request is [`Ask::Status`](crate::wire::protocol::Ask::Status) under a number that names the successor's slot. The leader
//! begins one transfer and answers [`ReplyBody::Leaving`]. From then on the client asks only for the outcome, because the
//! group takes no writes during a transfer, and one that fails must not be repeated by itself. The successor answers
//! [`ReplyBody::Left`] once it takes commands. A node of an older version answers with its status.

use super::diagnostics::TRANSFER;
use super::protocol::ReplyBody;
use quorate::StateMachine;
use quorate::id::{Members, NodeId, Slot};
use quorate::replica::Replica;

/// The most entries that a successor may lack. It must get them within one election timeout.
const LAG: u64 = 1_000;
const SLOTS: u64 = Members::MOST as u64;

/// What a client asks for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Transfer {
    /// The successor.
    pub(crate) to: Slot,
    /// Whether a leader has begun the transfer, so that only its outcome is asked for.
    pub(crate) has_begun: bool,
}

/// What the node that is asked does.
pub(crate) enum Step<R, A> {
    /// It gives its replica the input `Transfer`, and answers [`ReplyBody::Leaving`].
    Begin,
    /// It names the leader.
    Redirect,
    /// It answers this.
    Reply(ReplyBody<R, A>),
}

impl Transfer {
    /// The number of the request.
    pub(crate) fn number(self) -> u64 {
        TRANSFER - u64::from(self.to.number()) % SLOTS - u64::from(self.has_begun) * SLOTS
    }

    /// What a request with this number asks for, if it is about a transfer.
    pub(crate) fn asked(number: u64) -> Option<Self> {
        let place = TRANSFER.checked_sub(number).filter(|it| *it < 2 * SLOTS)?;
        Some(Self { to: Slot::new(u8::try_from(place % SLOTS).ok()?), has_begun: place >= SLOTS })
    }

    /// What the node with this replica does. `node` is the successor, if the slot has one.
    pub(crate) fn step<S: StateMachine, R, A>(
        self,
        replica: &Replica<S>,
        node: Option<NodeId>,
        is_silent: bool,
    ) -> Step<R, A> {
        let raft = replica.raft();
        if !raft.leads() {
            return Step::Redirect;
        }
        let busy = |why| Step::Reply(ReplyBody::Busy(why));
        let refuse = |why| Step::Reply(ReplyBody::Rejected(why));
        let Some(node) = node else {
            return refuse("the node is no member any more; see `quorate members`".to_owned());
        };
        let configuration = raft.configuration();
        let peer = raft.peers().find(|(slot, _)| *slot == self.to);
        let lag = peer.map_or(0, |(_, peer)| raft.log().last().index.above(peer.matched));
        if raft.is_transferring() {
            busy("it is handing leadership over".to_owned())
        } else if replica.applied().entry.term != raft.term() {
            busy("it leads, and has committed nothing yet".to_owned())
        } else if self.to == raft.config().me {
            Step::Reply(ReplyBody::Left)
        } else if self.has_begun {
            refuse(format!(
                "node {node} has not taken over within an election timeout, and another node leads; check its disk and \
                 its connections"
            ))
        } else if !configuration.voters().minus(configuration.witnesses()).contains(self.to) {
            refuse(format!(
                "node {node} is a learner, and only a voter can lead; `quorate members` shows the voters"
            ))
        } else if is_silent {
            refuse(format!(
                "node {node} does not answer the leader; start it, or check its connections"
            ))
        } else if lag > LAG {
            busy(format!("node {node} lacks {lag} entries, and must catch up before it can lead"))
        } else {
            Step::Begin
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::diagnostics::{self, part_asked};

    #[test]
    fn each_request_has_a_number_that_no_other_has() {
        for (to, has_begun) in Members::first(Members::MOST).iter().zip([false, true].repeat(32)) {
            let transfer = Transfer { to, has_begun };
            assert_eq!(Transfer::asked(transfer.number()), Some(transfer));
            assert_eq!(part_asked(transfer.number()), None);
        }
        for other in
            [1, diagnostics::NUMBER, diagnostics::READY, diagnostics::UNUSED, diagnostics::BACKUP]
        {
            assert_eq!(Transfer::asked(other), None);
        }
    }
}
