//! The checkpoints of a large state, which the host encodes and hashes beside its loop. Boards have none of this.
//!
//! The member clones its state at the opening, and goes on with normal commands. It stays in the epoch until the snapshot is on its disk (C14).
//! By then the state has changed, so the member cannot encode a snapshot itself that the host does not give back. It then misses that
//! checkpoint, like a member that was behind, and encodes the next one within its step.

use super::checkpoint::Host;
use super::outbox::GroupOutbox;
use super::point::digest_of;
use super::{Command, Group, HashFunction, Output};
use crate::id::Digest;
use crate::machine::Outbox;
use crate::replica::{Encoded, Frozen, HOST_PATIENCE};
use crate::state_machine::StateMachine;
use crate::time::Now;

/// The state at a checkpoint.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(crate) struct EncodedCheckpoint {
    encoded: Encoded,
    state: Digest,
}

impl EncodedCheckpoint {
    pub(crate) fn new<H: HashFunction>(encoded: Encoded) -> Self {
        let state = encoded.snapshot().map_or(Digest::NULL, |(_, bytes)| digest_of::<H>(bytes));
        Self { encoded, state }
    }
}

impl<S: StateMachine<Command: Command>, H: HashFunction> Group<S, H> {
    /// Leaves the checkpoint that is due to the host, if that pays. Returns whether it has.
    pub(super) fn leaves_checkpoint_to_host(&mut self, now: Now) -> bool {
        let host = &mut self.snapshots.host;
        if *host == Host::HasFailed || !self.replica.may_leave_checkpoint_to_host() {
            return false;
        }
        // A later checkpoint gives the host no more time. So clones do not pile up at a slow one.
        let patience = self.replica.raft().config().election_timeout.times(HOST_PATIENCE);
        let until = host.deadline().unwrap_or(now.mono.after(patience));
        *host = Host::Encodes { at: self.replica.applied().entry.index, until, has_clone: false };
        true
    }

    pub(super) fn watch_host(&mut self, now: Now) {
        if self.snapshots.host.deadline().is_some_and(|it| it <= now.mono) {
            self.snapshots.host = Host::HasFailed;
        }
    }

    /// Whether [`freeze`](Self::freeze) is due. Ask after each step, because the next one may change the state.
    #[inline]
    pub(crate) const fn must_freeze(&self) -> bool {
        matches!(self.snapshots.host, Host::Encodes { has_clone: false, .. })
    }

    /// A clone of the state, for the host.
    pub(crate) fn freeze(&mut self) -> Frozen<S>
    where
        S: Clone,
    {
        if let Host::Encodes { has_clone, .. } = &mut self.snapshots.host {
            *has_clone = true;
        }
        self.replica.frozen(self.replica.state().clone())
    }

    /// Whether this is the checkpoint that the member waits for.
    pub(crate) fn awaits_checkpoint(&self, it: &EncodedCheckpoint) -> bool {
        self.snapshots.host.entry() == Some(it.encoded.at())
    }

    /// Takes what the host has encoded, and outputs that it must be stored. A tick must follow.
    pub(crate) fn adopt<X: Outbox<Output> + ?Sized>(&mut self, it: EncodedCheckpoint, out: &mut X) {
        if self.awaits_checkpoint(&it) {
            let at = it.encoded.at();
            let out = &mut GroupOutbox { out, drain: |_: &Self, _| (), is_silent: true };
            match self.replica.adopt_checkpoint(it.encoded, out) {
                Some(snapshot) => self.snapshots.take(snapshot, it.state),
                None => self.snapshots.note_too_large(at),
            }
        }
    }
}
