//! A node without a quorum: [`Degraded`](quorate::group::Degraded) beside the replica, with its disk and its clients.
//!
//! A client says in the [number](request) of its request that it accepts an answer without a quorum. The reply says how old the
//! state is. Changes that a node has taken without a quorum are in the subfolder `aside` of its data folder, until the log of
//! the group contains them.

mod core;

pub use core::DegradedCore;
