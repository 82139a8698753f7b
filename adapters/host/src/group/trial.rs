//! The trial of a data folder that [is a copy](crate::disk::origin).
//!
//! A node that has recorded a run of another one refuses every folder without that run, the original too. So a copy first asks all
//! others whether they *would* accept it, which they do not record. It tells its run only once all have agreed. Until then the
//! operator can return to the original.

use crate::sorted::SortedMap;
use quorate::id::{Members, NodeId};
use quorate::time::{Instant, Span};

/// How long a node's consent counts. After that the node may have stopped, and the copy would wait for it beyond the trial.
const FRESH: Span = Span::secs(1);

/// What the log says after the name of the folder when the trial ends.
pub(crate) const PASSED: &str =
    "is a copy that all other nodes agree to; from now on they refuse the original";

/// When each other node has last said that it would accept the copy.
#[derive(Default, Debug)]
pub(crate) struct Trial(SortedMap<NodeId, Instant>);

impl Trial {
    pub(crate) fn consent(&mut self, node: NodeId, now: Instant) {
        if self.0.len() < Members::MOST || self.0.contains_key(&node) {
            self.0.insert(node, now);
        }
    }

    /// Those of these nodes whose consent is missing. The trial is passed when there are none.
    pub(crate) fn missing(&self, of: impl Iterator<Item = NodeId>, now: Instant) -> Vec<NodeId> {
        of.filter(|it| self.0.get(it).is_none_or(|at| now.since(*at) > FRESH)).collect()
    }
}
