//! When the next status is due. A status makes the others retransmit, so it must not be sent for votes that are merely late.
//!
//! | what has happened | the status is due |
//! |---|---|
//! | the oldest open position has advanced by a phase | one wait later, but at most a timeout after the first change that no status has shown |
//! | anything else has changed, here or at another member | within one wait |
//! | a status was sent | twice as late each time: up to a minute. While a client or a fetch waits, up to a fifth of the timeout |
//!
//! The wait is what a quorum has lately needed for a phase: at least [`Config::resend`], and at most a fifth of the timeout. A quorum needs no
//! liar, so only a lying primary can lengthen it. Each change of the view forgets the estimate. No timer that ends a view depends on it.
//!
//! While the probes of `copies` show only fast ways, a late vote is a lost one. The wait is then [`Config::resend`], and it does not grow while a
//! client or a fetch waits.
//!
//! **Statuses yield to queues.** While the ways to `f + 1` members have queues, each wait is at least [`QUEUES`] times as long as these, up to a
//! timeout. A status goes to all members, and each answers with a probe. Five of them in each timeout take half of a narrow link, so the votes
//! queue up, requests become overdue, and the view changes add to the load. A link that is only long has no queue, and `f` liars cannot feign
//! one. As in LEDBAT (RFC 6817), the queue is the usual delay less the shortest one. A way that needs no probe for some timeouts has no queue.

use super::Config;
use crate::pace::Retry;
use crate::time::{Instant, Span};

/// The longest interval between two statuses.
const LONGEST: Span = Span::secs(60);

/// For so many times the delay in queues, a member sends no second status. With two, groups of eight on 70 kbit/s still stalled.
const QUEUES: u64 = 4;

/// A span of up to 71 minutes, in half of the room.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub(super) struct Brief(u32);

impl Brief {
    const ZERO: Self = Self(0);
    pub(super) const MAX: Self = Self(u32::MAX);

    pub(super) fn of(span: Span) -> Self {
        span.as_micros().try_into().map_or(Self::MAX, Self)
    }

    pub(super) const fn span(self) -> Span {
        Span::micros(self.0 as u64)
    }
}

/// Who waits for the effect of a status.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Need {
    /// All members have an equal status.
    Nobody,
    /// A member may lack something, but no client waits here.
    Member,
    /// A client's request waits, or the host fetches a state.
    Urgent,
}

/// The timer of a member's statuses.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Pace {
    retry: Retry,
    /// `None` before the first step.
    due: Option<Instant>,
    /// When the first change happened that no status has shown.
    changed_at: Instant,
    /// How many statuses were sent since the last change.
    repeats: u8,
    /// Whether the probes show only fast ways.
    is_fast: bool,
    /// The shortest wait that the queues allow.
    least: Brief,
}

impl Pace {
    pub(super) const fn new(config: &Config) -> Self {
        Self {
            retry: Retry::between(config.resend, LONGEST),
            due: None,
            changed_at: Instant::ORIGIN,
            repeats: 0,
            is_fast: false,
            least: Brief::ZERO,
        }
    }

    pub(super) const fn due(&self) -> Option<Instant> {
        self.due
    }

    pub(super) const fn repeats(&self) -> u8 {
        self.repeats
    }

    /// Forgets all, and makes a status due now.
    pub(super) const fn start(&mut self, now: Instant, config: &Config) {
        *self = Self { due: Some(now), changed_at: now, ..Self::new(config) };
    }

    /// The view has changed.
    pub(super) const fn forget_estimate(&mut self, config: &Config) {
        self.retry = Self::new(config).retry;
    }

    /// Takes what the probes show. When the ways turn out to be fast, a status is due within one wait.
    pub(super) fn set_fast(&mut self, now: Instant, is_fast: bool, config: &Config) {
        if is_fast && !self.is_fast {
            self.due = self.due.map(|at| at.min(now.after(config.resend)));
        }
        self.is_fast = is_fast;
    }

