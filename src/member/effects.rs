//! What applied commands have done, as far as the host wants to know: the responses to its proposals, and the commands themselves.
//!
//! Only the state sees which entries have an effect, because a session skips repeated ones. So it notes them while it applies them. No
//! snapshot contains these notes.

use super::ceiling::Effect;
use super::client::Outcome;
use super::mode::{CommandOf, Context, ResponseOf};
use super::{Member, Mode, Output};
use crate::bounded::List;
use crate::id::{ClientId, Index};
use crate::limits::{IS_INLINE, MAY_PROPOSE, PROPOSALS, by_backend};
use crate::state_machine::Position;

/// A step applies at most a log, and a hybrid member may apply that again after a restore, which empties the list.
const COMMANDS: usize = by_backend(usize::MAX, 0);

/// Each list has at most one element, and none until the host wants it.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Effects<C, R> {
    responses: List<Responses<R>, { MAY_PROPOSE as usize }>,
    commands: List<Commands<C>, { !IS_INLINE as usize }>,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Responses<R> {
    /// The session of the member's proposals.
    pub(super) session: ClientId,
    /// Its entries that had an effect in this step, or have used their number.
    pub(super) applied: List<(Index, Effect<R>), PROPOSALS>,
    /// Whether the session may have had effects that `applied` lacks.
    pub(super) has_gap: bool,
    /// The outcomes that the last step has reported, and the number of the first.
    pub(super) outcomes: List<Outcome<R>, PROPOSALS>,
    pub(super) first: u64,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
struct Commands<C> {
    /// Those of this step, and those that the last step has reported.
    applied: List<(Position, C), COMMANDS>,
    reported: List<(Position, C), COMMANDS>,
    is_restored: bool,
}

impl<C, R: Clone> Effects<C, R> {
    /// As a constant, this would keep the state beside it from being made in its place.
    #[inline(always)]
    pub(super) const fn new() -> Self {
        Self { responses: List::new(), commands: List::new() }
    }

    /// Notes the responses in this session from now on.
    pub(super) fn watch(&mut self, session: ClientId) {
        let first = Responses {
            session,
            applied: List::new(),
            has_gap: false,
            outcomes: List::new(),
            first: 0,
        };
        if let (Err(_), Some(it)) = (self.responses.push(first), self.responses.first_mut()) {
            it.session = session;
            it.applied.clear();
            it.has_gap = false;
        }
    }

    #[inline]
    pub(super) fn responses(&mut self) -> Option<&mut Responses<R>> {
        self.responses.first_mut().filter(|_| MAY_PROPOSE)
    }

    #[inline]
    pub(super) fn note_response(&mut self, session: ClientId, at: Index, response: &Effect<R>) {
        if let Some(it) = self.responses().filter(|it| it.session == session) {
            it.has_gap |= it.applied.push((at, response.clone())).is_err();
        }
    }

    #[inline]
    pub(super) fn note_command(&mut self, at: Position, command: C) {
        if let Some(it) = self.commands.first_mut().filter(|_| !IS_INLINE) {
            let _ = it.applied.push((at, command));
        }
    }

    /// For a step that has nothing to report.
    pub(super) fn end_reports(&mut self) {
        if let Some(it) = self.responses() {
            it.outcomes.clear();
        }
        if let Some(it) = self.commands.first_mut() {
            it.reported.clear();
        }
    }

    pub(super) fn note_restore(&mut self) {
        if let Some(it) = self.responses() {
            it.applied.clear();
            it.has_gap = true;
        }
        if let Some(it) = self.commands.first_mut() {
            it.applied.clear();
            it.is_restored = true;
        }
    }
}

/// Ends a step: tells the host what was applied, unless the state has become unusable.
#[inline]
pub(super) fn report(mode: &mut impl Mode, is_usable: bool, cx: &mut Context<'_>) {
    if IS_INLINE || !cx.own.config.reports_applied {
        return;
    }
    let all = &mut mode.state_mut().effects.commands;
    let _ = all.push(Commands { applied: List::new(), reported: List::new(), is_restored: true });
    let Some(it) = all.first_mut() else { return };
    core::mem::swap(&mut it.applied, &mut it.reported);
    it.applied.clear();
    if !is_usable {
        it.reported.clear();
    } else if core::mem::take(&mut it.is_restored) {
        it.reported.clear();
        cx.output(Output::Restored);
    } else if !it.reported.is_empty() {
        cx.output(Output::Applied);
    }
}

impl<M: Mode> Member<M> {
    /// The [proposals](Self::propose) that have ended in the last step, with their numbers and in their order. The next step drops them,
    /// unless the member refuses that step.
    pub fn outcomes(&self) -> impl Iterator<Item = (u64, &Outcome<ResponseOf<M>>)> {
        let responses = self.mode.replica().state().effects.responses.first();
        let first = responses.map_or(0, |it| it.first);
        (first..u64::MAX).zip(responses.map_or(&[][..], |it| &it.outcomes))
    }

    /// The commands that had an effect in the last step, in their order, if the member [reports](super::Config::with_applied_commands) them.
    /// They include critical commands, merges, and what was [due](crate::StateMachine::due). See also [`Output::Restored`].
    pub fn applied_commands(&self) -> impl Iterator<Item = (Position, &CommandOf<M>)> {
        let commands = self.mode.replica().state().effects.commands.first();
        commands.into_iter().flat_map(|it| it.reported.iter()).map(|(at, command)| (*at, command))
    }
}
