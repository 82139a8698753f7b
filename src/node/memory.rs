//! Lets a host keep the logs of all groups within its memory.

use super::{Node, Output, WrappingOutbox};
use crate::id::GroupId;
use crate::machine::Outbox;
use crate::replica::memory::LogMemory;
use crate::state_machine::StateMachine;

/// Frees the room that the log of a group no longer uses, and says what remains.
pub fn shrink_log<S: StateMachine>(node: &mut Node<S>, group: GroupId) -> Option<LogMemory> {
    Some(node.groups.get_mut(node.groups.place(group)?)?.replica.shrink_log())
}

/// Lets a group begin a snapshot now, if it can. Returns whether it has.
pub fn shorten_log<S: StateMachine, X: Outbox<Output> + ?Sized>(
    node: &mut Node<S>,
    group: GroupId,
    out: &mut X,
) -> bool {
    let out = &mut WrappingOutbox { out, wrap: |output| Output::Group { group, output } };
    let hosted = node.groups.place(group).and_then(|it| node.groups.get_mut(it));
    hosted.is_some_and(|it| it.replica.shorten_log(out))
}
