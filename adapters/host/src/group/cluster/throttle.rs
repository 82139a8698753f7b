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
/// The estimate of the capacity is halved after so many election timeouts in which no turn has confirmed it.
const HALF_LIFE: u64 = 8;
/// The estimate is at most so many messages, so that the node soon notices when it has become slower.
const MOST_CAPACITY: u64 = 8_192;
/// How often the nodes send or handle a message for one heartbeat of a group of five.
const PER_TIMER: u64 = 16;

#[derive(Default)]
pub(crate) struct Throttle {
    withheld: u64,
    /// When the share may grow again. The cost of a larger share shows only when the responses arrive.
    grows_at: Instant,
    /// From when on the node has had work since the last turn began. Until then it may have slept.
    busy_since: Option<Instant>,
    /// How long the turn before that one took.
    earlier: Span,
    /// An estimate of how long a turn takes whatever its share. Less work would not save that time, and would only delay the heartbeats.
    fixed_cost: Span,
    /// When the last turn began, and how many messages it has sent and handled.
    began: Instant,
    messages: u64,
    /// How many messages fit into the allowed time of a turn, at the best recent rate since the last very slow turn.
    capacity: u64,
    halves_at: Instant,
}

impl Throttle {
    /// Begins a turn. It gets half as many parts after slow turns. Otherwise the share grows.
    pub(crate) fn begin(&mut self, now: Instant, election_timeout: Span) {
        self.estimate_capacity(now, election_timeout);
        let last = self.busy_since.map_or(Span::ZERO, |at| now.since(at));
        let earlier = std::mem::replace(&mut self.earlier, last);
        // A single slow turn counts only if it is very slow, because the process may have waited for a processor.
        let is_very_slow = last > election_timeout.times(2).divided(3);
        let took = if is_very_slow { last } else { last.min(earlier) };
        if is_very_slow {
            self.capacity = 0;
        }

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

    fn estimate_capacity(&mut self, now: Instant, election_timeout: Span) {
        let took = now.since(std::mem::replace(&mut self.began, now));
        let scaled = election_timeout.divided(TURNS).times(std::mem::take(&mut self.messages));
        let shown =
            scaled.as_micros().checked_div(took.as_micros()).unwrap_or(0).min(MOST_CAPACITY);
        if shown >= self.capacity || now >= self.halves_at {
            self.capacity = shown.max(self.capacity / 2);
            self.halves_at = now.after(election_timeout.times(HALF_LIFE));
        }
    }

    /// Counts messages that this turn sends or handles.
    pub(super) const fn count(&mut self, messages: u64) {
        self.messages += messages;
    }

    /// How many timers a turn may handle whatever its share. Their messages are not what makes turns slow, and late heartbeats cause elections.
    pub(super) const fn least_timers(&self) -> u64 {
        self.capacity / PER_TIMER
    }

    /// Ends the turn that began `now`. `due` is when the node has work again.
    pub(crate) fn end(&mut self, now: Instant, due: Option<Instant>) {
        self.busy_since = due.map(|at| at.max(now));
    }

    /// How much of this work the turn may cause.
    pub(crate) const fn share_of(&self, work: u64) -> u64 {
        (work * (PARTS - self.withheld)).div_ceil(PARTS)
    }
}
