//! A node's member of a group, for each kind of group. Nothing here uses a clock, a thread, a file or a socket.

pub(crate) mod agreement;
pub mod cluster;
mod collecting;
pub(crate) mod comparison;
pub mod council;
pub(crate) mod degraded;
pub mod hybrid;
#[doc(hidden)]
pub mod hybrid_cluster;
pub(crate) mod log_budget;
pub mod raft;
pub(crate) mod raft_member;
pub(crate) mod running;
pub(crate) mod stopped;
pub(crate) mod trial;

pub use stopped::Stopped;

use quorate::time::Instant;

/// The earlier of two deadlines.
#[inline]
pub(crate) fn earlier(one: Option<Instant>, other: Option<Instant>) -> Option<Instant> {
    match (one, other) {
        (Some(one), Some(other)) => Some(one.min(other)),
        _ => one.or(other),
    }
}
