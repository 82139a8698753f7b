//! Replicates a state machine of your own on threads, with a handle that blocks.
//!
//! This crate runs the server, which is the third of Quorate's three tiers. The first is the core, `quorate`. The second is the thin
//! adapter `quorate-member`, which is enough for one group without databases or metrics.
//!
//! 1. Implement [`Application`] for your state.
//! 2. Describe the group with [`GroupSetup`], or read a file with [`ServerConfig::load`].
//! 3. Pass [`Builder::application`] to [`Node::run`].
//! 4. Found the group once, with [`Asker::found`](ask::Asker::found) or `quorate found`.
//! 5. Send commands and queries through the handle [`Group`].
//!
//! ```
//! use quorate_std::{Application, Builder, GroupSetup, Guarantee, Node, Position, application::Hosted, ask::Asker};
//! use std::time::Duration;
//!
//! #[derive(Clone, Default, serde::Serialize, serde::Deserialize)]
//! struct Sum(u64);
//!
//! impl Application for Sum {
//!     type Command = u64;
//!     type Response = ();
//!     type Query = ();
//!     type Answer = u64;
//!
//!     fn apply(&mut self, _: Position, more: &u64) {
//!         self.0 = self.0.saturating_add(*more);
//!     }
//!     fn answer(&self, (): &()) -> u64 {
//!         self.0
//!     }
//! }
//!
//! # let folder = tempfile::tempdir()?;
//! # let address = std::net::TcpListener::bind("127.0.0.1:0")?.local_addr()?.to_string();
//! // A group of one. With three members, the same program survives the loss of one.
//! let config = GroupSetup::new().member(1, address).node(1, folder.path()).explicit_founding().build()?;
//! let node = Node::run(Builder::<Hosted<Sum>>::raft_application(config.clone()))?;
//! Asker::new(None).found(&config, Duration::from_secs(30))?; // Not at later starts.
//! let group = node.group::<Sum>()?; // Clone it into every thread that needs it.
//!
//! group.propose(3)?;
//! assert_eq!(group.read((), Guarantee::Linearizable)?.answer, 3);
//! node.stop();
//! node.wait()?;
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! | to | use |
//! |---|---|
//! | protect a command against lying members, or take it without a quorum | [`Class`], and the fields in [`application`] |
//! | encrypt and sign | [`Identity`], [`Keys`]. With the feature `authority`, the type `Authority` makes certificates in memory |
//! | choose what a read promises | [`Guarantee`] |
//! | change the members, and follow the leader | [`Group::add_member`], [`Node::join`], [`Group::changes`] |
//! | survive the loss of a group | [`Group::backup`], [`restore`], [`recover`] |
//! | send requests from a program without a node | [`Group::connect`] |
//! | ask for the status of a node | [`ask`] |
//! | test the state machine under faults | `Simulation` of the crate `quorate-sim` |
//!
//! A node has one thread that waits for all its sockets and for its deadline, and a few that run its jobs. The number of threads depends
//! neither on the clients nor on the groups. A thread that has finished a job steps the server itself if no other does. So a state
//! machine is called from several threads, one at a time. Nodes on threads and nodes on tokio (`quorate-tokio`) can form one group.
//!
//! # Leases
//!
//! The lease table of `quorate serve` is no `Application`, and has clients of its own: [`Client`], and those in [`council`], which sign.
//! They also work with any other `quorate_host::service::Service`.

pub mod client;
mod event_loop;
#[cfg(not(quorate_without_legacy))]
mod legacy;
pub mod node;
mod sockets;
mod workers;

pub use client::group::recovery::{recover, restore};
pub use client::group::{Group, changes::Changes, service::Applied};
#[doc(hidden)]
pub use client::mismatch::tls_mismatch;
pub use client::{Client, ask, council};
#[cfg(not(quorate_without_legacy))]
#[doc(hidden)]
#[allow(deprecated)]
pub use legacy::{App, Replicated, groups, hybrid};
pub use node::Node;
pub use quorate;
pub use quorate::Position;
pub use quorate::id::{GroupId, NodeId};
pub use quorate_host;
pub use quorate_host::client::Metrics;
pub use quorate_host::client::changes::{Change, Mode};
pub use quorate_host::client::guarantee::{Guarantee, Read};
#[doc(inline)]
pub use quorate_host::client::hybrid_cluster::operator::Operator;
pub use quorate_host::client::join::NotJoined;
pub use quorate_host::client::members::NewMember;
pub use quorate_host::client::session::Failure;
pub use quorate_host::config::{GroupSetup, NodeSetup, ServerConfig};
pub use quorate_host::group::Stopped;
pub use quorate_host::server::Builder;
pub use quorate_host::service::application::{self, Application, Class};
pub use quorate_host::service::database::{self, Database, OnDisk};
pub use quorate_host::signing::{Keys, PublicKey};
pub use quorate_host::start::{Recovered, Recovery, StartError};
#[cfg(feature = "authority")]
pub use quorate_host::tls::Authority;
pub use quorate_host::tls::{Identity, Role};
pub use quorate_host::wire::protocol::{Member, Status};

// An `Application` needs none of these. They are documented where they are defined.
#[doc(hidden)]
pub use {
    quorate::StateMachine,
    quorate::codec::{Codec, Malformed, NoRoom, Sink, decode_all},
    quorate_host::config::Config,
    quorate_host::service::{Service, codec::Serde},
};

/// For the other crates of this repository. It may change with every version.
#[doc(hidden)]
pub mod __private {
    pub use crate::client::ask::raw::{exchange, signed_log};
    pub use crate::client::group::{handle, recovery::groups, service::probe};
    pub use crate::client::mismatch::why_silent;
    pub use crate::workers::Workers;
}
