//! What a node's configuration file says beside its [`Config`].

use super::{Config, Error, Source, unused};
use crate::clock::Pulse;
use crate::config;
use crate::disk::folder::StateLimits;
use crate::service::rules::Policy;
use crate::signing::Keys;
use crate::tls::Identity;
use quorate::group::degraded;
use quorate::id::{GroupId, NodeId};
use quorate::time::Span;
use std::path::Path;

/// Settings of one node that its [`Config`] does not have.
///
/// ```
/// # use quorate_host::{config::settings, server::Builder, service::lease::table};
/// fn lease_node(file: &std::path::Path) -> Result<Builder<quorate::lease::Table>, quorate_host::config::Error> {
///     let (config, settings) = settings::load(file)?;
///     Ok(Builder::raft(config, settings, table()))
/// }
/// ```
#[derive(Clone, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub struct Settings {
    /// When the node answers without a quorum, and for how long it takes changes: `max_divergence_duration_ms`.
    pub degraded: degraded::Config,
    /// The certificate of the node: the table `[tls]`. None: connections are neither encrypted nor authenticated.
    pub identity: Option<Identity>,
    /// The key of a member that signs. None: the node reads the file `key` in the folder of its council.
    pub keys: Option<Keys>,
    /// The longest encoded command that a [`Server`](crate::server::Server) takes from its clients, from 1,024 bytes on. None:
    /// [`MAX_COMMAND_BYTES`](crate::service::MAX_COMMAND_BYTES), which is also the most. Signed requests have a
    /// [fixed limit](crate::signing::MOST_COMMAND), so a council refuses to start with this setting.
    pub max_command_bytes: Option<usize>,
    /// How much the group's state may hold: `sessions` and `leases`.
    pub state: StateLimits,
    /// Turns reads by the leader's lease on: [`read_lease_drift_ppm`](super::GroupSetup::read_lease_drift_ppm), which says what that
    /// assumes about clocks.
    pub read_lease_drift_ppm: Option<u32>,
    /// When the node agrees to raise the [rules number](crate::service::rules). No file says this. A group with limits of its
    /// [`state`](Self::state) keeps rules 1, because boards know no others.
    pub rules: Policy,
    /// The keys of the file that have no effect on a node that tolerates only crashes, in lines that say why. Such a node logs
    /// them, and shows them in its status.
    pub unused: Vec<String>,
    /// Where the node shows that its event loop takes turns. No file says this.
    pub pulse: Option<Pulse>,
    /// The operator's word that the node has not run since its data folder was copied. Without it, a node whose folder is a copy
    /// waits until every other member has accepted it, or refuses to start if members may lie. No file says this: set it for
    /// one start.
    pub accept_copy: bool,
    /// Whether a founder of a Raft group waits for all other founders, not only for a majority: `needs_all_founders`. Then a founder that
    /// starts late and one that has lost its disk cannot found a second group. Set it on all founders.
    pub needs_all_founders: bool,
    /// Whether a founder with an empty data folder waits for `quorate found` or `Asker::found`: `explicit_founding`. Without this, founders
    /// that have lost their disks can found a second group. Set it on all founders. A council refuses it, because its members never change.
    pub explicit_founding: bool,
}

/// Reads all of a node's configuration file.
///
/// # Errors
/// As [`Config::load`].
pub fn load(path: &Path) -> Result<(Config, Settings), Error> {
    Ok((config::load_with(path, Config::parse)?, Settings::load(path)?))
}

impl Settings {
    /// Reads the settings from a node's configuration file, and the files that it names. Without `max_divergence_duration_ms`
    /// the node takes changes for 30 seconds.
    ///
    /// # Errors
    /// As [`Config::load`].
    pub fn load(path: &Path) -> Result<Self, Error> {
        config::load_with(path, Self::parse)
    }

    fn parse(file: &str, text: &str, folder: &Path) -> Result<Self, Error> {
        let located = |wrong: config::Wrong| wrong.located(file, text);
        let mut settings = Self {
            identity: config::identity_in(text, folder).map_err(located)?,
            state: config::state_limits_in(text).map_err(located)?,
            max_command_bytes: config::command_bytes_in(text).map_err(located)?,
            unused: config::unused_in(text, folder).map_err(located)?,
            read_lease_drift_ppm: config::read_lease_in(text).map_err(located)?,
            needs_all_founders: Source::new(file, text, folder).needs_all_founders(),
            explicit_founding: Source::new(file, text, folder).has_explicit_founding(),
            ..Self::default()
        };
        if let Some(millis) = config::divergence_in(text).map_err(located)? {
            settings.degraded.longest = Span::millis(millis);
        }
        Ok(settings)
    }

    /// The settings with which a node runs that tolerates only crashes: these, and the `[tls]`, `max_divergence_duration_ms`,
    /// `read_lease_drift_ppm` and `max_command_bytes` of its file where these have the default.
    /// Its file is the last one that this process has read for its data folder, or else for its id
    /// and address. A host calls this when it starts a node.
    ///
    /// # Errors
    /// [`Error`] if the certificate cannot be read.
    pub fn complete(mut self, config: &Config) -> Result<Self, Error> {
        let Some(source) = Source::of(config) else { return Ok(self.watched(config)) };
        if let Some(file) = source.tables() {
            if self.unused.is_empty() {
                self.unused = unused::in_plain_group(&file, &config.node.data);
            }
            // The file's limits do not count, because a data folder keeps those with which it was begun.
            if self.state == StateLimits::default() {
                self.unused.extend(unused::without_limits(&file));
            }
        }
        source.complete(self).map(|it| it.watched(config))
    }

    /// Lets the node that starts with these settings [watch](Identity::watch) its certificate.
    pub(crate) fn watched(self, config: &Config) -> Self {
        if let Some(identity) = &self.identity {
            identity.watch(GroupId::new(config.group.id), Some(NodeId::new(config.node.id)));
        }
        self
    }

    /// The same settings for a node that takes no changes without a quorum. They name the keys of its file that have no effect then.
    #[must_use]
    pub fn without_merging(mut self, config: &Config) -> Self {
        let file = Source::of(config).and_then(|it| it.tables());
        self.unused.extend(file.as_ref().and_then(unused::without_merging));
        self
    }
}
