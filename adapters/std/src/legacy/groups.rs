//! A node with many groups.

use crate::node::{Stop, Stopped};
use quorate_host::config::cluster::Config;
use quorate_host::server::Builder;
use quorate_host::service::Service;
use quorate_host::start::StartError;
use std::net::SocketAddr;

/// A running node with many groups.
#[derive(Debug)]
pub struct Node(crate::Node);

impl Node {
    /// Starts a node from its data folder. `state` makes the state of each new group.
    ///
    /// # Errors
    /// [`StartError`]. Then no thread is running.
    pub fn start<S: Service>(
        config: &Config,
        state: impl Fn() -> S + Send + 'static,
    ) -> Result<Self, StartError> {
        crate::Node::run(Builder::cluster(config.clone(), state)).map(Self)
    }

    /// The address on which the node listens.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.0.address()
    }

    /// A handle that can stop the node while another thread is in [`wait`](Node::wait).
    #[must_use]
    pub fn stopper(&self) -> Stop {
        self.0.stopper()
    }

    /// Waits until the node has stopped.
    ///
    /// # Errors
    /// [`Stopped`] if the node stopped because of an error, such as a failed disk.
    pub fn wait(self) -> Result<(), Stopped> {
        self.0.wait()
    }
}
