//! A Quorate node and its clients without their sockets, threads and clock.
//!
//! One [`Server`](server::Server) runs every kind of node: a member of a Raft group, of a council or of a hybrid group, and a node with
//! many groups. A *runtime* moves its bytes, runs its jobs and tells it the time. `quorate-std` (threads) and `quorate-tokio` are such
//! runtimes, so most programs start there. To write your own, read [`server`] and `examples/own_runtime.rs`.
//!
//! Each module uses only those below it in this table.
//!
//! | module | what it does |
//! |---|---|
//! | [`stream`] | turns the bytes of one connection into checked frames, with TLS |
//! | [`server`] | handshakes, timeouts, limits and retries, for every kind of node |
//! | [`start`] | recovers a member from its data folder |
//! | [`client`] | which request a client sends to which node, and what an answer means |
//! | [`group`] | steps the library's machines and encodes their outputs |
//! | [`storage`] | what a node keeps in its data folder, and backups |
//! | [`observer`] | log lines, counters, health and recordings |
//! | [`config`] | the configuration file |
//! | [`signing`] | keys, signatures and evidence, where members may lie |
//! | [`tls`] | who may connect, and do what |
//! | [`service`] | the state machines that a node serves: yours, leases, data |
//! | [`wire`] | frames and messages |
//! | [`disk`] | the write-ahead log and snapshot files |
//! | [`clock`], [`logging`], [`text`] | clocks, lines for the operator, and text files |
//!
//! # Why a runtime cannot break safety
//!
//! - The server encodes every output of a machine's step before the next step, as the machines require.
//! - A disk has at most one job at a time. So log writes reach it in order, however the runtime schedules jobs.
//! - The machines output an acknowledgement or a vote only after the write that it depends on is durable. So the runtime may send every
//!   frame at once, late or never.
//! - The node stops after the first write or sync that fails. A second attempt could report success although the first one lost data.
//!   Only opening a file is tried again, if the reason [passes](disk::transient).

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