    /// Takes how long messages wait in queues.
    pub(super) fn set_queue(&mut self, queue: Span, config: &Config) {
        self.least = Brief::of(queue.times(QUEUES).min(config.timeout));
    }

    /// Whether queues make the statuses rarer.
    pub(super) fn yields(&self, config: &Config) -> bool {
        self.least.span() > config.resend
    }

    /// Something has changed.
    pub(super) fn hasten(&mut self, now: Instant, config: &Config) {
        if core::mem::take(&mut self.repeats) > 0 {
            self.changed_at = now;
        }
        self.retry.end_back_off();
        let soon = now.after(self.short_wait(config));
        self.due = self.due.map(|at| at.min(soon));
    }

    /// The oldest open position has advanced. `is_answer` says that a quorum has followed this member's vote.
    pub(super) fn postpone(&mut self, now: Instant, is_answer: bool, config: &Config) {
        if is_answer {
            // A later answer may be the effect of the first status. Losses must not pass for a long round trip.
            self.retry.answered(now.min(self.retry.due()));
        }
        self.retry.begin(now);
        self.hasten(now, config);
        let later = now.after(self.short_wait(config)).min(self.changed_at.after(config.timeout));
        self.due = self.due.map(|at| if at <= now { at } else { later });
    }

    /// The status was due, and is sent to all that need it.
    pub(super) fn sent(&mut self, now: Instant, need: Need, config: &Config) {
        // The others retransmit only after a second status, which shows that there is no progress.
        let is_first = self.repeats == 0 && need == Need::Urgent;
        if !is_first {
            self.retry.repeat(now);
        }
        self.repeats = self.repeats.saturating_add(1);
        let wait = match need {
            // Members refuse a proposal that is much older than a timeout, so a lost one needs several attempts before that.
            Need::Urgent => self.short_wait(config),
            Need::Member => self.retry.wait().max(self.least.span()),
            Need::Nobody => LONGEST,
        };
        self.due = Some(now.after(wait));
    }

    fn short_wait(&self, config: &Config) -> Span {
        if self.is_fast {
            return config.resend;
        }
        self.retry.wait().min(config.timeout.divided(5)).max(config.resend).max(self.least.span())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::id::{Members, Slot};

    const CONFIG: Config = Config {
        timeout: Span::secs(1),
        resend: Span::millis(100),
        ..Config::lan(Slot::new(0), Members::first(4), 1)
    };

    fn at(millis: u64) -> Instant {
        Instant::ORIGIN.after(Span::millis(millis))
    }

    /// Lets a phase end at each of these times, and returns how many statuses are sent meanwhile.
    fn statuses(pace: &mut Pace, ends: impl Iterator<Item = u64>) -> usize {
        let mut count = 0_usize;
        for end in ends.map(at) {
            while let Some(due) = pace.due().filter(|it| *it < end) {
                pace.sent(due, Need::Urgent, &CONFIG);
                count = count.saturating_add(1);
            }
            pace.postpone(end, true, &CONFIG);
        }
        count
    }

    fn started() -> Pace {
        let mut pace = Pace::new(&CONFIG);
        pace.start(at(0), &CONFIG);
        pace
    }

    #[test]
    fn a_member_that_advances_slowly_sends_one_status_in_each_timeout() {
        let count = statuses(&mut started(), (150..30_000).step_by(150));
        assert!((25..35).contains(&count), "{count}");
    }

    #[test]
    fn a_primary_that_delays_each_phase_lengthens_the_wait_only_up_to_its_bound_and_in_its_view() {
        let mut pace = started();
        let ends = (0..200).scan(0, |end, nth| {
            *end += 100 + 5 * nth;
            Some(*end)
        });
        statuses(&mut pace, ends);
        assert_eq!(pace.short_wait(&CONFIG), Span::millis(200));
        pace.forget_estimate(&CONFIG);
        assert_eq!(pace.short_wait(&CONFIG), CONFIG.resend);
    }
}
