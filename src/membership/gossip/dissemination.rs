//! Dissemination of updates: they travel with other messages, each for a limited time (SWIM,
//! section 4.1).
//!
//! The queue stores only the ids of nodes with news. The record is read from the table of members
//! when it is sent, so no update is older than the table.

use super::message::Updates;
use super::{Gossip, Kind, Message, Out, Output, Update};
use crate::bounded::List;
use crate::id::NodeId;
use crate::limits::NODES;
use crate::membership::Address;

/// The nodes with updates to send, in the order of sending: those sent least often first, and of
/// these the newest first.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub(super) struct UpdateQueue {
    // The nodes, and how often each update was sent. There is room for all known nodes and this
    // one.
    entries: List<(NodeId, u8), { NODES.saturating_add(1) }>,
}

impl UpdateQueue {
    /// Adds an update about a node. It replaces an older one.
    pub(super) fn spread(&mut self, node: NodeId) {
        self.forget(node);
        // There is room for all known nodes.
        let _ = self.entries.insert(0, (node, 0));
    }

    pub(super) fn forget(&mut self, node: NodeId) {
        self.drop_first(|(other, _)| *other == node);
    }

    fn drop_first(&mut self, which: impl Fn(&(NodeId, u8)) -> bool) -> bool {
        let at = self.entries.iter().position(which);
        at.is_some_and(|at| self.entries.remove(at).is_some())
    }

    /// Passes the nodes to `take` until it returns `false`, and removes those whose update was sent
    /// `most` times.
    fn send(&mut self, most: u8, mut take: impl FnMut(NodeId) -> bool) {
        let mut count = 0_usize;
        for (_, sent) in self.entries.iter_mut().take_while(|(node, _)| take(*node)) {
            *sent = sent.saturating_add(1);
            count = count.saturating_add(1);
        }
        self.entries.rotate(count);
        while self.drop_first(|(_, sent)| *sent >= most) {}
    }
}

impl Gossip {
    /// Sends a message with as many updates as fit: first the given ones, then a page of the list
    /// of nodes if that was requested, or updates from the queue.
    pub(super) fn send<X: Out + ?Sized>(
        &mut self,
        to: Address,
        mut kind: Kind,
        first: &[Update],
        out: &mut X,
    ) {
        let mut updates = Updates::new();
        for update in first {
            let _ = updates.push(*update);
        }
        if let Kind::Page { next } = &mut kind {
            *next = self.add_page(*next, &mut updates);
        } else if kind != Kind::News && !self.queue.entries.is_empty() {
            self.add_updates(&mut updates);
        }
        let message = Message { sender: self.config.me, incarnation: self.me.incarnation, kind };
        out.push(Output::Send { to, message, updates });
    }

    fn add_updates(&mut self, updates: &mut Updates) {
        let count = self.live_nodes().count().saturating_add(2);
        let rounds = usize::BITS.saturating_sub(count.saturating_sub(1).leading_zeros());
        let most = u8::try_from(rounds).unwrap_or(u8::MAX).saturating_mul(self.config.multiplier);
        let (me, mine, room) = (self.config.me, self.me, self.config.updates);
        let (members, except) = (&self.members, updates.first().map(|first| first.node));
        self.queue.send(most.max(1), |node| {
            let has_room = updates.len() < room;
            let known = members.get(&node).map(|member| member.record);
            let known = if node == me { Some(mine) } else { known };
            if let Some(record) = known.filter(|_| has_room && except != Some(node)) {
                let _ = updates.push(Update { node, record });
            }
            has_room
        });
    }

    /// Sends urgent updates to this node's two successors in the de Bruijn graph.
    pub(super) fn send_urgent<X: Out + ?Sized>(&mut self, out: &mut X) {
        let count = self.live_nodes().count();
        let position = self.live_nodes().take_while(|one| one.node < self.config.me).count();
        // Both get the same updates, the newest ones.
        let mut updates = Updates::new();
        self.add_updates(&mut updates);
        for nth in 0..Self::SUCCESSORS {
            let other = position.saturating_mul(Self::SUCCESSORS).saturating_add(nth);
            // This node has a position in the graph too, but is not in the table.
            let other = other.checked_rem(count.saturating_add(1)).unwrap_or(0);
            let other = if other > position { other.saturating_sub(1) } else { other };
            let other = other.checked_rem(count).and_then(|other| self.live_nodes().nth(other));
            if let Some(other) = other {
                self.send(other.record.address, Kind::News, &updates, out);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::vec::Vec;

    fn sent(queue: &mut UpdateQueue, count: usize) -> Vec<u64> {
        let mut nodes = Vec::new();
        queue.send(2, |node| {
            let has_room = nodes.len() < count;
            if has_room {
                nodes.push(node.number());
            }
            has_room
        });
        nodes
    }

    #[test]
    fn the_least_sent_and_then_the_newest_update_goes_first() {
        let mut queue = UpdateQueue::default();
        (1..=3).for_each(|node| queue.spread(NodeId::new(node)));
        assert_eq!(sent(&mut queue, 2), [3, 2]);
        assert_eq!(sent(&mut queue, 2), [1, 3]);
        queue.spread(NodeId::new(2));
        assert_eq!(sent(&mut queue, 9), [2, 1], "3 was sent as often as it may");
        assert_eq!(sent(&mut queue, 9), [2]);
        assert!(queue.entries.is_empty());
    }
}
