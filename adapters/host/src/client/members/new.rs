//! What a group must know of a node to add it.

use super::{FIXED_CLUSTER, FIXED_COUNCIL};
use crate::client::admin::AdminRequest;
use crate::client::join::{Joining, NotJoined};
use crate::client::session::Failure;
use crate::config::ServerConfig;
use crate::signing::PublicKey;
use crate::wire::protocol::Ask;
use quorate::id::NodeId;
use quorate::membership::Address;
use quorate::membership::roster::MemberId;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// A node that is to become a member. It contains no secret, and can be sent to the program that adds the node.
///
/// ```
/// # use quorate::id::NodeId;
/// # use quorate_host::{client::members::NewMember, signing::Keys};
/// let key = Keys::from_seed(&[5; 32]).public();
/// let fifth = NewMember::hybrid(NodeId::new(5), "10.0.0.5:7001", "10.0.0.5:7101", key);
/// assert_eq!(fifth.node(), NodeId::new(5));
/// ```
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct NewMember(pub(super) Applicant);

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(super) enum Applicant {
    Raft(MemberId, Address),
    Hybrid { node: NodeId, address: String, council: String, key: PublicKey },
}

impl NewMember {
    /// The node with this configuration. For a Raft node, call this on its computer and before it starts: its data folder says which
    /// incarnation joins. Then this blocks, and creates that folder.
    ///
    /// # Errors
    /// [`NotJoined`] if the folder cannot be used or belongs to a member, or if this kind of group has fixed members.
    pub fn of(config: &ServerConfig) -> Result<Self, NotJoined> {
        let refused = |why: &str| NotJoined::Failed(Failure::Refused(why.to_owned()));
        match config {
            ServerConfig::Raft(config, _) => {
                let why = "the data folder is that of a member; start the node, or give it an empty folder and a new id";
                let (id, address) = Joining::open(config)?.ok_or_else(|| refused(why))?.applicant();
                Ok(Self(Applicant::Raft(id, address)))
            }
            ServerConfig::Hybrid(config, _) => {
                let (id, me) = (config.node.node.id, config.council.me.number());
                let node = config.node.members.iter().find(|it| it.id == id);
                let table = config.council.members.iter().find(|it| it.slot == me);
                let own = node.zip(table).and_then(|(node, table)| {
                    let key = table.key.parse().ok()?;
                    Some(Self::hybrid(NodeId::new(id), &node.address, &table.address, key))
                });
                own.ok_or_else(|| {
                    refused("the configuration does not list its own node; add that [[member]]")
                })
            }
            ServerConfig::Council(..) => Err(refused(FIXED_COUNCIL)),
            ServerConfig::Cluster(_) | ServerConfig::HybridCluster(..) => {
                Err(refused(FIXED_CLUSTER))
            }
        }
    }

    /// A node for a group with Raft and PBFT: its id, `address`, `council` and `key`, as in a `[[member]]`.
    #[must_use]
    pub fn hybrid(node: NodeId, address: &str, council: &str, key: PublicKey) -> Self {
        Self(Applicant::Hybrid {
            node,
            address: address.to_owned(),
            council: council.to_owned(),
            key,
        })
    }

    /// Its id.
    #[must_use]
    pub const fn node(&self) -> NodeId {
        match &self.0 {
            Applicant::Raft(id, _) => id.node,
            Applicant::Hybrid { node, .. } => *node,
        }
    }

    /// The request that adds it to a Raft group.
    ///
    /// # Errors
    /// [`Failure::Refused`] if it is a hybrid node.
    #[doc(hidden)]
    pub fn request(&self, nodes: &[String], within: Duration) -> Result<AdminRequest, Failure> {
        let Applicant::Raft(life, address) = self.0 else {
            let why = "the new node tolerates lying members, and the group only crashes; leave `tolerates` out of its configuration";
            return Err(Failure::Refused(why.to_owned()));
        };
        Ok(AdminRequest::new(nodes, Ask::Join { life, address, replaces: None }, within))
    }
}
