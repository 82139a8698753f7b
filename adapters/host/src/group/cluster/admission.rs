//! When a node that starts may take part in its groups: see [`known`](super::known).

use super::known::Known;
use crate::sorted::SortedSet;
use quorate::id::NodeId;
use quorate::time::{Instant, Span};

/// How long a node that has taken part before waits for the answers of the others.
const PATIENCE: Span = Span::millis(500);

/// Waits until the other nodes have accepted this one.
#[derive(Clone, Debug)]
pub struct Admission {
    /// The nodes that have not answered yet.
    missing: SortedSet<NodeId>,
    /// A start with a data folder that is a copy counts as the first.
    is_first: bool,
    until: Option<Instant>,
    is_over: bool,
}

impl Admission {
    /// For a node that starts, with these other nodes.
    #[must_use]
    pub fn new(known: &Known, others: impl Iterator<Item = NodeId>) -> Self {
        let is_first = !known.takes_part || known.copy.is_some();
        Self { missing: others.collect(), is_first, until: None, is_over: false }
    }

    /// These are the other nodes now. Those that have accepted this one must be named again.
    pub(crate) fn follow(&mut self, known: &Known, others: Vec<NodeId>) {
        *self = Self { until: self.until, ..Self::new(known, others.into_iter()) };
    }

    /// Another node has accepted this one.
    pub fn accepted_by(&mut self, node: NodeId) {
        self.missing.remove(&node);
    }

    /// The nodes that must still accept this one. Empty if the node has taken part before.
    pub fn needs(&self) -> impl Iterator<Item = NodeId> {
        self.missing.iter().copied().filter(|_| self.is_first && !self.is_over)
    }

    /// When to ask again.
    #[must_use]
    pub fn deadline(&self) -> Option<Instant> {
        (!self.is_over).then(|| self.until.unwrap_or(Instant::ORIGIN))
    }

    /// Whether the node takes part now.
    pub fn is_over(&mut self, now: Instant) -> bool {
        let until = *self.until.get_or_insert(now.after(PATIENCE));
        self.is_over |= self.missing.is_empty() || !self.is_first && now >= until;
        self.is_over
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_first_start_needs_all_nodes_and_a_later_one_waits_only_for_a_moment() {
        let at = |millis: u64| Instant::from_micros(millis * 1_000);
        let others = || [NodeId::new(2), NodeId::new(3)].into_iter();
        let mut known = Known::default();
        let mut first = Admission::new(&known, others());
        assert!(!first.is_over(at(1)));
        first.accepted_by(NodeId::new(3));
        assert!(!first.is_over(at(100_000)), "node 2 may remember another folder");
        assert!(first.needs().eq([NodeId::new(2)]));
        first.accepted_by(NodeId::new(2));
        assert!(first.is_over(at(100_001)));

        known.takes_part = true;
        let mut later = Admission::new(&known, others());
        assert!(!later.is_over(at(1)) && !later.is_over(at(400)));
        assert!(later.is_over(at(501)), "the others may be down");
        assert!(Admission::new(&Known::default(), [].into_iter()).is_over(at(1)), "a single node");
    }
}
