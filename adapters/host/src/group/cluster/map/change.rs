//! How the directory changes its map. The leader decides on the changes, and they only have to be checked here: a change that is
//! outdated has no effect. So a better plan never changes what an old log means.

use super::Map;
use super::membership::{Description, MOST, Membership, Record};
use super::placement::{Arrival, Course, Placement};
use crate::group::cluster::directory::DIRECTORY;
use crate::group::cluster::refounding::protocol::Origin;
use crate::group::cluster::{owners, slots};
use crate::sorted::{SortedMap, SortedSet};
use quorate::id::{GroupId, Incarnation, Index, Members, NodeId, Slot};
use serde::{Deserialize, Serialize};
use std::collections::VecDeque;

/// The epoch of all placements in a cluster that begins anew.
pub(crate) const FIRST_EPOCH: u64 = 1;

/// For how many nodes that have left the directory remembers their last slot.
const FORMER: usize = 1_024;

/// A change that nodes make. Clients cannot.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) enum Change {
    /// Makes the map, in which all nodes have all groups. The nodes have the slots that they had after so many replacements.
    Begin {
        membership: Membership,
        replacements: u32,
    },
    Admit(Application),
    /// What the node with this slot says about itself.
    Describe(NodeId, Slot, Description),
    /// The node with this slot must give up its replicas, and is forgotten then.
    Dismiss(NodeId, Slot),
    Found(GroupId, Vec<NodeId>),
    /// Moves a replica, if the group still has this epoch.
    Move {
        group: GroupId,
        epoch: u64,
        from: Option<Slot>,
        to: Option<NodeId>,
    },
    Home(GroupId, NodeId),
    Arrive(GroupId, Arrival),
    /// Founds a group in a cluster that has [begun anew](crate::group::cluster::anew). Its log begins with this entry.
    FoundAt(GroupId, Vec<NodeId>, Index),
    /// [Refounds](crate::group::cluster::refounding) a group, if it still has this epoch. It needs rules 7.
    Refound {
        group: GroupId,
        epoch: u64,
        founder: (NodeId, Incarnation),
        origin: Origin,
    },
}

/// A node with an empty data folder wants to take part.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct Application {
    pub(crate) node: NodeId,
    pub(crate) incarnation: Incarnation,
    pub(crate) description: Description,
    /// Whether it was told to join. Otherwise it may only succeed a node that was replaced.
    pub(crate) joins: bool,
    /// The version of the membership that did not list it. So a late application does not bring back a node that has left.
    pub(crate) version: u64,
}

/// The map, and what only the directory must know to change it.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub(crate) struct Master {
    pub(crate) map: Map,
    /// The nodes that have left, each with its last slot, the oldest first. Failure detectors ignore a node whose slot has fallen.
    former: VecDeque<(NodeId, Slot)>,
    /// That of each group that was refounded. A snapshot has them at its end, from rules 7 on.
    #[serde(skip)]
    pub(crate) origins: SortedMap<GroupId, Origin>,
}

impl Master {
    /// The first map. `founders` gives the replacements after which each group was founded.
    pub(crate) fn begin<'a>(
        membership: Membership,
        replaced: &[NodeId],
        founders: impl Iterator<Item = (GroupId, &'a [NodeId])>,
    ) -> Self {
        let nodes = Vec::from_iter(membership.nodes.keys().copied());
        let present = slots(&nodes, replaced);
        let place = |(group, before): (GroupId, &[NodeId])| {
            let owner = |node: &Option<NodeId>| node.unwrap_or(NodeId::ZERO);
            let mut it = Placement::new((0..).map(Slot::new).zip(present.iter().map(owner)), 0);
            let gone = it.members.iter_mut().filter(|it| it.node == NodeId::ZERO);
            gone.for_each(|it| it.course = Course::Leaves);
            let founders = (0..).map(Slot::new).zip(slots(&nodes, before));
            it.founders = founders.filter_map(|(slot, node)| node.map(|_| slot)).collect();
            let home =
                group.number().checked_rem(nodes.len() as u64).filter(|_| group != DIRECTORY);
            it.home = home.and_then(|at| nodes.get(at as usize).copied()).unwrap_or(NodeId::ZERO);
            (it.changed, it.is_moving) = (1, owners(&nodes, replaced).len() > nodes.len());
            (group, it)
        };
        let (membership, groups) =
            (Membership { version: 1, ..membership }, founders.map(place).collect());
        Self {
            map: Map { membership, version: 1, groups, removal: 0 },
            former: VecDeque::new(),
            origins: SortedMap::new(),
        }
    }

