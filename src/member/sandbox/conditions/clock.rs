//! The two clocks of a computer.

use super::scaled;
use crate::rng::Rng;
use crate::time::{Instant, Now, Span, Wall};

const MILLION: i128 = 1_000_000;
const DAY: u64 = 86_400_000_000;
const YEAR: i64 = 365 * DAY.cast_signed();
/// The most parts per million that a crystal gains or loses. A holder allows for ten times as many.
const CRYSTAL: u64 = 100;
/// The most microseconds by which a clock that NTP keeps is off. Two such clocks differ by less than a group tolerates.
const KEPT: u64 = 100_000;

/// How the clocks of a computer differ from the true time.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Clock {
    /// The true time at which the monotonic clock showed zero.
    booted: Instant,
    /// The parts per million that the monotonic clock gains.
    gain: i64,
    wall: Option<Offset>,
}

/// How far a wall clock is ahead.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct Offset {
    /// In microseconds, at the true time `since`.
    micros: i64,
    since: Instant,
    /// The parts per million that it gains from then on.
    gain: i64,
}

/// What a wall clock shows from some moment on.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Setting {
    /// There is no wall clock.
    Absent,
    /// It is ahead by so many microseconds. Zero corrects it.
    Ahead(i64),
    /// It gains so many parts per million.
    Drifting(i64),
    /// It counts from 1970, as after a boot without a battery.
    In1970,
}

/// A number from `-most` to `most`.
fn signed(rng: &mut Rng, most: u64) -> i64 {
    let size = rng.below(most.saturating_add(1)).cast_signed();
    if rng.below(2) == 0 { size } else { size.saturating_neg() }
}

/// So many parts per million of a time, in microseconds.
fn share(span: Span, parts: i64) -> i64 {
    let product = i128::from(span.as_micros()).saturating_mul(parts.into());
    (product / MILLION).try_into().unwrap_or(0)
}

impl Setting {
    /// A clock that NTP keeps.
    pub fn right(rng: &mut Rng) -> Self {
        Self::Ahead(signed(rng, KEPT))
    }

    /// A wrong clock. A drift reaches the rate at which `chrony` slews.
    pub fn wrong(rng: &mut Rng) -> Self {
        match rng.below(7) {
            0 => Self::Absent,
            1 => Self::In1970,
            2 => Self::Ahead(YEAR),
            3 => {
                Self::Ahead(scaled(rng, DAY, const { 9_000 * YEAR.cast_unsigned() }).cast_signed())
            }
            4 => {
                let most = scaled(rng, CRYSTAL, 83_333);
                Self::Drifting(signed(rng, most))
            }
            _ => {
                let most = scaled(rng, 300_000, DAY);
                Self::Ahead(signed(rng, most))
            }
        }
    }
}

impl Clock {
    /// The most parts per million by which two monotonic clocks drift apart.
    pub const MOST_DRIFT: u32 = 200;

    /// Clocks that show the true time.
    pub const TRUE: Self = Self {
        booted: Instant::ORIGIN,
        gain: 0,
        wall: Some(Offset { micros: 0, since: Instant::ORIGIN, gain: 0 }),
    };

    /// The clocks of a computer that is in order, and boots now.
    pub fn draw(rng: &mut Rng, now: Now) -> Self {
        let mut clock = Self { booted: now.mono, gain: signed(rng, CRYSTAL), wall: None };
        clock.set(Setting::right(rng), now);
        clock
    }

    /// Lets the monotonic clock begin at zero.
    pub const fn boot(&mut self, now: Instant) {
        self.booted = now;
    }

    /// Changes the wall clock.
    pub fn set(&mut self, setting: Setting, now: Now) {
        let steady = |micros| Some(Offset { micros, since: now.mono, gain: 0 });
        let date = now.wall.map_or(0, Wall::as_micros).cast_signed();
        self.wall = match setting {
            Setting::Absent => None,
            Setting::Ahead(micros) => steady(micros),
            Setting::In1970 => steady(date.saturating_neg()),
            Setting::Drifting(gain) => {
                Some(Offset { micros: self.ahead(now.mono).unwrap_or(0), since: now.mono, gain })
            }
        };
    }

    /// By how many microseconds the wall clock is ahead, if there is one.
    #[must_use]
    pub fn ahead(&self, now: Instant) -> Option<i64> {
        self.wall.map(|it| it.micros.saturating_add(share(now.since(it.since), it.gain)))
    }

    /// What the clocks show at this true time.
    #[must_use]
    pub fn show(&self, now: Now) -> Now {
        let passed = now.mono.since(self.booted);
        let mono = passed.as_micros().saturating_add_signed(share(passed, self.gain));
        let wall = now.wall.zip(self.ahead(now.mono));
        Now {
            mono: Instant::from_micros(mono),
            wall: wall.map(|(it, by)| Wall::from_micros(it.as_micros().saturating_add_signed(by))),
        }
    }

    /// A true time at which the monotonic clock has reached this deadline, at most 2 µs after the first one.
    #[must_use]
    pub fn when(&self, deadline: Instant) -> Instant {
        let mut passed = deadline.as_micros();
        if self.gain != 0 {
            let shown = i128::from(passed).saturating_mul(MILLION);
            let exact = shown.checked_div(MILLION.saturating_add(self.gain.into())).unwrap_or(0);
            passed = u64::try_from(exact).unwrap_or(u64::MAX).saturating_add(2);
        }
        self.booted.after(Span::micros(passed))
    }
}
