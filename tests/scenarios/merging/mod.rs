//! Changes that members take without a quorum, and their way into the log and to other replicas.

mod cost;
mod durable;
mod forged_shares;
mod former_deletions;
mod limits;
mod log;
mod restores;
mod review;
mod semantics;
mod simulated;
mod transfers;
pub(crate) mod world;
