//! What each node has, and the questions that all rules ask about it.

use super::{Group, Node};
use crate::id::{Members, Slot};
use crate::rng::Rng;

/// What is counted for one node.
#[derive(Clone, Copy, Default, Debug)]
pub(super) struct Share {
    pub(super) replicas: u32,
    pub(super) homes: u32,
    /// The replicas that it is receiving, or dropping without a successor.
    busy: u32,
    /// The nodes of its zone.
    zone: Members,
}

/// The nodes of the cluster with their shares.
#[derive(Clone, Debug)]
pub(super) struct Tally {
    shares: [Share; Members::MOST],
    pub(super) answering: Members,
    pub(super) staying: Members,
    pub(super) with_disk: Members,
    at_once: u32,
}

impl Tally {
    pub(super) fn new(nodes: &[Node], groups: &[Group], at_once: u32) -> Self {
        let those = |is: &dyn Fn(&Node) -> bool| -> Members {
            let all = Members::first(Members::MOST).iter().zip(nodes);
            all.filter(|it| is(it.1)).map(|it| it.0).collect()
        };
        let mut shares = [Share::default(); Members::MOST];
        for (share, node) in shares.iter_mut().zip(nodes) {
            share.zone = those(&|it| it.zone == node.zone);
        }
        let mut tally = Self {
            shares,
            answering: those(&|it| it.answers && it.has_disk),
            staying: those(&|it| !it.leaves),
            with_disk: those(&|it| it.has_disk),
            at_once,
        };
        for group in groups {
            tally.count(group, u32::saturating_add);
        }
        tally
    }

    /// Adds a group to the shares of its nodes, or takes it away.
    pub(super) fn count(&mut self, group: &Group, change: fn(u32, u32) -> u32) {
        // A move without a quorum does not go on, so it keeps no other move waiting.
        let busy = match group.joining {
            _ if !self.has_quorum(group) => Members::NONE,
            joining if joining.is_empty() => group.leaving,
            joining => joining,
        };
        for node in group.nodes.and(busy).iter() {
            let Some(it) = self.shares.get_mut(node.position()) else { continue };
            let has = group.counts && group.nodes.contains(node);
            it.replicas = change(it.replicas, has.into());
            it.homes = change(it.homes, (has && group.home == Some(node)).into());
            it.busy = change(it.busy, busy.contains(node).into());
        }
    }

    pub(super) fn occupy(&mut self, node: Slot) {
        self.shares
            .get_mut(node.position())
            .into_iter()
            .for_each(|it| it.busy = it.busy.saturating_add(1));
    }

    pub(super) fn share(&self, node: Slot) -> Share {
        self.shares.get(node.position()).copied().unwrap_or_default()
    }

    /// The nodes that may receive a replica.
    pub(super) const fn able(&self) -> Members {
        self.answering.shared(self.staying)
    }

    /// Whether a node may begin another move.
    pub(super) fn has_room(&self, node: Slot) -> bool {
        self.share(node).busy < self.at_once
    }

    /// How many replicas a group should have on these nodes.
    pub(super) fn size_for(&self, group: &Group) -> usize {
        self.staying.len().min(group.wanted.into())
    }

    /// Whether most of the members answer that the group had before its moves.
    pub(super) fn has_quorum(&self, group: &Group) -> bool {
        let has_majority = |of: Members| {
            let all = of.len().saturating_add(group.lost.saturating_sub(group.lost_joining).into());
            of.shared(self.answering).len() > all / 2
        };
        let before = group.nodes.minus(group.joining);
        // A node that was to join and has been given up is among the leaving ones, although it never had a vote.
        has_majority(before.and(group.leaving))
            || has_majority(before.and(group.leaving.shared(self.answering)))
                && group.leaving.len() > 1
    }

    /// How many of the `others` are in the zone of a node.
    pub(super) fn crowd(&self, node: Slot, others: Members) -> usize {
        self.share(node).zone.shared(others).without(node).len()
    }

    /// The node `among` these that suits a group with the `others` best. Chance, which follows from the group's place, decides
    /// between equal nodes. So the groups of a node have many partners, which all help to build its replicas again.
    pub(super) fn best(&self, place: usize, among: Members, others: Members) -> Option<Slot> {
        among.iter().min_by_key(|node| {
            let chance = Rng::new((place as u64) << 8 | u64::from(node.number())).draw();
            (self.crowd(*node, others), self.share(*node).replicas, chance)
        })
    }
}
