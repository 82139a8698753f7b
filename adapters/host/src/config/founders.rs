//! What the explicit founding needs of the configuration of any kind of node.

use super::settings::Settings;
use super::{Config, NodeConfig, ServerConfig, Source, hybrid};
use quorate::codec::digest;
use quorate::id::{GroupId, NodeId};

/// Why a host that opens a node by itself cannot have the key.
pub(crate) const NEEDS_SERVER: &str = "this program would let the node found a group by itself; start it with a `Builder`, or remove `explicit_founding`";

/// A node, and the founders that its configuration names.
#[derive(Clone, Debug)]
pub(crate) struct Founders {
    pub(crate) node: NodeConfig,
    /// The group of the frames. In a cluster that is the directory.
    pub(crate) group: GroupId,
    /// By rising id.
    pub(crate) all: Vec<Founder>,
    /// Whether the node waits for the founding if its data folder is empty.
    pub(crate) is_explicit: bool,
}

#[derive(Clone, Debug)]
pub(crate) struct Founder {
    pub(crate) node: NodeId,
    pub(crate) address: String,
}

impl Founders {
    /// `None` for a group with PBFT alone, whose members never change.
    pub(crate) fn of(config: &ServerConfig) -> Option<Self> {
        let mut it = match config {
            ServerConfig::Raft(it, settings) => {
                let in_file = Source::of(it).is_some_and(|it| it.has_explicit_founding());
                Self::of_group(it, settings.explicit_founding || in_file)
            }
            ServerConfig::Hybrid(it, settings) => Self::of_hybrid(it, settings),
            ServerConfig::HybridCluster(it, settings) => Self::of_hybrid(&it.directory, settings),
            ServerConfig::Cluster(it) => Self {
                node: it.node.clone(),
                group: GroupId::ZERO,
                all: it
                    .nodes
                    .iter()
                    .map(|it| Founder { node: it.node, address: it.address.clone() })
                    .collect(),
                is_explicit: it.explicit_founding,
            },
            ServerConfig::Council(..) => return None,
        };
        it.all.sort_by_key(|it| it.node);
        Some(it)
    }

    fn of_group(config: &Config, is_explicit: bool) -> Self {
        let all = config
            .members
            .iter()
            .map(|it| Founder { node: NodeId::new(it.id), address: it.address.clone() });
        Self {
            node: config.node.clone(),
            group: GroupId::new(config.group.id),
            all: all.collect(),
            is_explicit,
        }
    }

    fn of_hybrid(config: &hybrid::Config, settings: &Settings) -> Self {
        Self::of_group(
            &config.node,
            settings.explicit_founding || config.source.has_explicit_founding(),
        )
    }

    /// Is the same for configurations that name the same founders.
    pub(crate) fn digest(&self) -> u64 {
        digest(&Vec::from_iter(self.all.iter().flat_map(|it| it.node.number().to_le_bytes())))
    }
}
