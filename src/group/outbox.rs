//! Passes the replica's outputs on to the host.

use super::Output;
use crate::event::Event;
use crate::machine::Outbox;
use crate::replica;

/// The outbox for the replica's steps within one step of the group.
pub(super) struct GroupOutbox<'a, X: ?Sized> {
    pub(super) out: &'a mut X,
    /// The member takes no part in Raft, so it sends nothing.
    pub(super) is_silent: bool,
}

impl<X: Outbox<Output> + ?Sized> Outbox<replica::Output> for GroupOutbox<'_, X> {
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
