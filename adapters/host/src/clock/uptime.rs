//! A monotonic clock that also runs while the computer is suspended, if the operating system has one.
//!
//! The holder of a lease needs it: its lease runs out while its computer sleeps. The standard library's clock
//! stands still meanwhile on Linux and Apple's systems.

use std::time::Duration;

/// Whether [`uptime`] counts the time that the computer was suspended.
pub(crate) const COUNTS_SLEEP: bool =
    cfg!(any(target_os = "linux", target_os = "android", target_vendor = "apple"));

/// The time since the computer started, with the time that it was suspended. All its processes read the same clock.
#[cfg(any(target_os = "linux", target_os = "android", target_vendor = "apple"))]
#[must_use]
pub fn uptime() -> Duration {
    use rustix::time::{ClockId, clock_gettime};
    #[cfg(not(target_vendor = "apple"))]
    const CLOCK: ClockId = ClockId::Boottime;
    #[cfg(target_vendor = "apple")]
    const CLOCK: ClockId = ClockId::Monotonic;
    // The time since the computer started is never negative.
    clock_gettime(CLOCK).try_into().unwrap_or_default()
}

/// The time since an origin that does not change while the process runs.
#[cfg(not(any(target_os = "linux", target_os = "android", target_vendor = "apple")))]
#[must_use]
pub fn uptime() -> Duration {
    use std::sync::OnceLock;
    use std::time::Instant;
    static ORIGIN: OnceLock<Instant> = OnceLock::new();
    ORIGIN.get_or_init(Instant::now).elapsed()
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    // The kernel computes /proc/uptime from the clock that counts suspended time. In a time namespace, as in
    // `unshare --time --boottime 86400`, only that clock is a day ahead.
    #[test]
    fn the_uptime_is_that_of_the_computer() {
        let text = std::fs::read_to_string("/proc/uptime").unwrap();
        let seconds: f64 = text.split(' ').next().unwrap().parse().unwrap();
        let difference = uptime().as_secs_f64() - seconds;
        assert!((-0.1..10.0).contains(&difference), "{difference} s");
    }
}
