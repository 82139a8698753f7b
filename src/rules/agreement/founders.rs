//! What the founders of a new group of boards have shown of their programs.
//!
//! Such a group gets its ceiling with its first raise, and one command before that raise could overfill a snapshot. So:
//!
//! 1. Commands [wait](Founders::are_awaited) while the raise can be expected.
//! 2. A founder that has sent nothing [does not hold it back](Founders::may_go_ahead). Otherwise a board that is late or lost would leave the
//!    group without a ceiling. If that founder has rules 7, it can follow the group only after an upgrade.
//!
//! A founder that is running and does not agree holds the raise back, as in any group. It has an older program, or `Policy::Keep`, or it lies.

use super::{LONGEST_WAIT, PATIENCE};
use crate::id::{Members, Slot};

/// Commands wait for at most so many rounds, because a liar can agree with some members and object to others.
const MOST_ROUNDS: u32 = 4 * LONGEST_WAIT;

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default)]
pub(super) struct Founders {
    /// Those that have sent any frame.
    running: Members,
    /// Those whose last word was for newer rules, and those whose last word was against them.
    willing: Members,
    unwilling: Members,
    /// How many rounds with a quorum have ended since the last founder appeared.
    rounds: u32,
}

impl Founders {
    pub(super) const fn note_running(&mut self, founder: Slot) {
        if !self.running.contains(founder) {
            self.running = self.running.with(founder);
            self.rounds = 0;
        }
    }

    pub(super) const fn note_word(&mut self, founder: Slot, is_willing: bool) {
        let only = Members::only(founder);
        self.willing = if is_willing { self.willing.and(only) } else { self.willing.minus(only) };
        self.unwilling =
            if is_willing { self.unwilling.minus(only) } else { self.unwilling.and(only) };
    }

    /// An older program ignores the questions, so it counts for the quorum without an answer.
    pub(super) const fn end_round(&mut self, answers: usize, quorum: usize) {
        if answers.saturating_add(self.doubtful().len()) >= quorum {
            self.rounds = self.rounds.saturating_add(1);
        }
    }

    const fn doubtful(self) -> Members {
        self.running.minus(self.willing)
    }

    pub(super) const fn are_awaited(self) -> bool {
        // A founder's answers may only have been lost.
        let most = if self.doubtful().is_empty() { MOST_ROUNDS } else { LONGEST_WAIT };
        self.unwilling.is_empty() && self.rounds < most
    }

    pub(super) const fn may_go_ahead(self) -> bool {
        self.doubtful().is_empty() && self.rounds >= PATIENCE
    }
}
