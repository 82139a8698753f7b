//! What the log takes in memory, for a host that divides its memory among many groups.

use super::{Output, Replica};
use crate::id::Index;
use crate::machine::Outbox;
use crate::state_machine::StateMachine;

/// The memory of one log.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct LogMemory {
    /// About how many bytes the entries take.
    pub bytes: u64,
    /// The bytes of the snapshot at which the log begins.
    pub snapshot: u64,
    /// The last entry.
    pub last: Index,
}

impl<S: StateMachine> Replica<S> {
    /// Frees the room that the log no longer uses, and says what remains.
    pub(crate) fn shrink_log(&mut self) -> LogMemory {
        self.window.shrink();
        LogMemory {
            bytes: self.window.memory(),
            snapshot: self.raft.snapshot().map_or(0, |it| it.size.into()),
            last: self.window.last(),
        }
    }

    /// The entry after which half of the log follows.
    pub(crate) fn middle_of_log(&self) -> Index {
        self.raft.log().start().index.plus(self.window.len().div_ceil(2) as u64)
    }

    /// Begins a snapshot before one is due, unless it would free less than half of the log, or make a follower begin again. A member
    /// without a leader writes nothing, so that an older copy of its files does not come to look newer. Returns whether it has tried.
    pub(crate) fn shorten_log<X: Outbox<Output> + ?Sized>(&mut self, out: &mut X) -> bool {
        let applied = self.applied.entry.index;
        let may = self.raft.stopped().is_none()
            && self.raft.leader().is_some()
            && self.window.len() > 0
            && applied >= self.middle_of_log()
            && self.raft.followers_before(applied).is_empty()
            && self.may_take_snapshot()
            && !self.waits_for_host()
            && !self.is_snapshot_futile();
        if may {
            self.begin_snapshot(out);
        }
        may
    }
}
