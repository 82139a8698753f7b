//! The driver of `embassy-time`. The switch is the crystal of all emulated boards, and charges them a modelled time for their work.
//!
//! QEMU's own timers go on while an emulator waits for a processor. On a busy computer, a board would then miss every timeout.

use core::task::Waker;
use embassy_sync::blocking_mutex::CriticalSectionMutex as Mutex;
use embassy_time_driver::{Driver, time_driver_impl};
use embassy_time_queue_utils::Queue;

/// The microseconds since the start, and the tasks that wait.
struct Timer(Mutex<(u64, Queue)>);

time_driver_impl!(static TIMER: Timer = Timer(Mutex::new((0, Queue::new()))));

impl Driver for Timer {
    fn now(&self) -> u64 {
        self.0.lock(|it| it.0)
    }

    fn schedule_wake(&self, at: u64, waker: &Waker) {
        self.0.lock(|it| it.1.schedule_wake(at, waker));
        wake();
    }
}

pub(super) fn advance_to(micros: u64) {
    TIMER.0.lock(|it| it.0 = micros.max(it.0));
    wake();
}

/// Wakes the tasks that are due, and returns when the next one is.
pub(super) fn wake() -> u64 {
    TIMER.0.lock(|(now, queue)| queue.next_expiration(*now))
}
