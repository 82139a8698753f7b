//! How long an exchange with a node may take.

use crate::client::session::Failure;
use crate::wire::connect::LONGEST_STEP;
use quorate::time::{Instant, Span};
use std::time::Duration;

/// The most steps of an exchange.
const STEPS: u64 = 8;

/// The time for an exchange with a node. The look-up, TCP, TLS, the hello and each question are one step.
#[derive(Clone, Copy, Debug)]
pub struct Steps {
    /// The time for one step.
    pub(super) each: Span,
    pub(super) lookup: Span,
    /// When the last step ends.
    pub(super) end: Instant,
}

impl Steps {
    /// For a caller that tries again.
    pub(super) const fn new(each: Span, end: Instant) -> Self {
        Self { each, lookup: each, end }
    }

    /// The same with time for all steps.
    #[must_use]
    pub fn of(now: Instant, each: Span) -> Self {
        Self::new(each, now.after(each.times(STEPS)))
    }

    /// One time for all steps together.
    #[must_use]
    pub fn all_in(now: Instant, all: Duration) -> Self {
        Self::new(all.into(), now.after(all.into()))
    }

    /// The same as [`of`](Self::of), if only so much time is left. One step always has its time.
    pub(super) fn within(now: Instant, each: Span, left: Span) -> Self {
        Self::new(each, now.after(left.clamp(each, each.times(STEPS))))
    }

    /// For a caller that asks once. The longer of the two times is for all steps together, and for the look-up. Of a long time, each
    /// step gets a share.
    pub(super) fn once(now: Instant, each: Duration, all: Duration) -> Result<Self, Failure> {
        let lookup = countable(all.max(each))?;
        let share = Span::from(all).divided(2 * STEPS).min(LONGEST_STEP);
        Ok(Self { each: share.max(each.into()), lookup, end: now.after(lookup) })
    }

    /// When a step ends that begins now.
    pub(super) fn until(self, now: Instant) -> Instant {
        now.after(self.each).min(self.end)
    }

    /// The times that suffice for two callers.
    pub(super) fn or(self, other: Self) -> Self {
        let each = self.each.max(other.each);
        Self { each, lookup: self.lookup.max(other.lookup), end: self.end.max(other.end) }
    }
}

/// Refuses a timeout beyond what the operating system's clock can count.
pub(super) fn countable(timeout: Duration) -> Result<Span, Failure> {
    match i64::try_from(timeout.as_secs()) {
        Ok(_) => Ok(timeout.into()),
        Err(_) => Err(Failure::Refused("the timeout is too long".to_owned())),
    }
}
