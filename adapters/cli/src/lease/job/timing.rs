//! When a job's lease is renewed, and when its command is ended. All points in time are values of [`uptime`].

use crate::lease::holding::Held;
use crate::output::readable;
use crate::verdict::{Failure, Verdict};
use quorate::lease::holder::Config;
use quorate::time::Span;
use quorate_host::clock::uptime;
use serde::{Deserialize, Serialize};
use std::sync::mpsc::Receiver;
use std::time::Duration;

/// The longest grace if the user gives none.
const LONGEST_GRACE: Duration = Duration::from_secs(10);
/// The longest time that is kept free for SIGKILL to take effect.
const LONGEST_MARGIN: Duration = Duration::from_secs(1);
/// How often a wait reads the clock. The system's timers stand still while the computer is suspended.
const TICK: Duration = Duration::from_millis(100);
/// How often a process looks whether the processes that it has signalled have ended.
pub(super) const SHORT_TICK: Duration = Duration::from_millis(10);

/// When the command gets SIGTERM and SIGKILL, unless the lease is renewed before the first.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) struct Deadlines {
    pub(super) terminate: Duration,
    pub(super) kill: Duration,
}

/// How the time of a lease is divided: first work, then the grace, then a margin.
pub(super) struct Timing {
    sent: Duration,
    work: Duration,
    grace: Duration,
}

/// The time from a request until SIGKILL. It ends a margin before the lease may no longer be used.
fn until_kill(duration: Span, config: Config) -> Duration {
    let margin = (Duration::from(duration) / 10).min(LONGEST_MARGIN);
    Duration::from(config.usable(duration)).saturating_sub(margin)
}

impl Timing {
    /// Refuses a grace that leaves too little time for renewals.
    pub(super) fn check(duration: Span, config: Config, grace: Option<Duration>) -> Verdict {
        let most = until_kill(duration, config) / 2;
        if grace.is_some_and(|grace| grace > most) {
            return Err(Failure::Usage(format!(
                "--grace leaves too little time to renew the lease; give less than {}, or a longer --for",
                readable(most)
            )));
        }
        Ok(())
    }

    pub(super) fn of(held: Held, grace: Option<Duration>) -> Self {
        let all = until_kill(held.duration, held.config);
        let usual = (Duration::from(held.duration) / 5).min(LONGEST_GRACE);
        // A lease that has migrated can be shorter than the one that was checked.
        let grace = grace.unwrap_or(usual).min(all / 2);
        Self { sent: held.sent, work: all - grace, grace }
    }

    pub(super) fn deadlines(&self) -> Deadlines {
        let terminate = self.sent + self.work;
        Deadlines { terminate, kill: terminate + self.grace }
    }

    /// The time from one renewal to the next. Two more fit before SIGTERM.
    pub(super) fn period(&self) -> Duration {
        self.work / 3
    }

    pub(super) fn renew_at(&self) -> Duration {
        self.sent + self.period()
    }

    /// When a renewal that has failed just now is tried again.
    pub(super) fn retry_at(&self) -> Duration {
        uptime() + self.work / 12
    }

    /// Whether a command that starts now leaves time for a renewal.
    pub(super) fn allows_start(&self) -> bool {
        uptime() < self.sent + self.work / 2
    }
}

/// Waits for an event. Returns none at `until`, or earlier.
pub(super) fn wait_until<T>(events: &Receiver<T>, until: Duration) -> Option<T> {
    let left = until.checked_sub(uptime()).unwrap_or(SHORT_TICK);
    events.recv_timeout(left.min(TICK)).ok()
}
