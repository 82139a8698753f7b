//! Which nodes have a group, and where a client should ask for it.

use super::driver::Driver;
use super::map::membership::Membership;
use super::map::placement::{Course, Placement};
use crate::service::Service;
use quorate::id::{GroupId, NodeId, Slot};

impl<S: Service> Driver<S> {
    /// `None` if this node has no map, or the map does not have the group.
    pub(super) fn placement(&self, group: GroupId) -> Option<(&Placement, &Membership)> {
        let map = self.view.map()?;
        Some((map.groups.get(&group)?, &map.membership))
    }

    /// The members of a group whose replicas are not lost, in the order of their nodes.
    pub(super) fn members_of(&self, group: GroupId) -> Vec<(Slot, NodeId)> {
        let mut all: Vec<_> = match self.placement(group) {
            Some((it, nodes)) => it.existing(nodes).map(|it| (it.slot, it.node)).collect(),
            None => self.settings.slots().filter(|_| self.view.map().is_none()).collect(),
        };
        all.sort_unstable_by_key(|it| it.1);
        all
    }

    pub(super) fn nodes_of(&self, group: GroupId) -> Vec<NodeId> {
        self.members_of(group).into_iter().map(|it| it.1).collect()
    }

    /// The node that should lead a group.
    pub(super) fn home(&self, group: GroupId) -> Option<NodeId> {
        if self.view.map().is_some() {
            return Some(self.placement(group)?.0.home).filter(|it| *it != NodeId::ZERO);
        }
        let nodes = &self.settings.nodes;
        let at =
            group.number().checked_rem(nodes.len() as u64).filter(|_| group != GroupId::ZERO)?;
        nodes.get(at as usize).copied()
    }

    /// For a group that this node does not have: a member that runs, if possible the one that should lead.
    pub(super) fn redirection(&self, group: GroupId) -> Option<(NodeId, String)> {
        let (placement, nodes) = self.placement(group)?;
        let running =
            placement.existing(nodes).filter(|it| it.node != self.view.me && self.runs(it.node));
        let best =
            running.max_by_key(|it| (it.course == Course::Stays, it.node == placement.home))?;
        Some((best.node, self.view.address(best.node)))
    }

    /// Whether this node takes a message that another one has sent in this epoch of a group. If it lacks the epoch, it asks for it.
    pub(super) fn admits(&mut self, group: GroupId, from: NodeId, epoch: u64) -> bool {
        self.hear_version(from, epoch);
        match self.placement(group) {
            Some((it, nodes)) => it.admits(epoch, [from, self.view.me], nodes),
            None => {
                epoch == 0
                    && self.view.map().is_none()
                    && self.view.record(from).is_none_or(|it| it.since == 0)
            }
        }
    }
}
