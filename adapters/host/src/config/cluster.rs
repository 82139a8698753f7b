//! The configuration file of a node with many groups.
//!
//! ```toml
//! [node]
//! id = 1
//! listen = "127.0.0.1:7001"
//! data = "data/1"
//! zone = "rack-1"              # optional: the replicas of a group are in as many zones as possible
//!
//! [groups]                     # makes the node one of a cluster; may be empty
//!
//! [consensus_group]            # optional: the settings of every group. The first two keys may also stand in [groups].
//! election_timeout_ms = 200    # also of the failure detector; default 200; or: preset = "wan"
//! max_command_bytes = 1048576  # the longest command that this node takes from a client; the default, and the most
//! replication_factor = 3       # how many nodes have each group; default: the number of founders
//! max_divergence_duration_ms = 30000  # for how long a group without a quorum takes changes
//! evict_after_ms = 600000      # let a node leave that was silent for this long; default: never
//!
//! [tls]                        # optional; the certificate names group 0
//! identity = "node-1.group-0.pem"
//!
//! [[member]]                   # the founders, whose files all list the same; a node that joins lists none
//! id = 1
//! address = "127.0.0.1:7001"
//! ```
//!
//! Which nodes and groups there are later is not configured: see [`directory`](crate::group::cluster::directory).

use super::validation::read_election_timeout;
use super::{
    Error, File, GroupsTable, NodeConfig, Wrong, identity_in, read_timeout, unused, wrong,
};
use crate::clock::Pulse;
use crate::config;
use crate::service::rules::Policy;
use crate::tls::Identity;
use quorate::id::{Members, NodeId};
use quorate::time::Span;
use std::net::SocketAddr;
use std::path::Path;
use toml::Spanned;

/// The election timeout unless the file says otherwise, in milliseconds.
pub const TIMEOUT_MS: u64 = 200;

/// The most founders of a cluster, and the most replicas of a group. The other slots of each group are for the members that come later.
pub const NODES: usize = Members::MOST - REPLACEMENTS;

/// The longest address and the longest zone of a node, in bytes. Both must fit its first frame.
const ADDRESS_BYTES: usize = 300;
const ZONE_BYTES: usize = 64;

/// The content of such a file.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Config {
    /// This node.
    pub node: NodeConfig,
    /// The founders, by rising number. Empty if the node joins.
    pub nodes: Vec<Place>,
    /// The addresses of nodes through which this one joins their cluster, if its data folder is empty. One is enough. Later the node
    /// asks them for the addresses of the others. No file says this.
    pub join: Vec<String>,
    /// The zone of this node.
    pub zone: Option<String>,
    /// How many nodes have each group. It counts when the cluster makes its first map. `None`: as many as there are founders.
    pub replication_factor: Option<u8>,
    /// For how long a node may be silent before it must leave, while this one leads the directory. `None`: for ever.
    pub evict_after: Option<Span>,
    /// For how long a group without a quorum takes changes. `None`: 30 s.
    pub max_divergence_duration: Option<Span>,
    /// Whether the file leaves the election timeout to the cluster that the node joins.
    pub(crate) inherits_timeout: bool,
    /// The election timeout of the groups, and the shortest timeout of the failure detector.
    pub election_timeout: Span,
    /// When the node agrees to raise the [rules number](crate::service::rules). No file says this.
    pub rules: Policy,
    /// The keys of the file that have no effect on such a node, in lines that say why. The node logs them, and shows them in
    /// its status.
    pub unused: Vec<String>,
    /// As [`Settings::accept_copy`](crate::config::settings::Settings::accept_copy).
    pub accept_copy: bool,
    /// As [`Settings::explicit_founding`](crate::config::settings::Settings::explicit_founding).
    pub explicit_founding: bool,
    /// As [`Settings::max_command_bytes`](crate::config::settings::Settings::max_command_bytes).
    pub max_command_bytes: Option<usize>,
    /// As [`Settings::identity`](crate::config::settings::Settings::identity). The certificate names group 0.
    pub identity: Option<Identity>,
    /// As [`Settings::pulse`](crate::config::settings::Settings::pulse).
    pub pulse: Option<Pulse>,
}

