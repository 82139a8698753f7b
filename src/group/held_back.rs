//! How members tell each other that the group's time is held back (C23).
//!
//! A member that was down, or no member yet, has not seen the wall clocks jump. It cannot learn that from a leader, which may lie. So it goes
//! back to the time of `f + 1` others, because one of them is correct.

use super::outbox::GroupOutbox;
use super::{Command, Group, HashFunction, Output};
use crate::bounded::Map;
use crate::hlc::Stamp;
use crate::id::Slot;
use crate::limits::MOST;
use crate::machine::Outbox;
use crate::quorum;
use crate::state_machine::StateMachine;
use crate::time::{Instant, Now, Span, Wall};

/// How long a word counts. The monotonic clocks of two members drift apart by a few milliseconds meanwhile.
const FRESH: Span = Span::secs(10);

/// A member's word on how far the group's time is behind its wall clock.
///
/// ```
/// # use quorate::group::{Group, HashFunction, Input};
/// # use quorate::{Machine, id::Slot, lease::Custody, time::Now};
/// fn tell<H: HashFunction>(now: Now, from: Slot, sender: &Group<Custody, H>, receiver: &mut Group<Custody, H>) {
///     if let Some(word) = sender.held_back(now) {
///         let outputs = receiver.step_vec(now, Input::HeldBack { from, word });
///     }
/// }
/// ```
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "arbitrary", derive(arbitrary::Arbitrary))]
pub struct HeldBack {
    /// The sender's epoch. The next opening may move its time.
    pub(super) epoch: u32,
    /// Its wall clock, and how far its time is behind that, in milliseconds. A delay does not change the second.
    pub(super) wall: u64,
    pub(super) by: u64,
    pub(super) reason: Reason,
}

/// Why a member sends a word.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "arbitrary", derive(arbitrary::Arbitrary))]
pub(super) enum Reason {
    /// It holds the time back.
    Notice,
    /// It is [in doubt](super::doubt).
    Question,
    /// The receiver is, and has asked when its wall clock showed so many milliseconds.
    Answer(u64),
}

crate::impl_codec!(enum Reason { 0 => Notice, 1 => Question, 2 => Answer(asked) });

impl HeldBack {
    /// The sender's time.
    pub(super) const fn time(self) -> Stamp {
        Stamp::at_millis(self.wall.saturating_sub(self.by))
    }
}

crate::impl_codec!(struct HeldBack { epoch, wall, by, reason });

/// The last word of each member: its epoch, and its time at an instant of this member.
pub(super) type Words = Map<Slot, (u32, Stamp, Instant), { MOST.members }>;

impl<S: StateMachine<Command: Command>, H: HashFunction> Group<S, H> {
    /// What this member tells the others while it holds the group's time back. A host sends it to each member that it hears: at once in a
    /// new epoch, and otherwise every 100 ms. Without it, a member that has missed a step of the wall clocks counts among the `f`.
    #[must_use]
    pub fn held_back(&self, now: Now) -> Option<HeldBack> {
        self.word(now, Reason::Notice).filter(|it| it.by > 0 && self.doubt.is_none())
    }

    pub(super) fn word(&self, now: Now, reason: Reason) -> Option<HeldBack> {
        let (wall, by) = (now.wall?.as_millis(), self.replica.held_back(now).as_millis());
        Some(HeldBack { epoch: self.opening().epoch, wall, by, reason })
    }

    pub(super) fn hear_word<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        (from, word): (Slot, HeldBack),
        out: &mut GroupOutbox<'_, X>,
    ) {
        match word.reason {
            Reason::Notice => self.hear_notice(now, from, word),
            Reason::Question => self.answer_doubt(now, (from, word), out),
            Reason::Answer(asked) => self.hear_answer(now, from, word, asked),
        }
    }

    /// Keeps a word, unless the sender's wall clock was set and this one not yet.
    fn hear_notice(&mut self, now: Now, from: Slot, word: HeldBack) {
        let Some(wall) = now.wall.map(Wall::as_millis) else { return };
        if S::MEASURES_TIME
            && Span::millis(word.wall.saturating_sub(wall)) <= self.replica.max_offset()
        {
            let time = Stamp::at_millis(wall.saturating_sub(word.by));
            // There is room for each slot that a member can have.
            let _ = self.words.insert(from, (word.epoch, time, now.mono));
        }
    }

    /// Goes back to a time that `f + 1` members have not passed, if this member is further ahead of it than correct ones differ.
    pub(super) fn follow_words(&mut self, now: Now) {
        let Some(wall) = now.wall.filter(|_| !self.words.is_empty()) else { return };
        let (members, epoch) = (self.decided.members(), self.opening().epoch);
        let times = || {
            let said = members.without(self.me()).iter().filter_map(|it| self.words.get(&it));
            said.filter(|it| it.0 >= epoch && now.mono.since(it.2) <= FRESH)
                .map(|(_, time, at)| time.after(now.mono.since(*at)))
        };
        let is_sure =
            |time: &Stamp| times().filter(|it| it <= time).count() > quorum::liars(members.len());
        let Some(time) = times().filter(is_sure).min() else { return };
        let own = wall.as_millis().saturating_sub(self.replica.held_back(now).as_millis());
        if Stamp::at_millis(own).since(time) > self.replica.max_offset() {
            self.replica.follow_members(now, time);
            self.decrees.lower_time(time);
        }
    }
}
