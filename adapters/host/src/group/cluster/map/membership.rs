//! The nodes of a cluster.

use crate::sorted::SortedMap;
use quorate::id::{Incarnation, Members, NodeId, Slot};
use serde::{Deserialize, Serialize};

/// The most nodes of a cluster.
pub(crate) const MOST: usize = Members::MOST;

/// The nodes of a cluster, and what they have in common.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub(crate) struct Membership {
    /// A random number that no other cluster has.
    pub(crate) identity: u64,
    /// The version of the map in which anything here last changed.
    pub(crate) version: u64,
    /// How many replicas each group should have.
    pub(crate) replication_factor: u8,
    /// For the nodes that join, in milliseconds.
    pub(crate) election_timeout_ms: u64,
    pub(crate) nodes: SortedMap<NodeId, Record>,
}

/// One node.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub(crate) struct Record {
    /// That of its data folder. `None` after a replacement, until the node comes with an empty folder.
    pub(crate) incarnation: Option<Incarnation>,
    /// The slot in its [life](crate::group::cluster::known::Life). It rises with each incarnation, and names no slot in a group.
    pub(crate) slot: Slot,
    /// The version in which it got this incarnation, or lost the last one. Zero if it had it before the map was made.
    pub(crate) since: u64,
    pub(crate) description: Description,
    /// Whether the node itself has given the description. Until then the address is from the file of another node.
    pub(crate) is_described: bool,
    /// Whether the files of the other nodes may have an earlier address.
    pub(crate) has_moved: bool,
    pub(crate) leaves: bool,
}

/// What a node says about itself.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Description {
    pub(crate) address: String,
    /// Empty if its file names none.
    pub(crate) zone: String,
    /// At first its incarnation. The node draws a random number when its data folder is a copy. So a copy of a whole cluster has other marks.
    pub(crate) mark: u64,
}

impl Membership {
    /// The record of a node, if the node has this data folder.
    pub(crate) fn lists(&self, node: NodeId, incarnation: Incarnation) -> Option<&Record> {
        self.nodes.get(&node).filter(|it| it.incarnation == Some(incarnation))
    }

    /// The nodes that have a data folder.
    pub(crate) fn present(&self) -> impl Iterator<Item = (NodeId, &Record)> + Clone {
        self.nodes.iter().filter(|it| it.1.incarnation.is_some()).map(|(node, it)| (*node, it))
    }

    /// How many replicas a group gets on the nodes that stay, and for which `counts` is true.
    pub(crate) fn replicas_among(&self, counts: impl Fn(NodeId) -> bool) -> usize {
        let stay = self.present().filter(|it| !it.1.leaves && counts(it.0));
        stay.count().min(self.replication_factor.into())
    }

    /// Whether each group can still have all its replicas on the nodes for which `counts` is true, if this one leaves.
    pub(crate) fn can_spare(&self, node: NodeId, counts: impl Fn(NodeId) -> bool) -> bool {
        self.replicas_among(|it| it != node && counts(it)) >= self.replication_factor.into()
    }
}
