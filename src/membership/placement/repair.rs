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
        let is_too_large = group.size() > self.size_for(group);
        let successor = |others| self.best_for(place, group, others);
        let (from, others) = match self.unfit(group) {
            _ if group.lost > 0 && (is_too_large || successor(group.nodes).is_some()) => {
                (Source::Lost, group.nodes)
            }
            Some(node) => (Source::Node(node), group.nodes.without(node)),
            None if !group.is_moving && group.size() < self.size_for(group) => {
                (Source::Nothing, group.nodes)
            }
            None => return None,
        };
        if is_too_large {
            return Some(Step::Move { from, to: None });
        }
        Some(Step::Move { from, to: Some(successor(others).filter(|it| self.has_room(*it))?) })
    }

    /// A node that must give up its replica: it leaves, or the moves under way would never end with it.
    fn unfit(&self, group: &Group) -> Option<Slot> {
        // The leader drops a voter only if the others have a quorum.
        let is_stuck =
            group.is_moving && group.nodes.shared(self.answering).len() <= group.size() / 2;
        let silent = if is_stuck { group.nodes.minus(self.answering) } else { Members::NONE };
        let each = [group.joining.minus(self.able()), silent, group.nodes.minus(self.staying)];
        each.iter().find_map(|it| it.iter().next())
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
