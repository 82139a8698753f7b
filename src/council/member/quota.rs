//! Limits the bytes that a member sends on request.

use crate::id::Index;
use crate::limits::PAYLOAD;
use crate::time::{Instant, Span};

/// About how many bytes a packet takes beside its content.
const ABOUT_EACH: usize = 128;
/// How many bytes a member may request before it has to pause.
const QUOTA: usize = 8 * PAYLOAD;

/// A rate limit for bytes that are sent on request. A peer can ask without end, and must not exclude others.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Quota {
    since: Instant,
    bytes: usize,
}

impl Quota {
    /// A quota of which nothing is used.
    #[must_use]
    pub const fn full_at(now: Instant) -> Self {
        Self { since: now, bytes: 0 }
    }

    /// Whether fewer than `most` bytes were sent. The count starts again after `pause`.
    pub fn has_room(&mut self, now: Instant, pause: Span, most: usize) -> bool {
        if now >= self.since.after(pause) {
            *self = Self::full_at(now);
        }
        self.bytes < most
    }

    /// Counts a packet with so many bytes.
    pub fn spend(&mut self, bytes: usize) {
        self.bytes = self.bytes.saturating_add(bytes).saturating_add(ABOUT_EACH);
    }
}

/// What a member was sent because it had asked for it.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Served {
    payloads: Quota,
    /// The position of the state that it was sent last, and when.
    pub(super) state: Option<(Index, Instant)>,
    /// Whether it has asked for a numbered part of a state, and whether for the bytes after an offset.
    pub(super) takes_parts: bool,
    pub(super) takes_offsets: bool,
}

impl Served {
    pub(super) const fn none_at(now: Instant) -> Self {
        Self {
            payloads: Quota::full_at(now),
            state: None,
            takes_parts: false,
            takes_offsets: false,
        }
    }

    /// Whether the member may be sent so many bytes. Counts them.
    pub(super) fn take(&mut self, now: Instant, pause: Span, bytes: usize) -> bool {
        self.payloads.has_room(now, pause, QUOTA).then(|| self.payloads.spend(bytes)).is_some()
    }

    pub(super) fn last(&self) -> Instant {
        let since = self.payloads.since;
        self.state.map_or(since, |(_, at)| at.max(since))
    }
}
