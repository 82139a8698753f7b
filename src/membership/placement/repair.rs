//! The steps that give each group the number of replicas that it wants: the rules 1 to 4.

use super::tally::Tally;
use super::{Group, Source, Step};
use crate::id::{Members, Slot};

impl Tally {
    pub(super) fn founding(&self, place: usize, group: &Group) -> Option<Step> {
        if group.size() > 0 {
            return None;
        }
        let mut nodes = Members::NONE;
        for _ in 0..group.wanted {
            let best = |among: Members| self.best(place, among.minus(nodes), nodes);
            let next = best(self.able()).or_else(|| best(self.staying.shared(self.with_disk)));
            nodes = next.map_or(nodes, |it| nodes.with(it));
        }
        (!nodes.is_empty()).then_some(Step::Found(nodes))
    }

    pub(super) fn repair(&self, place: usize, group: &Group) -> Option<Step> {
        if !self.has_quorum(group) {
            return None;
        }
        if !group.is_moving && group.size() > self.size_for(group) {
            return self.shrinking(group);
        }
        // A move under way is changed only if it would never end.
        let unfit = match group.is_moving {
            true => group.joining.minus(self.able()),
            false => group.nodes.minus(self.staying),
        };
        let (from, others) = match unfit.iter().next() {
            _ if group.lost > 0 && self.best_for(place, group, group.nodes).is_some() => {
                (Source::Lost, group.nodes)
            }
            Some(node) => (Source::Node(node), group.nodes.without(node)),
            None if !group.is_moving && group.size() < self.size_for(group) => {
                (Source::Nothing, group.nodes)
            }
            None => return None,
        };
        let to = self.best_for(place, group, others).filter(|it| self.has_room(*it))?;
        Some(Step::Move { from, to: Some(to) })
    }

    fn best_for(&self, place: usize, group: &Group, others: Members) -> Option<Slot> {
        self.best(place, self.able().minus(group.nodes), others)
    }

    /// Drops the replica that the group misses least.
    fn shrinking(&self, group: &Group) -> Option<Step> {
        if group.lost > 0 {
            return Some(Step::Move { from: Source::Lost, to: None });
        }
        let node = group.nodes.iter().max_by_key(|it| {
            let (leaves, is_silent) = (!self.staying.contains(*it), !self.answering.contains(*it));
            (leaves, is_silent, self.crowd(*it, group.nodes), self.share(*it).replicas)
        })?;
        self.has_room(node).then_some(Step::Move { from: Source::Node(node), to: None })
    }
}
