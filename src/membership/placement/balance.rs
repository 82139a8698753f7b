//! The steps that spread the replicas over the zones and the nodes, and the homes over the members: the rules 5 to 7.

use super::tally::Tally;
use super::{Group, Source, Step};
use crate::id::Slot;

impl Tally {
    /// Whether a group needs no repair, and all its members answer.
    fn is_sound(&self, group: &Group) -> bool {
        !group.is_moving
            && group.nodes.minus(self.able()).is_empty()
            && group.lost == 0
            && group.size() == self.size_for(group)
    }

    pub(super) fn spread_over_zones(&self, place: usize, group: &Group) -> Option<Step> {
        let crowd = |node| self.crowd(node, group.nodes);
        let from = group.nodes.iter().max_by_key(|it| (crowd(*it), self.share(*it).replicas));
        let from = from.filter(|it| crowd(*it) > 0 && self.is_sound(group))?;
        let others = group.nodes.without(from);
        let to = self.best(place, self.able().minus(group.nodes), others)?;
        let step = Step::Move { from: Source::Node(from), to: Some(to) };
        (self.crowd(to, others) < crowd(from) && self.has_room(to)).then_some(step)
    }

    /// The move that evens out the greatest difference. If its receiver is busy, no lesser move is made instead: that one might have
    /// to be undone.
    pub(super) fn balancing(&self, groups: &[Group]) -> Option<(usize, Step)> {
        let replicas = |node: &Slot| self.share(*node).replicas;
        let least = self.able().iter().map(|it| replicas(&it)).min()?;
        let most = self.able().iter().map(|it| replicas(&it)).max()?;
        let (mut greatest, mut best) = (1, None);
        for (place, group) in groups.iter().enumerate() {
            if greatest >= most.saturating_sub(least) {
                break;
            }
            for from in group.nodes.iter().filter(|_| group.counts && self.is_sound(group)) {
                if replicas(&from).saturating_sub(least) <= greatest {
                    continue;
                }
                let others = group.nodes.without(from);
                let suits = |to: &Slot| self.crowd(*to, others) <= self.crowd(from, others);
                let to = self.able().minus(group.nodes).iter().filter(suits).min_by_key(replicas);
                let difference = to.map_or(0, |to| replicas(&from).saturating_sub(replicas(&to)));
                if difference > greatest {
                    (greatest, best) = (difference, to.map(|to| (place, from, to)));
                }
            }
        }
        let (place, from, to) = best.filter(|it| self.has_room(it.2))?;
        Some((place, Step::Move { from: Source::Node(from), to: Some(to) }))
    }

    /// A silent node keeps its homes, so it gets its share of the leaders when it returns.
    pub(super) fn home(&self, _: usize, group: &Group) -> Option<Step> {
        let homes = |node: &Slot| self.share(*node).homes;
        let to =
            group.nodes.shared(self.able()).iter().min_by_key(homes).filter(|_| group.counts)?;
        let moves = match group.home.filter(|it| group.nodes.contains(*it)) {
            Some(from) => {
                self.answering.contains(from) && homes(&from) > homes(&to).saturating_add(1)
            }
            None => true,
        };
        moves.then_some(Step::Home(to))
    }
}
