//! Starts a group of any kind for a test. A [`Plan`] describes the group, and one of four modules runs it.
//!
//! | module | the nodes | use it to test |
//! |---|---|---|
//! | `drivers` | drivers and PBFT members without a server | single packets, writes and readings of a clock |
//! | `simulated` | servers whose network, disks and clock the test controls | what a node does |
//! | `sockets` | run on threads or on tokio, in the process of the test | a runtime, a client, the HTTP gateway |
//! | `processes` | are processes of the `quorate` program | the commands of the program |
//!
//! The compiler builds every kind of node again for each type of state. So the kit builds its nodes once, behind functions that are
//! not generic, and a test has its own type of state only if that type is its subject.
#![allow(missing_docs, reason = "a method such as `kill` needs no comment in a crate for tests")]

mod plan;
mod ports;
pub mod shop;
mod waiting;

pub use plan::{Kind, Plan, Runtime, keys};
pub use ports::free_addresses;
pub use waiting::{PATIENCE, await_some, pause, succeeds_once};

#[cfg(feature = "simulated")]
pub mod drivers;
#[cfg(feature = "processes")]
pub mod processes;
#[cfg(feature = "simulated")]
pub mod simulated;
#[cfg(feature = "sockets")]
pub mod sockets;
