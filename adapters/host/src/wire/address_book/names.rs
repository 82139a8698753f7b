//! The host names of the members of a Raft group, and the ids of its former members.
//!
//! The roster has room only for an IP address. So members tell each other all names that they know, beside the log, and store them
//! behind their address book. That needs no quorum, and older programs ignore both. Each member decides its own name.
//!
//! The roster also forgets a node that has left. Those ids follow the names, so that any leader can confirm a removal that is repeated.

use crate::sorted::{SortedMap, SortedSet};
use quorate::id::{Incarnation, NodeId};
use quorate::membership::roster::MemberId;
use std::net::SocketAddr;

/// The most bytes in `HOST:PORT`.
const LONGEST: usize = 260;
/// How many former members are remembered: those with the highest ids, so that all members come to have the same.
const FORMER: usize = 256;

/// Whether an address has a host name that means the same on other machines.
pub(crate) fn is_name(address: &str) -> bool {
    address.parse::<SocketAddr>().is_err() && !address.starts_with("localhost:")
}

/// A version, and `HOST:PORT` unless the member has given up its name. The greater claim counts.
type Claim = (u64, Option<String>);

/// The default takes no names, as a group needs whose members may lie.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct HostNames {
    own: Option<(MemberId, Option<String>)>,
    all: SortedMap<MemberId, Claim>,
    /// The nodes that were told to leave. They may have joined again.
    former: SortedSet<NodeId>,
}

impl HostNames {
    pub(crate) fn new(me: MemberId, address: &str) -> Self {
        let name = is_name(address).then(|| address.to_owned());
        Self { own: Some((me, name)), ..Self::default() }
    }

    pub(super) fn of(&self, node: NodeId, incarnation: Option<Incarnation>) -> Option<&String> {
        self.all.get(&MemberId { node, incarnation: incarnation? })?.1.as_ref()
    }

    /// Whether this node is known to have been told to leave, at any time.
    pub(crate) fn was_dismissed(&self, node: NodeId) -> bool {
        self.former.contains(&node)
    }

    /// Returns whether that is news.
    pub(super) fn note_dismissed(&mut self, nodes: impl Iterator<Item = NodeId>) -> bool {
        let all = SortedSet::from_iter(self.former.iter().copied().chain(nodes));
        let kept = all.iter().copied().skip(all.len().saturating_sub(FORMER)).collect();
        std::mem::replace(&mut self.former, kept) != self.former
    }

    /// What is sent and stored. `None` if no member has had a name, and none has left.
    pub(crate) fn bytes(&self) -> Option<Vec<u8>> {
        let names = Vec::from_iter(self.all.iter());
        let former = Vec::from_iter(self.former.iter());
        match (names.is_empty(), former.is_empty()) {
            (true, true) => None,
            (false, true) => postcard::to_stdvec(&names).ok(),
            (_, false) => postcard::to_stdvec(&(names, former)).ok(),
        }
    }

    /// Takes such bytes, and forgets the names of nodes that are no members. Returns whether anything has changed.
    pub(super) fn merge(&mut self, bytes: &[u8], is_member: impl Fn(MemberId) -> bool) -> bool {
        let Some((me, name)) = &self.own else { return false };
        let before = self.all.clone();
        let counts = |id| id == *me || is_member(id);
        self.all.retain(|id, _| counts(*id));
        let (claims, rest) =
            postcard::take_from_bytes::<Vec<(MemberId, Claim)>>(bytes).unwrap_or_default();
        for (id, claim) in claims {
            let fits = claim.1.as_ref().is_none_or(|it| it.len() <= LONGEST);
            if fits && counts(id) && self.all.get(&id) < Some(&claim) {
                self.all.insert(id, claim);
            }
        }
        let (version, known) = self.all.get(me).cloned().unwrap_or_default();
        if known != *name {
            self.all.insert(*me, (version.saturating_add(1), name.clone()));
        }
        let former = postcard::from_bytes::<Vec<NodeId>>(rest).unwrap_or_default();
        self.note_dismissed(former.into_iter()) || self.all != before
    }
}
