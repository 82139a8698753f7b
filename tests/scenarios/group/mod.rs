//! Groups with Raft and PBFT. No test has more than one faulty member.

mod fetching;
mod states;
mod world;
