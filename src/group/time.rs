//! The group's time, when civil clocks are set. The replica holds it back so that no lease ends early; this file says when it moves
//! although no leader is believed.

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
