//! How a handle reaches its group.

use crate::client::session::KnownGroup;
use crate::config::council::ConfigError;
use crate::config::{self, GroupSetup, NodeConfig, ServerConfig};
use crate::tls::Identity;
use crate::wire::address_book::{Book, is_name, written};
use quorate::id::GroupId;

/// What clients in the node's process need to reach its group.
#[doc(hidden)]
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Contact {
    /// The addresses of all nodes, this node's own first.
    pub nodes: Vec<String>,
    /// The group. For a node with many groups it is group 1.
    pub group: GroupId,
    /// The node's certificate.
    pub identity: Option<Identity>,
    /// What its clients know of the group.
    pub known: KnownGroup,
    /// The configuration, if the group has Raft and PBFT.
    pub hybrid: Option<config::hybrid::Config>,
    /// The configuration, if the group has PBFT alone.
    pub council: Option<config::council::Config>,
    /// The configuration, if the node has many groups with Raft and PBFT.
    pub hybrid_cluster: Option<config::hybrid_cluster::Config>,
    /// Whether the node has many groups.
    pub is_cluster: bool,
    /// Whether the first of the nodes runs in this process.
    pub has_node: bool,
}

impl Contact {
    pub(crate) fn new(nodes: Vec<String>, group: GroupId, identity: Option<Identity>) -> Self {
        let known = KnownGroup::default();
        let (hybrid, council, hybrid_cluster) = (None, None, None);
        Self {
            nodes,
            group,
            identity,
            known,
            hybrid,
            council,
            hybrid_cluster,
            is_cluster: false,
            has_node: true,
        }
    }

    /// What a client needs that runs in no node.
    ///
    /// # Errors
    /// [`ConfigError`], if no node could start with these settings.
    pub fn of_group(group: &GroupSetup, identity: Option<Identity>) -> Result<Self, ConfigError> {
        let (nodes, id, config) = group.for_clients()?;
        Ok(Self { has_node: false, ..Self::new(nodes, id, identity) }.of_kind(config))
    }

    /// The same with what clients need of this kind of node.
    pub(crate) fn of_kind(self, config: ServerConfig) -> Self {
        match config {
            ServerConfig::Raft(..) => self,
            ServerConfig::Hybrid(config, _) => Self { hybrid: Some(*config), ..self },
            ServerConfig::Council(config, _) => Self { council: Some(config), ..self },
            ServerConfig::Cluster(_) => Self { is_cluster: true, ..self },
            ServerConfig::HybridCluster(config, _) => {
                Self { is_cluster: true, hybrid_cluster: Some(*config), ..self }
            }
        }
    }

    pub(crate) fn of(
        book: &Book,
        node: &NodeConfig,
        group: GroupId,
        identity: Option<Identity>,
    ) -> Self {
        let others = book.others().map(|(_, entry)| entry.address.clone());
        // The node's name may still stand for its former address, or be listed only once the node is ready.
        let has_name = node.advertise.as_deref().is_some_and(is_name);
        let own = match node.listen.rsplit_once(':').filter(|_| has_name) {
            Some(("0.0.0.0", port)) => format!("127.0.0.1:{port}"),
            Some(("[::]", port)) => format!("[::1]:{port}"),
            Some(_) => node.listen.clone(),
            None => written(book.address()),
        };
        Self::new(std::iter::once(own).chain(others).collect(), group, identity)
    }
}
