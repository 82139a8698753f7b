//! What a member learns from *strangers*: contacts that its book does not name, because they have joined since.
//!
//! A founder with empty files learns that its group exists. A member that was away learns that it was removed.

use super::Raft;
use super::admission::AGAIN;
use super::messages::Message;
use crate::id::NodeId;
use crate::member::State;
use crate::member::mode::{Context, Own};
use crate::time::Span;

impl<S: State> Raft<S> {
    pub(super) fn is_stranger(&self, node: NodeId, own: &Own) -> bool {
        node != own.node
            && !self.book.names(node)
            && own.config.contacts.iter().any(|it| it.id == node)
    }

    fn strangers(&self, own: &Own) -> impl Iterator<Item = NodeId> {
        own.config.contacts.iter().map(|it| it.id).filter(move |it| self.is_stranger(*it, own))
    }

    pub(super) fn knock_at_strangers(&self, cx: &mut Context<'_>) {
        self.strangers(cx.own).for_each(|it| cx.send(it, encoding!(Message::Knock)));
    }

    /// How long a founder waits for members that it does not know, before it founds the group.
    pub(super) fn founders_patience(&self, own: &Own) -> Span {
        let timeouts = if self.strangers(own).next().is_some() {
            // Even a member that gets none of its frames knocks within this time.
            AGAIN.saturating_add(1)
        } else {
            // Members whose leader this founder was campaign within this time.
            2
        };
        own.config.timeout.times(timeouts)
    }

    /// A node has sent a challenge, which only those with a seat do.
    pub(super) fn note_seated(&mut self, node: NodeId, cx: &Context<'_>) {
        if cx.own.config.founders.iter().all(|it| it.id != node) {
            self.gate.note_newcomer(&self.book);
        }
    }

    /// Whether no later leader can undo the removal of a node that the book refuses as departed.
    pub(super) fn has_applied_removal_of(&self, node: NodeId) -> bool {
        !self.book.names(node) || self.replica.roster().latest(node).is_some_and(|it| it.1.leaves)
    }
}
