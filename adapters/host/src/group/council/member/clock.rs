//! Compares the member's wall clock with the group's time.

use super::Member;
use crate::logging::{Level, Line};
use crate::observer::Clocks;
use crate::service::Service;
use quorate::id::Index;
use quorate::time::Now;

#[derive(Default)]
pub(super) struct Comparison {
    clocks: Clocks,
    /// The last position that was executed at the last look.
    executed: Index,
}

impl<S: Service> Member<S> {
    /// Returns the line about the wall clock, if one is due. An idle group is silent, so only a new position tells the time.
    pub(crate) fn watch_clock(&mut self, now: Now) -> Option<Line> {
        let council = self.core.council();
        let executed = council.executed();
        let time = council.time(now);
        let has_advanced = std::mem::replace(&mut self.wall.executed, executed) < executed;
        self.wall
            .clocks
            .look(now, time, || has_advanced && council.pbft().known_committed() <= executed);
        self.wall.clocks.line(now, time).map(|it| Line::new(Level::Warn, it))
    }

    /// None if the timestamps only count up.
    pub(crate) fn clock_figures(&self, now: Now) -> impl Iterator<Item = (&'static str, u64)> {
        self.wall.clocks.figures(now, self.council().time(now)).filter(|_| !S::IGNORES_TIME)
    }
}
