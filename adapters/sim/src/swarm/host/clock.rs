//! The clocks of a member or client: a monotonic clock that can run too fast, too slowly or not at
//! all, and a wall clock that can jump.
//!
//! All times are whole microseconds of simulated time, and all conversions use integers, so that a
//! run is the same on every machine.

use quorate::time::{Instant, Now, Wall};

/// The wall clock time at the start of a run: an arbitrary day in 2026, in microseconds.
const EPOCH: i64 = 1_790_000_000_000_000;

/// A monotonic clock and a wall clock.
#[derive(Clone, Debug)]
pub struct Clocks {
    /// The monotonic clock showed `shown` at `since`, and runs at `rate` millionths of the right
    /// speed.
    shown: u64,
    since: u64,
    rate: u64,
    /// How far the wall clock is ahead of the simulated time, in microseconds.
    pub ahead: i64,
    /// The time at which the wall clock stopped, if it did.
    pub frozen: Option<i64>,
    /// Whether there is a wall clock.
    pub has_wall: bool,
}

impl Clocks {
    /// Correct clocks. The monotonic clock starts at `shown`.
    pub const fn starting_at(shown: u64) -> Self {
        Self { shown, since: 0, rate: 1_000_000, ahead: 0, frozen: None, has_wall: true }
    }

    /// A correct monotonic clock that starts at 0, and a wall clock that is so far ahead.
    pub(crate) const fn ahead_by(ahead: i64) -> Self {
        Self { ahead, ..Self::starting_at(0) }
    }

    /// The time on a correct wall clock.
    pub const fn civil(at: u64) -> u64 {
        EPOCH as u64 + at
    }

    /// The times on both clocks.
    pub fn show(&self, at: u64) -> Now {
        let mono = Instant::from_micros(self.mono(at));
        let civil = self.frozen.unwrap_or(EPOCH + at as i64 + self.ahead);
        let wall = self.has_wall.then(|| Wall::from_micros(civil as u64));
        Now { mono, wall }
    }

    fn mono(&self, at: u64) -> u64 {
        self.shown + scale(at.saturating_sub(self.since), self.rate, 1_000_000)
    }

    /// The first simulated time, not before `at`, at which the monotonic clock reaches an instant.
    /// None if the clock has stopped before.
    pub fn when(&self, instant: Instant, at: u64) -> Option<u64> {
        let left = instant.as_micros().saturating_sub(self.mono(at));
        if left == 0 {
            return Some(at);
        }
        if self.rate == 0 {
            return None;
        }
        let total = instant.as_micros() - self.shown;
        // One more, because both conversions round down.
        Some(self.since + scale(total, 1_000_000, self.rate) + 1)
    }

    /// How much the monotonic clock gains in this simulated time, rounded up.
    pub(crate) const fn gain_in(&self, span: u64) -> u64 {
        span.saturating_mul(self.rate.saturating_sub(1_000_000)).div_ceil(1_000_000)
    }

    /// Changes the speed of the monotonic clock. One million is the right speed.
    pub fn run_at(&mut self, at: u64, rate: u64) {
        (self.shown, self.since, self.rate) = (self.mono(at), at, rate);
    }

    /// Sets the monotonic clock, as a reboot does.
    pub fn reset(&mut self, at: u64, shown: u64) {
        (self.shown, self.since) = (shown, at);
    }

    /// Stops the wall clock.
    pub fn freeze(&mut self, at: u64) {
        self.frozen = Some(EPOCH + at as i64 + self.ahead);
    }
}

fn scale(span: u64, by: u64, of: u64) -> u64 {
    if by == of { span } else { (u128::from(span) * u128::from(by) / u128::from(of)) as u64 }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn when_returns_the_first_moment_at_which_the_clock_reaches_the_deadline() {
        for rate in [1, 999_000, 1_000_000, 1_000_500, 2_000_000] {
            let mut clocks = Clocks::starting_at(77);
            clocks.run_at(1_000, rate);
            let instant = Instant::from_micros(5_077);
            let at = clocks.when(instant, 1_000).expect("the clock runs");
            assert!(clocks.show(at).mono >= instant, "rate {rate}");
            assert!(clocks.show(at - 2).mono < instant, "rate {rate}");
        }
    }

    #[test]
    fn a_stopped_clock_reaches_no_later_deadline() {
        let mut clocks = Clocks::starting_at(0);
        clocks.run_at(10, 0);
        assert_eq!(clocks.when(Instant::from_micros(11), 10), None);
        assert_eq!(clocks.when(Instant::from_micros(10), 10), Some(10));
    }
}
