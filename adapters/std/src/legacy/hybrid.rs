//! A node of a group that tolerates lying members.

use crate::node::{Stop, Stopped};
use quorate::codec::Codec;
use quorate::group::Mergeable;
use quorate_host::config::hybrid::Config;
use quorate_host::config::settings::Settings;
use quorate_host::logging::Logger;
use quorate_host::server::Builder;
use quorate_host::service::Service;
use quorate_host::start::council::StartError;
use std::net::SocketAddr;

pub use quorate_host::group::hybrid::PacketRewriter;

/// A running node.
#[derive(Debug)]
pub struct Node(crate::Node);

impl Node {
    /// Starts a node from its data folder. If that contains only a key, the node begins there.
    ///
    /// # Errors
    /// [`StartError`]. Then no thread is running.
    pub fn start<S: Service<Command: Codec>>(
        config: &Config,
        settings: Settings,
        state: S,
        rewriter: Option<PacketRewriter<S::Command>>,
        logger: Logger,
    ) -> Result<Self, StartError> {
        let builder = Builder::hybrid(config.clone(), settings, state);
        Ok(Self(crate::Node::run(builder.lying_in_hybrid(rewriter).logging_to(logger))?))
    }

    /// Starts a node that takes changes without a quorum.
    ///
    /// # Errors
    /// [`StartError`]. Then no thread is running.
    pub fn start_mergeable<S: Service<Command: Codec> + Mergeable>(
        config: &Config,
        settings: Settings,
        state: S,
        rewriter: Option<PacketRewriter<S::Command>>,
        logger: Logger,
    ) -> Result<Self, StartError> {
        let builder = Builder::hybrid(config.clone(), settings, state).mergeable();
        Ok(Self(crate::Node::run(builder.lying_in_hybrid(rewriter).logging_to(logger))?))
    }

    /// The address on which the node listens.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.0.address()
    }

    /// Asks the node to stop. [`wait`](Node::wait) returns when it has stopped.
    pub fn stop(&self) {
        self.0.stop();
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
