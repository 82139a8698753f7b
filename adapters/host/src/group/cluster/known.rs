//! What a node remembers of the other nodes, durably, so that it notices one that has lost its data.
//!
//! A node's votes and acknowledgements are promises, and its log remembers them. A node that returns with an empty
//! data folder, or with an older copy, would break them without knowing it. Only the others can tell:
//!
//! - Each data folder has an incarnation, a number that no other folder has. A node accepts one incarnation of each
//!   other node, and records it before the first message between them.
//! - Each start of a node is a [`Run`], and a later one is greater. A node also remembers how much log the other one
//!   had. Less than that is an older copy.
//! - Until the cluster has a map, a node with an empty folder takes part in no group until *every* other node has accepted it.
//!   Only then is it certain that none of them remembers an earlier incarnation. So the first start needs all founders, once.
//!   With a map, the directory admits such a node.
//! - A start with a folder that is noticed to be a copy always needs all nodes. Such a node has a trial first, and also asks the
//!   others where their logs end.
//!
//! After a later start, a node waits for the answers of all others, but only for a moment: some of them may be down.

use super::slot_of;
use crate::wire::introduction::Run;
use quorate::id::{Incarnation, NodeId, Slot};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;

/// The version of the messages between nodes with many groups.
pub const FORMAT: u32 = 1;

/// In the place of [`FORMAT`]: the hello of a copy that only asks whether it would be accepted. An older program refuses it.
pub(crate) const ON_TRIAL: u32 = 1 << 16 | FORMAT;

/// What a node that may never take part again tells its operator.
pub(crate) const REPLACED: &str = "this node was replaced, and its data folder is never accepted again; empty the folder to let the \
    node take part again";

/// What a node that takes part says of one that knows it with another data folder. No node of its own cluster has accepted another.
const FOREIGN: &str = "it knows another data folder under the number of this node, so it belongs to another cluster; stop it, or \
    correct the address in the configuration file";

/// A data folder, and how much of its log there is.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Life {
    /// The slot of the node in every group, until the cluster has a map. A node that was replaced has a higher one.
    pub slot: Slot,
    /// The incarnation of the node.
    pub incarnation: Incarnation,
    /// The run of the node.
    pub run: Run,
    /// The number of the last record in the log: at the start of the run when the node says it, and the last that
    /// was heard of when another node remembers it.
    pub last: u64,
}

impl Life {
    /// The incarnation for the failure detector: higher with each start and with each replacement of the node.
    #[must_use]
    pub const fn start(&self) -> Incarnation {
        Incarnation::new(((self.slot.number() as u64) << 24).saturating_add(self.run.starts))
    }

    /// The number of the slot in such an incarnation.
    pub(super) const fn slot_in(start: Incarnation) -> u64 {
        start.number() >> 24
    }
}

/// The first message of a node on a connection.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Hello {
    /// [`FORMAT`].
    pub format: u32,
    /// The node that connects.
    pub from: NodeId,
    /// Its life.
    pub life: Life,
    /// The node that it wants to reach.
    pub to: NodeId,
    /// All nodes, as its configuration file lists them, in rising order.
    pub nodes: Vec<NodeId>,
}

impl Hello {
    /// The hello of a node with this life, to another one of these nodes.
    #[must_use]
    pub const fn new(from: NodeId, life: Life, to: NodeId, nodes: Vec<NodeId>) -> Self {
        Self { format: FORMAT, from, life, to, nodes }
    }

    /// Checks the hello that another node has sent to the node of this one.
    ///
    /// # Errors
    /// [`Refusal`].
    pub fn check(&self, other: &Self) -> Result<(), Refusal> {
        if other.format != FORMAT {
            Err(Refusal::Format(FORMAT))
        } else if other.to != self.from {
            Err(Refusal::OtherNode(self.from))
        } else if other.nodes != self.nodes || !self.nodes.contains(&other.from) {
            Err(Refusal::OtherNodes(self.nodes.clone()))
        } else {
            Ok(())
        }
    }
}

/// The answer to a [`Hello`].
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Answer {
    /// The connection is accepted, by a node with this life.
    Accepted(Life),
    /// It is refused.
    Refused(Refusal),
}

