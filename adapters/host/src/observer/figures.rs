//! The figures of a node: its counters, how long commands and syncs take, how far the followers are behind, and how far
//! the clocks differ.

use super::{Durations, Observer};
use crate::service::{Service, size};
use crate::wire::address_book::Book;
use quorate::id::{NodeId, Slot};
use quorate::replica::Replica;
use quorate::time::{Now, Span};
use std::sync::Arc;

impl Observer {
    /// Shows how long the writes of the disk thread take.
    pub(crate) fn show_syncs(&mut self, syncs: Arc<Durations>) {
        self.syncs = Some(syncs);
    }

    /// Takes how long a client's command has waited until it was applied.
    #[inline]
    pub(crate) fn committed(&self, waited: Span) {
        self.commits.add(waited);
        self.totals.iter().for_each(|it| it.commits.add(waited));
    }

    /// All figures by name.
    pub(crate) fn figures<S: Service>(
        &self,
        now: Now,
        replica: &Replica<S>,
        book: &Book,
    ) -> Vec<(String, u64)> {
        let counters = self.events.figures().map(|(name, value)| (name.to_owned(), value));
        let mut figures: Vec<_> = counters.chain(self.commits.figures("commit")).collect();
        figures.extend(self.syncs.iter().flat_map(|syncs| syncs.figures("sync")));
        figures.extend(size::figures(replica).map(|(name, value)| (name.to_owned(), value)));
        for (node, lag, silent) in self.followers(now, replica, book) {
            figures.push((format!("lag_node_{node}"), lag));
            figures.push((format!("silent_ms_node_{node}"), silent.as_millis()));
        }
        figures.extend(self.clock_figures(now, replica).map(|it| (it.0.to_owned(), it.1)));
        figures
    }

    pub(crate) fn clock_figures<S: Service>(
        &self,
        now: Now,
        replica: &Replica<S>,
    ) -> impl Iterator<Item = (&'static str, u64)> {
        self.clocks.figures(now, replica.time(now))
    }

    /// If this node leads: how many entries each other member has not acknowledged, and for how long it is silent.
    fn followers<S: Service>(
        &self,
        now: Now,
        replica: &Replica<S>,
        book: &Book,
    ) -> impl Iterator<Item = (NodeId, u64, Span)> {
        let (raft, roster) = (replica.raft(), replica.roster());
        let last = raft.log().last().index;
        // A node that lost its disk has two slots until its former incarnation is removed.
        let is_former = move |node, slot: Slot| roster.latest(node).is_some_and(|it| it.0 != slot);
        raft.peers().filter_map(move |(slot, peer)| {
            let node = book.entry(slot)?.node;
            let silent = self.silent_for(now, slot);
            (!is_former(node, slot)).then(|| (node, last.above(peer.matched), silent))
        })
    }
}
