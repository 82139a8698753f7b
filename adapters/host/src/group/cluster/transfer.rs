//! A [transfer](crate::wire::transfer) of the leadership of one group.

use super::Io;
use super::clients::Body;
use super::driver::Driver;
use crate::service::Service;
use crate::wire::protocol::ReplyBody;
use crate::wire::transfer::{Step, Transfer};
use quorate::Refused;
use quorate::id::GroupId;
use quorate::membership::detector::Verdict;
use quorate::node::Input;
use quorate::replica;

impl<S: Service> Driver<S> {
    /// Begins a transfer, or says how it stands. Returns the reply.
    pub(super) fn transfer(
        &mut self,
        group: GroupId,
        transfer: Transfer,
        io: &mut impl Io,
    ) -> Body<S> {
        let Some(replica) = self.node.group(group) else {
            return ReplyBody::NotLeader { leader: None };
        };
        let node = self.node.node_in(group, transfer.to);
        let verdict = node.and_then(|node| self.node.detector().verdict(node));
        match transfer.step(replica, node, verdict != Some(Verdict::Alive)) {
            Step::Reply(body) => body,
            Step::Redirect => {
                self.refusal(group, Refused::NotLeader { leader: replica.raft().leader() })
            }
            Step::Begin => {
                // If the replica refuses, the client learns that when it asks for the outcome.
                let input = replica::Input::Transfer(transfer.to);
                self.step(Input::Group { group, input }, io);
                ReplyBody::Leaving
            }
        }
    }
}