    /// The first map of a cluster that begins anew on this node. The log of each group begins with the entry `at`.
    pub(crate) fn anew(
        membership: Membership,
        node: NodeId,
        groups: impl Iterator<Item = GroupId>,
        at: Index,
    ) -> Self {
        let it = Placement::new([(Slot::new(0), node)].into_iter(), FIRST_EPOCH).beginning_at(at);
        let groups = groups.map(|group| (group, it.clone())).collect();
        Self {
            map: Map { membership, version: 1, groups, removal: 0 },
            former: VecDeque::new(),
            origins: SortedMap::new(),
        }
    }

    /// Makes changes, which share one version. `groups` are those that exist.
    pub(crate) fn apply(&mut self, changes: Vec<Change>, groups: &SortedSet<GroupId>) {
        let (of_nodes, of_groups): (Vec<_>, Vec<_>) = changes.into_iter().partition(|it| {
            matches!(it, Change::Admit(_) | Change::Describe(..) | Change::Dismiss(..))
        });
        let seen = self.map.membership.version;
        self.in_version(|it, version| {
            let made =
                of_nodes.into_iter().filter_map(|change| it.change_node(change, seen, version));
            let has_changed = made.count() > 0;
            it.map.membership.version = if has_changed { version } else { seen };
            of_groups
                .into_iter()
                .filter_map(|change| it.change_group(change, groups, version))
                .count()
                > 0
                || has_changed
        });
    }

    /// Whether a node has left, and has not joined again.
    pub(crate) fn has_left(&self, node: NodeId) -> bool {
        !self.map.membership.nodes.contains_key(&node) && self.former.iter().any(|it| it.0 == node)
    }

    /// The node has lost its data. Returns `false` if it has no higher slot left.
    pub(crate) fn replace(&mut self, node: NodeId) -> bool {
        if self.map.membership.nodes.get(&node).is_some_and(|it| it.slot.number() >= u8::MAX - 1) {
            return false;
        }
        self.in_version(|it, version| {
            let record =
                it.map.membership.nodes.get_mut(&node).filter(|it| it.incarnation.is_some());
            let Some(record) = record else { return false };
            (record.incarnation, record.since) = (None, version);
            it.map.membership.version = version;
            true
        });
        true
    }

    pub(crate) fn set_replication_factor(&mut self, factor: u8) {
        self.in_version(|it, version| {
            (it.map.membership.replication_factor, it.map.membership.version) = (factor, version);
            true
        });
    }

    pub(crate) fn remove(&mut self, groups: &[GroupId]) {
        groups.iter().for_each(|it| _ = self.origins.remove(it));
        self.in_version(|it, version| {
            let has_changed =
                groups.iter().filter_map(|group| it.map.groups.remove(group)).count() > 0;
            it.map.removal = if has_changed { version } else { it.map.removal };
            has_changed
        });
    }

    /// Gives the map its next version if `change` returns `true`, and forgets the leaving nodes that have no replica left.
    fn in_version(&mut self, change: impl FnOnce(&mut Self, u64) -> bool) {
        let version = self.map.version.saturating_add(1);
        if !change(self, version) {
            return;
        }
        self.map.version = version;
        let Map { membership, groups, .. } = &mut self.map;
        let is_empty = |node: &NodeId| groups.values().all(|it| it.on(*node, membership).is_none());
        let leaving = membership.nodes.iter().filter(|it| it.1.leaves).map(|it| *it.0);
        for node in Vec::from_iter(leaving.filter(is_empty)) {
            self.former.extend(membership.nodes.remove(&node).map(|it| (node, it.slot)));
            membership.version = version;
        }
        self.former.drain(..self.former.len().saturating_sub(FORMER));
    }

