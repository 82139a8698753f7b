//! How long a node has. Each step of a new connection has the time of a whole attempt, and the attempt begins after the last. So a
//! dead node costs one attempt, and a distant one is reached.

use super::{ATTEMPT, Asking, Heard};
use crate::service::Service;
use crate::tls::is_timeout;
use crate::wire::connect::patience;
use quorate::time::{Instant, Now, Span};

pub(super) struct Pace {
    /// When the present request ends, and how many of its connections have taken too long.
    pub(super) end: Instant,
    pub(super) timeouts: usize,
    /// The present attempt does not end before this time.
    pub(super) grace: Instant,
    /// How long to wait for a reply.
    pub(super) attempt: Span,
}

impl Pace {
    pub(super) fn new() -> Self {
        Self { end: Instant::ORIGIN, timeouts: 0, grace: Instant::ORIGIN, attempt: ATTEMPT.into() }
    }

    pub(super) fn hear<T>(&mut self, heard: &Heard<T>) {
        self.grace = Instant::ORIGIN;
        self.timeouts +=
            usize::from(matches!(heard, Heard::NotReached(it) if is_timeout(&it.text)));
    }
}

impl<S: Service> Asking<S> {
    /// How long each step of a new connection to a node may take, and when the last must end.
    #[must_use]
    pub(crate) fn steps(&self, node: u8) -> (Span, Instant) {
        let usual = patience(ATTEMPT.into(), self.pace.timeouts, self.nodes.len());
        (self.haste(node).unwrap_or(usual), self.pace.end.max(self.deadline()))
    }

    /// Until when a node may say its identity, if it is asked now.
    #[must_use]
    pub(crate) fn identify_by(&self, now: Instant, node: u8) -> Instant {
        let (each, end) = self.steps(node);
        now.after(each).min(end).max(self.deadline())
    }

    /// Begins the attempt anew, because the host writes its frame only now. The node took so long to say its identity.
    pub(crate) fn connected(&mut self, now: Now, round_trip: Span) {
        // A read at a follower takes up to four round trips, and one more if the group is quiesced.
        self.pace.attempt = round_trip.times(6).max(ATTEMPT.into());
        self.pace.grace = now.mono.after(self.pace.attempt).min(self.pace.end);
        let timeout = Span::from(self.timeout);
        self.machine.prepare(None, self.pace.attempt.min(timeout), timeout);
    }
}
