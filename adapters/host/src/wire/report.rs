//! What a node tells a client about its group: the identity, the members and where they are.
//!
//! The client asks under [`trouble::IDENTITY`](crate::wire::diagnostics::IDENTITY). The answer is [`ReplyBody::Busy`], so a client of any
//! service can decode it. Its text is a [`Report`] in hexadecimal digits, and then the interface of the service, which earlier
//! releases neither send nor read.

use super::protocol::ReplyBody;
use crate::sorted::SortedMap;
use crate::text::{hex, unhex};
use quorate::id::{Index, Members, NodeId};
use serde::{Deserialize, Serialize};

/// The hash of each member's public key, in a group that tolerates lying members. Empty in any other group.
pub(crate) type KeyHashes = SortedMap<NodeId, u64>;

/// What a node says about its group.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct Report {
    /// The identity of the group, if the node has learned it.
    pub(crate) identity: Option<u64>,
    /// The last entry in the node's log.
    pub(crate) last: Index,
    /// The node itself.
    pub(crate) me: Listed,
    /// The other members.
    pub(crate) others: Vec<Listed>,
}

/// A member in a report.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct Listed {
    pub(crate) node: NodeId,
    /// What no node of another group has: its incarnation, or among liars the hash of its key.
    pub(crate) mark: Option<u64>,
    pub(crate) address: String,
}

impl Report {
    /// The answer that carries this report.
    pub(crate) fn answer<R, A>(&self, interface: &[u8]) -> ReplyBody<R, A> {
        // Encoding into memory cannot fail.
        ReplyBody::Busy(hex(&postcard::to_stdvec(self).unwrap_or_default()) + &hex(interface))
    }

    /// The interface in an answer.
    pub(crate) fn interface_in<R, A>(answer: &ReplyBody<R, A>) -> Option<Vec<u8>> {
        let ReplyBody::Busy(text) = answer else { return None };
        Some(postcard::take_from_bytes::<Self>(&unhex(text)?).ok()?.1.to_vec())
    }

    /// The report in an answer. `None` if the node does not know the question.
    pub(crate) fn in_answer<R, A>(answer: &ReplyBody<R, A>) -> Option<Self> {
        let ReplyBody::Busy(text) = answer else { return None };
        let mut report: Self = postcard::from_bytes(&unhex(text)?).ok()?;
        report.others.truncate(Members::MOST);
        Some(report)
    }
}

/// Replaces the addresses of members that have moved, in an answer that sends a client to them.
pub(crate) fn readdress<R, A>(
    answer: &mut ReplyBody<R, A>,
    moved_to: impl Fn(NodeId) -> Option<String>,
) {
    let replace = |node, address: &mut String| {
        if let Some(present) = moved_to(node) {
            *address = present;
        }
    };
    match answer {
        ReplyBody::NotLeader { leader: Some((node, address)) } => replace(*node, address),
        ReplyBody::Members(members) => {
            members.iter_mut().for_each(|it| replace(NodeId::new(it.node), &mut it.address));
        }
        _ => {}
    }
}
