//! A node of a group that tolerates lying members.

use crate::{Builder, Failure, Handle, Service, Stopped};
use quorate::codec::Codec;
use quorate::group::Mergeable;
use quorate_host::config::settings::Settings;
use quorate_host::signing::Keys;
use std::net::SocketAddr;

pub use crate::CriticalHandle;
pub use quorate_host::config::hybrid::Config;
pub use quorate_host::group::hybrid::PacketRewriter;
pub use quorate_host::logging::Logger;
pub use quorate_host::start::council::StartError;

/// A running node. Dropping it shuts the node down in the background.
#[derive(Debug)]
pub struct Node<S: Service>(crate::Node<S>);

impl<S: Service<Command: Codec>> Node<S> {
    /// Starts a node from its data folder. If that contains only a key, the node begins there.
    ///
    /// # Errors
    /// [`StartError`].
    pub async fn start(
        config: &Config,
        settings: Settings,
        state: S,
        rewriter: Option<PacketRewriter<S::Command>>,
        logger: Logger,
    ) -> Result<Self, StartError> {
        let builder = Builder::hybrid(config.clone(), settings, state);
        Ok(Self(crate::Node::run(builder.lying_in_hybrid(rewriter).logging_to(logger)).await?))
    }

    /// Starts a node that takes changes without a quorum.
    ///
    /// # Errors
    /// [`StartError`].
    pub async fn start_mergeable(
        config: &Config,
        settings: Settings,
        state: S,
        rewriter: Option<PacketRewriter<S::Command>>,
        logger: Logger,
    ) -> Result<Self, StartError>
    where
        S: Mergeable,
    {
        let builder = Builder::hybrid(config.clone(), settings, state).mergeable();
        Ok(Self(crate::Node::run(builder.lying_in_hybrid(rewriter).logging_to(logger)).await?))
    }

    /// The address on which the node listens for clients of normal commands.
    #[must_use]
    pub const fn address(&self) -> SocketAddr {
        self.0.address()
    }

    /// A handle for normal commands and reads.
    #[must_use]
    pub fn handle(&self) -> Handle<S> {
        self.0.handle()
    }

    /// A handle for critical commands of the client whose keys these are.
    ///
    /// # Errors
    /// As [`CriticalHandle::new`].
    pub fn critical(&self, keys: Keys) -> Result<CriticalHandle<S>, Failure> {
        self.0.critical(keys)
    }

    /// Waits until the node ends by itself.
    ///
    /// # Errors
    /// [`Stopped`] if the node has ended because of an error.
    pub async fn ended(&self) -> Result<(), Stopped> {
        self.0.ended().await
    }

    /// Stops the node.
    ///
    /// # Errors
    /// [`Stopped`] if the node has ended because of an error.
    pub async fn shutdown(self) -> Result<(), Stopped> {
        self.0.shutdown().await
    }
}
