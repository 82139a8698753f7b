//! When a member asks others for their time. A lost word makes leases longer, or delays an entry, so a question is repeated only a few times.

use crate::time::{Instant, Span};

/// How often a member asks. The pause doubles each time.
const ATTEMPTS: u8 = 8;
/// During so many attempts a member waits for the answers before it gives a timestamp.
const AWAITED: u8 = 2;
/// While a reason lasts that no answer ends, the member asks again after this time.
pub(super) const RARELY: Span = Span::secs(10);

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(crate) struct Questions {
    /// How often the present question was sent, if there is one.
    attempts: Option<u8>,
    last_at: Instant,
    had_reason: bool,
    /// Whether the question matters only while something is measured.
    is_for_measuring: bool,
    /// Whether a question has ended since the clock was started.
    is_told: bool,
}

impl Questions {
    pub(super) const AT_START: Self = Self {
        attempts: Some(0),
        last_at: Instant::ORIGIN,
        had_reason: false,
        is_for_measuring: false,
        is_told: false,
    };

    /// Begins a question, or shortens the pause of the present one.
    pub(crate) fn ask(&mut self) {
        self.attempts = Some(self.attempts.map_or(0, |it| it.min(1)));
        self.is_for_measuring = false;
    }

    /// Begins a question for the case that something is measured. It shortens no pause, because entries are often late under overload.
    pub(super) fn ask_if_measuring(&mut self) {
        if !self.is_open() {
            self.ask();
            self.is_for_measuring = true;
        }
    }

    /// Nothing is measured.
    pub(super) fn drop_needless(&mut self) {
        self.attempts.take_if(|_| self.is_for_measuring);
    }

    /// Asks when a reason begins, and rarely while it lasts.
    pub(crate) fn ask_while(&mut self, now: Instant, has_reason: bool) {
        let is_due = !self.had_reason || now >= self.last_at.after(RARELY);
        if has_reason && is_due && !self.is_open() {
            self.ask();
        }
        self.had_reason = has_reason;
    }

    pub(crate) const fn end(&mut self) {
        self.attempts = None;
        self.is_told = true;
    }

    #[inline]
    pub(crate) const fn is_open(&self) -> bool {
        self.attempts.is_some()
    }

    /// Whether the present question has been sent.
    pub(super) fn is_sent(&self) -> bool {
        self.attempts > Some(0)
    }

    pub(crate) fn is_awaited(&self) -> bool {
        self.attempts.is_some_and(|it| it <= AWAITED)
    }

    pub(crate) const fn is_told(&self) -> bool {
        self.is_told
    }

    /// When the next attempt is due. `pause` is the time between the first two.
    pub(super) fn deadline(&self, pause: Span) -> Option<Instant> {
        let pauses = (1_u64 << self.attempts?) / 2;
        Some(self.last_at.after(pause.times(pauses)))
    }

    /// Whether to send the question now.
    pub(crate) fn take(&mut self, now: Instant, pause: Span) -> bool {
        let is_due = self.deadline(pause).is_some_and(|at| at <= now);
        if is_due {
            self.last_at = now;
            self.attempts = self.attempts.map(|it| it.saturating_add(1));
            if self.attempts >= Some(ATTEMPTS) {
                self.end();
            }
        }
        is_due
    }
}
