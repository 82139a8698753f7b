//! How much new work a turn may cause. That follows from how long the last turns took, because no fixed amount suits every processor.
//!
//! A round trip takes several turns. If these took longer than the election timeout, no election would succeed, and the
//! repeated elections would keep the nodes overloaded.

use quorate::time::{Instant, Span};

/// An election timeout should last for at least so many turns, without their fixed cost.
const TURNS: u64 = 8;
/// The work is divided into so many parts, of which a turn may cause at least one.
const PARTS: u64 = 64;
/// In one turn, the estimate of the fixed cost rises or falls by at most the election timeout divided by this. So it follows
/// the usual turn, and neither a burst of responses nor a single quick turn.
const STEPS: u64 = 64;

#[derive(Default)]
pub(super) struct Throttle {
    withheld: u64,
    /// When the share may grow again. The cost of a larger share shows only when the responses arrive.
    grows_at: Instant,
    /// From when on the node has had work since the last turn began. Until then it may have slept.
    busy_since: Option<Instant>,
    /// How long the turn before that one took.
    earlier: Span,
    /// An estimate of how long a turn takes whatever its share. Less work would not save that time, and would only delay the heartbeats.
    fixed_cost: Span,
}

impl Throttle {
    /// Begins a turn. It gets half as many parts after slow turns. Otherwise the share grows.
    pub(super) fn begin(&mut self, now: Instant, election_timeout: Span) {
        let last = self.busy_since.map_or(Span::ZERO, |at| now.since(at));
        let earlier = std::mem::replace(&mut self.earlier, last);
        // A single slow turn counts only if it is very slow, because the process may have waited for a processor.
        let is_very_slow = last > election_timeout.times(2).divided(3);
        let took = if is_very_slow { last } else { last.min(earlier) };

        let (allowed, step) = (election_timeout.divided(TURNS), election_timeout.divided(STEPS));
        // A high estimate rises only at the least share. Otherwise it would follow a growing load without end.
        let may_rise = self.fixed_cost < allowed.times(2) || self.withheld == PARTS - 1;
        let highest = if may_rise { self.fixed_cost.plus(step) } else { self.fixed_cost };
        self.fixed_cost = took.max(self.fixed_cost.minus(step)).min(highest);

        if took.minus(self.fixed_cost) > allowed {
            self.withheld = self.withheld.midpoint(PARTS);
        } else if now >= self.grows_at {
            (self.withheld, self.grows_at) = (self.withheld.saturating_sub(1), now.after(allowed));
        }
    }

    /// Ends the turn that began `now`. `due` is when the node has work again.
    pub(super) fn end(&mut self, now: Instant, due: Option<Instant>) {
        self.busy_since = due.map(|at| at.max(now));
    }

    /// How much of this work the turn may cause.
    pub(super) const fn share_of(&self, work: u64) -> u64 {
        (work * (PARTS - self.withheld)).div_ceil(PARTS)
    }
}
