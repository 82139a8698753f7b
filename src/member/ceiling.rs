//! No command takes the state of a group with boards beyond what their snapshots hold.
//!
//! A state that fits no snapshot keeps the log from being compacted, and elections then fill the log until the group stands still. The
//! [refusals](super::growth) of a leader cannot prevent that on a board: one command can be larger than the whole reserve, and critical
//! commands do not pass through the leader. So every member decides when it applies the command:
//!
//! 1. The group has a *ceiling*: the room for the state in a snapshot, beside all sessions and members that the group may get. A group
//!    [for boards](Config::for_boards) begins with one. With each raise of their edition, the members [agree](crate::rules::agreement) on the next.
//!    Any other new group of boards gets one with its first raise, for which its commands wait.
//! 2. A member undoes a command that has grown the state beyond the ceiling. Its response is [`Effect::Undone`].
//! 3. Snapshots leave out the responses for which the rest of the ceiling has no room.
//!
//! The ceiling is part of the state, so all members undo the same commands, whatever their backend. A group of servers has
//! none by default, because undoing needs a clone of the state for each command.

use super::encoded::{Command, Encoded};
use super::growth::{checksum_of, size_of_state};
use super::mode::Context;
use super::{Config, State};
use crate::codec::{Codec, Malformed, NoRoom, Sink};
use crate::event::Event;
use crate::id::Index;
use crate::limits::{IS_INLINE, LONGEST_SNAPSHOT};
use crate::replica::{EMPTY_SESSION, Replica};
use crate::rules::agreement::{Agreement, NO_CEILING, Settled, ceiling_in};
use crate::state_machine::Position;

/// The most bytes of a snapshot's position, configuration and lengths.
const HEAD: usize = 57;
/// The bytes of an edition with a ceiling in a snapshot, and of the length of no pieces.
const EDITION: usize = 19;

/// What has become of a command in the log.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) enum Effect<R> {
    /// Its bytes were no command of the user.
    Skipped,
    Done(R),
    /// It would have grown the state beyond the ceiling.
    Undone,
}

impl<R> From<Option<R>> for Effect<R> {
    #[inline]
    fn from(response: Option<R>) -> Self {
        response.map_or(Self::Skipped, Self::Done)
    }
}

/// The first two variants have the encoding of an `Option`, which programs with rules 7 read.
impl<R: Codec> Codec for Effect<R> {
    #[inline]
    fn encode<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        match self {
            Self::Skipped => 0_u8.encode(sink),
            Self::Done(response) => 1_u8.encode(sink).and_then(|()| response.encode(sink)),
            Self::Undone => 2_u8.encode(sink),
        }
    }

    #[inline]
    fn decode(bytes: &mut &[u8]) -> Result<Self, Malformed> {
        match u8::decode(bytes)? {
            0 => Ok(Self::Skipped),
            1 => R::decode(bytes).map(Self::Done),
            2 => Ok(Self::Undone),
            _ => Err(Malformed),
        }
    }
}

/// What a member remembers of the entries that it has undone. No snapshot contains it.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) struct Undone {
    /// Whether the last entry was a due command, and was undone. A leader would otherwise append it again and again.
    pub(super) due_waits: bool,
    /// Whether the host is still to be told of another entry.
    is_unreported: bool,
}

impl Undone {
    pub(super) const NOTHING: Self = Self { due_waits: false, is_unreported: false };
}

impl Config {
    /// The most bytes of a snapshot beside the state and the responses, if it has so many for each member.
    #[inline(never)]
    fn around_state(&self, each_member: usize) -> u32 {
        let limits = self.limits();
        let sessions = limits.sessions.saturating_mul(EMPTY_SESSION);
        let members = limits.members.saturating_mul(each_member);
        bytes(HEAD.saturating_add(sessions).saturating_add(members))
    }

    /// The ceiling with which the group begins.
    #[inline(never)]
    pub(super) fn first_ceiling(&self, each_member: usize) -> u32 {
        let ceiling = ceiling_in(bytes(self.limits().snapshot), self.around_state(each_member));
        if self.is_for_boards { ceiling } else { NO_CEILING }
    }

    /// Whether a first state of so many bytes is below that ceiling.
    pub(super) fn has_room_for_first_state(&self, state: usize, each_member: usize) -> bool {
        bytes(state.saturating_add(EDITION)) <= self.first_ceiling(each_member)
    }

