//! The functions that started a node before there was a [`Builder`].

use crate::{Builder, Node, Service, StartError};
use quorate::group::Mergeable;
use quorate_host::config::Config;
use quorate_host::config::settings::Settings;
use quorate_host::observer::recording::file::recorder;
use std::path::Path;

impl Node {
    /// Starts a node of a group that tolerates crashes from its data folder. If the folder is empty, the node begins there. If `config` was read from a file with
    /// `[tls]`, the node has that certificate.
    ///
    /// # Errors
    /// [`StartError`]. Then nothing on the disk was changed, and no thread is running.
    #[doc(hidden)]
    #[deprecated(note = "use `Node::run` with `Builder::application` or `Builder::raft`")]
    pub fn start<S: Service>(config: &Config, state: S) -> Result<Self, StartError> {
        Self::start_recorded(config, state, None)
    }

    /// Starts a node as [`start`](Node::start) does, and records its inputs in `file`, if there is one. If
    /// the file cannot be written, the node prints one line to standard error and works without a recording.
    /// An existing recording is renamed to `FILE.old`. See [`recording`](quorate_host::observer::recording).
    ///
    /// # Errors
    /// As [`start`](Node::start).
    #[doc(hidden)]
    #[deprecated(note = "use `Node::run` with `Builder::record`")]
    pub fn start_recorded<S: Service>(
        config: &Config,
        state: S,
        file: Option<&Path>,
    ) -> Result<Self, StartError> {
        Self::start_with(config, &Settings::default(), state, file)
    }

    /// Starts a node as [`start_recorded`](Node::start_recorded) does, with all settings of its file. Those for a group without
    /// a quorum have no effect here, and the log says so.
    ///
    /// # Errors
    /// As [`start`](Node::start).
    #[doc(hidden)]
    #[deprecated(note = "use `Node::run` with `Builder::application` or `Builder::raft`")]
    pub fn start_with<S: Service>(
        config: &Config,
        settings: &Settings,
        state: S,
        file: Option<&Path>,
    ) -> Result<Self, StartError> {
        Self::run(Builder::raft(config.clone(), settings.clone(), state).record(file.map(recorder)))
    }

    /// Starts a node as [`start_with`](Node::start_with) does. Without a quorum it answers clients that
    /// [accept](quorate_host::wire::degraded) old states, and takes changes that the group merges later.
    ///
    /// # Errors
    /// As [`start`](Node::start).
    #[doc(hidden)]
    #[deprecated(note = "use `Node::run` with `Builder::application` or `Builder::mergeable`")]
    pub fn start_mergeable<S: Service + Mergeable>(
        config: &Config,
        settings: Settings,
        state: S,
        file: Option<&Path>,
    ) -> Result<Self, StartError> {
        Self::run(
            Builder::raft(config.clone(), settings, state).mergeable().record(file.map(recorder)),
        )
    }
}
