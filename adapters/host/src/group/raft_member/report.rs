//! The words in which a member tells operators of itself.

use quorate::id::Slot;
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