/// Why a node refuses another one.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Refusal {
    /// Its program speaks this version.
    Format(u32),
    /// It is another node than the one that was to be reached.
    OtherNode(NodeId),
    /// Its configuration file lists these nodes.
    OtherNodes(Vec<NodeId>),
    /// It knows an earlier data folder of the node, with this incarnation.
    Lost(Incarnation),
    /// The node has an older copy of its data folder.
    Outdated,
    /// The node has another slot than it says, because these nodes were replaced.
    OtherSlot(Vec<NodeId>),
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let list = |all: &[NodeId]| Vec::from_iter(all.iter().map(ToString::to_string)).join(", ");
        match self {
            Self::Format(format) => write!(f, "the refusing node speaks version {format}"),
            Self::OtherNode(node) => {
                write!(f, "the refusing node is node {node}; correct the address")
            }
            Self::OtherNodes(nodes) => {
                write!(
                    f,
                    "the refusing node has the nodes {} in its file; list the same in all files",
                    list(nodes)
                )
            }
            Self::Lost(known) => {
                write!(
                    f,
                    "the refused node had another data folder ({known}); run `quorate replace` there"
                )
            }
            Self::Outdated => f.write_str("the refused node has an older copy of its data folder"),
            Self::OtherSlot(nodes) => {
                write!(
                    f,
                    "the refused node has another slot, because the nodes {} were replaced",
                    list(nodes)
                )
            }
        }
    }
}

impl std::error::Error for Refusal {}

/// What a refusal means to the node that was refused.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Meaning {
    /// Try again. The text is for the operator.
    TryAgain(String),
    /// The node has learned of a replacement, usually its own: start it again.
    Moved,
    /// The node must end, and may never start again with its present data folder.
    Over(String),
}

impl Refusal {
    /// What the refusal of this node says to an operator.
    #[must_use]
    pub fn explain(&self, node: NodeId) -> String {
        let list =
            |nodes: &[NodeId]| nodes.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
        match self {
            Self::Format(theirs) => format!(
                "the nodes speak different versions, {theirs} and {FORMAT}; use the same program on all nodes"
            ),
            Self::OtherNode(other) => format!(
                "node {other} has the address that the configuration file gives another node; correct it"
            ),
            Self::OtherNodes(nodes) => format!(
                "another configuration file lists the nodes {}; list the same nodes in all files",
                list(nodes)
            ),
            Self::Lost(known) => format!(
                "node {node} had another data folder (incarnation {known}), and no longer knows what it promised; put that \
                 folder back or, if it is lost, run: quorate group replace {node}"
            ),
            Self::Outdated => format!(
                "the data folder of node {node} is an older copy, which does not know all that the node promised; put the \
                 newest one back or, if it is lost, empty the folder and run: quorate group replace {node}"
            ),
            Self::OtherSlot(_) => {
                "the nodes do not agree yet on which of them were replaced".to_owned()
            }
        }
    }
}

/// What a node remembers.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Known {
    /// Whether the node takes part in its groups: all others have accepted this data folder.
    pub takes_part: bool,
    /// Why it may not take part: the directory has replaced it, or another node has called its data folder an older copy.
    pub refused: Option<String>,
    /// The nodes that were replaced, in order.
    pub replaced: Vec<NodeId>,
    /// The other nodes.
    pub nodes: BTreeMap<NodeId, Life>,
    /// The data folder, if it was a [copy](crate::disk::origin) at this start.
    #[serde(skip)]
    pub(crate) copy: Option<PathBuf>,
    /// The incarnation of this node.
    #[serde(skip)]
    pub(crate) own: Option<Incarnation>,
}