    /// Tells an agreement which ceiling to ask for.
    #[inline(always)]
    pub(super) fn add_ceiling<P: Clone>(
        &self,
        to: Agreement<P>,
        each_member: usize,
    ) -> Agreement<P> {
        let around = self.around_state(each_member);
        if self.is_for_boards {
            to.with_ceiling_below_limit(around)
        } else if IS_INLINE {
            to.with_ceiling(ceiling_in(bytes(LONGEST_SNAPSHOT), around))
        } else {
            to
        }
    }
}

fn bytes(count: usize) -> u32 {
    count.try_into().unwrap_or(u32::MAX)
}

/// Whether a board's state has room for the first raise, which adds an edition and perhaps the fields of a new version.
fn has_room_for_raise<S: State>(replica: &Replica<Encoded<S>>) -> bool {
    let raises_version = S::newest_version() > replica.state().edition().version;
    let for_version = if raises_version { LONGEST_SNAPSHOT / 16 } else { 0 };
    replica.fits_without_responses(EDITION.saturating_add(for_version))
}

/// Lets the agreement settle, with what it must know of a board that has no ceiling. In a new group, commands then wait for the first raise.
#[inline]
pub(super) fn settle<S: State, P: Clone>(
    agreement: &mut Agreement<P>,
    replica: &mut Replica<Encoded<S>>,
    settle: impl FnOnce(&mut Agreement<P>) -> Settled<P>,
) -> Settled<P> {
    let needs_ceiling = IS_INLINE && !replica.state().has_ceiling();
    let has_room = needs_ceiling && has_room_for_raise(replica);
    let is_new = has_room && replica.is_unused();
    // A member that has not applied its log knows neither of these.
    let applied = replica.applied().entry;
    let last = replica.raft().log().last();
    agreement.note_room(!needs_ceiling || (has_room && applied.term == last.term));
    let is_level = applied.index > Index::ZERO && applied.index == last.index;
    agreement.note_first_leader(replica.raft().leader().filter(|_| is_new && is_level));
    let settled = settle(agreement);
    replica.await_ceiling(is_new && agreement.is_awaited());
    settled
}

/// Ends a step: tells the host if a command was undone. The replica reports a due command, because that one waits.
#[inline]
pub(super) fn report(state: &mut Encoded<impl State>, cx: &mut Context<'_>) {
    if core::mem::take(&mut state.undone.is_unreported) {
        cx.event(Event::StateTooLarge { limit: state.edition().ceiling });
    }
}

impl<S: State> Encoded<S> {
    #[inline(always)]
    pub(super) const fn has_ceiling(&self) -> bool {
        self.edition().ceiling != NO_CEILING
    }

    /// Whether the state has grown from so many bytes to more than the ceiling.
    fn has_outgrown(&self, before: usize) -> bool {
        size_of_state(self) > before.max(self.edition().ceiling as usize)
    }

    /// Applies the command of an entry, unless that grows the state beyond the ceiling. A raise is never undone.
    #[inline(never)]
    pub(super) fn apply_below_ceiling(
        &mut self,
        at: Position,
        entry: &Command,
        apply: &dyn Fn(&mut S, &S::Command) -> S::Response,
    ) -> Effect<S::Response> {
        let is_bounded = self.has_ceiling() && !matches!(entry, Command::Raise(_));
        let before = if is_bounded { size_of_state(self) } else { usize::MAX };
        self.undone.due_waits = false;
        let Some(command) = self.complete(at, entry) else {
            if self.has_outgrown(before) {
                // The merge of this piece is lost, and its leader repeats it after a pause.
                self.pieces.clear();
                self.undone.is_unreported = true;
            }
            return Effect::Skipped;
        };
        let former = self.inner.clone();
        let checksum = checksum_of(&former);
        let response = apply(&mut self.inner, &command);
        // A clone that shares the memory of the state has changed too, and cannot undo the command.
        if self.has_outgrown(before) && !self.inner.has_failed() && checksum_of(&former) == checksum
        {
            self.inner = former;
            self.undone.due_waits = matches!(entry, Command::Due);
            self.undone.is_unreported |= !self.undone.due_waits;
            return Effect::Undone;
        }
        self.effects.note_command(at, command);
        Effect::Done(response)
    }
}
