//! Decides about a [transfer](crate::wire::transfer) of leadership.

use super::{BodyIn, NodeView, RaftMember};
use crate::wire::protocol::ReplyBody;
use crate::wire::transfer::Transfer;

/// The most entries that a successor may lack. It must get them within one election timeout.
const LAG: u64 = 1_000;

impl<N: NodeView> RaftMember<N> {
    /// The reply. `None` if the driver must begin the transfer, and answer [`ReplyBody::Leaving`].
    pub(crate) fn transfer(&self, asked: Transfer, is_silent: bool) -> Option<BodyIn<N>> {
        let (replica, raft) = (self.0.replica(), self.0.replica().raft());
        if !raft.leads() {
            return Some(self.redirection());
        }
        let busy = |why| Some(ReplyBody::Busy(why));
        let refuse = |why| Some(ReplyBody::Rejected(why));
        let Some((node, _)) = self.0.place(asked.to) else {
            return refuse("the node is no member any more; see `quorate members`".to_owned());
        };
        let configuration = raft.configuration();
        let peer = raft.peers().find(|(slot, _)| *slot == asked.to);
        let lag = peer.map_or(0, |(_, peer)| raft.log().last().index.above(peer.matched));
        if raft.is_transferring() {
            busy("it is handing leadership over".to_owned())
        } else if replica.applied().entry.term != raft.term() {
            busy("it leads, and has committed nothing yet".to_owned())
        } else if asked.to == raft.config().me {
            Some(ReplyBody::Left)
        } else if asked.has_begun {
            refuse(format!(
                "node {node} has not taken over within an election timeout, and another node leads; check its disk and \
                 its connections"
            ))
        } else if !configuration.voters().minus(configuration.witnesses()).contains(asked.to) {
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
            None
        }
    }
}
