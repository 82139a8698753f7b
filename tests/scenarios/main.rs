//! Scenario tests: short sequences of events whose result is known. Many reproduce a published bug of another
//! project that this code could have had. The comment above such a test cites the bug.

mod alone;
mod cast;
mod client;
mod compaction;
mod configurations;
mod council;
mod custody;
mod detector;
mod errors;
mod gossip;
#[cfg(feature = "alloc")]
mod group;
mod hlc;
mod lease;
mod lease_time;
#[cfg(feature = "alloc")]
mod merging;
mod node;
mod overload;
mod pbft;
mod pbft_counting;
mod pbft_execution;
mod pbft_primary;
mod pbft_restarts;
mod pbft_views;
mod raft_changes;
mod raft_configurations;
mod raft_election;
mod raft_leases;
mod raft_quiesce;
mod raft_reads;
mod raft_replication;
mod raft_snapshots;
mod raft_transfers;
mod raft_votes;
mod replica;
mod replica_snapshots;
mod replica_weights;
mod roster;
mod roster_review;
mod rules;
mod sum;
mod witness;
