//! Time as a value: the host passes the current time to every step.
//!
//! There are two kinds of time, and the types keep them apart. [`Instant`] is monotonic and drives every
//! timeout; the host chooses its origin. [`Wall`] is wall-clock time: it may jump forward or back, or be
//! missing. Timestamps stay near it while it is right, but no lease depends on it. [`Now`] carries both, and cannot be
//! compared or added to.

/// A length of time, in microseconds.
///
/// ```
/// # use quorate::time::Span;
/// assert_eq!(Span::from(std::time::Duration::from_secs(2)), Span::millis(2_000));
/// ```
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "arbitrary", derive(arbitrary::Arbitrary))]
#[cfg_attr(feature = "defmt", derive(defmt::Format))]
pub struct Span(u64);

impl Span {
    /// The empty span.
    pub const ZERO: Self = Self(0);

    /// A span of this many microseconds.
    #[must_use]
    pub const fn micros(micros: u64) -> Self {
        Self(micros)
    }

    /// A span of this many milliseconds; saturates.
    #[must_use]
    pub const fn millis(millis: u64) -> Self {
        Self(millis.saturating_mul(1_000))
    }

    /// A span of this many seconds; saturates.
    #[must_use]
    pub const fn secs(secs: u64) -> Self {
        Self(secs.saturating_mul(1_000_000))
    }

    /// The span in microseconds.
    #[must_use]
    pub const fn as_micros(self) -> u64 {
        self.0
    }

    /// The span in whole milliseconds, rounded down.
    #[must_use]
    pub const fn as_millis(self) -> u64 {
        self.0 / 1_000
    }

    /// The sum of both spans; saturates.
    #[must_use]
    pub const fn plus(self, other: Self) -> Self {
        Self(self.0.saturating_add(other.0))
    }

    /// The difference of both spans, at least zero.
    #[must_use]
    pub const fn minus(self, other: Self) -> Self {
        Self(self.0.saturating_sub(other.0))
    }

    /// This span multiplied by `factor`; saturates.
    #[must_use]
    pub const fn times(self, factor: u64) -> Self {
        Self(self.0.saturating_mul(factor))
    }

    /// This span divided by `parts`. Division by zero returns the span itself.
    #[must_use]
    pub const fn divided(self, parts: u64) -> Self {
        match self.0.checked_div(parts) {
            Some(part) => Self(part),
            None => self,
        }
    }
}

impl From<core::time::Duration> for Span {
    /// Rounds down to microseconds and saturates.
    fn from(duration: core::time::Duration) -> Self {
        Self(u64::try_from(duration.as_micros()).unwrap_or(u64::MAX))
    }
}

impl From<Span> for core::time::Duration {
    fn from(span: Span) -> Self {
        Self::from_micros(span.0)
    }
}

/// A point in monotonic time: microseconds since an origin that the host chooses.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "arbitrary", derive(arbitrary::Arbitrary))]
#[cfg_attr(feature = "defmt", derive(defmt::Format))]
pub struct Instant(u64);

impl Instant {
    /// The host's origin.
    pub const ORIGIN: Self = Self(0);

    /// The instant this many microseconds after the origin.
    #[must_use]
    pub const fn from_micros(micros: u64) -> Self {
        Self(micros)
    }

    /// Microseconds since the origin.
    #[must_use]
    pub const fn as_micros(self) -> u64 {
        self.0
    }

    /// The instant `span` later; saturates.
    #[must_use]
    pub const fn after(self, span: Span) -> Self {
        Self(self.0.saturating_add(span.0))
    }

    /// The instant `span` earlier, at least the origin.
    #[must_use]
    pub const fn before(self, span: Span) -> Self {
        Self(self.0.saturating_sub(span.0))
    }

    /// The time from `earlier` to this instant, or zero if `earlier` is later.
    #[must_use]
    pub const fn since(self, earlier: Self) -> Span {
        Span(self.0.saturating_sub(earlier.0))
    }
}

/// Wall-clock time: microseconds since the Unix epoch, by the host's clock.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
#[cfg_attr(feature = "arbitrary", derive(arbitrary::Arbitrary))]
pub struct Wall(u64);

impl Wall {
    /// The time this many microseconds after the Unix epoch.
    #[must_use]
    pub const fn from_micros(micros: u64) -> Self {
        Self(micros)
    }

    /// Microseconds since the Unix epoch.
    #[must_use]
    pub const fn as_micros(self) -> u64 {
        self.0
    }

    /// Whole milliseconds since the Unix epoch.
    #[must_use]
    pub const fn as_millis(self) -> u64 {
        self.0 / 1_000
    }

    #[inline]
    pub(crate) const fn after(self, span: Span) -> Self {
        Self(self.0.saturating_add(span.0))
    }

    #[inline]
    pub(crate) const fn before(self, span: Span) -> Self {
        Self(self.0.saturating_sub(span.0))
    }

    /// Zero if `earlier` is later.
    #[inline]
    pub(crate) const fn since(self, earlier: Self) -> Span {
        Span(self.0.saturating_sub(earlier.0))
    }

    pub(crate) const fn distance(self, other: Self) -> Span {
        Span(self.0.abs_diff(other.0))
    }
}

/// The current time, which the host passes to every step.
///
/// ```
/// # use quorate::time::{Instant, Now, Wall};
/// let on_a_board = Now::mono(5_000_000); // Microseconds since the start.
/// let on_a_server = Now::both(Instant::from_micros(5_000_000), Wall::from_micros(1_766_000_000_000_000));
/// assert_eq!(on_a_board.mono, on_a_server.mono);
/// ```
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "arbitrary", derive(arbitrary::Arbitrary))]
pub struct Now {
    /// Monotonic time. If it is lower than in an earlier step, the machine uses the earlier value. It should
    /// count the time that the computer was suspended, or leases last that much longer.
    pub mono: Instant,
    /// Wall-clock time, if this node has it. A microcontroller at boot has none.
    pub wall: Option<Wall>,
}

impl Now {
    /// The current time without a wall clock.
    #[must_use]
    pub const fn mono(micros: u64) -> Self {
        Self { mono: Instant::from_micros(micros), wall: None }
    }

    /// The current time with both clocks.
    #[must_use]
    pub const fn both(mono: Instant, wall: Wall) -> Self {
        Self { mono, wall: Some(wall) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_saturates_and_never_panics() {
        assert_eq!(
            Instant::from_micros(u64::MAX).after(Span::secs(u64::MAX)).as_micros(),
            u64::MAX
        );
        assert_eq!(Instant::ORIGIN.since(Instant::from_micros(9)), Span::ZERO);
        assert_eq!(Instant::from_micros(9).before(Span::millis(1)), Instant::ORIGIN);
        assert_eq!(Span::from(core::time::Duration::MAX).as_micros(), u64::MAX);
        assert_eq!(Span::millis(3).minus(Span::secs(1)), Span::ZERO);
        assert_eq!(Span::millis(3).divided(0), Span::millis(3));
    }

    #[test]
    fn time_converts_between_units() {
        let micros = 1_234_567;
        assert_eq!(
            (Span::micros(micros).as_micros(), Span::micros(micros).as_millis()),
            (micros, 1_234)
        );
        assert_eq!(
            (Wall::from_micros(micros).as_micros(), Wall::from_micros(micros).as_millis()),
            (micros, 1_234)
        );
        assert_eq!(Instant::from_micros(micros).as_micros(), micros);
        assert_eq!(core::time::Duration::from(Span::micros(micros)).as_micros(), 1_234_567);
    }
}
