//! The event queue: what will happen, in the order of time.

use quorate_host::sorted::SortedMap;

/// Events with their times. Of two at the same time, the one that was planned first comes first.
#[derive(Debug)]
pub(crate) struct Queue<E> {
    events: SortedMap<(u64, u64), E>,
    /// The last number that was given out, and that of the last event that was taken.
    given: u64,
    taken: u64,
}

impl<E> Queue<E> {
    pub(super) const fn new() -> Self {
        Self { events: SortedMap::new(), given: 0, taken: 0 }
    }

    /// A number that is larger than all earlier ones.
    pub(crate) const fn number(&mut self) -> u64 {
        self.given += 1;
        self.given
    }

    pub(super) fn push(&mut self, at: u64, event: E) {
        let number = self.number();
        self.events.insert((at, number), event);
    }

    pub(super) fn pop(&mut self) -> Option<E> {
        let ((_, number), event) = self.events.pop_first()?;
        self.taken = number;
        Some(event)
    }

    /// Puts back the last event that was taken. It keeps its rank among events of the same time.
    pub(crate) fn postpone(&mut self, until: u64, event: E) {
        self.events.insert((until, self.taken), event);
    }

    /// Lets all later events happen at this time.
    pub(crate) fn hasten(&mut self, latest: u64) {
        for ((_, number), event) in self.events.split_off(&(latest, 0)) {
            self.events.insert((latest, number), event);
        }
    }

    pub(super) fn first_time(&self) -> Option<u64> {
        self.events.first_key_value().map(|(key, _)| key.0)
    }
}
