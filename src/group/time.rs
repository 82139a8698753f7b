//! The group's time, when civil clocks are set. The replica holds it back so that no lease ends early; this file says when it moves
//! although no leader is believed.
//!
//! - The time of a critical command is the group's own time, which the members report, and not that of the council's primary.
//!   Otherwise leases could end early. For the same reason a report counts only for commands that its member knew of, and members do
//!   not follow a leader whose timestamps are long past.
//!
//! Leases assume that the members' clocks agree. If all civil clocks are set forward, the members hold the
//! group's time back, also after a restart. With rules 3 they return to civil time together, once `n - f` of them report that no lease is
//! held. A liar can delay that. A member counts among the `f` as long as its time differs from the group's:
//!
//! | the member | its time is right again |
//! |---|---|
//! | had a clock that was behind and was set right | with the next epoch; until then it takes no normal commands |
//! | alone has a wrong clock | when the clock is corrected |
//! | with rules below 7, had its clock set across a reboot, or joined while the time is held back | when it has heard `f + 1` members that hold the time back |
//! | was cut off while the clocks were set back, a lease was granted, and they were set right | when the others return to civil time |
//! | with rules below 7, missed a return to civil time, and learned of it only after the clocks were set forward again | when the others return to civil time again |
//!
//! With rules 7 a member that has rebooted or is new asks for the time, and does not count among the `f` meanwhile. A
//! liar can pretend to be such a member. If the reports of the correct members then differ by more than 250 ms, leases last longer by that
//! difference and by one epoch, with each opening. Otherwise the opening takes the earlier time, so the guard time loses up to 250 ms.
//!
//! Members may not notice a step of less than 500 ms. With rules 3 a lease that has run out therefore passes to another holder after
//! 1 s, and not after 500 ms. That covers one such step during a lease.

use super::{Command, Group, HashFunction, Mode};
use crate::rules::RulesNumber;
use crate::state_machine::StateMachine;
use crate::time::{Instant, Now, Span};

/// How long a member waits before it wishes again to return to civil time. A liar or an entry that waits can prevent the return.
const BETWEEN_WISHES: Span = Span::secs(10);

/// Whether a member could return to civil time. It wishes for that at most once in [`BETWEEN_WISHES`].
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Idleness {
    /// The group's time is held back here although nothing is measured.
    is_idle: bool,
    next_wish_at: Instant,
}

impl Idleness {
    pub(super) const BUSY: Self = Self { is_idle: false, next_wish_at: Instant::ORIGIN };

    pub(super) const fn is_idle(&self) -> bool {
        self.is_idle
    }

    /// Notes whether the member is idle, and returns whether it wishes for an opening now.
    fn note(&mut self, now: Instant, is_idle: bool, mode: Mode) -> bool {
        self.is_idle = is_idle;
        let wishes = is_idle && mode == Mode::Open && now >= self.next_wish_at;
        if wishes {
            self.next_wish_at = now.after(BETWEEN_WISHES);
        }
        wishes
    }
}

impl<S: StateMachine<Command: Command>, H: HashFunction> Group<S, H> {
    /// The same member, whose time was so far behind its civil clock before a restart. A host stores
    /// [`Replica::held_back`](crate::replica::Replica::held_back) whenever that has changed by a tenth of `max_offset`.
    /// Otherwise leases end early if the civil clocks are set forward and more than `f` members restart (C19).
    #[must_use]
    pub fn with_time_held_back(mut self, now: Now, by: Span) -> Self {
        self.replica.hold_back(now, by);
        self
    }

    /// Takes the time of a new opening.
    pub(super) fn follow_opening(&mut self, now: Now) {
        // Otherwise the timestamp follows from that of the base, which may be a liar's.
        if self.opening().stamp > self.opening().base.stamp.plus(1) {
            self.replica.follow_reports(now, self.opening().stamp);
        }
    }

    /// Notes whether this member could return to civil time, and wishes for the opening that decides it. It does not return by
    /// itself: it may lack a lease that the others have.
    pub(super) fn watch_time(&mut self, now: Now) {
        let is_idle = self.decided.rules() >= RulesNumber::THIRD
            && self.replica.held_back(now) > Span::ZERO
            && self.replica.measures_nothing();
        if self.idleness.note(now.mono, is_idle, self.mode()) {
            self.epoch.ask_to_close();
        }
    }
}
