//! The link between a computer and the network.

use super::scaled;
use crate::rng::Rng;
use crate::time::{Instant, Span};

const SECOND: u64 = 1_000_000;

/// A link. It carries bytes in both directions at once, each with the whole rate.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Link {
    /// What it adds to the way of each packet.
    pub latency: Span,
    /// The bytes that it carries in a second. `None` if they take no time.
    pub rate: Option<u64>,
    /// The bytes that may wait in one direction. A datagram that finds more is dropped.
    pub queue: u64,
}

impl Link {
    /// A link that takes no time.
    pub const IDEAL: Self = Self { latency: Span::ZERO, rate: None, queue: 0 };
    /// 32 kbit/s.
    const NARROWEST: u64 = 4_000;
    /// 1 Gbit/s.
    const WIDEST: u64 = 125_000_000;

    /// A link of 32 kbit/s to 1 Gbit/s. Two of them have a round trip of up to 300 ms. Its queue holds up to 2 s, and at least 8 KB.
    pub fn draw(rng: &mut Rng) -> Self {
        let rate = scaled(rng, Self::NARROWEST, Self::WIDEST);
        let millis = scaled(rng, 20, 2_000);
        Self {
            latency: Span::micros(scaled(rng, 250, 75_000)),
            rate: Some(rate),
            queue: (rate.saturating_mul(millis) / 1_000).max(8_000),
        }
    }

    /// How long it carries so many bytes.
    #[must_use]
    pub fn time_for(self, bytes: u64) -> Span {
        self.rate.map_or(Span::ZERO, |rate| Span::micros(SECOND).times(bytes).divided(rate))
    }
}

/// What waits for one direction of a link.
#[derive(Clone, Copy, Debug, Default)]
pub struct Backlog {
    /// When the last byte will have passed.
    ends: Instant,
}

impl Backlog {
    /// How long a byte that is appended now waits for the earlier ones.
    #[must_use]
    pub const fn wait(self, now: Instant) -> Span {
        self.ends.since(now)
    }

    /// Whether the link's queue takes another datagram. TCP does not ask: its window bounds what waits.
    #[must_use]
    pub fn has_room(self, link: Link, now: Instant) -> bool {
        self.wait(now) <= link.time_for(link.queue)
    }

    /// Appends bytes, and returns when they will have passed. The latency comes after that.
    pub fn append(&mut self, link: Link, now: Instant, bytes: usize) -> Instant {
        if link.rate.is_none() {
            return now;
        }
        // So a short datagram overtakes none.
        let time = link.time_for(bytes as u64).max(Span::micros(1));
        self.ends = self.ends.max(now).after(time);
        self.ends
    }
}