impl Config {
    /// The address at which other nodes reach this one.
    #[must_use]
    pub fn address(&self) -> &str {
        let listed =
            self.nodes.iter().find(|it| it.node.number() == self.node.id).map(|it| &it.address);
        self.node.advertise.as_ref().or(listed).unwrap_or(&self.node.listen)
    }

    /// The same for a node that takes no changes without a quorum. It names the key that has no effect then.
    pub(crate) fn without_merging(&self) -> Self {
        let mut it = self.clone();
        it.unused.extend(unused::not_merging(self.max_divergence_duration.is_some()));
        it
    }

    /// Reads a configuration file. `None` if it is that of a node with a single group.
    ///
    /// # Errors
    /// As [`config::Config::load`].
    pub fn load(path: &Path) -> Result<Option<Self>, Error> {
        config::load_with(path, Self::parse)
    }

    /// Reads a configuration from `text`, as [`config::Config::parse`] does.
    ///
    /// # Errors
    /// As [`load`](Self::load).
    pub fn parse(file: &str, text: &str, folder: &Path) -> Result<Option<Self>, Error> {
        config::parse_with(file, text, folder, |node, tables, text| {
            let secured = |it| Ok(Self { identity: identity_in(text, folder)?, ..it });
            read(node, tables)?.map(secured).transpose()
        })
    }
}

pub(super) fn read(config: config::Config, tables: &File) -> Result<Option<Config>, Wrong> {
    let Some(groups) = &tables.groups else { return Ok(None) };
    let timeout = read_shared(tables, groups.get_ref())?;
    if super::hybrid_cluster::is_meant(tables, &config.node.data)? {
        let why = "the nodes of this cluster may lie, and this program expects one that tolerates only crashes; it must read the file \
                   with `ServerConfig::load`";
        return Err(wrong(groups, why));
    }
    if config.members.len() > NODES {
        let what = format!(
            "a cluster has at most {NODES} founders; remove some, and let them join with `quorate serve --join`"
        );
        return Err(wrong(groups, what));
    }
    let mut nodes: Vec<Place> = config
        .members
        .into_iter()
        .map(|it| Place { node: NodeId::new(it.id), address: it.address })
        .collect();
    nodes.sort_by_key(|it| it.node);
    let election_timeout = Span::millis(timeout.unwrap_or(TIMEOUT_MS));
    let (rules, unused) = (Policy::default(), unused::in_many_groups(tables));
    let config = Config {
        inherits_timeout: timeout.is_none() && nodes.is_empty(),
        node: config.node,
        nodes,
        join: Vec::new(),
        zone: tables.node.get_ref().zone.as_ref().map(read_zone).transpose()?,
        replication_factor: read_factor(tables)?,
        evict_after: config.group.evict_after_ms.map(Span::millis),
        max_divergence_duration: (tables.consensus_group.as_ref())
            .and_then(|it| it.get_ref().max_divergence_duration_ms.as_ref())
            .map(|it| Span::millis(*it.get_ref())),
        election_timeout,
        rules,
        unused,
        accept_copy: false,
        explicit_founding: tables.node.get_ref().explicit_founding,
        max_command_bytes: super::command_bytes::read(tables)?,
        identity: None,
        pulse: None,
    };
    let address = config.address();
    let is_anywhere = address.parse::<SocketAddr>().is_ok_and(|it| it.ip().is_unspecified());
    if config.nodes.is_empty() && is_anywhere {
        let what = format!(
            "{address} stands for every address of this machine, so others cannot connect to it; give them one: advertise = \"HOST:PORT\""
        );
        return Err(wrong(&tables.node, what));
    }
    if address.len() > ADDRESS_BYTES {
        return Err(wrong(
            &tables.node,
            format!(
                "the address of the node has more than {ADDRESS_BYTES} bytes; give a shorter one"
            ),
        ));
    }
    Ok(Some(config))
}

