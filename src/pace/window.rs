//! The bytes that may be under way to one peer.
//!
//! The window follows the delay, as in LEDBAT (RFC 6817). A round trip that is longer than the shortest one shows a queue. That may last for a
//! fifth of the election timeout, which is the usual interval of heartbeats.
//!
//! | the last round trip shows | the window |
//! |---|---|
//! | a quarter of that queue, or less | doubles in each round trip. Above the size at which something was lost, it grows by an eighth |
//! | up to that queue | grows by [`LEAST`], so that all peers behind one link come to equal shares |
//! | more | shrinks to what the link has delivered in the allowed time |
//!
//! A loss halves a window that has grown. Nothing else changes it while the sender has less to send than it may.
//!
//! **Rejected design:** *reacting to losses alone.* TCP loses nothing, and its buffers hold many seconds of a narrow link.

use crate::limits::MOST;
use crate::time::{Instant, Span};

/// The first window. It takes 33 ms at 1 Mbit/s.
const FIRST: u32 = 4 << 10;
/// So many bytes fit every queue.
const FITTING: u32 = 8 << 10;
/// The smallest window.
const LEAST: u32 = 1 << 10;

const fn allowed_queue(timeout: Span) -> Span {
    timeout.divided(5)
}

/// How many bytes may be under way to one peer.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct Window {
    bytes: u32,
    /// Up to here the window doubles.
    threshold: u32,
    /// What has been delivered since the timed message was sent, while the window was in use.
    delivered: u32,
    /// Whether the last round trip has shown nearly no queue.
    is_clear: bool,
    /// Whether the window has shrunk since it was last unused.
    is_congested: bool,
    shortest: Span,
    /// The number of the message whose round trip is measured, and when it was sent. [`u64::MAX`] stands for none.
    timed: u64,
    timed_at: Instant,
}

impl Default for Window {
    fn default() -> Self {
        Self::NEW
    }
}

impl Window {
    /// A message may always have so many bytes, which fill a datagram.
    pub const SHORT: u32 = 1_280;

    /// For a peer of whose link nothing is known.
    pub const NEW: Self = Self {
        bytes: FIRST,
        threshold: u32::MAX,
        delivered: 0,
        is_clear: true,
        is_congested: false,
        shortest: Span::micros(u64::MAX),
        timed: u64::MAX,
        timed_at: Instant::ORIGIN,
    };

    /// Another message may be sent while fewer bytes than these are under way.
    #[must_use]
    #[inline]
    pub const fn bytes(&self) -> u32 {
        self.bytes
    }

    /// Whether the link has shown that it cannot carry more. Until then, a sender may pass the window with what a client waits for.
    #[must_use]
    #[inline]
    pub const fn is_congested(&self) -> bool {
        self.is_congested
    }

    /// The round trip without a queue. It is very long before the first answer.
    pub(crate) const fn shortest(&self) -> Span {
        self.shortest
    }

    /// The time to give the window for an answer that may have waited so long for something else than a queue.
    pub(crate) fn discount(&self, now: Instant, wait: Span) -> Instant {
        let late = now.since(self.timed_at).minus(self.shortest);
        now.before(late.min(wait))
    }

    /// The most bytes of one message. Nothing can overtake a message, so it takes only a part of the allowed queue.
    #[must_use]
    #[inline]
    pub fn piece(&self) -> u32 {
        (self.bytes / 4).max(Self::SHORT)
    }

    /// A message is sent whose answer will have this number or a higher one. It is timed, unless an earlier one is.
    pub const fn sent(&mut self, now: Instant, number: u64) {
        if self.timed == u64::MAX {
            self.timed = number;
            self.timed_at = now;
            self.delivered = 0;
        }
    }

    /// The peer has confirmed so many bytes, while the sender has used the window.
    pub fn delivered(&mut self, now: Instant, bytes: u64, timeout: Span) {
        let bytes = u32::try_from(bytes).unwrap_or(u32::MAX);
        self.delivered = self.delivered.saturating_add(bytes);
        // The timed message shows a queue as soon as it is late.
        let waited = if self.timed == u64::MAX { Span::ZERO } else { now.since(self.timed_at) };
        if self.is_clear && self.is_short(waited, timeout) {
            self.grow(if self.bytes < self.threshold { bytes } else { bytes / 8 });
        }
    }

    /// The peer has answered the message with this number. Returns the round trip, if that ends a measurement.
    #[inline]
    pub fn answered(&mut self, now: Instant, number: u64, timeout: Span) -> Option<Span> {
        (number >= self.timed).then(|| self.measure(now, timeout))
    }

    #[cold]
    fn measure(&mut self, now: Instant, timeout: Span) -> Span {
        let round_trip = now.since(self.timed_at);
        self.timed = u64::MAX;
        let is_used = self.delivered > 0;
        // If this sender has made no queue, the way itself may have become longer.
        let has_made_queue = is_used && self.bytes > LEAST;
        // It grows only up to the timeout, or peers behind one link would take each other's queues for the way, and lengthen them without end.
        let most = if has_made_queue { self.shortest } else { self.shortest.max(timeout) };
        self.shortest = most.min(round_trip);
        let allowed = allowed_queue(timeout);
        let queue = round_trip.minus(self.shortest);
        self.is_clear = self.is_short(round_trip, timeout);
        if !is_used {
            self.threshold = u32::MAX;
            self.is_congested = false;
        } else if queue <= allowed {
            self.grow(LEAST);
        } else {
            let time = self.shortest.plus(allowed).times(self.delivered.into());
            let fitting = time.divided(round_trip.as_micros()).as_micros();
            self.bytes = u32::try_from(fitting).unwrap_or(u32::MAX).max(LEAST);
            self.is_congested = true;
        }
        round_trip
    }

    fn is_short(&self, round_trip: Span, timeout: Span) -> bool {
        round_trip.minus(self.shortest) <= allowed_queue(timeout).divided(4)
    }

    fn grow(&mut self, bytes: u32) {
        self.bytes = self.bytes.saturating_add(bytes).min(MOST.window_bytes.max(FIRST));
    }

    /// The numbers of the messages begin anew, on the same link.
    pub const fn renumber(&mut self) {
        self.timed = u64::MAX;
    }

    /// Something was lost. If the window fits every queue, that has another reason: noise, a datagram that has overtaken another one, or a
    /// peer that was down.
    pub fn lost(&mut self) {
        if self.bytes > FITTING {
            self.bytes = (self.bytes / 2).max(FITTING);
            self.threshold = self.bytes;
        }
        // A link that loses without a queue is noisy, and fewer bytes would not help.
        self.is_congested |= !self.is_clear;
        // The timed message may be lost too. But without a first round trip no queue shows, so one that is too long is better than none.
        if self.shortest != Self::NEW.shortest {
            self.timed = u64::MAX;
        }
    }
}
