//! How often a member is sent what it lacks. A short request can cause much work, so each member is served once in a while.

use quorate::group::Fetch;
use quorate::id::Slot;
use quorate::time::{Instant, Span};
use std::collections::BTreeMap;

/// The least time between two answers with entries to one member, and between two with a state.
const BETWEEN_SEGMENTS: Span = Span::micros(200);
const BETWEEN_STATES: Span = Span::millis(100);

/// When each member may be served next.
#[derive(Default)]
pub(super) struct Pauses {
    /// With the newest request that came before that time. A correct member sends one if the round trip is shorter than the pause.
    segments: BTreeMap<Slot, (Instant, Option<Fetch>)>,
    states: BTreeMap<Slot, Instant>,
}

impl Pauses {
    /// Whether a request for entries may be answered now. Otherwise [`take_due`](Self::take_due) returns it after the pause.
    pub(super) fn may_send_entries(&mut self, now: Instant, to: Slot, request: Fetch) -> bool {
        let (next, waiting) = self.segments.entry(to).or_insert((now, None));
        let may = now >= *next;
        *waiting = (!may).then_some(request);
        if may {
            *next = now.after(BETWEEN_SEGMENTS);
        }
        may
    }

    /// Whether a request for a state may be answered now.
    pub(super) fn may_send_state(&mut self, now: Instant, to: Slot) -> bool {
        let next = self.states.entry(to).or_insert(now);
        let may = now >= *next;
        if may {
            *next = now.after(BETWEEN_STATES);
        }
        may
    }

    /// When the first request that waits is due.
    pub(super) fn deadline(&self) -> Option<Instant> {
        self.segments.values().filter_map(|(next, waiting)| waiting.map(|_| *next)).min()
    }

    /// A request whose pause is over, and its sender.
    pub(super) fn take_due(&mut self, now: Instant) -> Option<(Slot, Fetch)> {
        let mut due = self.segments.iter_mut().filter(|(_, (next, _))| now >= *next);
        due.find_map(|(from, (_, waiting))| Some((*from, waiting.take()?)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fetch(epoch: u8) -> Fetch {
        postcard::from_bytes(&[epoch, 0, 0]).expect("an epoch, a term and an index")
    }

    #[test]
    fn a_request_within_the_pause_is_answered_after_it() {
        let (mut pauses, member, at) = (Pauses::default(), Slot::new(1), Instant::from_micros);
        assert!(pauses.may_send_entries(at(1_000), member, fetch(1)));
        assert!(!pauses.may_send_entries(at(1_050), member, fetch(2)));
        assert!(!pauses.may_send_entries(at(1_100), member, fetch(3)));
        assert!(pauses.may_send_entries(at(1_100), Slot::new(2), fetch(4)));
        assert_eq!((pauses.deadline(), pauses.take_due(at(1_199))), (Some(at(1_200)), None));
        assert_eq!(pauses.take_due(at(1_200)), Some((member, fetch(3))));
        assert_eq!((pauses.deadline(), pauses.take_due(at(1_200))), (None, None));
    }
}
