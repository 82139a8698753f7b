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
}

impl MemberKeys {
    pub(crate) fn new(group: GroupId, roll: Roll) -> Self {
        Self { group, roll, nodes: Vec::new() }
    }

    /// The id of the node that is this member, if the keys are those of nodes.
    #[must_use]
    pub fn node(&self, member: Slot) -> Option<u64> {
        self.nodes.get(member.position()).copied()
    }

    pub(super) const fn group(&self) -> GroupId {
        self.group
    }

    pub(super) const fn roll(&self) -> &Roll {
        &self.roll
    }

    /// Whether the members of a council with this number are in the list.
    pub(super) fn is_of(&self, group: GroupId) -> bool {
        group == self.group || (!self.nodes.is_empty() && is_generation_of(self.group, group))
    }
}
