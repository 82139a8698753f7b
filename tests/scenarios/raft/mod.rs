//! Raft alone, without payloads.

mod changes;
mod configurations;
mod election;
mod leases;
mod quiesce;
mod reads;
mod replication;
mod snapshots;
mod support;
mod transfers;
mod transitions;
mod votes;
