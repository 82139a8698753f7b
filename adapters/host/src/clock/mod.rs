//! The clocks that a runtime reads, and the random numbers of the operating system.

mod uptime;
mod yielding;

use quorate::time::{Instant, Now, Span, Wall};
use std::hash::RandomState;
use std::hash::{BuildHasher as _, Hasher as _};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, SystemTime};
pub(crate) use uptime::COUNTS_SLEEP;
pub use uptime::uptime;
#[doc(hidden)]
pub use yielding::Yielding;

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
        let since_epoch = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
        Now { mono: self.mono(), wall: since_epoch.ok().map(|it| Wall::from_micros(micros(it))) }
    }

    /// The monotonic time alone, which costs half as much.
    #[must_use]
    pub fn mono(self) -> Instant {
        // Never zero, because the replica treats the origin as a deadline that is due at once.
        Instant::from_micros(micros(uptime().saturating_sub(self.began)).saturating_add(1))
    }

    /// The operating system's time for an instant, rounded up so that the instant has passed by then.
    #[must_use]
    pub fn at(self, instant: Instant) -> std::time::Instant {
        let now = std::time::Instant::now();
        now.checked_add(instant.since(self.mono()).into()).unwrap_or(now)
    }
}

/// The wall clock less the [`uptime`].
pub(crate) fn boot_time() -> Option<Wall> {
    let read = |_| SystemTime::UNIX_EPOCH.elapsed().ok()?.checked_sub(uptime());
    // A pause between the two clocks makes a reading too early.
    (0..3).filter_map(read).max().map(|it| Wall::from_micros(micros(it)))
}

fn micros(span: Duration) -> u64 {
    span.as_secs().saturating_mul(1_000_000).saturating_add(span.subsec_micros().into())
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

/// A random number from the operating system's generator, which others cannot guess.
#[must_use]
pub fn random() -> u64 {
    RandomState::new().build_hasher().finish()
}

/// Shows to other threads of the process that a node's event loop takes turns. It needs no connection and no other node.
///
/// Put a clone into [`Settings::pulse`](crate::config::settings::Settings::pulse). The node then takes a turn at least once a second.
#[derive(Clone, Debug, Default)]
pub struct Pulse(Arc<Mutex<Option<std::time::Instant>>>);

impl Pulse {
    /// The time since the event loop last showed itself. `None` while the node starts or joins.
    #[must_use]
    pub fn silence(&self) -> Option<Duration> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).map(|at| at.elapsed())
    }

    pub(crate) fn beat(&self) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = Some(std::time::Instant::now());
    }
}

/// A pulse is equal to its clones.
impl PartialEq for Pulse {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

impl Eq for Pulse {}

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
