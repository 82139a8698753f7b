//! Joining and leaving, and reconnecting with lost nodes.

use super::message::Updates;
use super::{Gossip, Kind, Out, Output, Record, State, Update};
use crate::id::NodeId;
use crate::membership::Address;
use crate::time::Span;

impl Gossip {
    pub(super) fn join(&mut self, seeds: &[Address]) {
        if self.me.state == State::Left {
            let incarnation = self.me.incarnation.next();
            self.me = Record { incarnation, state: State::Alive, ..self.me };
            self.restart_suspicions();
        }
        self.seeds.clear();
        for seed in seeds.iter().filter(|seed| **seed != self.config.address) {
            // There is room: `step` has checked the number.
            let _ = self.seeds.push(*seed);
        }
        self.next_page = self.seeds.first().map(|_| NodeId::ZERO);
        self.next_heal = self.now;
        self.has_joined = true;
        let offset = self.rng.below(self.config.probe_interval.as_micros());
        self.next_probe = self.now.after(Span::micros(offset));
        self.queue.spread(self.config.me);
    }

    /// Leaves the cluster: tells some nodes, which disseminate it at once.
    pub(super) fn leave<X: Out + ?Sized>(&mut self, out: &mut X) {
        (self.me.state, self.has_joined, self.probe) = (State::Left, false, None);
        let me = Update { node: self.config.me, record: self.me };
        for one in
            self.random_nodes(Self::MOST_RELAYS, |one| !one.record.state.is_departed()).iter()
        {
            self.send(one.record.address, Kind::News, &[me], out);
        }
        out.push(Output::Left(me));
    }

    /// Contacts one node that is down, and one seed, so that a partitioned cluster reunites.
    pub(super) fn reconnect<X: Out + ?Sized>(&mut self, out: &mut X) {
        if self.now < self.next_heal {
            return;
        }
        let is_alone = self.live_nodes().next().is_none();
        let is_list_incomplete = self.next_page > Some(NodeId::ZERO);
        let (short, long) = (self.config.probe_interval, self.config.heal_interval);
        self.next_heal = self.now.after(if is_alone || is_list_incomplete { short } else { long });
        for down in self.random_nodes(1, |one| one.record.state == State::Down).iter() {
            self.ping(down.node, 0, out);
        }
        self.contact_seed(out);
    }

    /// Asks a seed for its list of nodes: the next one at which no live node is known, or any seed
    /// until the list is complete.
    fn contact_seed<X: Out + ?Sized>(&mut self, out: &mut X) {
        let is_there = |seed| self.live_nodes().any(|one| one.record.address == seed);
        let is_next = |seed: &Address| self.next_page.is_some() || !is_there(*seed);
        let Some(at) = self.seeds.iter().position(is_next) else { return };
        // Move this seed to the end of the list.
        self.seeds.rotate(at.saturating_add(1));
        let Some(seed) = self.seeds.last().copied() else { return };
        self.send(seed, Kind::Sync { after: self.next_page.unwrap_or_default() }, &[], out);
    }

    /// Adds the nodes after `after` to a message, as many as fit. Returns where the next page
    /// starts; zero if the list is complete.
    pub(super) fn add_page(&self, after: NodeId, updates: &mut Updates) -> NodeId {
        let room = self.config.updates.saturating_sub(updates.len());
        let mut those = self.live_nodes_after(after);
        for one in those.by_ref().take(room) {
            let _ = updates.push(one);
        }
        let last = updates.last().filter(|_| those.next().is_some());
        last.map_or(NodeId::ZERO, |last| last.node)
    }
}
