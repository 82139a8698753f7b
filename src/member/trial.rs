//! Applies a command to a clone of the state, to learn what it does to the size of a snapshot.
//!
//! A group of boards has no [ceiling](super::ceiling) before its first raise. It cannot undo a command then, because a program with rules 7
//! would not. So commands wait while that raise is expected. If some member holds it back, a board tries *every* command, and keeps it out of
//! the log unless it [fits](Trial::fits):
//!
//! 1. A leader tries a normal command, a merge or a due command when it has applied its whole log, and appends nothing else beside it. So
//!    the trial sees the state that the command will meet. With several at once, each could fit while all together do not.
//! 2. Clients and due commands take turns, or either could keep the other out.
//! 3. No member knows which state a critical command will meet, because the council orders it before it chooses the epoch's log. A member
//!    tries it on its own state, and takes a large one only while it knows of no other command that is under way.
//!
//! A command for which the state machine answers [`shrinks_state`](crate::StateMachine::shrinks_state) is not tried.

use super::encoded::Encoded;
use super::growth::{checksum_of, size_of_state};
use super::mode::Context;
use super::{Mode, State};
use crate::bounded::List;
use crate::codec::Count;
use crate::limits::{IS_INLINE, LONGEST_SNAPSHOT};
use crate::state_machine::Position;
use core::cmp::Ordering;

/// A command that grows the state leaves so many bytes of a snapshot free, as a ceiling does. They are for the responses of other commands,
/// and half of them only for those that shrink the state.
const KEPT: usize = LONGEST_SNAPSHOT / 16;

/// What a command has done to a clone.
#[derive(Clone, Copy)]
pub(super) struct Trial {
    /// The bytes of the state before and after the command.
    pub(super) before: usize,
    after: usize,
    /// The bytes of the response in a session.
    response: usize,
    /// Whether the clone shares the memory of the state, and the member could not undo the change.
    pub(super) has_spoiled_state: bool,
}

impl Trial {
    pub(super) fn change(self) -> Ordering {
        self.after.cmp(&self.before)
    }

    /// Whether the command takes much of this room, and could fit a snapshot at all. Its fate then depends on the commands before it.
    pub(super) const fn is_close_call(self, room: usize) -> bool {
        let growth = self.after.saturating_sub(self.before);
        growth > room / 4 && growth < LONGEST_SNAPSHOT
    }

    /// Whether a snapshot with so much room holds the result, if the response replaces one of so many bytes.
    pub(super) fn fits(self, room: usize, replaced: usize) -> bool {
        let freed = self.before.saturating_add(replaced);
        let added = self.after.saturating_add(self.response).saturating_sub(freed);
        let kept = match self.change() {
            Ordering::Less => 0,
            Ordering::Equal => KEPT / 2,
            Ordering::Greater => KEPT,
        };
        added <= room.saturating_sub(kept)
    }
}

/// What decides whether a due command may go next. No snapshot contains it.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) struct Turns {
    /// Whether the last command was a due one.
    pub(super) was_due: bool,
    /// Whether requests wait for the log.
    has_requests: bool,
    /// Whether the first raise is expected.
    awaits_raise: bool,
}

impl Turns {
    pub(super) const FIRST: Self =
        Self { was_due: false, has_requests: false, awaits_raise: false };
}

/// Ends a step: tells the state what waits outside of it.
#[inline]
pub(super) fn note_turns(mode: &mut impl Mode, cx: &Context<'_>) {
    if IS_INLINE {
        let awaits_raise = mode.expects_rules();
        let turns = &mut mode.state_mut().turns;
        turns.has_requests = cx.waiting.held_count() > 0;
        turns.awaits_raise = awaits_raise;
    }
}

impl<S: State> Encoded<S> {
    /// Whether this member tries every command before the log gets it.
    #[inline(always)]
    pub(super) const fn tries_all(&self) -> bool {
        IS_INLINE && !self.has_ceiling()
    }

    /// Whether it is the turn of the command that is due, and a snapshot with so much room holds its result. Without room it waits for the next command.
    #[inline(never)]
    pub(super) fn try_due(&mut self, at: Position, room: usize) -> bool {
        let Some((_, command)) = &self.due_command() else { return false };
        if self.turns.awaits_raise || (self.turns.was_due && self.turns.has_requests) {
            return false;
        }
        if S::shrinks_state(command).is_some() {
            return true;
        }
        let trial = self.try_out(&|it| it.apply(at, command));
        self.undone.has_spoiled_state |= trial.has_spoiled_state;
        // No session keeps its response.
        self.undone.due_waits = trial.has_spoiled_state || !trial.fits(room, trial.response);
        !self.undone.due_waits
    }

    /// Applies a command to a clone. If the clone shares memory with the state, this restores the state afterwards.
    #[inline(never)]
    pub(super) fn try_out(&self, apply: &dyn Fn(&mut S) -> S::Response) -> Trial {
        let state = &self.inner;
        let before = size_of_state(state);
        let checksum = checksum_of(state);
        let mut saved = List::<u8, LONGEST_SNAPSHOT>::new();
        let is_saved = state.snapshot(&mut saved).is_ok();
        let mut clone = state.clone();
        // One more byte says that the command has taken effect.
        let response = Count::of(&apply(&mut clone)).saturating_add(1);
        let after = size_of_state(&clone);
        // If the state has changed, the clone shares its memory. Restoring the clone then restores the state too.
        if is_saved && checksum_of(state) != checksum && clone.restore(&saved).is_ok() {
            clone.set_group_version(self.edition().version);
        }
        Trial { before, after, response, has_spoiled_state: checksum_of(state) != checksum }
    }
}
