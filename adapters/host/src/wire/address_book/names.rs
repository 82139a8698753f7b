//! The host names of the members of a Raft group.
//!
//! The roster has room only for an IP address. So members tell each other all names that they know, beside the log, and store them
//! behind their address book. That needs no quorum, and older programs ignore both. Each member decides its own name.

use crate::sorted::SortedMap;
use quorate::id::{Incarnation, NodeId};
use quorate::membership::roster::MemberId;
use std::net::SocketAddr;

/// The most bytes in `HOST:PORT`.
const LONGEST: usize = 260;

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
}

impl HostNames {
    pub(crate) fn new(me: MemberId, address: &str) -> Self {
        let name = is_name(address).then(|| address.to_owned());
        Self { own: Some((me, name)), all: SortedMap::new() }
    }

    pub(super) fn of(&self, node: NodeId, incarnation: Option<Incarnation>) -> Option<&String> {
        self.all.get(&MemberId { node, incarnation: incarnation? })?.1.as_ref()
    }

    /// What is sent and stored. `None` if no member has had a name.
    pub(crate) fn bytes(&self) -> Option<Vec<u8>> {
        let all = (!self.all.is_empty()).then(|| Vec::from_iter(self.all.iter()))?;
        postcard::to_stdvec(&all).ok()
    }

    /// Takes such bytes, and forgets nodes that are no members. Returns whether anything has changed.
    pub(super) fn merge(&mut self, bytes: &[u8], is_member: impl Fn(MemberId) -> bool) -> bool {
        let Some((me, name)) = &self.own else { return false };
        let before = self.all.clone();
        let counts = |id| id == *me || is_member(id);
        self.all.retain(|id, _| counts(*id));
        for (id, claim) in postcard::from_bytes::<Vec<(MemberId, Claim)>>(bytes).unwrap_or_default()
        {
            let fits = claim.1.as_ref().is_none_or(|it| it.len() <= LONGEST);
            if fits && counts(id) && self.all.get(&id) < Some(&claim) {
                self.all.insert(id, claim);
            }
        }
        let (version, known) = self.all.get(me).cloned().unwrap_or_default();
        if known != *name {
            self.all.insert(*me, (version.saturating_add(1), name.clone()));
        }
        self.all != before
    }
}
