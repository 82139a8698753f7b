//! The state at the last opening, for reads that `f + 1` members sign. The replica's own state soon contains normal commands
//! of the epoch, which a liar may have forged, and on which members need not agree at any one moment.

use super::{Command, Group, HashFunction};
use crate::replica::Duplicate;
use crate::state_machine::StateMachine;

/// A second state that stays at the last opening (C21). It takes as much memory as the replica's, and applies each command once more.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct CertifiedState<S: StateMachine>(Duplicate<S>);

impl<S: StateMachine<Command: Command>> CertifiedState<S> {
    /// `state` must have the configuration of the replica's state. Its content is replaced.
    #[must_use]
    pub const fn new(state: S) -> Self {
        Self(Duplicate::new(state))
    }

    /// Applies what the group has certified since the last call, and returns the state at the end of
    /// [`Group::opening`]. `None` while the member lacks that opening. Call it after each step of the group, or it must begin again with a snapshot.
    pub fn follow<H: HashFunction>(&mut self, group: &Group<S, H>) -> Option<&S> {
        let end = group.opening().end;
        if group.certified.end().is_none() {
            self.0.forget(); // The member's state may have differed from the certified one.
        }
        if !group.certified.ends_at(&end) {
            return None;
        }
        self.0.advance(&group.replica, end.entry)
    }
}

impl<S: StateMachine<Command: Command>, H: HashFunction> Group<S, H> {
    /// The replica's state, if it is that at the end of the [opening](Self::opening): the epoch has applied nothing yet.
    #[must_use]
    pub fn certified_state(&self) -> Option<&S> {
        let end = self.opening().end;
        let is_there = self.certified.ends_at(&end) && self.replica.applied().entry == end.entry;
        is_there.then(|| self.replica.state())
    }
}
