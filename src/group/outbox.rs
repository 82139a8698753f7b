//! Passes the replica's outputs on to the host.

use super::{Group, Output};
use crate::event::Event;
use crate::limits::{IS_INLINE, MOST, inline};
use crate::machine::Outbox;
use crate::replica;
use crate::state_machine::StateMachine;

/// The room that an outbox needs if it is [drained](Group::step_draining): for one step of the replica, and for the group's own outputs.
/// [`max_outputs`](crate::Machine::max_outputs) would take six times as much of a board's stack. One place stays free, so a full list
/// shows a mistake in this sum.
pub(crate) const UNDRAINED: usize = inline((5 * MOST.members + 20) + (MOST.members + 7) + 1);

/// Performs the outputs in an outbox, and removes them.
pub(crate) type Drain<G, X> = fn(&G, &mut X);

/// The outbox for the replica's steps within one step of the group.
pub(super) struct GroupOutbox<'a, G, X: ?Sized> {
    pub(super) out: &'a mut X,
    pub(super) drain: Drain<G, X>,
    /// The member takes no part in Raft, so it sends nothing.
    pub(super) is_silent: bool,
}

impl<S: StateMachine, H> Group<S, H> {
    /// Call this before each step of the replica but the first, and before outputs for all members. Otherwise a board's list could overflow,
    /// and its member would stop.
    #[inline]
    pub(super) fn make_room<X: ?Sized>(&self, out: &mut GroupOutbox<'_, Self, X>) {
        if IS_INLINE {
            (out.drain)(self, out.out);
        }
    }
}

impl<G, X: Outbox<Output> + ?Sized> Outbox<replica::Output> for GroupOutbox<'_, G, X> {
    fn is_empty(&self) -> bool {
        true // The group has checked the host's outbox. It may hold outputs of the same step.
    }

    fn room(&self) -> usize {
        self.out.room()
    }

    #[cfg_attr(feature = "alloc", inline(always))]
    fn push(&mut self, output: replica::Output) {
        if !(self.is_silent && matches!(output, replica::Output::Send { .. })) {
            self.out.push(Output::Replica(output));
        }
    }

    fn event(&mut self, event: Event) {
        self.out.event(event);
    }
}
