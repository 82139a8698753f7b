//! Whom a client, or a node without a seat, takes for the members. It begins with its contacts, and follows the [ends](super::ends).

use super::constitution::Constitution;
use super::ends::End;
use crate::bounded::List;
use crate::codec::decode_all;
use crate::group::wiring::Governing;
use crate::id::NodeId;
use crate::limits::MOST;
use crate::member::config::Nodes;
use crate::member::requests::identity;
use crate::member::{Config, Keys, PublicKey};
use crate::pbft::Scope;

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(in crate::member) struct Trust {
    /// The one that the last believed end begins, or zero.
    pub(in crate::member) generation: u32,
    /// Whether the nodes are no longer the contacts.
    has_moved: bool,
    pub(in crate::member) nodes: Nodes,
}

impl Trust {
    pub(in crate::member) fn in_contacts(config: &Config) -> Self {
        Self { generation: 0, has_moved: false, nodes: config.contacts.clone() }
    }

    pub(in crate::member) fn newest(&self) -> NodeId {
        self.nodes.iter().fold(NodeId::ZERO, |id, it| id.max(it.id))
    }

    pub(super) fn keys(&self) -> List<PublicKey, { MOST.members }> {
        List::first_of(self.nodes.iter().filter_map(|it| it.key))
    }

    /// Goes on to the members in the end with these bytes, if it is a later one and `f + 1` trusted members have signed it. Returns whether
    /// it did.
    #[inline(never)]
    pub(in crate::member) fn follow<K: Keys>(
        &mut self,
        bytes: &[u8],
        config: &Config,
        keys: &K,
    ) -> bool {
        let Ok(end) = decode_all::<End<K::Proof>>(bytes) else { return false };
        let mut next = Constitution::<K>::new(config);
        if end.restore(&mut next).is_err() {
            return false;
        }
        let members = next.charter().members().iter().filter_map(|it| next.node_at(it));
        let later = Self {
            generation: next.charter().generation(),
            has_moved: true,
            nodes: List::first_of(members),
        };
        let configuration = identity::<K>(config);
        let scope = Scope { group: config.group, configuration, epoch: 0, attempt: 0 };
        end.is_signed(&next, &self.keys(), keys, scope) && self.go_on(later, next.newest())
    }

    /// A liar could offer a true end from before the contacts, and so bring back members whose keys may be anybody's now. The contacts have no
    /// generation, but ids rise. So an earlier end does not know the newest contact, or lists an older node that is no contact, or lists all
    /// contacts. One of the last kind may as well be a later one, so it only moves the generation.
    fn go_on(&mut self, later: Self, newest_known: NodeId) -> bool {
        let is_in = |nodes: &Nodes, id| nodes.iter().any(|it| it.id == id);
        let newest = self.newest();
        let may_follow = |id| id > newest || is_in(&self.nodes, id);
        let is_later = self.generation > 0
            || (newest_known >= newest && later.nodes.iter().all(|it| may_follow(it.id)));
        if !is_later || later.generation <= self.generation {
            return false;
        }
        if self.has_moved || self.nodes.iter().any(|it| !is_in(&later.nodes, it.id)) {
            *self = later;
        } else {
            self.generation = later.generation;
        }
        true
    }
}

#[test]
fn no_end_that_may_be_from_before_the_contacts_changes_them() {
    let nodes = |ids: &[u64]| -> Nodes {
        List::first_of(ids.iter().map(|it| crate::member::Node::new(NodeId::new(*it))))
    };
    let mut trust = Trust { generation: 0, has_moved: false, nodes: nodes(&[2, 3, 5, 6]) };
    let mut offer = |generation, newest, ids: &[u64]| {
        let later = Trust { generation, has_moved: true, nodes: nodes(ids) };
        trust.go_on(later, NodeId::new(newest)).then(|| trust.nodes.clone())
    };
    assert_eq!(offer(1, 5, &[2, 3, 4, 5]), None);
    assert_eq!(offer(2, 6, &[2, 3, 4, 6]), None);
    assert_eq!(offer(4, 7, &[2, 3, 5, 6, 7]), Some(nodes(&[2, 3, 5, 6])));
    assert_eq!(offer(3, 6, &[2, 3, 5, 6]), None);
    assert_eq!(offer(5, 7, &[3, 5, 6, 7]), Some(nodes(&[3, 5, 6, 7])));
    assert_eq!(offer(6, 8, &[3, 5, 6, 7, 8]), Some(nodes(&[3, 5, 6, 7, 8])));
}
