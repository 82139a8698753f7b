//! Why a node did not start or has stopped, and the clocks that a host reads.

use crate::folder;
use crate::store::{DiskFailed, OpenError};
use crate::uptime::COUNTS_SLEEP;
pub use crate::uptime::uptime;
use quorate::time::{Instant, Now, Span, Wall};
use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, SystemTime};

/// Why a node did not start, in one line.
#[derive(Debug)]
#[non_exhaustive]
pub enum StartError {
    /// The replica could not be recovered.
    Open(OpenError),
    /// The operating system refused to listen on the address.
    Listen {
        /// The address.
        address: String,
        /// The operating system's error.
        error: std::io::Error,
    },
    /// The operating system could not start a thread.
    Threads(std::io::Error),
    /// The certificate that the configuration file names cannot be used.
    Settings(crate::config::Error),
}

impl StartError {
    /// Whether the error is in the configuration, rather than in the state of the machine.
    #[must_use]
    pub const fn is_usage(&self) -> bool {
        matches!(
            self,
            Self::Open(OpenError::Folder(
                folder::Error::OtherIdentity { .. }
                    | folder::Error::OtherFormat { .. }
                    | folder::Error::NotOurs { .. }
                    | folder::Error::OtherLimits { .. }
            )) | Self::Settings(_)
        )
    }
}

impl fmt::Display for StartError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Open(error) => error.fmt(f),
            Self::Settings(error) => error.fmt(f),
            Self::Listen { address, error } => {
                write!(f, "cannot listen on {address}: {error}; choose another address or port")
            }
            Self::Threads(error) => write!(f, "cannot start a thread: {error}"),
        }
    }
}

impl std::error::Error for StartError {}

/// Why a node stopped without being asked to, in one line.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Stopped(pub String);

impl fmt::Display for Stopped {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl std::error::Error for Stopped {}

impl From<DiskFailed> for Stopped {
    fn from(failed: DiskFailed) -> Self {
        Self(format!("{failed}; the node stops, and everything that it acknowledged is on disk"))
    }
}

/// Monotonic time since the node started, and civil time. Time during which the computer was suspended counts
/// too, except on systems whose clocks cannot tell.
#[derive(Clone, Copy, Debug)]
pub struct Clock {
    began: Duration,
}

impl Default for Clock {
    fn default() -> Self {
        Self { began: uptime() }
    }
}

impl Clock {
    /// The time.
    #[must_use]
    pub fn now(self) -> Now {
        let micros = |span: Duration| u64::try_from(span.as_micros()).unwrap_or(u64::MAX);
        let passed = uptime().saturating_sub(self.began);
        let since_epoch = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
        Now {
            // Never zero, because the replica treats the origin as a deadline that is due at once.
            mono: Instant::from_micros(micros(passed).saturating_add(1)),
            wall: since_epoch.ok().map(|span| Wall::from_micros(micros(span))),
        }
    }

    /// The operating system's time for an instant, rounded up so that the instant has passed by then.
    #[must_use]
    pub fn at(self, instant: Instant) -> std::time::Instant {
        let now = std::time::Instant::now();
        now.checked_add(instant.since(self.now().mono).into()).unwrap_or(now)
    }
}

/// A clock that keeps running while the computer is suspended, which the holder of a lease needs.
///
/// On systems whose monotonic clock stands still meanwhile, it adds the furthest that civil time has ever run
/// ahead of that clock. There a civil clock that is set forward ends leases early, which is safe, and one that
/// was set back hides as much suspended time.
#[derive(Debug)]
pub struct Wakeful {
    clock: Clock,
    began: Now,
    ahead: AtomicU64,
}

impl Default for Wakeful {
    fn default() -> Self {
        let clock = Clock::default();
        Self { clock, began: clock.now(), ahead: AtomicU64::new(0) }
    }
}

impl Wakeful {
    /// The time.
    #[must_use]
    pub fn now(&self) -> Now {
        let now = self.clock.now();
        if COUNTS_SLEEP { now } else { self.advance(now) }
    }

    /// How long it is until `until`.
    #[must_use]
    pub fn left(&self, until: Instant) -> Duration {
        Duration::from(until.since(self.now().mono))
    }

    fn advance(&self, now: Now) -> Now {
        let civil = |now: Now| now.wall.map_or(0, Wall::as_micros);
        let awake = now.mono.since(self.began.mono).as_micros();
        let passed = civil(now).saturating_sub(civil(self.began));
        let ahead = passed.saturating_sub(awake);
        let ahead = self.ahead.fetch_max(ahead, Ordering::Relaxed).max(ahead);
        Now { mono: now.mono.after(Span::micros(ahead)), wall: now.wall }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_spent_suspended_counts_although_only_the_civil_clock_shows_it() {
        let clock = Wakeful::default();
        let began = clock.began;
        let after = |mono, wall| {
            let wall = began.wall.unwrap().as_micros().saturating_add_signed(wall);
            let mono = began.mono.after(Span::micros(mono));
            let now = clock.advance(Now::both(mono, Wall::from_micros(wall)));
            now.mono.since(began.mono).as_micros()
        };
        assert_eq!(after(10, 10), 10);
        assert_eq!(after(20, -5_000), 20, "a civil clock that is set back changes nothing");
        assert_eq!(after(30, 1_030), 1_030, "suspended for 1000 microseconds");
        assert_eq!(after(40, 40), 1_040, "the suspended time still counts");
    }
}