impl Known {
    /// The bytes for the log.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        postcard::to_stdvec(self).unwrap_or_default()
    }

    /// Checks the life that another one of these nodes has told. Returns whether there is something new to be recorded.
    ///
    /// # Errors
    /// [`Refusal::Lost`], [`Refusal::Outdated`] or [`Refusal::OtherSlot`].
    pub fn meet(&mut self, nodes: &[NodeId], node: NodeId, life: Life) -> Result<bool, Refusal> {
        if slot_of(nodes, &self.replaced, node) != Some(life.slot) {
            return Err(Refusal::OtherSlot(self.replaced.clone()));
        }
        self.meet_in_slot(node, life)
    }

    /// The same for a node whose slot is right.
    pub(crate) fn meet_in_slot(&mut self, node: NodeId, life: Life) -> Result<bool, Refusal> {
        // What was known of a node that was replaced does not count any more.
        let Some(known) = self.nodes.get_mut(&node).filter(|it| it.slot == life.slot) else {
            self.nodes.insert(node, life);
            return Ok(true);
        };
        if known.incarnation != life.incarnation {
            return Err(Refusal::Lost(known.incarnation));
        }
        if known.run == life.run {
            return Ok(false);
        }
        let is_later = life.run.starts > known.run.starts;
        if !is_later || life.last < known.last {
            return Err(Refusal::Outdated);
        }
        *known = life;
        Ok(true)
    }

    /// What it means to the node `me` that another one has refused it.
    pub fn refused_by(&mut self, nodes: &[NodeId], me: NodeId, refusal: &Refusal) -> Meaning {
        match refusal {
            Refusal::OtherSlot(replaced) if replaced.len() > self.replaced.len() => {
                let stays = slot_of(nodes, replaced, me) == slot_of(nodes, &self.replaced, me);
                // A node that waits for all others cannot learn of it from the directory: it gets no entry until it has met the new node.
                if stays && self.takes_part && self.copy.is_none() {
                    Meaning::TryAgain(refusal.explain(me))
                } else if !stays && self.takes_part {
                    Meaning::Over(REPLACED.to_owned())
                } else {
                    self.replaced.clone_from(replaced);
                    Meaning::Moved
                }
            }
            Refusal::Lost(_) if self.takes_part => Meaning::TryAgain(FOREIGN.to_owned()),
            Refusal::Outdated if self.takes_part => Meaning::Over(refusal.explain(me)),
            _ => Meaning::TryAgain(refusal.explain(me)),
        }
    }

    /// Takes into account how much log another node with this life has. Returns whether that is more than before. What a node
    /// says that was replaced meanwhile does not count for its successor.
    pub fn hear(&mut self, node: NodeId, life: Life, last: u64) -> bool {
        let is_same = |it: &Life| {
            (it.slot, it.incarnation, it.run) == (life.slot, life.incarnation, life.run)
        };
        let known = self.nodes.get_mut(&node).filter(|known| is_same(known) && known.last < last);
        known.map(|known| known.last = last).is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NODES: [NodeId; 3] = [NodeId::new(1), NodeId::new(2), NodeId::new(3)];

    fn life(slot: u8, incarnation: u64, starts: u64, number: u64, last: u64) -> Life {
        let (slot, incarnation) = (Slot::new(slot), Incarnation::new(incarnation));
        Life { slot, incarnation, run: Run { starts, number }, last }
    }

    #[test]
    fn a_node_with_an_empty_or_older_folder_is_refused() {
        let (mut known, node) = (Known::default(), NodeId::new(2));
        let mut meet = |life| known.meet(&NODES, node, life);
        assert_eq!(meet(life(1, 7, 3, 1, 100)), Ok(true));
        assert_eq!(meet(life(1, 7, 3, 1, 100)), Ok(false), "it connects again");
        let lost = Err(Refusal::Lost(Incarnation::new(7)));
        assert_eq!(meet(life(1, 8, 1, 2, 1)), lost, "an empty folder");
        let now = life(1, 7, 3, 1, 100);
        assert!(known.hear(node, now, 500) && !known.hear(node, now, 400));
        assert!(!known.hear(node, life(2, 8, 3, 1, 100), 600), "its successor has another slot");
        let mut meet = |life| known.meet(&NODES, node, life);
        for older in [life(1, 7, 2, 1, 600), life(1, 7, 3, 2, 600), life(1, 7, 4, 1, 499)] {
            assert_eq!(meet(older), Err(Refusal::Outdated), "{older:?}");
        }
        assert_eq!(meet(life(1, 7, 4, 1, 500)), Ok(true), "it has started again");
    }

    #[test]
    fn a_replaced_node_is_accepted_with_an_empty_folder_only() {
        let (mut known, node) = (Known::default(), NodeId::new(2));
        let (old, new) = (life(1, 7, 3, 1, 100), life(3, 8, 1, 1, 1));
        known.meet(&NODES, node, old).unwrap();
        known.replaced.push(node);
        let refusal = known.meet(&NODES, node, old).unwrap_err();
        assert_eq!(refusal, Refusal::OtherSlot(vec![node]));
        assert_eq!(known.meet(&NODES, node, new), Ok(true));
        assert!(new.start() > old.start());

        let (mut empty, mut full) =
            (Known::default(), Known { takes_part: true, ..Known::default() });
        assert_eq!(empty.refused_by(&NODES, node, &refusal), Meaning::Moved);
        assert_eq!(slot_of(&NODES, &empty.replaced, node), Some(new.slot));
        assert_eq!(full.refused_by(&NODES, node, &refusal), Meaning::Over(REPLACED.to_owned()));
        let other = full.refused_by(&NODES, NodeId::new(3), &refusal);
        assert!(matches!(other, Meaning::TryAgain(_)), "another node was replaced");
    }
}
