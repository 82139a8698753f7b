//! The group's time, when civil clocks are set. The replica holds it back so that no lease ends early; this file says when it moves
//! although no leader is believed.

use super::{Command, Group, HashFunction, Mode};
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

    /// Takes the time of the opening if the reports have decided it. The timestamp of its base may be a liar's.
    pub(super) fn confirm_time(&mut self, now: Now) {
        if self.opening.stamp > self.opening.base.stamp.plus(1) {
            self.replica.confirm_time(now, self.opening.stamp);
        }
    }

    /// If the state measures nothing, all members return to civil time at the same opening. They ask for one.
    pub(super) fn return_to_civil_time(&mut self, now: Now) {
        let is_held_back = self.replica.held_back(now) > Span::ZERO;
        if !is_held_back || self.mode() != Mode::Open || self.replica.state().due().is_some() {
            return;
        }
        if self.replica.raft().log().last() == self.opening.end.entry {
            self.replica.release_time();
        } else {
            self.is_asked_to_close = true;
        }
    }
}
