//! What only councils below rules 8 need: they take their timestamps from the wall clocks.
//!
//! A group has rules 8 within seconds of its upgrade, but may grant a lease before. So a member ignores a step of its wall clock for a while. It must not
//! do so for good, because a member that has restarted, or has an older program, follows the step and accepts no earlier timestamp.
//!
//! Wrong dates can stop such a council: its wall clocks may disagree, or be behind a timestamp that it has decided. The raise to rules 8 ends
//! that, so it must not need a clock. If it has waited for a timeout, the primary proposes it alone, just above the last timestamp. That
//! shortens no lease, because the position grants none and lets no time pass.
//!
//! **Rejected design:** *letting a member whose wall clock is far behind go by its steady clock.* It dates grants back, and the wall clocks
//! end those early once they are right.

use super::{Council, Request, Work};
use crate::hlc::Stamp;
use crate::pbft::MOST_STAMPS;
use crate::rules::{RAISER, RulesNumber};
use crate::state_machine::StateMachine;
use crate::steady::Reading;
use crate::time::{Instant, Now, Span, Wall};

/// For how long a member ignores that its wall clock was set forward.
const IGNORED_FOR: Span = Span::secs(10);

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) struct WallClock {
    /// What it showed when the member last followed it.
    followed: Option<Reading>,
    ignored_since: Option<Instant>,
}

impl WallClock {
    pub(super) const UNSEEN: Self = Self { followed: None, ignored_since: None };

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

impl<S: StateMachine> Council<S> {
    /// Whether this batch does nothing but give the group rules 8.
    pub(super) fn is_raise(&self, batch: &[Request<S::Command>]) -> bool {
        let [Request { client: RAISER, work: Work::Command(command), .. }] = batch else {
            return false;
        };
        self.lacks_rule() && S::rules_raised_by(command) >= Some(RulesNumber::EIGHTH)
    }

    /// Whether the raise has waited for a timeout.
    pub(super) fn is_raise_overdue(&self) -> bool {
        let raise = self.lacks_rule().then(|| self.pool.get(RAISER)).flatten();
        raise.is_some_and(|it| {
            let waited = self.now.since(self.pool.since(&it.request).unwrap_or(self.now));
            waited >= self.pbft.config().timeout
                && self.is_raise(core::slice::from_ref(&it.request))
        })
    }

    /// The highest timestamp that this batch may have without the approval of a clock.
    pub(super) fn clockless_stamp(&self, batch: &[Request<S::Command>]) -> Option<Stamp> {
        let last = self.at.stamp.max(self.time.ordered);
        self.is_raise(batch).then(|| last.plus(MOST_STAMPS))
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
