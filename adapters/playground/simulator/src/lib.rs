//! The shipped simulator, as far as it runs in a browser: it runs a seed of `quorate sim run --machine raft` or
//! `--machine replica` again.
//!
//! `quorate-sim` itself needs all of `quorate-host`, which needs an operating system. So this crate builds the same
//! files of the simulator with the part of the host that needs none.

#![allow(dead_code, reason = "the shared files also serve fuzzers, which this crate has not")]

#[path = "../../../sim/src/choices.rs"]
mod choices;
#[path = "../../../sim/src/cluster.rs"]
pub mod cluster;
#[path = "../../../sim/src/disk.rs"]
pub mod disk;
mod exports;
#[path = "../../../sim/src/history/mod.rs"]
pub mod history;
#[path = "../../../sim/src/raft.rs"]
pub mod raft;
#[path = "../../../sim/src/steering.rs"]
mod steering;
#[path = "../../../sim/src/swarm/mod.rs"]
pub mod swarm;
#[path = "../../../sim/src/trace.rs"]
pub mod trace;
