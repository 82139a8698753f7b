//! Limits how many groups do something at a time. A slow node frees its places later, and so begins less.

use crate::sorted::SortedMap;
use quorate::id::GroupId;
use quorate::time::{Instant, Span};

pub(super) struct Places {
    pub(super) count: usize,
    /// How long a group keeps its place at most. One that gets nowhere must not stop the others.
    longest: Span,
    /// By what factor that time is longer at present, because round trips are.
    pub(super) stretch: u64,
    /// Each with the time since when.
    taken: SortedMap<GroupId, Instant>,
}

impl Places {
    pub(super) const fn new(count: usize, longest: Span) -> Self {
        Self { count, longest, stretch: 1, taken: SortedMap::new() }
    }

    /// The count for this election timeout, if a LAN has so many. A longer timeout means longer round trips.
    pub(super) fn scaled(on_a_lan: usize, timeout: Span) -> usize {
        on_a_lan.saturating_mul((timeout.as_millis() / crate::config::LAN_MS).max(1) as usize)
    }

    pub(super) fn has_room(&mut self, now: Instant) -> bool {
        if self.taken.len() >= self.count {
            self.taken.retain(|_, since| now < since.after(self.longest.times(self.stretch)));
        }
        self.taken.len() < self.count
    }

    pub(super) fn has(&self, group: GroupId) -> bool {
        self.taken.contains_key(&group)
    }

    pub(super) fn take(&mut self, now: Instant, group: GroupId) {
        self.taken.insert(group, now);
    }

    /// Frees the place of a group, unless it still `needs` it.
    pub(super) fn note(&mut self, group: GroupId, needs: impl FnOnce() -> bool) {
        if self.has(group) && !needs() {
            self.taken.remove(&group);
        }
    }

    /// When to look for room again.
    pub(super) fn deadline(&self) -> Instant {
        let first = self.taken.values().min().filter(|_| self.taken.len() >= self.count);
        first.map_or(Instant::ORIGIN, |it| it.after(self.longest.times(self.stretch)))
    }
}
