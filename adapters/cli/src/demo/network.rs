//! The network between the nodes of a demo, which can cut a node off or slow it down.

use std::io;
use std::net::SocketAddr;
use std::process::Command;
use std::time::Duration;

/// Connects the nodes, which are numbered from 0 on.
pub(super) trait Network: Send + Sync {
    /// Where a node listens for other nodes and for clients.
    fn address(&self, node: usize) -> SocketAddr;

    /// Where a hybrid node listens for clients of normal commands. No other node connects there.
    fn second(&self, node: usize) -> SocketAddr;

    /// Where one node reaches another.
    fn between(&self, from: usize, to: usize) -> SocketAddr;

    /// The address that a node tells to the others.
    fn advertised(&self, node: usize) -> SocketAddr;

    /// Starts `program` where the node is.
    fn start(&self, node: usize, program: Command) -> Command;

    /// Cuts a node off from the other nodes, or ends that.
    fn isolate(&self, node: usize, isolate: bool) -> io::Result<()>;

    /// Slows down everything that a node sends and receives: a short message takes about so long.
    fn delay(&self, node: usize, time: Duration) -> io::Result<()>;
}
