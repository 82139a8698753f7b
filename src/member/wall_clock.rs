//! Reports a wall clock that differs from the group's time.

use super::Mode;
use super::mode::Context;
use crate::event::Event;
use crate::steady::FAR;
use crate::time::{Instant, Span};

/// The time between two looks. A difference must be seen twice, because a member may be about to learn the time.
const BETWEEN_LOOKS: Span = Span::secs(2);

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default)]
pub(super) struct WallClockWatch {
    next_at: Instant,
    /// In how many looks in a row the clock has differed.
    differed: u8,
}

impl Context<'_> {
    #[inline]
    pub(super) fn watch_wall_clock(&mut self, mode: &impl Mode) {
        if self.now.mono >= self.waiting.wall_clock.next_at {
            self.compare_wall_clock(mode.replica().wall_clock_error(self.now));
        }
    }

    #[cold]
    fn compare_wall_clock(&mut self, error: Option<Span>) {
        let watch = &mut self.waiting.wall_clock;
        watch.next_at = self.now.mono.after(BETWEEN_LOOKS);
        let Some(by) = error else { return };
        watch.differed = if by > FAR { watch.differed.saturating_add(1) } else { 0 };
        if watch.differed == 2 {
            self.event(Event::WallClockDiffers { by });
        }
    }
}