    fn change_node(&mut self, change: Change, seen: u64, version: u64) -> Option<()> {
        let nodes = &mut self.map.membership;
        match change {
            Change::Admit(it) if it.version == seen => self.admit(it, version),
            Change::Describe(node, slot, description) => {
                let it = nodes
                    .nodes
                    .get_mut(&node)
                    .filter(|it| it.slot == slot && it.incarnation.is_some())?;
                if it.is_described && it.description == description {
                    return None;
                }
                it.has_moved |= it.is_described && it.description.address != description.address;
                (it.description, it.is_described) = (description, true);
                Some(())
            }
            Change::Dismiss(node, slot) if nodes.can_spare(node, |_| true) => {
                nodes.nodes.get_mut(&node).filter(|it| it.slot == slot && !it.leaves)?.leaves =
                    true;
                Some(())
            }
            _ => None,
        }
    }

    fn admit(&mut self, it: Application, since: u64) -> Option<()> {
        let nodes = &mut self.map.membership.nodes;
        let (last, has_moved) = match nodes.get(&it.node) {
            Some(old) if old.incarnation.is_none() && !old.leaves => {
                (Some(old.slot), old.has_moved || old.description.address != it.description.address)
            }
            None if it.joins && nodes.len() < MOST && it.node != NodeId::ZERO => {
                (self.former.iter().rfind(|former| former.0 == it.node).map(|it| it.1), true)
            }
            _ => return None,
        };
        let slot = Slot::new(last.map_or(Some(0), |it| it.number().checked_add(1))?);
        let (incarnation, description) = (Some(it.incarnation), it.description);
        nodes.insert(
            it.node,
            Record {
                incarnation,
                slot,
                since,
                description,
                is_described: true,
                has_moved,
                leaves: false,
            },
        );
        Some(())
    }

    fn change_group(
        &mut self,
        change: Change,
        exist: &SortedSet<GroupId>,
        version: u64,
    ) -> Option<()> {
        let Map { membership, groups, .. } = &mut self.map;
        let is_able = |node: &NodeId| {
            membership.nodes.get(node).is_some_and(|it| it.incarnation.is_some() && !it.leaves)
        };
        match change {
            Change::Found(group, nodes) => {
                self.change_group(Change::FoundAt(group, nodes, Index::ZERO), exist, version)
            }
            Change::FoundAt(group, nodes, at)
                if exist.contains(&group) && !groups.contains_key(&group) =>
            {
                let nodes = SortedSet::from_iter(nodes);
                let is_sound =
                    (1..Members::MOST).contains(&nodes.len()) && nodes.iter().all(is_able);
                groups.insert(
                    is_sound.then_some(group)?,
                    Placement::new((0..).map(Slot::new).zip(nodes), version).beginning_at(at),
                );
                Some(())
            }
            Change::Move { group, epoch, from, to } if to.iter().all(is_able) => groups
                .get_mut(&group)
                .filter(|it| it.epoch == epoch)?
                .shift(from, to, membership, version),
            Change::Home(group, node) => {
                let it = groups.get_mut(&group).filter(|it| it.on(node, membership).is_some())?;
                (it.home, it.changed) = (node, version);
                Some(())
            }
            Change::Refound { group, epoch, founder: (node, incarnation), origin } => {
                membership.lists(node, incarnation)?;
                *groups.get_mut(&group).filter(|it| it.epoch == epoch)? =
                    Placement::refounded(node, version, origin.at);
                // So its first handshake tells a returning node that its placements are outdated.
                membership.version = version;
                self.origins.insert(group, origin);
                Some(())
            }
            Change::Arrive(group, arrival) => groups.get_mut(&group)?.arrive(arrival, version),
            _ => None,
        }
    }
}
