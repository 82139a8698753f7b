//! The words in which a member tells operators of itself.

use crate::wire::protocol::Status;
use quorate::id::{GroupId, Slot};
use quorate::raft::Raft;
use std::fmt::Display;

/// The role of a node that has no replica of a group, or whose replica is not in the configuration.
pub(crate) const NO_ROLE: &str = "none";

pub(crate) fn role_of(raft: &Raft, slot: Slot) -> &'static str {
    match raft.configuration() {
        _ if raft.leader() == Some(slot) => "leader",
        it if it.electorate().contains(slot) => "voter",
        it if it.learners().contains(slot) => "learner",
        _ => NO_ROLE,
    }
}

/// Figures, one in each line.
pub(crate) fn lines_of(all: impl IntoIterator<Item = (impl Display, impl Display)>) -> String {
    all.into_iter().map(|(name, value)| format!("{name} {value}\n")).collect()
}

/// The status of a node that has no replica of a group.
pub(crate) fn status_without_replica(node: u64, group: GroupId) -> Status {
    Status {
        node,
        group: group.number(),
        role: NO_ROLE.to_owned(),
        term: 0,
        leader: None,
        first: 0,
        last: 0,
        durable: 0,
        commit: 0,
        applied: 0,
        lag: 0,
    }
}
