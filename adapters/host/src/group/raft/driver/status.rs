//! What a node tells operators of itself: its status, its members and its figures.

use super::machine::Core;
use super::runtime::Io;
use super::{Body, Driver};
use crate::group::raft_member::{lines_of, role_of};
use crate::service::Service;
use crate::wire::protocol::{Member, ReplyBody, Status};
use crate::wire::{address_book, diagnostics};
use quorate::id::{Incarnation, NodeId, Slot};
use quorate::time::Now;

/// What a node without a quorum says whose machine has nothing to add.
const OLD_STATE: &str = "has no quorum: answers reads from an old state, and takes no changes";

impl<S: Service, M: Core<S>> Driver<S, M> {
    /// What the node says under one of the numbers in [`diagnostics`], or else its status.
    pub(super) fn diagnose(&mut self, now: Now, number: u64, io: &impl Io) -> Body<S> {
        let text = match number {
            diagnostics::NUMBER => {
                let clocks = self.observer.trouble(now, self.core.replica(), &self.book);
                clocks.or_else(|| self.stall(now.mono))
            }
            diagnostics::READY => Some(self.readiness(now).into_answer()),
            diagnostics::FIGURES => Some(self.figures(now, io)),
            diagnostics::UNUSED => self.observer.unused(),
            diagnostics::DEGRADED if self.is_alone(now) => {
                self.core.answer(number).or_else(|| Some(OLD_STATE.to_owned()))
            }
            other => self.core.answer(other),
        };
        text.map_or_else(|| ReplyBody::Status(self.status()), ReplyBody::Busy)
    }

    /// The figures of this node, one in each line.
    fn figures(&self, now: Now, io: &impl Io) -> String {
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
        lines_of(all)
    }

    pub(super) fn members(&self) -> Vec<Member> {
        let raft = self.core.replica().raft();
        let member = |(slot, entry): (&Slot, &address_book::Entry)| Member {
            node: entry.node.number(),
            life: entry.incarnation.map(Incarnation::number),
            slot: slot.number(),
            address: entry.address.clone(),
            role: role_of(raft, *slot).to_owned(),
            leaves: entry.leaves,
        };
        self.book.page().members.iter().map(member).collect()
    }

    fn status(&self) -> Status {
        let replica = self.core.replica();
        let number = |slot: Slot| self.node(slot).map(NodeId::number);
        let me = number(replica.raft().config().me).unwrap_or(self.book.me().node.number());
        Status {
            applied: self.core.applied().number(),
            ..Status::of(replica, me, self.group, number)
        }
    }
}
