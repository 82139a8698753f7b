//! Limits the bytes that a member sends on request.

use super::input::ABOUT_EACH;
use quorate::id::Index;
use quorate::time::{Instant, Span};

/// A rate limit for bytes that are sent on request. A peer can ask without end, and must not exclude others.
pub(super) struct Quota {
    pub(super) since: Instant,
    pub(super) bytes: usize,
}

impl Quota {
    pub(super) const fn full_at(now: Instant) -> Self {
        Self { since: now, bytes: 0 }
    }

    /// Whether fewer than `most` bytes were sent. The count starts again after `pause`.
    pub(super) fn has_room(&mut self, now: Instant, pause: Span, most: usize) -> bool {
        if now >= self.since.after(pause) {
            *self = Self::full_at(now);
        }
        self.bytes < most
    }

    pub(super) fn spend(&mut self, bytes: usize) {
        self.bytes = self.bytes.saturating_add(bytes).saturating_add(ABOUT_EACH);
    }
}

/// What a member was sent because it had asked for it.
pub(super) struct Served {
    pub(super) payloads: Quota,
    /// The position of the state that it was sent last, and when.
    pub(super) state: Option<(Index, Instant)>,
    /// Whether it has asked for a part of a state.
    pub(super) takes_parts: bool,
}

impl Served {
    pub(super) const fn none_at(now: Instant) -> Self {
        Self { payloads: Quota::full_at(now), state: None, takes_parts: false }
    }

    pub(super) fn last(&self) -> Instant {
        let since = self.payloads.since;
        self.state.map_or(since, |(_, at)| at.max(since))
    }
}
