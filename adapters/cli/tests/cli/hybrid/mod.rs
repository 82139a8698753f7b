//! Groups with Raft and PBFT, each node in its own process. The ids of the nodes begin at 11, so that none is also a slot.

mod clients;
mod identities;
mod leases;
mod lost_disk;
mod nodes;
mod reads;
mod replacing;
mod settings;
mod speakers;
mod status;
mod without_quorum;
mod words;
