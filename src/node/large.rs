//! Snapshots of a group that its host encodes, as [those of a replica](crate::replica::Replica::freezing).

use super::{Due, Node, Output, WrappingOutbox};
use crate::id::GroupId;
use crate::machine::Outbox;
use crate::raft::Snapshot;
use crate::replica::{Encoded, Frozen};
use crate::state_machine::StateMachine;

impl<S: StateMachine> Node<S> {
    /// The group that the next tick steps, once that is due.
    #[doc(hidden)]
    #[must_use]
    pub fn next_group(&self) -> Option<GroupId> {
        let (_, Due::Group(place)) = self.due()? else { return None };
        self.groups.get(place).map(|it| it.id)
    }

    /// As [`Replica::freeze`](crate::replica::Replica::freeze). Call it after each step of the group.
    pub fn freeze(
        &mut self,
        group: GroupId,
        copy: impl FnOnce(&S) -> Option<S>,
    ) -> Option<Frozen<S>> {
        self.groups.get_mut(self.groups.place(group)?)?.replica.freeze(copy)
    }

    /// As [`Replica::adopt`](crate::replica::Replica::adopt).
    pub fn adopt<X: Outbox<Output> + ?Sized>(
        &mut self,
        group: GroupId,
        encoded: Encoded,
        out: &mut X,
    ) -> Option<Snapshot> {
        let out = &mut WrappingOutbox { out, wrap: |output| Output::Group { group, output } };
        self.groups.get_mut(self.groups.place(group)?)?.replica.adopt(encoded, out)
    }
}
