//! How long requests have lately waited in the [line](super::intake) of this node, as a round trip that its timers follow.
//!
//! That wait lies between two commands of a group. With shorter timers the group would quiesce after each command and wake for the
//! next, which takes half as many packets more. So the overload that has caused the line would grow.
//!
//! Each node [reports](LineDelay::told) its delay to the others, and a leader lengthens its heartbeat interval only as far as all its
//! followers allow. A node [keeps](LineDelay::kept) the longer election timeout for two seconds after it last reported that delay. Otherwise
//! its followers would start elections when the load ends, while their leaders still use the long interval.

use quorate::time::{Instant, Span};

const WINDOW: Span = Span::secs(1);
/// With this round trip a leader pauses for less than a second, after which a client repeats its request.
const MOST: Span = Span::millis(250);

#[derive(Default)]
pub(super) struct LineDelay {
    /// The longest delay in each of the last windows, the present one first.
    longest: [Span; 4],
    window_ends: Instant,
}

impl LineDelay {
    /// Takes the time for which the first group in the line has waited. It counts twice, because the lines of the nodes differ.
    pub(super) fn note(&mut self, now: Instant, wait: Span) {
        if now >= self.window_ends {
            let passed = now.since(self.window_ends).as_micros() / WINDOW.as_micros() + 1;
            for _ in 0..passed.min(self.longest.len() as u64) {
                self.longest.rotate_right(1);
                self.longest[0] = Span::ZERO;
            }
            self.window_ends = now.after(WINDOW);
        }
        self.longest[0] = self.longest[0].max(wait.times(2).min(MOST));
    }

    pub(super) fn told(&self) -> Span {
        self.longest[0].max(self.longest[1])
    }

    pub(super) fn kept(&self) -> Span {
        self.longest.into_iter().fold(Span::ZERO, Span::max)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after(it: &mut LineDelay, millis: u64, wait: u64) -> [u64; 2] {
        it.note(Instant::from_micros(1_000 * millis), Span::millis(wait));
        [it.told(), it.kept()].map(Span::as_millis)
    }

    #[test]
    fn a_delay_is_kept_for_two_seconds_after_it_was_last_told() {
        let it = &mut LineDelay::default();
        assert_eq!(after(it, 0, 40), [80, 80]);
        assert_eq!(after(it, 1_000, 0), [80, 80]);
        assert_eq!(after(it, 2_000, 0), [0, 80]);
        assert_eq!(after(it, 3_000, 0), [0, 80]);
        assert_eq!(after(it, 4_000, 0), [0, 0]);
    }

    #[test]
    fn a_long_wait_counts_up_to_a_limit_and_ends_while_the_node_sleeps() {
        let it = &mut LineDelay::default();
        assert_eq!(after(it, 0, 900), [250, 250]);
        assert_eq!(after(it, 60_000, 0), [0, 0]);
    }
}
