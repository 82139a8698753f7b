//! The host on tokio: a [`Node`] inside a service that uses tokio anyway, and a [`Handle`] that sends
//! requests to the group.
//!
//! ```
//! use quorate::lease::Name;
//! use quorate_host::{config::Config, lease::table};
//! use quorate_tokio::Node;
//! use std::time::Duration;
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let folder = tempfile::tempdir()?;
//! # let port = std::net::TcpListener::bind("127.0.0.1:0")?.local_addr()?.port();
//! # let text = format!("[node]\nid = 1\nlisten = \"127.0.0.1:{port}\"\ndata = \"data\"\n\
//! #     [[member]]\nid = 1\naddress = \"127.0.0.1:{port}\"\n");
//! # let file = folder.path().join("node.toml");
//! # std::fs::write(&file, text)?;
//! let node = Node::start(&Config::load(&file)?, table()).await?;
//! let group = node.handle(); // Clone it into every task that needs it.
//!
//! let door = group.lease(Name::new("door")?, Name::new("ann")?, Duration::from_secs(10)).await?;
//! if !door.left().is_zero() { // The lease is renewed until it is dropped. Check it before each use.
//!     println!("we hold the door with fencing token {}", door.token());
//! }
//! door.release().await?;
//!
//! node.shutdown().await?; // Hands leadership over first, if there are other nodes.
//! # Ok(())
//! # }
//! ```
//!
//! For a state machine of your own, implement [`App`] and start the node with [`Replicated`].
//! `cargo run -p quorate-tokio --example kv` is a key-value store in that way.
//!
//! A node has one task that steps its [`Server`](quorate_host::server::Server), and one for each connection. Its jobs, such as writing
//! to the disk, run on tokio's threads for blocking work. Nodes on threads and nodes on tokio can form one group.
//!
//! [`Node::run`] starts every kind of node. [`CriticalHandle`] sends the critical commands of a group with Raft and PBFT, and
//! [`council`] has the client of a group with PBFT alone.

mod client;
mod connection;
mod event_loop;
#[cfg(not(quorate_without_legacy))]
mod legacy;
mod node;
mod task;

pub use client::ask::{Asker, answer, status};
pub use client::changes::Changes;
pub use client::council;
pub use client::critical::CriticalHandle;
pub use client::group::Group;
pub use client::handle::{Handle, SESSIONS};
pub use client::lease::{Lease, Watch};
#[cfg(not(quorate_without_legacy))]
#[doc(hidden)]
#[allow(deprecated)]
pub use legacy::hybrid;
pub use node::Node;
pub use quorate;
pub use quorate::codec::{Codec, Malformed, NoRoom, Sink, decode_all};
pub use quorate::id::{GroupId, NodeId};
pub use quorate::{Position, StateMachine};
pub use quorate_host;
pub use quorate_host::client::changes::{Change, Mode};
pub use quorate_host::client::guarantee::{Guarantee, Read};
pub use quorate_host::client::join::NotJoined;
pub use quorate_host::client::lease::{Cursor, NotHeld, Watched};
pub use quorate_host::client::members::NewMember;
pub use quorate_host::client::session::Failure;
pub use quorate_host::config::{Config, GroupSetup, NodeSetup, ServerConfig};
pub use quorate_host::group::Stopped;
pub use quorate_host::server::Builder;
pub use quorate_host::service::Service;
pub use quorate_host::service::app::{App, Replicated};
pub use quorate_host::service::application::{self, Application, Class};
pub use quorate_host::service::codec::Serde;
pub use quorate_host::signing::{Keys, PublicKey};
pub use quorate_host::start::StartError;
#[cfg(feature = "authority")]
pub use quorate_host::tls::Authority;
pub use quorate_host::tls::{Identity, Role};
