//! Lets the kernel continue a guardian that is paused at a deadline. A timer's SIGCONT acts on a stopped process, and its clock counts
//! the time for which the computer was suspended. macOS has no such timers.

use super::timing::Deadlines;
use std::io;
#[cfg(target_os = "linux")]
use {
    super::timing::SHORT_TICK,
    nix::sys::signal::{SigEvent, SigevNotify, Signal},
    nix::sys::timer::{Expiration, Timer, TimerSetTimeFlags},
    nix::time::ClockId,
};

/// A timer for each deadline.
#[cfg(target_os = "linux")]
pub(super) struct Alarm {
    terminate: Timer,
    kill: Timer,
}

#[cfg(target_os = "linux")]
impl Alarm {
    pub(super) fn new() -> io::Result<Self> {
        let notify = SigevNotify::SigevSignal { signal: Signal::SIGCONT, si_value: 0 };
        // The clock of `uptime`.
        let timer = || Timer::new(ClockId::CLOCK_BOOTTIME, SigEvent::new(notify));
        Ok(Self { terminate: timer()?, kill: timer()? })
    }

    /// This process gets SIGCONT at both deadlines, and again and again after the second. These replace the former deadlines.
    pub(super) fn set(&mut self, Deadlines { terminate, kill }: Deadlines) {
        let at = TimerSetTimeFlags::TFD_TIMER_ABSTIME;
        // Setting a timer that exists fails only for a time that is negative.
        let _ = self.terminate.set(Expiration::OneShot(terminate.into()), at);
        let _ = self.kill.set(Expiration::IntervalDelayed(kill.into(), SHORT_TICK.into()), at);
    }
}

/// Here only the runner continues the guardian.
#[cfg(not(target_os = "linux"))]
pub(super) struct Alarm;

#[cfg(not(target_os = "linux"))]
impl Alarm {
    pub(super) fn new() -> io::Result<Self> {
        Ok(Self)
    }

    pub(super) fn set(&mut self, _: Deadlines) {}
}
