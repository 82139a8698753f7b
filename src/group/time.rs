//! The group's time, when civil clocks are set. The replica holds it back so that no lease ends early; this file says when it moves
//! although no leader is believed.

use super::{Command, Group, HashFunction, Mode};
use crate::hlc::Stamp;
use crate::state_machine::StateMachine;
use crate::time::{Now, Span};

impl<S: StateMachine<Command: Command>, H: HashFunction> Group<S, H> {
    /// The same member, whose time was so far behind its civil clock before a restart. A host stores
    /// [`Replica::held_back`](crate::replica::Replica::held_back) whenever that has changed by a tenth of `max_offset`.
    /// Otherwise leases end early if the civil clocks are set forward and more than `f` members restart (C19).
    #[must_use]
    pub fn with_time_held_back(mut self, now: Now, by: Span) -> Self {
        self.replica.hold_back(now, by);
        self
    }

    /// Takes the time of a new opening. It is that of the reports, unless the timestamp of its base is later.
    pub(super) fn follow_opening(&mut self, now: Now) {
        let (stamp, base) = (self.opening.stamp, self.opening.base.stamp);
        self.replica.follow_opening(now, stamp, stamp > base.plus(1));
        self.left_at = Stamp::ZERO;
    }

    /// A member that measures nothing reports civil time, so the next opening may return to it. The member wishes for that opening.
    /// It does not return by itself: it may lack a lease that the others have.
    pub(super) fn wish_for_civil_time(&mut self, now: Now) {
        self.is_asked_to_close |= self.replica.held_back(now) > Span::ZERO
            && self.mode() == Mode::Open
            && self.replica.measures_nothing();
    }
}
