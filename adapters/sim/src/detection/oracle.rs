//! Compares what each node believes about the others with the truth.

use quorate::id::{Incarnation, NodeId};
use std::collections::BTreeMap;
use std::fmt;

/// A violated guarantee.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Broken {
    /// The name of the guarantee: `M1`, `M2`, `M3` or `M5`.
    pub promise: &'static str,
    /// How it was violated.
    pub what: String,
}

impl fmt::Display for Broken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.promise, self.what)
    }
}

impl std::error::Error for Broken {}

/// What one node believes about another.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Thought {
    /// Whether its failure detector considers the other node alive.
    pub detector: bool,
    /// Whether gossip considers the other node alive.
    pub gossip: bool,
}

/// The beliefs of all nodes, and the truth.
#[derive(Clone, Debug, Default)]
pub struct Known {
    /// Whether each node runs.
    pub lives: BTreeMap<NodeId, bool>,
    /// What each running node believes about the others: by that node and the other one.
    pub thoughts: BTreeMap<(NodeId, NodeId), Thought>,
}

impl Known {
    /// Checks that all running nodes have the right beliefs.
    ///
    /// # Errors
    /// M1 if a node that is down is considered alive; M2 if a running node is suspected. With
    /// `all`, also M5 if a node does not know a running one.
    pub fn check(&self, all: bool) -> Result<(), Broken> {
        let living = self.lives.iter().filter(|(_, lives)| **lives);
        for (by, _) in living {
            for (of, lives) in self.lives.iter().filter(|(of, _)| *of != by) {
                let Some(thought) = self.thoughts.get(&(*by, *of)) else {
                    if all && *lives {
                        let what = format!("node {by} does not know node {of}");
                        return Err(Broken { promise: "M5", what });
                    }
                    continue;
                };
                let promise = if *lives { "M2" } else { "M1" };
                for (who, is_there) in [("detector", thought.detector), ("gossip", thought.gossip)]
                {
                    if is_there != *lives {
                        let (thinks, is) = (word(is_there), word(*lives));
                        let what = format!(
                            "the {who} of node {by} considers node {of} {thinks}, but it is {is}"
                        );
                        return Err(Broken { promise, what });
                    }
                }
            }
        }
        Ok(())
    }

    /// Checks that gossip has informed all running nodes that a node is down.
    ///
    /// # Errors
    /// M5 if a node has not been informed.
    pub fn has_spread(&self, gone: NodeId) -> Result<(), Broken> {
        let is_uninformed =
            self.thoughts.iter().find(|((_, of), thought)| *of == gone && thought.gossip);
        is_uninformed.map_or(Ok(()), |((by, _), _)| {
            let what = format!("node {by} does not know yet that node {gone} is down");
            Err(Broken { promise: "M5", what })
        })
    }
}

const fn word(is_there: bool) -> &'static str {
    if is_there { "alive" } else { "down" }
}

/// The last incarnation with which each node has reported each other one.
#[derive(Clone, Debug, Default)]
pub(super) struct Incarnations(BTreeMap<(NodeId, NodeId), Incarnation>);

impl Incarnations {
    /// Records that `by` has reported `of` with this incarnation.
    ///
    /// # Errors
    /// M3 if it has reported a later one before.
    pub(super) fn note(
        &mut self,
        by: NodeId,
        of: NodeId,
        incarnation: Incarnation,
    ) -> Result<(), Broken> {
        let known = self.0.entry((by, of)).or_insert(incarnation);
        if incarnation < *known {
            let what =
                format!("node {by} reported node {of} with {known}, and then with {incarnation}");
            return Err(Broken { promise: "M3", what });
        }
        *known = incarnation;
        Ok(())
    }

    /// Forgets the reports of a node that restarts without its memory.
    pub(super) fn forget(&mut self, by: NodeId) {
        self.0.retain(|(who, _), _| *who != by);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(number: u64) -> NodeId {
        NodeId::new(number)
    }

    /// Two running nodes and one that is down, with these beliefs.
    fn known(thoughts: &[(u64, u64, bool, bool)]) -> Known {
        let lives = [(node(1), true), (node(2), true), (node(3), false)].into();
        let thought = |&(by, of, detector, gossip): &(u64, u64, bool, bool)| {
            ((node(by), node(of)), Thought { detector, gossip })
        };
        Known { lives, thoughts: thoughts.iter().map(thought).collect() }
    }

    #[test]
    fn every_wrong_belief_violates_a_guarantee() {
        let right =
            [(1, 2, true, true), (2, 1, true, true), (1, 3, false, false), (2, 3, false, false)];
        assert_eq!(known(&right).check(true), Ok(()));
        let with = |place: usize, thought| {
            let mut all = right;
            all[place] = thought;
            known(&all).check(true).unwrap_err().promise
        };
        assert_eq!(with(0, (1, 2, false, true)), "M2", "a detector suspects a running node");
        assert_eq!(with(1, (2, 1, true, false)), "M2", "gossip reports a running node as gone");
        assert_eq!(with(2, (1, 3, true, false)), "M1", "a detector has not noticed a crash");
        assert_eq!(with(3, (2, 3, false, true)), "M1", "gossip has not reported a crash");
        assert_eq!(known(&right[1..]).check(true).unwrap_err().promise, "M5", "an unknown node");
        assert_eq!(known(&right[1..]).check(false), Ok(()));
        assert_eq!(known(&right).has_spread(node(3)), Ok(()));
        let is_late = known(&[(2, 3, false, true)]).has_spread(node(3)).unwrap_err();
        assert_eq!(is_late.promise, "M5", "node 2 is not informed");
    }

    #[test]
    fn an_incarnation_that_decreases_violates_a_guarantee() {
        let mut incarnations = Incarnations::default();
        let mut note = |by, of, incarnation| {
            incarnations.note(node(by), node(of), Incarnation::new(incarnation)).is_ok()
        };
        assert!(note(1, 2, 5) && note(1, 2, 5) && note(1, 2, 9) && note(2, 1, 1));
        assert!(!note(1, 2, 8));
        incarnations.forget(node(1));
        assert!(incarnations.note(node(1), node(2), Incarnation::new(1)).is_ok());
    }
}
