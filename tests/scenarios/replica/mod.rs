//! Replicated state machines on Raft.

mod basics;
mod compaction;
mod hung_followers;
mod overload;
mod snapshots;
pub(crate) mod support;
mod weights;
mod witness;
