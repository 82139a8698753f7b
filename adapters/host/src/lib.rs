//! What every Quorate host with an operating system needs, except its threads and sockets: a write-ahead
//! log, snapshot files, a data folder, a configuration file, network frames, and the driver that steps a
//! replica and performs its outputs.
//!
//! A *host* is the program around a [`Replica`](quorate::replica::Replica). The replica is a pure state
//! machine, and the host does all of its input and output. `quorate-std` (threads) and `quorate-tokio` are
//! two hosts that use this crate.
//!
//! # Writing a host
//!
//! **Start a node** in this order:
//!
//! 1. Read the configuration file: [`config::Config::load`].
//! 2. If the node joins a running group, ask the group for a membership: [`joining`]. This must come before
//!    the next step, which fails for a node that is neither a founder nor a member.
//! 3. Recover the replica from the data folder: [`store::open`]. This also locks the folder.
//! 4. Start a thread that runs [`writing::run`]. It writes the log and the snapshots, and reports what has
//!    become durable. Pass each report to the event loop as [`work::Event::of_disk`].
//! 5. Create a [`server::ServerContext`] with [`of_node`](server::ServerContext::of_node), a
//!    [`driver::Driver`] and a [`work::Work`], and start to accept connections.
//!
//! **Run the event loop** on one thread or task:
//!
//! 1. Wait for an event, until [`Work::deadline`](work::Work::deadline) at the latest.
//! 2. Call [`Work::turn`](work::Work::turn) with the time and all events that wait. It steps the replica,
//!    sends messages to members, passes writes to the disk thread and replies to clients.
//! 3. Repeat until `turn` returns an error, or `false`: then the node has left its group, or was asked to
//!    stop and has finished.
//!
//! **Serve an incoming connection** in this order:
//!
//! 1. Register it: [`ConnectionTable::enter`](connections::ConnectionTable::enter). If there is no
//!    [room](connections::ConnectionTable::make_room), answer [`Welcome::Full`](protocol::Welcome::Full) and close it.
//! 2. Read its [`introduction::FirstFrame`] and pass that to
//!    [`ServerContext::receive_first`](server::ServerContext::receive_first). Send the answer. If the peer is a
//!    [`Stranger`](connections::Peer::Stranger), close the connection.
//! 3. If the peer is a member, pass [`driver::Event::Introduced`] to the event loop, then each frame as
//!    [`driver::Event::Member`].
//! 4. If the peer is a client, pass [`work::Event::Opened`] with a channel for its replies, then each frame
//!    as [`driver::Event::Request`], and [`work::Event::Closed`] at the end.
//!
//! **Connect to another member** when the event loop calls [`Wires::link`](work::Wires::link): send the
//! [first frame](server::ServerContext::first_frame), check the answer with
//! [`answered`](server::ServerContext::answered), then write the frames. While there is no connection, drop the
//! frames: the protocol sends again what is still needed.
//!
//! **Stop** by passing [`work::Event::Stop`], and keep the event loop running until it ends. Then
//! [close the connection table](connections::ConnectionTable::close), and wait for the disk thread, which
//! finishes the writes that it was given.
//!
//! # Why this order is safe
//!
//! - The driver encodes every output of a step before the next step, as the replica requires.
//! - Log writes reach the disk in the order in which the replica output them. Everything else may be done in
//!   any order, at any time.
//! - The host sends every message at once. The replica itself waits for the disk: it outputs an
//!   acknowledgement or a vote only after the host has reported the write that this message depends on.
//! - The node stops after the first write or sync that fails. A second attempt could report success although
//!   the first one lost data. Only opening a file is tried again, if the reason [passes](passing).
//!
//! A host with other needs can use [`driver`] without [`work`], and implement [`driver::Io`] itself. For
//! members of a Byzantine group see [`council`].

#[cfg(not(unix))]
compile_error!(
    "quorate-host needs a Unix system such as Linux or macOS, because it syncs folders; \
     on other systems use the crate `quorate` with a host of your own"
);

#[cfg(feature = "node")]
pub mod client;
#[cfg(feature = "node")]
pub mod clock;
#[cfg(feature = "node")]
pub mod config;
pub mod disk;
#[cfg(feature = "node")]
pub mod group;
#[cfg(not(quorate_without_legacy))]
mod legacy;
#[cfg(feature = "node")]
pub mod logging;
#[cfg(feature = "node")]
pub mod observer;
#[cfg(feature = "node")]
pub mod server;
#[cfg(feature = "node")]
pub mod service;
#[cfg(feature = "node")]
pub mod signing;
#[cfg(feature = "node")]
pub mod start;
#[cfg(feature = "node")]
pub mod storage;
#[cfg(feature = "node")]
pub mod stream;
pub mod text;
#[cfg(feature = "node")]
pub mod tls;
#[cfg(feature = "node")]
pub mod wire;

#[cfg(not(quorate_without_legacy))]
#[doc(hidden)]
pub use legacy::paths::*;
