//! Which groups of a node may fetch the state of a database. The chunks of more would crowd out the messages of the others.

use crate::sorted::{SortedMap, SortedSet};
use quorate::id::GroupId;
use quorate::time::{Instant, Span};

/// How many fetch at a time.
const MOST: usize = 4;
/// One that has made no progress for so long gives its turn to one that waits.
const STALLED: Span = Span::secs(1);

#[derive(Default)]
pub(super) struct Fetching {
    /// Each with the time of its last progress.
    active: SortedMap<GroupId, Instant>,
    /// The others, in the order in which they have asked.
    line: SortedSet<(Instant, GroupId)>,
    waiting_since: SortedMap<GroupId, Instant>,
}

impl Fetching {
    /// Whether a group that lacks a state may fetch it now.
    pub(super) fn admits(&mut self, now: Instant, group: GroupId, advanced_at: Instant) -> bool {
        if let Some(last) = self.active.get_mut(&group) {
            *last = advanced_at.max(*last);
            return true;
        }
        self.line.insert((*self.waiting_since.entry(group).or_insert(now), group));
        if self.next().is_none_or(|(next, at)| next != group || now < at) {
            return false;
        }
        self.slowest().inspect(|it| _ = self.active.remove(&it.1));
        self.remove(group);
        self.active.insert(group, now);
        true
    }

    /// A group lacks nothing, or is closed.
    pub(super) fn remove(&mut self, group: GroupId) {
        self.active.remove(&group);
        self.waiting_since.remove(&group).inspect(|since| _ = self.line.remove(&(*since, group)));
    }

    /// The group that has waited longest, and when it must ask again.
    pub(super) fn next(&self) -> Option<(GroupId, Instant)> {
        Some((
            self.line.first()?.1,
            self.slowest().map_or(Instant::ORIGIN, |it| it.0.after(STALLED)),
        ))
    }

    /// The active group whose progress is oldest, if there is no room for another.
    fn slowest(&self) -> Option<(Instant, GroupId)> {
        self.active
            .iter()
            .map(|(group, at)| (*at, *group))
            .min()
            .filter(|_| self.active.len() >= MOST)
    }
}
