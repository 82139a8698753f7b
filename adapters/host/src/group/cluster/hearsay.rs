//! Nodes that take part tell each other which data folders they [know](super::known). So a node that replaces another one need not
//! meet all others.
//!
//! It takes part once a majority of all nodes have listed it. Each such majority contains a node that remembers any earlier
//! incarnation in the same slot, because these majorities overlap and each newcomer takes over what its own majority knew.
//!
//! A program that does not know these lists ignores them, and sends none.

use super::known::{Known, Life};
use super::wire::{Item, NODES, frame_beside};
use crate::config::cluster;
use quorate::id::NodeId;
use std::collections::BTreeMap;

/// What the bytes of a list begin with.
const MARK: &[u8] = b"known nodes";

/// The data folders that one node knows.
pub(crate) type List = BTreeMap<NodeId, Life>;

/// The frame with the list of this node.
pub(crate) fn frame_of(known: &Known) -> Option<Vec<u8>> {
    frame_beside(postcard::to_extend(&known.nodes, MARK.to_vec()).ok()?)
}

/// The list in a message, if it is one.
pub(crate) fn list_in<C>(item: &Item<C>) -> Option<List> {
    let Item::Group(NODES, message) = item else { return None };
    let list: List = postcard::from_bytes(message.chunk.strip_prefix(MARK)?).ok()?;
    (list.len() < cluster::NODES).then_some(list)
}

/// Whether both are the same data folder in the same slot.
pub(crate) fn is_same(one: &Life, other: &Life) -> bool {
    (one.slot, one.incarnation) == (other.slot, other.incarnation)
}

/// The last list of each other node.
#[derive(Default, Debug)]
pub(crate) struct Hearsay(BTreeMap<NodeId, List>);

impl Hearsay {
    /// How many nodes list this data folder.
    pub(crate) fn witnesses(&self, node: NodeId, life: &Life) -> usize {
        self.0.values().filter_map(|it| it.get(&node)).filter(|it| is_same(it, life)).count()
    }

    /// Takes the list of `from`, one of `nodes`. Returns whether `known` has changed.
    pub(crate) fn hear(
        &mut self,
        known: &mut Known,
        (nodes, me): (&[NodeId], NodeId),
        (from, list): (NodeId, List),
    ) -> bool {
        self.0.insert(from, list.clone());
        let mut has_changed = false;
        for (node, told) in list {
            let is_new = match known.nodes.get(&node) {
                _ if node == me || node == from || !nodes.contains(&node) => false,
                None => true,
                Some(own) if own.slot != told.slot => own.slot < told.slot,
                Some(own) if own.incarnation == told.incarnation => false,
                // This node has met a folder that most others refuse. Such a folder never takes part.
                Some(_) => {
                    !known.takes_part
                        || self.witnesses(node, &told) > nodes.len().saturating_sub(1) / 2
                }
            };
            if is_new {
                known.nodes.insert(node, told);
                has_changed = true;
            }
        }
        has_changed
    }
}
