//! The two clocks of a board. It has no clock chip, so it asks the workstation for the wall clock.

use embassy_time::{Duration, Instant};
use quorate::time::{self, Now, Wall};

/// A slower answer is ignored. So the clock is off by at most half of this, and by its drift until the next answer.
const ROUND_TRIP: Duration = Duration::from_millis(100);
/// A busy board reads answers too late, and more of them would make it busier.
const RETRY: Duration = Duration::from_secs(1);
const REFRESH: Duration = Duration::from_secs(60);

pub struct Clock {
    /// The wall clock at the start, in microseconds.
    began: Option<u64>,
    pub asks_at: Instant,
}

impl Clock {
    pub const UNSET: Self = Self { began: None, asks_at: Instant::MIN };

    /// None until the wall clock is known.
    pub fn now(&self) -> Option<Now> {
        let micros = Instant::now().as_micros();
        let wall = Wall::from_micros(self.began?.saturating_add(micros));
        Some(Now::both(time::Instant::from_micros(micros), wall))
    }

    /// The time for a question, if one is due.
    pub fn ask(&mut self) -> Option<u64> {
        let now = Some(Instant::now()).filter(|it| *it >= self.asks_at)?;
        self.asks_at = now + RETRY;
        Some(now.as_micros())
    }

    pub fn set(&mut self, asked: u64, wall: u64) {
        let now = Instant::now();
        if now.as_micros().abs_diff(asked) <= ROUND_TRIP.as_micros() {
            self.began = Some(wall.saturating_sub(asked.midpoint(now.as_micros())));
            self.asks_at = now + REFRESH;
        }
    }
}
