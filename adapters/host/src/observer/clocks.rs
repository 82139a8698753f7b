//! Notices that a node's wall clock differs from the group's time, for the log and for `quorate status`.
//!
//! Such a clock stops no write and ends no lease. A member's own time may lag behind the group's: after a start, and on a follower of an idle
//! group. So a wall clock counts as ahead only at moments at which the member *knows* the time.

use super::readable;
use quorate::hlc::Stamp;
use quorate::time::{Instant, Now, Span};

/// A wall clock is reported if it differs by more than this, for so long.
const TOLERATED: Span = Span::secs(1);
const LASTS: Span = Span::secs(2);
/// For how long a difference counts after it was last seen.
const REMEMBERED: Span = Span::secs(10);
/// How much time passes between two log lines about clocks.
const PAUSE: Span = Span::secs(60);

/// How far a wall clock is from the group's time. At least one of the two is zero.
#[derive(Clone, Copy, Debug, Default)]
struct Offset {
    ahead: Span,
    behind: Span,
}

impl Offset {
    fn of(now: Now, time: Stamp) -> Self {
        let wall = now.wall.map_or(time, |it| Stamp::at_millis(it.as_millis()));
        Self { ahead: wall.since(time), behind: time.since(wall) }
    }

    fn is_tolerated(self) -> bool {
        self.ahead.max(self.behind) <= TOLERATED
    }

    fn text(self) -> String {
        if self.behind > Span::ZERO {
            format!(
                "the clock of this node is {} behind the group's time; correct it if it is wrong; otherwise the clocks were ahead \
                 earlier, and nothing needs to be done",
                readable(self.behind)
            )
        } else {
            format!(
                "the clock of this node is {} ahead of the group's time; correct it if it is wrong; after an outage or a restore \
                 this is no fault, and ends once no lease is held",
                readable(self.ahead)
            )
        }
    }
}

/// When a difference was first and last seen.
#[derive(Clone, Copy, Debug)]
struct Seen {
    first: Instant,
    last: Instant,
}

/// What a member knows about its wall clock. Each function takes the group's time as the member has it.
#[derive(Debug, Default)]
pub(crate) struct Clocks {
    seen: Option<Seen>,
    /// When the next line may be logged.
    silent_until: Instant,
    /// Whether the log has said that the clock is ahead, since it last agreed.
    has_said_ahead: bool,
}

impl Clocks {
    /// Compares the wall clock with the time.
    pub(crate) fn look(&mut self, now: Now, time: Stamp, knows_time: impl FnOnce() -> bool) {
        let offset = Offset::of(now, time);
        if offset.is_tolerated() {
            self.seen = None;
            self.has_said_ahead = false;
        } else if offset.behind > Span::ZERO || knows_time() {
            let first = self.seen.map_or(now.mono, |it| it.first);
            self.seen = Some(Seen { first, last: now.mono });
        }
    }

    fn lately(&self, now: Now) -> Option<Seen> {
        self.seen.filter(|it| now.mono.since(it.last) < REMEMBERED)
    }

    /// How far the wall clock is ahead and behind. There are no figures while the member's own time may be what lags.
    pub(crate) fn figures(
        &self,
        now: Now,
        time: Stamp,
    ) -> impl Iterator<Item = (&'static str, u64)> + use<> {
        let Offset { ahead, behind } = Offset::of(now, time);
        let is_known = now.wall.is_some() && (ahead <= TOLERATED || self.lately(now).is_some());
        let both = [("clock_ahead_ms", ahead.as_millis()), ("clock_behind_ms", behind.as_millis())];
        both.into_iter().filter(move |_| is_known)
    }

    fn lasting(&self, now: Now, time: Stamp) -> Option<Offset> {
        let seen = self.lately(now)?;
        let offset = Offset::of(now, time);
        (seen.last.since(seen.first) >= LASTS && !offset.is_tolerated()).then_some(offset)
    }

    /// How the wall clock differs, and what to do. `None` unless it has differed for a while.
    pub(crate) fn trouble(&self, now: Now, time: Stamp) -> Option<String> {
        self.lasting(now, time).map(Offset::text)
    }

    /// The line to log now, if any. That the clock is ahead is said once, because that may be no fault, and may last for days.
    pub(crate) fn line(&mut self, now: Now, time: Stamp) -> Option<String> {
        let offset = self.lasting(now, time)?;
        let is_ahead = offset.ahead > Span::ZERO;
        if now.mono < self.silent_until || (is_ahead && self.has_said_ahead) {
            return None;
        }
        self.has_said_ahead = is_ahead;
        self.silent_until = now.mono.after(PAUSE);
        Some(offset.text())
    }
}
