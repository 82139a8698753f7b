//! Reads the file of any kind of node.

use super::council::ConfigError;
use super::settings::{self, Settings};
use super::{Config, Error, cluster, council, hybrid, hybrid_cluster, is_of_council};
use std::path::Path;

/// The checked configuration of a node of any kind, from a file or from a [`GroupSetup`](super::GroupSetup). Pass it to
/// [`Builder::application`](crate::server::Builder::application).
///
/// ```
/// # use quorate_host::config::{GroupSetup, ServerConfig};
/// # let folder = tempfile::tempdir()?;
/// # let file = folder.path().join("node.toml");
/// # std::fs::write(&file, "[node]\nid = 1\nlisten = '127.0.0.1:7001'\ndata = 'data'\n[[member]]\nid = 1\naddress = '127.0.0.1:7001'")?;
/// let from_a_file = ServerConfig::load(&file)?;
/// let from_code = GroupSetup::new().member(1, "127.0.0.1:7001").node(1, "data").build()?;
/// assert!(matches!([from_a_file, from_code], [ServerConfig::Raft(..), ServerConfig::Raft(..)]));
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum ServerConfig {
    /// A node of a group that tolerates crashes.
    Raft(Config, Settings),
    /// A node of a group with Raft and PBFT.
    Hybrid(Box<hybrid::Config>, Settings),
    /// A member of a group with PBFT alone. Its file says nothing of the settings, so they are the default.
    Council(council::Config, Settings),
    /// A node with many groups.
    Cluster(cluster::Config),
    /// A node with many groups, each with Raft and PBFT.
    HybridCluster(Box<hybrid_cluster::Config>, Settings),
}

impl ServerConfig {
    /// Reads a configuration file, and the files that it names.
    ///
    /// # Errors
    /// [`ConfigError`], which names the file and the line.
    pub fn load(path: &Path) -> Result<Self, ConfigError> {
        if is_of_council(path) {
            return council::Config::load(path).map(|it| Self::Council(it, Settings::default()));
        }
        Self::of_node(path).map_err(|error| ConfigError(error.to_string()))
    }

    fn of_node(path: &Path) -> Result<Self, Error> {
        let (config, settings) = settings::load(path)?;
        if let Some(config) = hybrid_cluster::Config::load(path)? {
            return Ok(Self::HybridCluster(Box::new(config), settings));
        }
        if let Some(config) = cluster::Config::load(path)? {
            return Ok(Self::Cluster(config));
        }
        Ok(match hybrid::Config::load(path)? {
            Some(config) => Self::Hybrid(Box::new(config), settings),
            None => Self::Raft(config, settings),
        })
    }
}
