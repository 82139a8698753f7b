//! Lets a host keep the logs of many groups within its memory. It only causes wishes and asks for checkpoints, so what the council
//! decides and certifies depends on the memory of no node.

use crate::group::{Command, Group, HashFunction, Mode};
use crate::replica::memory::LogMemory;
use crate::state_machine::StateMachine;

/// Frees the room that the log no longer uses, and says what remains.
pub fn shrink_log<S: StateMachine, H>(group: &mut Group<S, H>) -> LogMemory {
    group.replica.shrink_log()
}

/// Makes the member wish epochs to end until a state in the later half of its log is certified. That takes the wishes of `f + 1`
/// members. Returns whether it has begun to; give it a tick then.
pub fn shorten_log<S: StateMachine<Command: Command>, H: HashFunction>(
    group: &mut Group<S, H>,
) -> bool {
    if group.mode() != Mode::Open || group.is_shortening() {
        return false;
    }
    // A member that has missed a checkpoint needs a later one.
    let uncertified = group.checkpoint().at.entry.index.next();
    group.snapshots.shortens_to.0 = group.replica.middle_of_log().max(uncertified);
    group.is_shortening()
}
