//! Replicates a state machine of your own inside a service on tokio.
//!
//! This crate runs the server, which is the third of Quorate's three tiers. The first is the core, `quorate`. The second is the thin
//! adapter `quorate-member`, which is enough for one group without databases or metrics.
//!
//! 1. Implement [`Application`] for your state.
//! 2. Describe the group with [`GroupSetup`], or read a file with [`ServerConfig::load`].
//! 3. Pass [`Builder::application`] to [`Node::run`].
//! 4. Found the group once, with [`Asker::found`] or `quorate found`.
//! 5. Send commands and queries through the handle [`Group`].
//!
//! ```
//! use quorate_tokio::{Application, Asker, Builder, GroupSetup, Guarantee, Node, Position};
//! use serde::{Deserialize, Serialize};
//! use std::time::Duration;
//!
//! #[derive(Clone, Default, Serialize, Deserialize)]
//! struct Sum(i64);
//!
//! impl Application for Sum {
//!     type Command = i64;
//!     type Response = i64;
//!     type Query = ();
//!     type Answer = i64;
//!
//!     fn apply(&mut self, _: Position, amount: &i64) -> i64 {
//!         self.0 = self.0.saturating_add(*amount);
//!         self.0
//!     }
//!     fn answer(&self, (): &()) -> i64 {
//!         self.0
//!     }
//! }
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let folder = tempfile::tempdir()?;
//! # let address = std::net::TcpListener::bind("127.0.0.1:0")?.local_addr()?.to_string();
//! // A group of one. With three members, the same program survives the loss of one.
//! let config = GroupSetup::new().member(1, address).node(1, folder.path()).explicit_founding().build()?;
//! let node = Node::run(Builder::raft_application(config.clone())).await?;
//! Asker::new(None).found(&config, Duration::from_secs(30)).await?; // Not at later starts.
//! let group: quorate_tokio::Group<Sum> = node.group(); // Clone it into every task that needs it.
//!
//! assert_eq!(group.propose(5).await?, 5);
//! assert_eq!(group.read((), Guarantee::Linearizable).await?.answer, 5);
//! node.shutdown().await?;
//! # Ok(())
//! # }
//! ```
//!
//! | to | use |
//! |---|---|
//! | protect a command against lying members, or take it without a quorum | [`Class`], and the fields in [`application`] |
//! | encrypt and sign | [`Identity`], [`Keys`]. With the feature `authority`, the type `Authority` makes certificates in memory |
//! | replicate a state that is larger than memory, or slow | [`Database`] |
//! | choose what a read promises | [`Guarantee`] |
//! | change the members, and follow the leader | [`Group::add_member`], [`Node::join`], [`Group::changes`] |
//! | survive the loss of a group | [`Group::backup`], [`restore`], [`recover`] |
//! | send requests from a program without a node | [`Group::connect`] |
//! | test the state machine under faults | `Simulation` of the crate `quorate-sim` |
//!
//! `cargo run -p quorate-tokio --example shop` runs an inventory on four nodes with TLS, kills some, and adds a fifth.
//!
//! A node has one task that steps its server, and one for each connection. Its jobs, such as writing to the disk, run on threads that
//! the service's blocking tasks cannot occupy. Nodes on threads (`quorate-std`) and nodes on tokio can form one group.
//!
//! # Leases
//!
//! The lease table of `quorate serve` is no `Application`, and has clients of its own. [`Handle`] holds a [`Lease`] and makes a [`Watch`].
//! [`CriticalHandle`] signs commands for a group with Raft and PBFT, and [`council::Client`] for one with PBFT alone. These clients
//! also work with any other `quorate_host::service::Service`.

mod client;
mod connection;
mod event_loop;
#[cfg(not(quorate_without_legacy))]
mod legacy;
mod node;
mod task;

pub use client::ask::Asker;
pub use client::changes::Changes;
pub use client::council;
pub use client::critical::CriticalHandle;
pub use client::group::Group;
pub use client::handle::{Handle, SESSIONS};
pub use client::lease::{Lease, Watch};
pub use client::recovery::{recover, restore};
pub use client::service::Applied;
#[cfg(not(quorate_without_legacy))]
#[doc(hidden)]
#[allow(deprecated)]
pub use legacy::{App, Replicated, answer, hybrid, status};
pub use node::Node;
pub use quorate;
pub use quorate::Position;
pub use quorate::id::{GroupId, NodeId};
pub use quorate_host;
pub use quorate_host::client::Metrics;
pub use quorate_host::client::changes::{Change, Mode};
pub use quorate_host::client::guarantee::{Guarantee, Read};
pub use quorate_host::client::join::NotJoined;
pub use quorate_host::client::lease::{Cursor, NotHeld, Watched};
pub use quorate_host::client::members::NewMember;
pub use quorate_host::client::session::Failure;
pub use quorate_host::config::{GroupSetup, NodeSetup, ServerConfig};
pub use quorate_host::group::Stopped;
pub use quorate_host::group::hybrid::Certified;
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
    pub use crate::client::blocking::{call, reserve_calls};
    pub use quorate_std::__private::probe;
}
