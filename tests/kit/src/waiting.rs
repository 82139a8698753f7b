//! Waits for an event on a real clock. No test depends on how soon the event comes.

use std::thread;
use std::time::{Duration, Instant};

/// After this time a wait fails. It ends a test that hangs, and is far above what a busy machine needs.
pub const PATIENCE: Duration = Duration::from_secs(120);

/// Calls `look` until it finds something. `what` names the event in the failure.
#[track_caller]
pub fn await_some<T>(what: &str, mut look: impl FnMut() -> Option<T>) -> T {
    let began = Instant::now();
    loop {
        if let Some(found) = look() {
            return found;
        }
        assert!(began.elapsed() < PATIENCE, "waited in vain for {what}");
        pause(began, Duration::from_millis(20));
    }
}

/// Sleeps between two looks, and longer in a long wait, because a look often starts a process.
pub fn pause(began: Instant, least: Duration) {
    thread::sleep((began.elapsed() / 4).clamp(least, 12 * least));
}

/// Repeats an attempt that a faulty product fails every time, and a correct one only while the machine is too slow.
pub async fn succeeds_once(attempt: impl AsyncFn() -> bool) {
    let began = Instant::now();
    while !attempt().await {
        assert!(began.elapsed() < PATIENCE, "no attempt has succeeded");
    }
}
