//! The timer of a message that is repeated until it is answered.

use crate::time::{Instant, Span};

/// When to repeat a message to one peer: after the usual round trip and four times its deviation, and twice as late with each repetition.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct Retry {
    least: Span,
    most: Span,
    /// Zero before the first sample.
    smoothed: Span,
    deviation: Span,
    sent_at: Instant,
    /// How often the wait has doubled since the last sample.
    doublings: u8,
    /// Whether an answer now belongs to the one message that was sent at `sent_at`.
    is_timed: bool,
}

impl Retry {
    /// A timer that never waits for less than `least`, or for more than `most`.
    #[must_use]
    pub const fn between(least: Span, most: Span) -> Self {
        Self {
            least,
            most,
            smoothed: Span::ZERO,
            deviation: Span::ZERO,
            sent_at: Instant::ORIGIN,
            doublings: 0,
            is_timed: false,
        }
    }

    /// The same timer with other bounds. It keeps what it has measured.
    #[must_use]
    pub const fn within(self, least: Span, most: Span) -> Self {
        Self { least, most, ..self }
    }

    /// A new message is sent.
    pub const fn begin(&mut self, now: Instant) {
        self.sent_at = now;
        self.is_timed = true;
    }

    /// The message is sent again.
    pub fn repeat(&mut self, now: Instant) {
        self.sent_at = now;
        self.is_timed = false;
        if self.wait() < self.most {
            self.doublings = self.doublings.saturating_add(1);
        }
    }

    /// Whether the message is to be sent again now. If so, this counts as its repetition.
    pub fn take_due(&mut self, now: Instant) -> bool {
        let is_due = now >= self.due();
        if is_due {
            self.repeat(now);
        }
        is_due
    }

    /// The next wait is as short as the first, because the reason for the silence may have ended.
    pub const fn end_back_off(&mut self) {
        self.doublings = 0;
    }

    /// The message is answered. The answer to a repeated one gives no sample, because it may belong to any copy. The longer wait then stays
    /// for the next message, or a round trip above the first wait could never be measured (Karn's algorithm).
    pub fn answered(&mut self, now: Instant) {
        if core::mem::take(&mut self.is_timed) {
            self.measure(now.since(self.sent_at));
        }
    }

    /// Takes a round trip that the caller has measured itself, because its answers name their message.
    pub fn measure(&mut self, round_trip: Span) {
        let sample = round_trip.min(self.most);
        self.doublings = 0;
        if self.smoothed == Span::ZERO {
            self.smoothed = sample;
            self.deviation = sample.divided(2);
            return;
        }
        let error = self.smoothed.minus(sample).max(sample.minus(self.smoothed));
        self.deviation = self.deviation.times(3).plus(error).divided(4);
        self.smoothed = self.smoothed.times(7).plus(sample).divided(8);
    }

    /// The usual round trip, or zero before the first sample. No silence lengthens it.
    pub(crate) const fn round_trip(&self) -> Span {
        self.smoothed
    }

    /// Whether the wait has doubled since the last sample.
    #[must_use]
    pub const fn has_backed_off(&self) -> bool {
        self.doublings > 0
    }

    /// How long the present message may stay unanswered.
    #[must_use]
    pub fn wait(&self) -> Span {
        let margin = self.deviation.times(4).max(self.smoothed.divided(4));
        let first = self.smoothed.plus(margin).max(self.least);
        first.times(1 << self.doublings.min(32)).min(self.most)
    }

    /// When to repeat it.
    #[must_use]
    pub fn due(&self) -> Instant {
        self.sent_at.after(self.wait())
    }
}
