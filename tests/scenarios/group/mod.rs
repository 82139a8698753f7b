//! Groups with Raft and PBFT. No test has more than one faulty member.

mod base;
mod epochs;
mod fetching;
mod leases;
mod room;
mod states;
mod world;
