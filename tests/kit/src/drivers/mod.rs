//! Nodes below the `Server`, for a test that chooses each packet, each write and each reading of a clock.
//!
//! | type | what the test drives |
//! |---|---|
//! | [`Node`] | the driver of one node with Raft, on a real disk |
//! | [`Raft`] | the founders of such a group, in steps of ten milliseconds |
//! | [`Council`] | the members of a group with PBFT alone, on real disks |
//! | [`Cluster`] | the drivers of nodes with many groups, on simulated disks |
//!
//! Packets name slots, so a group here counts its nodes from 0. The types are generic, because a test at this level reads the state of a
//! node. Only the program that uses them compiles them.

mod callers;
mod cluster;
mod council;
mod node;
mod raft;

pub use callers::{CLIENT, carrying, client_keys};
pub use cluster::{Batch, Cluster, Process, Turn};
pub use council::{Council, Flight};
pub use node::{Effects, Node, raft_config, request};
pub use raft::{Raft, STEP};

use crate::Plan;
use quorate::time::{Instant, Now, Wall};
use quorate_host::config::ServerConfig;
use std::path::Path;

/// A time in 2026, in microseconds.
pub const TODAY: u64 = 1_790_000_000_000_000;

/// What both clocks show so many microseconds after [`TODAY`].
pub fn at(micros: u64) -> Now {
    Now::both(Instant::from_micros(micros), Wall::from_micros(TODAY + micros))
}

/// No socket is opened at these addresses.
fn address(id: u8) -> String {
    format!("127.0.0.1:{id}")
}

fn config(plan: &Plan, id: u8, data: &Path) -> ServerConfig {
    let group = plan.group(&address, &address);
    plan.node(&group, id, data).listen(address(id)).build().expect("a valid plan")
}
