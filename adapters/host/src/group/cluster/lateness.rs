//! Lengthens the election timeout while the timers of a node wait for room in its turns.
//!
//! Beside a dead node no group quiesces, and the heartbeats of all groups may be more than the nodes can handle. Heartbeats are then
//! late for as long as that node is dead. With a fixed election timeout the groups would lose their leaders again and again.

use quorate::time::{Instant, Span};

/// An election timeout lasts for at least so many times the longest recent delay of a timer.
const DELAYS: u64 = 4;
/// It is at most so many times the configured one.
const MOST_STRETCH: u64 = 32;
/// In each configured election timeout, it shrinks by itself divided by this.
const DECAY: u64 = 8;

#[derive(Default)]
pub(super) struct Lateness {
    /// While each turn leaves timers that are due: when the last one began, and for how long that has lasted. A turn counts for at
    /// most the configured timeout, because a pause of the process is no overload.
    behind: Option<(Instant, Span)>,
    timeout: Span,
    shrinks_at: Instant,
}

impl Lateness {
    /// Ends a turn after which the next timer is `due` then. Returns the election timeout.
    pub(super) fn end(&mut self, now: Instant, due: Option<Instant>, configured: Span) -> Span {
        let due = due.filter(|at| *at <= now);
        let lasted =
            self.behind.map_or(Span::ZERO, |it| it.1.plus(now.since(it.0).min(configured)));
        self.behind = due.map(|_| (now, lasted));
        let delay = due.map_or(Span::ZERO, |at| now.since(at).min(lasted));
        if now >= self.shrinks_at {
            self.timeout = self.timeout.minus(self.timeout.divided(DECAY));
            self.shrinks_at = now.after(configured);
        }
        let wanted = self.timeout.max(delay.times(DELAYS));
        self.timeout = wanted.clamp(configured, configured.times(MOST_STRETCH));
        self.timeout
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_timeout_follows_lasting_delays_up_to_its_limit_and_returns() {
        let (mut it, at) = (Lateness::default(), |it: u64| Instant::from_micros(1_000 * it));
        let mut end = |now, due| it.end(at(now), Some(at(due)), Span::millis(200)).as_millis();
        assert_eq!([9_000, 9_050, 9_100, 20_000].map(|now| end(now, 0)), [200, 200, 400, 1_200]);
        assert_eq!((101..=120).map(|nth| end(200 * nth, 0)).max(), Some(6_400));
        let later = Vec::from_iter((121..=150).map(|nth| end(200 * nth, 40_000)));
        assert_eq!((later[0], later[29]), (5_600, 200));
    }
}
