//! The host on std threads: it adds sockets, timers and threads to `quorate_host`.
//!
//! A node has one thread for its deadlines (`node`), one that writes to the disk, one that serves all clients (`clients`), two
//! for each other member, of which one connects (`link`) and one receives (`accept`), and one that accepts connections. A thread
//! that has an event steps the replica itself if no other thread does (`turns`), and writes short messages to their sockets
//! (`outlet`). So a state machine is called from several threads, one at a time. When the node ends, the threads end too; only a
//! link that is just connecting ends a little later. `client` and `ask` are for programs that send requests to a group.
//!
//! A node with many groups ([`groups`]) has two threads for each client.
//!
//! For a state machine of your own, implement [`App`] and start the node with [`Replicated`]. For an event
//! loop of your own, see `cargo run -p quorate-std --example event_loop`.

mod accept;
pub mod ask;
pub mod client;
mod clients;
pub mod council;
pub mod groups;
mod link;
mod listening;
mod mismatch;
pub mod node;
mod outlet;
mod stream;
mod turns;

pub use council::hybrid;

pub use client::Client;
pub use mismatch::tls_mismatch;
pub use node::Node;
pub use quorate;
pub use quorate::codec::{Codec, Malformed, NoRoom, Sink, decode_all};
pub use quorate::id::{GroupId, NodeId};
pub use quorate::{Position, StateMachine};
pub use quorate_host;
pub use quorate_host::client::session::Failure;
pub use quorate_host::config::Config;
pub use quorate_host::group::Stopped;
pub use quorate_host::service::Service;
pub use quorate_host::service::app::{App, Replicated};
pub use quorate_host::service::codec::Serde;
pub use quorate_host::start::StartError;
