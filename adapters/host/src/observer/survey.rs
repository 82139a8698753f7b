//! Sums up the figures of many groups. Their number does not grow with that of the groups.

use crate::sorted::SortedMap;
use quorate::id::{Index, NodeId, Slot};
use quorate::raft::Raft;

#[derive(Default)]
pub(crate) struct Survey {
    figures: SortedMap<&'static str, u64>,
    first: SortedMap<String, u64>,
    /// The most entries that each node lacks in a group that this one leads.
    pub(super) lags: SortedMap<NodeId, u64>,
}

impl Survey {
    pub(crate) fn sum(&mut self, all: impl IntoIterator<Item = (&'static str, u64)>) {
        all.into_iter().for_each(|it| self.combine(it, u64::saturating_add));
    }

    /// For figures with a limit in each group: the fullest group counts.
    pub(crate) fn most(&mut self, all: impl IntoIterator<Item = (&'static str, u64)>) {
        all.into_iter().for_each(|it| self.combine(it, u64::max));
    }

    /// For figures that name a node: the first group that has them counts.
    pub(crate) fn first(&mut self, all: impl IntoIterator<Item = (String, u64)>) {
        all.into_iter().for_each(|(name, value)| _ = self.first.entry(name).or_insert(value));
    }

    fn combine(&mut self, (name, value): (&'static str, u64), by: fn(u64, u64) -> u64) {
        self.figures.entry(name).and_modify(|it| *it = by(*it, value)).or_insert(value);
    }

    /// Adds how far a replica and its followers are behind.
    pub(crate) fn log(
        &mut self,
        raft: &Raft,
        applied: Index,
        node_at: impl Fn(Slot) -> Option<NodeId>,
    ) {
        self.most([("groups_apply_lag", raft.commit().above(applied))]);
        for (node, peer) in raft.peers().filter_map(|it| Some((node_at(it.0)?, it.1))) {
            let most = self.lags.entry(node).or_default();
            *most = raft.log().last().index.above(peer.matched).max(*most);
        }
    }

    /// Counts the replicas beside that of the directory. `None` is one that has not started.
    pub(crate) fn count<'a>(&mut self, replicas: impl Iterator<Item = Option<&'a Raft>>) {
        let (mut all, mut led, mut idle) = (0, 0, 0);
        for raft in replicas {
            all += 1;
            led += u64::from(raft.is_some_and(|it| it.leader().is_some()));
            idle += u64::from(raft.is_some_and(Raft::is_quiesced));
        }
        self.sum([("replicas", all), ("groups_without_leader", all - led), ("groups_idle", idle)]);
    }

    pub(crate) fn figures(&self) -> Vec<(String, u64)> {
        self.figures
            .iter()
            .map(|it| ((*it.0).to_owned(), *it.1))
            .chain(self.first.clone())
            .collect()
    }
}
