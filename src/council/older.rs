//! What only councils below rules 8 need: they take their timestamps from the wall clocks.
//!
//! A new group has rules 8 within seconds, but may grant a lease before. So a member ignores a step of its wall clock for a while. It must not
//! do so for good, because a member that has restarted, or has an older program, follows the step and accepts no earlier timestamp.

use crate::hlc::Stamp;
use crate::steady::{self, Reading};
use crate::time::{Instant, Now, Span, Wall};

/// For how long a member ignores that its wall clock was set forward.
const IGNORED_FOR: Span = Span::secs(10);

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) struct WallClock {
    /// What it showed when the member last followed it.
    followed: Option<Reading>,
    ignored_since: Option<Instant>,
    is_useless: bool,
}

impl WallClock {
    pub(super) const UNSEEN: Self = Self { followed: None, ignored_since: None, is_useless: false };

    /// Compares the wall clock with the last timestamp that was executed. Right clocks are at most `max_offset` behind that.
    pub(super) fn compare(&mut self, now: Now, last: Stamp, max_offset: Span) {
        let is_far_behind = |wall: Wall| last.time().since(wall) > max_offset.times(4);
        self.is_useless = now.wall.is_some() && steady::wall_of(now).is_none_or(is_far_behind);
    }

    /// Whether the wall clock is far behind the log, or beyond all dates. It then allows no timestamp.
    pub(super) const fn is_useless(&self) -> bool {
        self.is_useless
    }

    /// What the wall clock shows now, unless it was set.
    pub(super) fn expected(&self, now: Instant) -> Option<Wall> {
        self.followed.map(|it| it.read(now))
    }

    /// The wall clock, without a recent step forward by more than `max_offset`.
    pub(super) fn read(&self, now: Now, max_offset: Span) -> Option<Wall> {
        let wall = now.wall?;
        let may_ignore = self.ignored_since.is_none_or(|it| now.mono.since(it) < IGNORED_FOR);
        let expected = self.expected(now.mono).filter(|_| may_ignore);
        Some(expected.filter(|it| wall.since(*it) > max_offset).unwrap_or(wall))
    }

    /// Notes the time that the member has used.
    pub(super) fn note(&mut self, now: Now, used: Option<Wall>) {
        if used.is_none() || used == now.wall {
            self.followed = used.map(|it| Reading::new(it, now.mono));
            self.ignored_since = None;
        } else {
            self.ignored_since.get_or_insert(now.mono);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_step_forward_is_ignored_for_ten_seconds() {
        let mut clock = WallClock::UNSEEN;
        let mut seconds = |mono: u64, wall: u64| {
            let wall = Wall::default().after(Span::secs(wall));
            let now = Now::both(Instant::ORIGIN.after(Span::secs(mono)), wall);
            let used = clock.read(now, Span::millis(250));
            clock.note(now, used);
            used.map(|it| it.as_millis() / 1_000)
        };
        assert_eq!(seconds(0, 500), Some(500));
        assert_eq!(seconds(1, 101), Some(101), "a step back counts at once");
        assert_eq!(seconds(60, 3_760), Some(160));
        assert_eq!(seconds(69, 3_769), Some(169));
        assert_eq!(seconds(70, 3_770), Some(3_770));
    }
}
