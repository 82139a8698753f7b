//! Changes that a node of a former group hands in.
//!
//! A restored group lacks what the former log has written after the backup, and a merge brings only the changes of members. So a merge
//! must not bring the removals without the values that have replaced them.

use super::{Actor, Document, Dot, Value};
use crate::bounded::Tree;
use crate::codec::Codec;
use crate::limits::VALUES;

impl<K: Codec + Ord + Clone, T: Codec + Clone> Document<K, T> {
    /// This copy of a node, as it is handed in to a group that may have been restored since. It has those values of `group` again that only
    /// the lost part of the log has replaced or deleted. Send what is [`missing`](Self::missing) of it,
    /// [except](super::Wanted::except) the changes of the log.
    #[must_use]
    pub fn handed_in_to(&self, group: &Self) -> Self {
        let mut removers = Tree::<Dot, Dot, VALUES>::new();
        for (by, removed) in self.history.all().filter(|(by, removed)| by > removed) {
            if by.actor != Actor::LOG || removers.get(&removed).is_none() {
                let _ = removers.insert(removed, by); // The history has no more records.
            }
        }
        // The change of a member that has removed a value, or what the log has put in its place.
        let member_behind = |dot: &Dot| {
            core::iter::successors(removers.get(dot), |it| removers.get(it))
                .find(|it| it.actor != Actor::LOG)
                .copied()
        };
        let shared =
            if self.begun == group.begun { group.seen.of(Actor::LOG) } else { group.begun };
        let has_lost_log = self.is_new && self.seen.of(Actor::LOG) > shared;
        let mut copy = self.clone();
        for ((place, dot), value) in group.values.iter() {
            if !self.seen.has(*dot) || self.has_value(*dot) {
                continue;
            }
            let mut successors =
                self.at(place).filter(|it| replaces(*it, (*dot, value))).map(|it| it.0).peekable();
            let stays = if successors.peek().is_some() {
                successors.all(|it| it.actor == Actor::LOG && !group.has_value(it))
            } else {
                has_lost_log && member_behind(dot).is_none()
            };
            // The former group may have gone on beside the restored one, so its timestamps can cover values that it never had.
            let is_unseen =
                self.begun < group.begun && dot.actor == Actor::LOG && dot.stamp > group.begun;
            if stays || is_unseen {
                copy.put(*dot, place.clone(), value.clone());
            } else if let Some(by) = member_behind(dot).filter(|it| removers.get(dot) != Some(it)) {
                copy.history.record(by, *dot);
            }
        }
        for (by, removed) in self.history.all() {
            // Before rules 3, a group refuses the removal of a value that it has never seen.
            let is_lost = !group.is_new && removed.actor == Actor::LOG && !group.seen.has(removed);
            if is_lost || copy.has_value(removed) {
                copy.history.take_back(by, removed);
            }
        }
        copy
    }

    fn has_value(&self, dot: Dot) -> bool {
        self.places.get(&dot.key()).is_some()
    }
}

/// Whether a value stands for an earlier one at its place.
fn replaces<T>((dot, value): (Dot, &Value<T>), (earlier, was): (Dot, &Value<T>)) -> bool {
    let is_reset = |it: &Value<T>| matches!(it, Value::Reset { .. });
    dot > earlier
        && match (value.share(dot), was.share(earlier)) {
            (Some((since, _)), Some((began, _))) => {
                dot.actor == earlier.actor && (since == began || matches!(was, Value::Count(_)))
            }
            (None, None) => !is_reset(value) && !is_reset(was),
            _ => false,
        }
}
