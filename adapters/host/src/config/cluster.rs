//! The configuration file of a node with many groups.
//!
//! ```toml
//! [node]
//! id = 1
//! listen = "127.0.0.1:7001"
//! data = "data/1"
//!
//! [groups]                     # instead of [consensus_group]; may be empty
//! election_timeout_ms = 200    # of every group, and of the failure detector; default 200
//! max_command_bytes = 1048576  # the longest command that this node takes from a client; the default, and the most
//!
//! [[member]]                   # all nodes; the files of all nodes list the same
//! id = 1
//! address = "127.0.0.1:7001"
//! ```
//!
//! The nodes do not change, but one that lost its data can be replaced. All of them have all groups. Which groups there are is not configured:
//! see [`directory`](crate::group::cluster::directory).

use super::{Error, File, NodeConfig, Wrong, parse_file, read_file, read_timeout, unused, wrong};
use crate::config;
use crate::service::rules::Policy;
use quorate::id::{Members, NodeId};
use quorate::time::Span;
use std::path::Path;

/// The election timeout unless the file says otherwise, in milliseconds.
pub const TIMEOUT_MS: u64 = 200;

/// The most nodes. The other slots of each group are for nodes that lost their data and are replaced.
pub const NODES: usize = Members::MOST - REPLACEMENTS;

/// The content of such a file.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Config {
    /// This node.
    pub node: NodeConfig,
    /// All nodes, by rising number.
    pub nodes: Vec<Place>,
    /// The election timeout of the groups, and the shortest timeout of the failure detector.
    pub election_timeout: Span,
    /// When the node agrees to raise the [rules number](crate::service::rules). No file says this.
    pub rules: Policy,
    /// The keys of the file that have no effect on such a node, in lines that say why. The node logs them, and shows them in
    /// its status.
    pub unused: Vec<String>,
    /// As [`Settings::accept_copy`](crate::config::settings::Settings::accept_copy).
    pub accept_copy: bool,
    /// As [`Settings::max_command_bytes`](crate::config::settings::Settings::max_command_bytes).
    pub max_command_bytes: Option<usize>,
}

impl Config {
    /// Reads a configuration file. `None` if it is that of a node with a single group.
    ///
    /// # Errors
    /// As [`config::Config::load`].
    pub fn load(path: &Path) -> Result<Option<Self>, Error> {
        let (file, text) = read_file(path)?;
        let node = config::Config::parse(&file, &text, path.parent().unwrap_or(Path::new("")))?;
        let read = parse_file(&text).and_then(|tables| read(node, &tables));
        read.map_err(|wrong| wrong.located(&file, &text))
    }

    /// Reads a configuration from `text`, as [`config::Config::parse`] does.
    ///
    /// # Errors
    /// As [`load`](Self::load).
    pub fn parse(file: &str, text: &str, folder: &Path) -> Result<Option<Self>, Error> {
        let node = config::Config::parse(file, text, folder)?;
        let text = crate::text::tidy(text);
        let read = parse_file(&text).and_then(|tables| read(node, &tables));
        read.map_err(|wrong| wrong.located(file, &text))
    }
}

pub(super) fn read(config: config::Config, tables: &File) -> Result<Option<Config>, Wrong> {
    let Some(groups) = &tables.groups else { return Ok(None) };
    if let Some(group) = &tables.consensus_group {
        let what = "a node has either [groups] or [consensus_group]; remove one of the two";
        return Err(wrong(group, what));
    }
    if tables.has_tls() {
        let what = "a certificate is for one group, so a node with [groups] cannot have [tls]; remove one of the two";
        return Err(wrong(groups, what));
    }
    if config.members.is_empty() {
        let what = "a node with [groups] needs the list of all nodes; add a [[member]] for each";
        return Err(wrong(groups, what));
    }
    if config.members.len() > NODES {
        let what = format!("a node with [groups] is one of at most {NODES}; remove some");
        return Err(wrong(groups, what));
    }
    let timeout = groups.get_ref().election_timeout_ms.as_ref().map(read_timeout).transpose()?;
    let mut nodes: Vec<Place> = config
        .members
        .into_iter()
        .map(|it| Place { node: NodeId::new(it.id), address: it.address })
        .collect();
    nodes.sort_by_key(|it| it.node);
    let election_timeout = Span::millis(timeout.unwrap_or(TIMEOUT_MS));
    let (rules, unused) = (Policy::default(), unused::in_many_groups(tables));
    Ok(Some(Config {
        node: config.node,
        nodes,
        election_timeout,
        rules,
        unused,
        accept_copy: false,
        max_command_bytes: super::command_bytes::read(tables)?,
    }))
}

/// A node, and the address at which others reach it.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Place {
    /// The node.
    pub node: NodeId,
    /// Its address, as `HOST:PORT`.
    pub address: String,
}

/// How often nodes can be replaced, all together. Each replacement takes a slot in every group.
pub const REPLACEMENTS: usize = 24;

#[cfg(test)]
mod tests {
    use super::*;

    const FILE: &str = "[node]\nid = 2\nlisten = \"127.0.0.1:2\"\ndata = \"data\"\n[groups]\n\
        [[member]]\nid = 2\naddress = \"127.0.0.1:2\"\n[[member]]\nid = 1\naddress = \"127.0.0.1:1\"\n";

    fn parse(text: &str) -> Result<Option<Config>, String> {
        Config::parse("n.toml", text, Path::new("/")).map_err(|error| error.to_string())
    }

    #[test]
    fn a_file_with_groups_is_told_from_one_with_a_single_group() {
        let config = parse(FILE).unwrap().unwrap();
        assert_eq!(config.nodes.iter().map(|it| it.node.number()).collect::<Vec<_>>(), [1, 2]);
        assert_eq!(config.election_timeout, Span::millis(TIMEOUT_MS));
        let slower = FILE.replace("[groups]", "[groups]\nelection_timeout_ms = 900");
        assert_eq!(parse(&slower).unwrap().unwrap().election_timeout, Span::millis(900));
        assert_eq!(parse(&FILE.replace("[groups]", "")), Ok(None));
        let both = parse(&FILE.replace("[groups]", "[groups]\n[consensus_group]\nid = 1"));
        let why =
            "n.toml:6: a node has either [groups] or [consensus_group]; remove one of the two";
        assert_eq!(both, Err(why.to_owned()));
    }
}
