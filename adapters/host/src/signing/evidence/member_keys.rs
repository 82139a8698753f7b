//! The public keys of a group's members, from any file that lists them.

use crate::signing::Roll;
use crate::wire::generation::is_generation_of;
use quorate::id::{GroupId, Slot};

/// The public keys of a group's members.
#[derive(Clone, Debug)]
pub struct MemberKeys {
    pub(crate) group: GroupId,
    pub(crate) roll: Roll,
    /// In a group of nodes, the id of the node at each slot. The members of such a group may change, and each change gives its
    /// council another number.
    pub(crate) nodes: Vec<u64>,
    /// Whether these are the nodes of a cluster. Each has another slot in each group, so only its key says who it is.
    pub(crate) is_cluster: bool,
}

impl MemberKeys {
    pub(crate) fn new(group: GroupId, roll: Roll) -> Self {
        Self { group, roll, nodes: Vec::new(), is_cluster: false }
    }

    /// The id of the node that is this member, if the keys are those of nodes.
    #[must_use]
    pub fn node(&self, member: Slot) -> Option<u64> {
        self.nodes.get(member.position()).copied()
    }

    /// The id of the node that this evidence accuses, if the keys are those of nodes.
    #[must_use]
    pub fn accused_in(&self, evidence: &super::Evidence) -> Option<u64> {
        self.node(self.slot_of(evidence)?)
    }

    /// The slot that the accused has in this list.
    pub(super) fn slot_of(&self, evidence: &super::Evidence) -> Option<Slot> {
        let by_key =
            || self.roll.member_keys().into_iter().find(|it| it.1 == evidence.key).map(|it| it.0);
        if self.is_cluster {
            return by_key();
        }
        // A file of nodes need not list former members, so its order does not say which slot a node has.
        by_key().filter(|_| !self.nodes.is_empty()).or(Some(evidence.by()))
    }

    pub(super) const fn group(&self) -> GroupId {
        self.group
    }

    pub(super) const fn roll(&self) -> &Roll {
        &self.roll
    }

    /// Whether the members of a council with this number are in the list.
    pub(super) fn is_of(&self, group: GroupId) -> bool {
        self.is_cluster
            || group == self.group
            || (!self.nodes.is_empty() && is_generation_of(self.group, group))
    }
}
