//! What nodes add to their hello and their answer once their cluster has a [map](crate::group::cluster::map).

use crate::group::cluster::known::{Answer, Hello, Life, Refusal};
use crate::group::cluster::map::membership::{Description, Membership};
use crate::group::cluster::view::Whereabouts;
use crate::wire::frame;
use quorate::id::NodeId;
use serde::{Deserialize, Serialize};

/// In a [`Refusal::Format`]: a [`Said::Listed`] follows, for which a first frame has no room. An older program gives up here.
pub(super) const FOLLOWS: u32 = 2;

/// Follows the hello of a node that has a membership, or wants to get into one.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(in crate::server) struct Card {
    pub(super) claim: Claim,
    pub(super) description: Description,
    /// All that its data folder has had.
    pub(super) marks: Vec<u64>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(super) enum Claim {
    /// It belongs to the cluster with this identity. Its membership has this version, and this mark for the receiver.
    Member { identity: u64, version: u64, mark: Option<u64> },
    /// Its data folder is empty. It wants to succeed the node with its number, or else to join.
    Applicant { joins: bool },
}

/// An [`Answer`], with one more variant.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Said {
    Accepted(Life),
    Refused(Refusal),
    Listed(Box<Listing>),
}

/// The answer of a node that has a membership. The other node finds in that why it is refused.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Listing {
    pub(super) from: NodeId,
    pub(super) marks: Vec<u64>,
    pub(super) answer: Answer,
    pub(super) membership: Membership,
    pub(super) moved: Vec<(NodeId, Whereabouts)>,
}

/// Reads the first frame of another node.
pub(in crate::server) fn hello_in(body: &[u8]) -> Result<(Hello, Option<Card>), frame::Error> {
    let (hello, rest) = postcard::take_from_bytes(body).map_err(|_| frame::Error::Malformed)?;
    Ok((hello, (!rest.is_empty()).then(|| frame::decode(rest)).transpose()?))
}
