//! Consensus groups as pure state machines.
//!
//! Each protocol is a [`Machine`]: `step(now, input, outbox)` changes its state and says what your program must write, send and
//! answer. The library has no IO, clock or thread. By default it has no third-party dependency. With the crate `heapless` it needs no allocator.
//!
//! To replicate a state machine on servers, begin with the crate `quorate-tokio` or `quorate-std`. They bring sockets, disks and
//! clients. Use this crate alone on a microcontroller, or in an event loop with its own network and disk. Begin with [`member`]: a whole
//! member of a group, with bytes in and bytes out.
//!
//! ```
//! use quorate::member::{Input, Member, Output, Raft};
//! use quorate::{Machine, Refused, id::NodeId, lease::Table, time::Now};
//!
//! /// A frame has arrived. The host must store and send what this returns.
//! fn receive(member: &mut Member<Raft<Table>>, now: Now, from: NodeId, bytes: &[u8]) -> Result<Vec<Output>, Refused> {
//!     member.step_vec(now, Input::Frame { from, bytes })
//! }
//! ```
//!
//! The single machines are for hosts that want one protocol, or their own formats. The first page of each lists what its host must do.
//! `examples/` has a short program for Raft (`group`), PBFT (`view_change`), `membership`, and documents that merge (`reconcile`).
//!
//! | to | use |
//! |---|---|
//! | replicate a [`StateMachine`], and leave all safety rules to the library | [`member`] |
//! | do so with Raft as a single machine | [`replica::Replica`] |
//! | do the same among members that may lie, with PBFT | [`council`] |
//! | have both protocols, and go on without a quorum | [`group`] |
//! | run many groups on one machine | [`node`] |
//! | send requests to a group | [`client`] |
//! | keep leases, or counters, texts and sets | [`lease`], [`data`] |
//! | merge documents without any group | [`crdt`], [`reconcile`] |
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