/// Letter case and spaces around the name make no other zone.
pub(super) fn read_zone(zone: &Spanned<String>) -> Result<String, Wrong> {
    let name = zone.get_ref().trim().to_lowercase();
    match name.len() {
        1..=ZONE_BYTES => Ok(name),
        length => Err(wrong(
            zone,
            format!("the zone has {length} bytes; give a name of 1 to {ZONE_BYTES}, or remove it"),
        )),
    }
}

pub(super) fn read_factor(tables: &File) -> Result<Option<u8>, Wrong> {
    let factor =
        tables.consensus_group.as_ref().and_then(|it| it.get_ref().replication_factor.as_ref());
    let read = |it: &Spanned<usize>| {
        let factor = u8::try_from(*it.get_ref()).ok().filter(|it| usize::from(*it) <= NODES);
        factor.ok_or_else(|| {
            wrong(it, format!("replication_factor is {}; give one from 1 to {NODES}", it.get_ref()))
        })
    };
    factor.map(read).transpose()
}

/// Checks `[consensus_group]` beside `[groups]`. Returns the election timeout in milliseconds, if one of them has it.
pub(super) fn read_shared(tables: &File, groups: &GroupsTable) -> Result<Option<u64>, Wrong> {
    let own = groups.election_timeout_ms.as_ref().map(read_timeout).transpose()?;
    let Some(table) = &tables.consensus_group else { return Ok(own) };
    let (group, shared) = (table.get_ref(), read_election_timeout(table.get_ref())?);
    if let Some(id) = &group.id {
        return Err(wrong(
            id,
            "a node with [groups] has many ids, which `quorate group create` gives; remove `id`",
        ));
    }
    if let Some(drift) = &group.read_lease_drift_ppm {
        return Err(wrong(
            drift,
            "a node with [groups] has no reads by lease; remove `read_lease_drift_ppm`",
        ));
    }
    let twice =
        |key| wrong(table, format!("{key} is given in [groups] and here; keep one of them"));
    match (own, shared) {
        (Some(_), Some(_)) => Err(twice("the election timeout")),
        _ if groups.max_command_bytes.is_some() && group.max_command_bytes.is_some() => {
            Err(twice("max_command_bytes"))
        }
        _ => Ok(own.or(shared)),
    }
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

/// How often nodes can be replaced below rules 6, all together. Each replacement takes a slot in every group.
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
    }

    #[test]
    fn the_table_of_a_single_group_has_the_settings_of_all() {
        let with = |own: &str, shared: &str| {
            parse(
                &FILE.replace("[groups]", &format!("[groups]\n{own}\n[consensus_group]\n{shared}")),
            )
        };
        let config = with("", "preset = 'wan'\nmax_command_bytes = 2048\nreplication_factor = 2")
            .unwrap()
            .unwrap();
        assert_eq!(
            (config.election_timeout, config.max_command_bytes),
            (Span::secs(1), Some(2_048))
        );
        assert_eq!(config.unused, [""; 0]);
        let (timeout, size) = ("election_timeout_ms = 900", "max_command_bytes = 2048");
        for (own, shared, why) in [
            ("", "id = 1", "n.toml:8: a node with [groups] has many ids"),
            ("", "tolerates = 'byzantine'", "`ServerConfig::load`"),
            (timeout, "preset = 'wan'", "keep one of them"),
            (size, size, "keep one of them"),
        ] {
            assert!(with(own, shared).unwrap_err().contains(why), "{shared}");
        }
        let config = with("", "replication_factor = 1\nevict_after_ms = 2000").unwrap().unwrap();
        assert_eq!((config.replication_factor, config.evict_after), (Some(1), Some(Span::secs(2))));
        assert!(with("", "replication_factor = 9").unwrap_err().contains("from 1 to 8"));
        for key in ["max_divergence_duration_ms", "leases"] {
            let config = with("", &format!("{key} = 2000")).unwrap().unwrap();
            assert_eq!(
                config.unused.is_empty(),
                config.max_divergence_duration == Some(Span::secs(2))
            );
            let unused = config.without_merging().unused;
            assert!(unused[0].starts_with(&format!("`{key}` has no effect")), "{unused:?}");
        }
    }
}
