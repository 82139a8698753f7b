//! A member of a group with PBFT alone.

use crate::node::{Stop, Stopped};
use quorate_host::config::council::Config;
use quorate_host::config::settings::Settings;
use quorate_host::group::council::Monitor;
use quorate_host::server::Builder;
use quorate_host::service::Service;
use quorate_host::start::council::StartError;
use quorate_host::tls::Identity;
use std::net::SocketAddr;

pub use super::hybrid;
pub use quorate_host::group::council::PacketRewriter;
pub use quorate_host::logging::Logger;

/// The former name of [`PacketRewriter`].
pub type Tongue = PacketRewriter;

/// The former name of [`Logger`].
pub type Tell = Logger;

/// A running member.
#[derive(Debug)]
pub struct Node(crate::Node);

impl Node {
    /// Starts a member from its data folder. If the folder contains only a key, the member begins there.
    ///
    /// # Errors
    /// [`StartError`]. Then no thread is running.
    pub fn start<S: Service>(
        config: &Config,
        state: S,
        rewriter: Option<PacketRewriter>,
        logger: Logger,
    ) -> Result<Self, StartError> {
        Self::start_secured(config, None, state, rewriter, logger)
    }

    /// Starts a member whose connections have TLS, if there is an identity.
    ///
    /// # Errors
    /// [`StartError`]. Then no thread is running.
    pub fn start_secured<S: Service>(
        config: &Config,
        identity: Option<&Identity>,
        state: S,
        rewriter: Option<PacketRewriter>,
        logger: Logger,
    ) -> Result<Self, StartError> {
        let mut settings = Settings::default();
        settings.identity = identity.cloned();
        Self::start_with(config, &settings, state, rewriter, logger)
    }

    /// Starts a member with settings.
    ///
    /// # Errors
    /// [`StartError`]. Then no thread is running.
    pub fn start_with<S: Service>(
        config: &Config,
        settings: &Settings,
        state: S,
        rewriter: Option<PacketRewriter>,
        logger: Logger,
    ) -> Result<Self, StartError> {
        let builder = Builder::council(config.clone(), settings.clone(), state);
        Ok(Self(crate::Node::run(builder.lying_in_council(rewriter).logging_to(logger))?))
    }

    /// A handle that asks the member for its status.
    #[must_use]
    pub fn monitor(&self) -> Monitor {
        self.0.monitor()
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
