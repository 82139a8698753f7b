//! Runs a [`Member`](quorate::member::Member) of a Quorate group, and its client, with files, TCP and timers. It has no rule of a protocol.
//!
//! This is the second of Quorate's three tiers: a thin adapter around the core, `quorate`. It has no clusters, databases or metrics.
//! The third tier has those: the server of `quorate-tokio` and `quorate-std`.
//!
//! | you want to | use |
//! |---|---|
//! | start a member | [`Builder`], with [`Files`] and [`Tcp`] |
//! | propose, read, follow, change members, back up | its [`Handle`] |
//! | do so from another process, or send critical commands | [`Client`] |
//! | run on tokio, and not on threads | [`Runtime`] |
//! | bring your own disk or network | [`Storage`], [`Transport`] |
//!
//! ```
//! use quorate_member::quorate::id::{GroupId, NodeId};
//! use quorate_member::quorate::lease::{Command, Name, Response, Table};
//! use quorate_member::quorate::member::{Config, Node};
//! use quorate_member::quorate::time::Span;
//! use quorate_member::{Builder, Files, Tcp};
//!
//! # let folder = tempfile::tempdir()?;
//! let me = NodeId::new(1);
//! let config = Config::new(GroupId::new(7), [Node::new(me)]).for_streams(); // A group of one.
//! let state = Table::new(Default::default(), Default::default());
//! let tcp = Tcp::new([(me, "127.0.0.1:0")]);
//! let member = Builder::raft(&config, me, state).found(Files::open(&folder)?, tcp)?; // Later: `open`.
//!
//! let acquire = Command::Acquire { scope: Name::new("door")?, holder: Name::new("ann")?, duration: Span::secs(10) };
//! let response = member.propose(acquire).wait()?; // In a task: `.await`.
//! assert!(matches!(response, Response::Granted { .. }));
//! member.shutdown().wait()?;
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! Without features, this crate depends only on `quorate`.
//!
//! | feature | adds |
//! |---|---|
//! | `tokio` | `Runtime::tokio` |
//! | `ed25519` | `Ed25519`: the keys of a hybrid group |
//! | `tls` | `Tls`: mutual TLS with rustls |
//! | `serde` | `Serde` and `Application`: commands and states through serde |
//! | `toml` | `configure`: the table `[consensus_group]` of a file |
//! | `tracing` | every [`Event`] goes to `tracing` |

#[cfg(feature = "serde")]
mod application;
mod calls;
mod client;
#[cfg(feature = "ed25519")]
mod ed25519;
mod error;
mod event;
mod frames;
mod host;
pub mod limits;
mod member;
mod pending;
mod queue;
mod runtime;
#[cfg(feature = "toml")]
mod settings;
mod storage;
mod tcp;
#[cfg(feature = "tls")]
mod tls;
mod transport;

#[cfg(feature = "serde")]
pub use application::{Application, Serde};
pub use client::{Client, ClientBuilder};
#[cfg(feature = "ed25519")]
pub use ed25519::Ed25519;
pub use error::Error;
pub use event::Event;
pub use frames::Frames;
pub use member::{Applied, Builder, Follower, Handle, Report, SendMode, SendState};
pub use pending::Pending;
pub use quorate;
pub use runtime::Runtime;
#[cfg(feature = "toml")]
pub use settings::configure;
pub use storage::{Files, Storage};
pub use tcp::{Addresses, Tcp};
#[cfg(feature = "tls")]
pub use tls::Tls;
pub use transport::{Inbox, Peer, Transport};
