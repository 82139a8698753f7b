//! What the founders of a new group of boards have shown of their programs.
//!
//! Such a group gets its ceiling with its first raise, and one command before that raise could overfill a snapshot. So:
//!
//! 1. Commands [wait](Founders::are_awaited) while the raise can be expected.
//! 2. The leader decrees the raise [without a silent founder](Founders::may_go_ahead), and its followers join that decree. Otherwise a board that
//!    is late or lost would leave the group without a ceiling. If that founder has rules 7, it can follow the group only after an upgrade.
//!
//! A founder that is running and does not agree holds the raise back, as in any group. It has an older program, or `Policy::Keep`, or it lies.
//! An older program ignores the questions. Only the leader can tell it from a silent founder, because followers send each other nothing.

use super::{LONGEST_WAIT, PATIENCE};
use crate::id::{Members, Slot};

/// Commands wait for at most so many rounds in which a decree was possible. Some of the members may be servers, which join no such decree.
const MOST_ROUNDS: u32 = 4 * LONGEST_WAIT;

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default)]
pub(super) struct Founders {
    /// The founders that have sent a message of Raft: one set for the present round, and one for each of the last three.
    running: [Members; PATIENCE as usize + 1],
    /// Those that have sent a message of the agreement in the present round.
    speaking: Members,
    /// Those that have refused the newer rules, or have ignored the questions for long.
    unwilling: Members,
    /// In how many rounds in a row a running founder has said nothing.
    doubted_for: u32,
    /// In how many rounds in a row this member has led.
    led_for: u32,
    /// In how many rounds the commands have waited although a decree was possible.
    waited_for: u32,
}

/// What a member knows at the end of a round.
#[derive(Clone, Copy)]
pub(super) struct RoundEnd {
    pub(super) leads: bool,
    /// Whether the group has had a leader and a quorum, and still too few decrees.
    pub(super) was_in_vain: bool,
}

impl Founders {
    pub(super) const fn note_running(&mut self, founder: Slot) {
        self.running[0] = self.running[0].with(founder);
    }

    pub(super) const fn note_word(&mut self, founder: Slot, is_willing: bool) {
        self.speaking = self.speaking.with(founder);
        let others = self.unwilling.minus(Members::only(founder));
        self.unwilling = if is_willing { others } else { others.with(founder) };
    }

    fn lately_running(&self) -> Members {
        self.running.into_iter().fold(Members::NONE, Members::and)
    }

    pub(super) fn end_round(&mut self, end: RoundEnd) {
        let doubtful = self.lately_running().minus(self.speaking);
        self.doubted_for = if doubtful.is_empty() { 0 } else { self.doubted_for.saturating_add(1) };
        if self.doubted_for >= LONGEST_WAIT {
            self.unwilling = self.unwilling.and(doubtful);
        }
        self.led_for = if end.leads { self.led_for.saturating_add(1) } else { 0 };
        self.waited_for = self.waited_for.saturating_add(end.was_in_vain.into());
        let [present, second, third, _] = self.running;
        self.running = [Members::NONE, present, second, third];
        self.speaking = Members::NONE;
    }

    pub(super) const fn are_awaited(&self) -> bool {
        self.has_no_objection() && self.waited_for < MOST_ROUNDS
    }

    pub(super) const fn has_no_objection(&self) -> bool {
        self.unwilling.is_empty()
    }

    /// Whether this leader may decree the raise. Each running founder must have `answered` or asked in this round, because a founder that
    /// hears nothing can only ask. The leader's first round does not count, because it may have led for only a part of it.
    pub(super) fn may_go_ahead(&self, answered: Members) -> bool {
        let missing = self.lately_running().minus(answered.and(self.speaking));
        self.led_for > PATIENCE && self.has_no_objection() && missing.is_empty()
    }
}
