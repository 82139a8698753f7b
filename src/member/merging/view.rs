//! What the oracles of a simulator read inside a member that merges.

use super::Merging;
use crate::crdt::Actor;
use crate::group::Mergeable;
use crate::machine::Machine;
use crate::member::{Member, Mode};
use crate::raft::Raft;
use crate::time::Instant;

/// The parts of a member that its host cannot see.
#[derive(Clone, Copy)]
pub struct Inside<'a> {
    /// The protocol of its replica.
    pub raft: &'a Raft,
    /// As whom it changes documents without a quorum. `None` while its log is empty.
    pub actor: Option<Actor>,
    /// The deadline of its part that works without a quorum.
    pub merging_deadline: Option<Instant>,
}

impl<'a> Inside<'a> {
    /// Looks into a member.
    pub fn of<M: Mode<State: Mergeable>>(member: &'a Member<Merging<M>>) -> Self {
        let raft = member.mode.inner.replica().raft();
        let degraded = member.mode.degraded.as_ref();
        Self {
            raft,
            actor: degraded.map(|_| member.mode.actor(&member.own)),
            merging_deadline: degraded.and_then(Machine::deadline),
        }
    }
}
