//! Lets other threads run before a sync, because they may add writes to it.
//!
//! On a machine that other programs keep busy, the thread would lose a whole time slice for each sync. So it notices that, and pauses.

use super::Clock;
use quorate::time::{Instant, Span};
use std::sync::{Mutex, PoisonError};
use std::thread;

/// A thread that was away for longer has given its processor to another program.
const LONG: Span = Span::millis(1);
/// It then does not yield for so many times as long, which bounds the share of time that it loses.
const PAUSE: u64 = 50;

/// When a thread may yield again.
#[doc(hidden)]
#[derive(Default, Debug)]
pub struct Yielding(Mutex<Instant>);

impl Yielding {
    /// Yields the processor, unless that has lately taken long.
    pub fn let_others_run(&self, clock: &Clock) {
        let allowed = || self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let began = clock.mono();
        if began >= *allowed() {
            thread::yield_now();
            let now = clock.mono();
            if now.since(began) > LONG {
                *allowed() = now.after(now.since(began).times(PAUSE));
            }
        }
    }
}
