//! The functions that started a node before there was a [`Builder`].

use crate::{Builder, Node, Service, StartError};
use quorate::group::Mergeable;
use quorate_host::config::Config;
use quorate_host::config::settings::Settings;
use quorate_host::observer::recording::Recorder;

impl<S: Service> Node<S> {
    /// Starts a node of a group that tolerates crashes from its data folder. If the folder is empty, the node begins there. If `config` was read from a file with
    /// `[tls]`, the node has that certificate.
    ///
    /// # Errors
    /// [`StartError`]. Then nothing on the disk was changed.
    #[doc(hidden)]
    #[deprecated(note = "use `Node::run` with `Builder::application` or `Builder::raft`")]
    pub async fn start(config: &Config, state: S) -> Result<Self, StartError> {
        Self::start_recorded(config, state, None).await
    }

    /// Starts a node as [`start`](Node::start) does, and records its inputs, if there is a recorder. See
    /// [`recording`](quorate_host::observer::recording).
    ///
    /// # Errors
    /// As [`start`](Node::start).
    #[doc(hidden)]
    #[deprecated(note = "use `Node::run` with `Builder::record`")]
    pub async fn start_recorded(
        config: &Config,
        state: S,
        recorder: Option<Recorder>,
    ) -> Result<Self, StartError> {
        Self::start_with(config, &Settings::default(), state, recorder).await
    }

    /// Starts a node as [`start_recorded`](Node::start_recorded) does, with all settings of its file. Those for a group without
    /// a quorum have no effect here, and the log says so.
    ///
    /// # Errors
    /// As [`start`](Node::start).
    #[doc(hidden)]
    #[deprecated(note = "use `Node::run` with `Builder::application` or `Builder::raft`")]
    pub async fn start_with(
        config: &Config,
        settings: &Settings,
        state: S,
        recorder: Option<Recorder>,
    ) -> Result<Self, StartError> {
        Self::run(Builder::raft(config.clone(), settings.clone(), state).record(recorder)).await
    }

    /// Starts a node as [`start_with`](Node::start_with) does. Without a quorum it answers requests that
    /// [accept](Handle::propose_anyway) old states, and takes changes that the group merges later.
    ///
    /// # Errors
    /// As [`start`](Node::start).
    #[doc(hidden)]
    #[deprecated(note = "use `Node::run` with `Builder::application` or `Builder::mergeable`")]
    pub async fn start_mergeable(
        config: &Config,
        settings: Settings,
        state: S,
        recorder: Option<Recorder>,
    ) -> Result<Self, StartError>
    where
        S: Mergeable,
    {
        Self::run(Builder::raft(config.clone(), settings, state).mergeable().record(recorder)).await
    }
}
