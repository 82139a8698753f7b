//! What a node tells operators of itself: its status, its members and its figures.

use super::Driver;
use super::machine::Core;
use super::runtime::Io;
use crate::service::Service;
use crate::wire::address_book;
use crate::wire::protocol::{Member, Status};
use quorate::id::{Incarnation, NodeId, Slot};
use quorate::time::Now;

impl<S: Service, M: Core<S>> Driver<S, M> {
    /// The figures of this node, one in each line.
    pub(super) fn figures(&self, now: Now, io: &impl Io) -> String {
        let replica = self.core.replica();
        let state = replica.state().figures().into_iter().chain(self.core.figures());
        let state = state.chain(self.read_lease.figures());
        let state = state.map(|(name, value)| (name.to_owned(), value));
        let state = state.chain(self.core.named_figures());
        let node = |slot| self.node(slot).map_or(0, NodeId::number);
        let rules = self.agreement.as_ref().zip(replica.state().rules_number());
        let state = state
            .chain(rules.into_iter().flat_map(|(it, rules)| it.standing(rules).figures(&node)));
        let all = state.chain(self.observer.figures(now, replica, &self.book)).chain(io.figures());
        all.map(|(name, value)| format!("{name} {value}\n")).collect()
    }

    pub(super) fn members(&self) -> Vec<Member> {
        let raft = self.core.replica().raft();
        let configuration = raft.configuration();
        let role = |slot| match slot {
            _ if raft.leader() == Some(slot) => "leader",
            _ if configuration.electorate().contains(slot) => "voter",
            _ if configuration.learners().contains(slot) => "learner",
            _ => "none",
        };
        let member = |(slot, entry): (&Slot, &address_book::Entry)| Member {
            node: entry.node.number(),
            life: entry.incarnation.map(Incarnation::number),
            slot: slot.number(),
            address: entry.address.clone(),
            role: role(*slot).to_owned(),
            leaves: entry.leaves,
        };
        self.book.page().members.iter().map(member).collect()
    }

    pub(super) fn status(&self) -> Status {
        let replica = self.core.replica();
        let number = |slot: Slot| self.node(slot).map(NodeId::number);
        let me = number(replica.raft().config().me).unwrap_or(self.book.me().node.number());
        Status {
            applied: self.core.applied().number(),
            ..Status::of(replica, me, self.group, number)
        }
    }
}
