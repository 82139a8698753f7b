//! The *map* of a cluster: its nodes, and which of them have each group. The directory keeps it from rules 6 on.
//!
//! Only the directory [changes](change) the map. Each change gives it a higher version. Every node stores a copy, which it may take
//! from any other node of its cluster: all copies are states that the directory has committed.

pub(crate) mod change;
pub(crate) mod membership;
pub(super) mod parts;
pub(crate) mod placement;
pub(super) mod steps;

use crate::sorted::SortedMap;
use membership::Membership;
use placement::Placement;
use quorate::id::GroupId;
use serde::{Deserialize, Serialize};

/// The rules number from which on the directory keeps a map.
pub(crate) const RULES: u8 = 6;

/// The nodes of a cluster, and the placements of its groups. The directory is among these.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub(crate) struct Map {
    /// In a copy it may be newer than the placements, because nodes also tell it in their handshake.
    pub(crate) membership: Membership,
    /// The version of the placements. Zero in a copy that has none yet.
    pub(crate) version: u64,
    pub(crate) groups: SortedMap<GroupId, Placement>,
    /// The version in which a group was last removed.
    removal: u64,
}

/// What has changed in a map after some version.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Update {
    pub(super) after: u64,
    /// It has only the groups that have changed.
    pub(super) changed: Map,
    /// All groups, as ranges of numbers, if some were removed.
    left: Option<Vec<(GroupId, GroupId)>>,
}

impl Map {
    /// A copy without placements.
    pub(crate) const fn of(membership: Membership) -> Self {
        Self { membership, version: 0, groups: SortedMap::new(), removal: 0 }
    }

    pub(super) fn since(&self, after: u64) -> Update {
        let changed = self.groups.iter().filter(|it| it.1.changed > after);
        let groups = changed.map(|(group, it)| (*group, it.clone())).collect();
        let left = (self.removal > after).then(|| ranges(self.groups.keys().copied()));
        Update {
            after,
            changed: Self { membership: self.membership.clone(), groups, ..*self },
            left,
        }
    }

    /// Takes the placements of an update that begins at or before this copy's version. Returns the groups that are removed or changed.
    pub(super) fn update(&mut self, Update { changed, left, .. }: Update) -> Vec<GroupId> {
        let mut touched = Vec::new();
        if let Some(left) = left {
            self.groups.retain(|group, _| {
                let range = left.get(left.partition_point(|it| it.1 < *group));
                let stays = range.is_some_and(|it| it.0 <= *group);
                touched.extend((!stays).then_some(*group));
                stays
            });
        }
        touched
            .extend(changed.groups.iter().filter(|it| it.1.changed > self.version).map(|it| *it.0));
        self.groups.extend(changed.groups);
        (self.version, self.removal) = (changed.version, changed.removal);
        touched
    }
}

/// Rising numbers as ranges: the first and the last of each.
fn ranges(groups: impl Iterator<Item = GroupId>) -> Vec<(GroupId, GroupId)> {
    let mut all: Vec<(GroupId, GroupId)> = Vec::new();
    for group in groups {
        match all.last_mut() {
            Some((_, last)) if last.number().saturating_add(1) == group.number() => *last = group,
            _ => all.push((group, group)),
        }
    }
    all
}
