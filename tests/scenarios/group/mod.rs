//! Groups with Raft and PBFT. No test has more than one faulty member.

mod base;
mod batches;
mod clients;
mod clocks;
mod council_sessions;
mod degraded;
mod doubt;
mod doubt_races;
mod early_reports;
mod encodings;
mod epochs;
mod fetching;
mod leader_races;
mod leaders;
mod leases;
mod lone_wishes;
mod long_fetches;
mod long_timeouts;
mod proposals;
mod reads;
mod review;
mod room;
mod sessions;
mod slow_members;
mod states;
mod world;
