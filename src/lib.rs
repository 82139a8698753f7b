//! Consensus groups as pure state machines.
//!
//! Each protocol is a [`Machine`]: `step(now, input, outbox)` changes its state and says what your program must write, send and
//! answer. The library has no IO, clock or thread, needs no allocator, and has no third-party dependency. The crates `quorate-tokio`
//! and `quorate-std` are ready-made hosts with sockets and disks.
//!
//! Begin with [`replica::Replica`], which replicates a [`StateMachine`] with Raft. [`council`] does the same with PBFT, and
//! [`group`] has both and goes on without a quorum. [`lease`] and [`data`] are state machines that are ready to use.
//!
// The example needs `Vec`.
#![cfg_attr(
    feature = "alloc",
    doc = concat!("# Example\n\n```\n", include_str!("../examples/group.rs"), "```")
)]
#![no_std]
#![warn(clippy::pedantic)]
#![allow(
    clippy::needless_for_each,
    reason = "for a short action, `for_each` is as clear as a loop"
)]
#![allow(
    clippy::inline_always,
    reason = "speeds up the usual steps; not used on boards, whose flash is small"
)]
#![deny(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    clippy::arithmetic_side_effects,
    clippy::cast_possible_truncation,
    clippy::disallowed_types
)]

#[cfg(feature = "alloc")]
extern crate alloc;
// The derive macro of `arbitrary` and the unit tests need `std`.
#[cfg(any(test, feature = "arbitrary"))]
extern crate std;

#[cfg(not(any(feature = "alloc", feature = "heapless")))]
compile_error!("choose a storage backend for quorate: feature `alloc` (default) or `heapless`");

pub mod bounded;
pub mod client;
pub mod codec;
pub mod council;
pub mod crdt;
pub mod data;
pub mod event;
pub mod group;
pub mod hlc;
pub mod id;
pub mod lease;
pub mod limits;
pub mod machine;
pub mod membership;
pub mod node;
pub mod pbft;
pub mod quorum;
pub mod raft;
pub mod reconcile;
pub mod replica;
pub mod rng;
pub mod rules;
pub mod state_machine;
pub mod time;

pub use event::Event;
pub use machine::{Machine, Outbox, Refused};
pub use state_machine::{Position, StateMachine};
