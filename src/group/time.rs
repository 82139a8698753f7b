//! The group's time, when civil clocks are set. The replica holds it back so that no lease ends early; this file says when it moves
//! although no leader is believed.

use super::{Command, Group, HashFunction, Mode};
use crate::hlc::Stamp;
use crate::rules::RulesNumber;
use crate::state_machine::StateMachine;
use crate::time::{Now, Span};

/// How long a member waits before it wishes again to return to civil time. A liar or an entry that waits can prevent the return.
const BETWEEN_WISHES: Span = Span::secs(10);

impl<S: StateMachine<Command: Command>, H: HashFunction> Group<S, H> {
    /// The same member, whose time was so far behind its civil clock before a restart. A host stores
    /// [`Replica::held_back`](crate::replica::Replica::held_back) whenever that has changed by a tenth of `max_offset`.
    /// Otherwise leases end early if the civil clocks are set forward and more than `f` members restart (C19).
    #[must_use]
    pub fn with_time_held_back(mut self, now: Now, by: Span) -> Self {
        self.replica.hold_back(now, by);
        self
    }

    /// Takes the time of a new opening. `returned_in` is the last epoch with which the group has returned to civil time.
    pub(super) fn follow_opening(&mut self, now: Now, returned_in: u32) {
        // A restarted member that has the opening of that epoch may hold the time back for a later reason.
        if self.replica.raft().log().last().term.epoch() < returned_in {
            self.replica.return_to_civil_time();
        }
        // Otherwise the timestamp follows from that of the base, which may be a liar's.
        if self.opening.stamp > self.opening.base.stamp.plus(1) {
            self.replica.follow_reports(now, self.opening.stamp);
        }
        self.left_at = Stamp::ZERO;
    }

    /// Notes whether this member could return to civil time, and wishes for the opening that decides it. It does not return by
    /// itself: it may lack a lease that the others have.
    pub(super) fn watch_time(&mut self, now: Now) {
        self.is_idle = self.rules >= RulesNumber::THIRD
            && self.replica.held_back(now) > Span::ZERO
            && self.replica.measures_nothing();
        if self.is_idle && self.mode() == Mode::Open && now.mono >= self.wishes_return_at {
            (self.is_asked_to_close, self.wishes_return_at) =
                (true, now.mono.after(BETWEEN_WISHES));
        }
    }
}
