//! How often a member is sent what it lacks. A short request can cause much work, so each member is served once in a while.

use crate::bounded::Map;
use crate::id::Slot;
use crate::limits::MOST;
use crate::time::{Instant, Span};

/// When each member's next request of one kind may be answered.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Pauses<R> {
    pause: Span,
    /// With the newest request that came before that time. A correct member sends one if the round trip is shorter than the pause.
    next: Map<Slot, (Instant, Option<R>), { MOST.members }>,
}

impl<R> Pauses<R> {
    pub(super) const fn new(pause: Span) -> Self {
        Self { pause, next: Map::new() }
    }

    /// The request, if it may be answered now. Otherwise [`take_due`](Self::take_due) returns it after the pause.
    pub fn admit(&mut self, now: Instant, from: Slot, request: R) -> Option<R> {
        let (next, waiting) = self.next.or_insert(from, (now, None))?;
        *waiting = Some(request);
        waiting.take_if(|_| now >= *next).inspect(|_| *next = now.after(self.pause))
    }

    /// When the first request that waits is due.
    #[must_use]
    pub fn deadline(&self) -> Option<Instant> {
        self.next.values().filter(|it| it.1.is_some()).map(|it| it.0).min()
    }

    /// A request whose pause is over, and its sender.
    pub fn take_due(&mut self, now: Instant) -> Option<(Slot, R)> {
        let mut due = self.next.iter_mut().filter(|(_, (next, _))| now >= *next);
        due.find_map(|(from, (_, waiting))| Some((*from, waiting.take()?)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_within_the_pause_is_answered_after_it() {
        let (mut pauses, member, at) =
            (Pauses::new(Span::micros(200)), Slot::new(1), Instant::from_micros);
        assert_eq!(pauses.admit(at(1_000), member, 1), Some(1));
        assert_eq!(pauses.admit(at(1_050), member, 2), None);
        assert_eq!(pauses.admit(at(1_100), member, 3), None);
        assert_eq!(pauses.admit(at(1_100), Slot::new(2), 4), Some(4));
        assert_eq!((pauses.deadline(), pauses.take_due(at(1_199))), (Some(at(1_200)), None));
        assert_eq!(pauses.take_due(at(1_200)), Some((member, 3)));
        assert_eq!((pauses.deadline(), pauses.take_due(at(1_200))), (None, None));
    }
}
