//! Replicated state machines on Raft.

mod basics;
mod compaction;
mod hung_followers;
#[cfg(feature = "alloc")]
mod long_log;
mod overload;
mod snapshots;
pub(crate) mod support;
mod weights;
mod witness;
