//! The client requests that wait to be executed, each with a timer of its own.
//!
//! When the timer of a request expires for the first time, this member forwards the request to the
//! primary, which may not have received it. When it expires again, this member leaves the view.
//! Since each request has its own timer, a primary that serves all clients but one is replaced too.
//! All timers restart in a new view.

use super::{Output, Pbft};
use crate::bounded::RequestQueue;
use crate::event::ViewLeft;
use crate::id::{Digest, Slot};
use crate::limits::REQUESTS;
use crate::machine::Outbox;
use crate::time::{Instant, Span};

/// A request that waits to be executed.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
struct Waiting {
    /// When it arrived, and when its timer was last started.
    arrived: Instant,
    since: Instant,
    was_forwarded: bool,
}

/// The waiting requests, the one with the earliest deadline first.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Requests {
    waiting: RequestQueue<Digest, Waiting>,
}

impl Requests {
    pub(super) const fn new() -> Self {
        Self { waiting: RequestQueue::new() }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.waiting.first().is_none()
    }

    fn has(&self, request: Digest) -> bool {
        self.waiting.get(request).is_some()
    }

    pub(super) fn has_room_for(&self, request: Digest) -> bool {
        self.waiting.len() < REQUESTS || self.has(request)
    }

    /// Starts the timer of a request, unless it runs already.
    pub(super) fn watch(&mut self, request: Digest, since: Instant) {
        if !self.has(request) {
            // The caller has checked that there is room.
            self.waiting.push(request, Waiting { arrived: since, since, was_forwarded: false });
        }
    }

    /// Removes requests that were executed or never will be.
    pub(super) fn forget(&mut self, requests: &[Digest]) {
        for request in requests {
            self.waiting.remove(*request);
        }
    }

    /// Restarts all timers.
    pub(super) fn restart_timers(&mut self, now: Instant) {
        self.waiting.values_mut().for_each(|it| (it.since, it.was_forwarded) = (now, false));
    }

    /// For how long the oldest request has waited, in all views together.
    pub(super) fn longest_wait(&self, now: Instant) -> Span {
        self.waiting.iter().map(|it| now.since(it.1.arrived)).max().unwrap_or(Span::ZERO)
    }

    /// When the first timer expires.
    pub(super) fn deadline(&self, timeout: Span) -> Option<Instant> {
        self.waiting.first().map(|it| it.1.since.after(timeout))
    }
}

impl Pbft {
    /// Frees the room of requests and positions that are done.
    pub(crate) fn shrink(&mut self) {
        self.requests.waiting.shrink();
        self.window.shrink();
    }

    pub(crate) fn has_timer(&self, request: Digest) -> bool {
        self.requests.has(request)
    }

    /// Lets the timer of a request run on for the one that replaces it.
    pub(crate) fn pass_timer(&mut self, from: Digest, to: Digest) {
        if self.requests.has(to) {
            return self.requests.forget(&[from]);
        }
        self.requests.waiting.rename(from, to);
    }

    /// Gives a request a timer of its own.
    pub(crate) fn renew_timer(&mut self, request: Digest) {
        self.requests.forget(&[request]);
        self.requests.watch(request, self.now);
    }

    /// Forwards requests whose timer has expired once, and leaves the view if one has expired
    /// twice.
    pub(super) fn check_requests<X: Outbox<Output> + ?Sized>(&mut self, out: &mut X) {
        let (now, timeout, to) = (self.now, self.timeout(), self.primary());
        let is_due = |(_, it): &(Digest, Waiting)| now >= it.since.after(timeout);
        while let Some((request, first)) = self.requests.waiting.first().copied().filter(is_due) {
            if first.was_forwarded {
                return self.give_up_view(self.view.next(), ViewLeft::RequestOverdue, out);
            }
            self.requests.waiting.remove(request);
            let again = Waiting { since: now, was_forwarded: true, ..first };
            // There is room: the request was removed just before.
            self.requests.waiting.push(request, again);
            if to != self.config.me {
                out.push(Output::Forward { request, to });
            }
        }
    }

    /// After a commit, takes the shortest timeout that no waiting request has outlasted. With the first timeout, most views on a slower
    /// network would end before they commit anything. If the state measures time, earlier views count too: a lying primary that serves
    /// other clients would otherwise keep the next primaries from ever [dating their proposals ahead](Self::lead).
    pub(super) fn shorten_timeout(&mut self) {
        if self.failed_views == 0 {
            return;
        }
        let waited = |(_, it): &(Digest, Waiting)| {
            let before = if it.was_forwarded { self.timeout() } else { Span::ZERO };
            self.now.since(it.since).plus(before)
        };
        let longest = if self.measures_time {
            self.requests.longest_wait(self.now)
        } else {
            self.requests.waiting.iter().map(waited).max().unwrap_or(Span::ZERO)
        };
        let is_enough = |doublings: &u8| self.timeout_after(*doublings) >= longest;
        self.failed_views = (0..self.failed_views).find(is_enough).unwrap_or(self.failed_views);
    }

    /// Whether a request waits, or a vote of this member is not committed yet. Only then does
    /// [`Input::Suspect`](super::Input::Suspect) have an effect, so a host needs no failure detector
    /// at other times.
    #[must_use]
    pub fn waits_for_primary(&self) -> bool {
        !self.requests.is_empty() || self.committed < self.voted
    }

    /// The host suspects that a member has failed. If it is the primary and this member is waiting
    /// for it, this member leaves the view. After `f + 1` views in a row without progress it
    /// ignores suspicions, and only timeouts count: so many primaries cannot all have failed, so
    /// the failure detector's timeout must be too short.
    pub(super) fn suspect<X: Outbox<Output> + ?Sized>(&mut self, slot: Slot, out: &mut X) {
        let is_credible = usize::from(self.failed_views) < self.config.weak_quorum();
        let is_primary = self.is_active() && slot == self.primary() && slot != self.config.me;
        if is_primary && self.waits_for_primary() && is_credible {
            self.give_up_view(self.view.next(), ViewLeft::Suspected, out);
        }
    }
}
