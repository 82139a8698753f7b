//! How much new work a turn may cause. That follows from how long the last turns took, because no fixed amount suits every processor.
//!
//! A round trip takes several turns. If these took longer than the election timeout, no election would succeed, and the
//! repeated elections would keep the nodes overloaded.

use quorate::time::{Instant, Span};

/// An election timeout should last for at least so many turns.
const TURNS: u64 = 8;
/// The work is divided into so many parts, of which a turn may cause at least one.
const PARTS: u64 = 64;

#[derive(Default)]
pub(super) struct Throttle {
    withheld: u64,
    /// When the last turn began, and whether the next one follows without a wait.
    began: Instant,
    has_work_left: bool,
    /// How long a turn takes with the least share. Less work would not save that time, and would only delay the heartbeats.
    fixed_cost: Span,
}

impl Throttle {
    /// Begins a turn. It gets half as many parts after a slow turn, and one more after any other.
    pub(super) fn begin(&mut self, now: Instant, election_timeout: Span) {
        let took = now.since(std::mem::replace(&mut self.began, now));
        let had_least = self.has_work_left && self.withheld == PARTS - 1;
        self.fixed_cost = if had_least { took } else { self.fixed_cost.min(took) };
        let is_slow = took.minus(self.fixed_cost) > election_timeout.divided(TURNS);
        self.withheld = match is_slow && self.has_work_left {
            true => self.withheld.midpoint(PARTS),
            false => self.withheld.saturating_sub(1),
        };
    }

    /// Ends the turn.
    pub(super) const fn end(&mut self, has_work_left: bool) {
        self.has_work_left = has_work_left;
    }

    /// How much of this work the turn may cause.
    pub(super) const fn share_of(&self, work: u64) -> u64 {
        work * (PARTS - self.withheld) / PARTS
    }
}
