//! Consensus groups as pure state machines.
//!
//! Each protocol is a [`Machine`]: `step(now, input, outbox)` changes its state and says what your program must write, send and
//! answer. The library has no IO, clock or thread. By default it has no third-party dependency. With the crate `heapless` it needs no allocator.
//!
//! Quorate has three tiers, and this crate is the first:
//!
//! | tier | crate | take it for |
//! |---|---|---|
//! | 1. the core | `quorate` | your own event loop, a fuzzer, a microcontroller |
//! | 2. a thin adapter | `quorate-member` | one [`Member`] in your program, with files, TCP and timers |
//! | 3. the server | `quorate-tokio`, `quorate-std` | many groups, databases, metrics, and an operator's program |
//!
//! `docs/tutorial.md` in the repository builds a program on the first two.
//!
//! # A whole member
//!
//! Implement [`StateMachine`], and run it in a [`Member`]. That takes bytes and returns bytes, and keeps every safety rule itself.
//! The module [`member`] has its configuration, its client, the duties of its host, and a whole loop.
//!
//! ```
//! use quorate::id::{GroupId, NodeId};
//! use quorate::member::{Config, Input, Node, Output, Raft, Start};
//! use quorate::{Machine, Member, lease::Table, time::Now};
//!
//! let nodes = [1, 2, 3].map(NodeId::new);
//! let config = Config::new(GroupId::new(7), nodes.map(Node::new)).with_explicit_founding();
//! let state = Table::new(Default::default(), Default::default());
//! let start = Start::new(&config, nodes[0], state, 0x5eed); // Draw a new number for each start.
//! let mut member = Member::<Raft<_>>::recover(Now::mono(0), start, [&[], &[]])?; // Its two files are empty.
//!
//! // A new member first asks its host to store something.
//! let outputs = member.step_vec(Now::mono(0), Input::Tick)?;
//! assert!(outputs.iter().any(|it| matches!(it, Output::Sync(_))));
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! | for your state machine | use |
//! |---|---|
//! | an encoding of its commands and snapshots | [`codec`], [`impl_codec`] |
//! | fields that change without a quorum | [`crdt`], [`group::Mergeable`] |
//! | ready-made leases, or counters, texts and sets | [`lease`], [`data`] |
//!
//! # Single protocols
//!
//! The single machines are for hosts that want one protocol, or their own formats. The first page of each lists what its host must do.
//! Each has a `Config`, an `Input` and an `Output` of its own, none of which a [`Member`] needs.
//! `examples/` has a short program for Raft (`group`), PBFT (`view_change`), `membership`, and documents that merge (`reconcile`).
//!
//! | to | use |
//! |---|---|
//! | replicate a [`StateMachine`] with Raft | [`replica`], and [`client`] for its requests |
//! | do the same among members that may lie, with PBFT | [`council`] |
//! | have both protocols, and go on without a quorum | [`group`] |
//! | only agree on an order, without payloads | [`raft`], [`pbft`] |
//! | run many groups on one machine | [`node`] |
//! | detect failures, and gossip | [`membership`] |
//! | merge documents without any group | [`reconcile`] |
//!
//! # Support
//!
//! | for | see |
//! |---|---|
//! | the contract of a step, and its events | [`machine`], [`event`] |
//! | ids, time and random numbers | [`id`], [`time`], [`hlc`], [`rng`] |
//! | capacities, and the variables `QUORATE_*` that choose them on a microcontroller | [`limits`], [`bounded`] |
//! | quorums and feature versions | [`quorum`], [`rules`] |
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

#[cfg(any(feature = "alloc", feature = "__simulator"))]
extern crate alloc;
// The derive macro of `arbitrary` and the unit tests need `std`.
#[cfg(any(test, feature = "arbitrary"))]
extern crate std;

#[cfg(not(any(feature = "alloc", feature = "heapless")))]
compile_error!("choose a storage backend for quorate: feature `alloc` (default) or `heapless`");

pub mod bounded;
mod certificates;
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
pub mod member;
pub mod membership;
mod mergeable;
pub mod node;
mod pace;
pub mod pbft;
pub mod quorum;
pub mod raft;
pub mod reconcile;
pub mod replica;
pub mod rng;
pub mod rules;
pub mod state_machine;
mod steady;
pub mod time;
mod transfer;
mod unfit;

pub use event::Event;
pub use machine::{Machine, Outbox, Refused};
pub use member::Member;
pub use state_machine::{Position, StateMachine};

/// The parts of a member that our servers share. They may change with any release.
#[doc(hidden)]
pub mod __private {
    pub mod agreement {
        pub use crate::rules::agreement::*;
    }

    pub mod backup {
        pub use crate::replica::backup::{HIGHEST_FLOOR, MARGIN, RESTORED, first_position_above};
    }

    pub mod certificates {
        pub use crate::certificates::*;
    }

    pub mod founding {
        pub use crate::membership::founding::*;
    }

    pub mod gate {
        pub use crate::membership::gate::*;
    }

    #[cfg(feature = "alloc")]
    pub use crate::replica::length::{usual_entries, with_growing_log};

    pub mod council {
        pub use crate::council::member::*;
    }

    #[cfg(any(feature = "alloc", feature = "__simulator"))]
    pub mod sandbox {
        pub use crate::member::sandbox::*;
    }

    #[cfg(feature = "alloc")]
    pub use crate::replica::memory::LogMemory;

    pub mod merging {
        pub use crate::group::degraded::hosting::*;
    }

    pub mod node {
        #[cfg(feature = "alloc")]
        pub use crate::node::memory::{shorten_log, shrink_log};
        pub use crate::node::timeout::set_election_timeout;
    }

    pub mod pace {
        pub use crate::pace::*;
    }

    pub mod transfer {
        pub use crate::transfer::*;
    }

    pub mod wiring {
        pub use crate::group::wiring::*;
    }
}
