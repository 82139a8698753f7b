//! Runs a [`Server`](quorate_host::server::Server) on threads, and has clients that block.
//!
//! A [`Node`] has one thread that waits for all its sockets and for its deadline, and a few that run its jobs. The number of threads
//! depends neither on the clients nor on the groups. A thread that has finished a job steps the server itself if no other does. So a
//! state machine is called from several threads, one at a time. [`Client`] and [`ask`] are for programs that send requests to a
//! group, and [`council`] for those with a key.
//!
//! For a state machine of your own, pass [`Builder::application`] to [`Node::run`]. For a runtime of your own, see
//! `cargo run -p quorate-host --example own_runtime`.

pub mod client;
mod event_loop;
#[cfg(not(quorate_without_legacy))]
mod legacy;
pub mod node;
mod sockets;
mod workers;

pub use client::group::{Group, changes::Changes};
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
pub use quorate_host::client::changes::{Change, Mode};
pub use quorate_host::client::guarantee::{Guarantee, Read};
pub use quorate_host::client::join::NotJoined;
pub use quorate_host::client::members::NewMember;
pub use quorate_host::client::session::Failure;
pub use quorate_host::config::{GroupSetup, NodeSetup, ServerConfig};
pub use quorate_host::group::Stopped;
pub use quorate_host::server::Builder;
pub use quorate_host::service::application::{self, Application, Class};
pub use quorate_host::signing::{Keys, PublicKey};
pub use quorate_host::start::StartError;
#[cfg(feature = "authority")]
pub use quorate_host::tls::Authority;
pub use quorate_host::tls::{Identity, Role};

// An `Application` needs none of these. They are documented where they are defined.
#[doc(hidden)]
pub use {
    quorate::StateMachine,
    quorate::codec::{Codec, Malformed, NoRoom, Sink, decode_all},
    quorate_host::config::Config,
    quorate_host::service::{Service, codec::Serde},
};
