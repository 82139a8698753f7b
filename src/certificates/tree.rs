//! The Merkle tree by which many statements share one signature. The signer signs the root, and each statement travels with its [`Path`].
//!
//! The host hashes leaves and parents in different contexts. Otherwise a parent could pass for a statement.

use super::Path;
use crate::bounded::List;
use crate::id::Digest;

/// A level of the largest tree has a node for each value of [`Path::sides`].
const LEAVES: usize = 1 << u8::BITS;

/// The digest of a parent, from those of its left and its right child.
pub type Parent = fn(&[u8; 32], &[u8; 32]) -> Digest;

impl Path<'_> {
    /// The root that this path leads to from a leaf.
    #[must_use]
    pub fn root(self, leaf: Digest, parent: Parent) -> Digest {
        let mut node = leaf;
        let mut sides = self.sides;
        for sibling in self.siblings {
            node = match sides & 1 {
                0 => parent(node.bytes(), sibling),
                _ => parent(sibling, node.bytes()),
            };
            sides >>= 1;
        }
        node
    }
}

/// A tree over at most 256 leaves. A single leaf is its own root.
#[derive(Clone, Debug)]
pub struct Tree {
    /// The leaves, and then each level above them.
    nodes: List<Digest, { 2 * LEAVES }>,
    width: usize,
}

impl Tree {
    /// The tree over the first 256 of these leaves.
    #[must_use]
    pub fn new(leaves: impl Iterator<Item = Digest>, parent: Parent) -> Self {
        let mut nodes = List::first_of(leaves.take(LEAVES));
        let width = nodes.len().next_power_of_two();
        // No statement has this digest.
        nodes.fill_up_to(width, || Digest::NULL);
        let mut left = 0_usize;
        while let Some([one, other, ..]) = nodes.get(left..) {
            let _ = nodes.push(parent(one.bytes(), other.bytes()));
            left = left.saturating_add(2);
        }
        Self { nodes, width }
    }

    /// What the signer signs.
    #[must_use]
    pub fn root(&self) -> Digest {
        self.nodes.last().copied().unwrap_or(Digest::NULL)
    }

    /// The siblings in the path of a leaf. The leaf's place is the path's sides.
    pub fn siblings(&self, place: u8) -> impl Iterator<Item = &[u8; 32]> {
        let above = |node: &usize| Some(self.width.saturating_add(node / 2));
        let way = core::iter::successors(Some(usize::from(place)), above);
        way.map_while(|node| self.nodes.get(node ^ 1)).map(Digest::bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parent(left: &[u8; 32], right: &[u8; 32]) -> Digest {
        let mut bytes = [0; 32];
        bytes[..8]
            .copy_from_slice(&crate::codec::digest([*left, *right].as_flattened()).to_le_bytes());
        Digest::new(bytes)
    }

    fn leaf(place: u8) -> Digest {
        parent(&[place; 32], &[1; 32])
    }

    #[test]
    fn only_its_own_path_leads_from_a_leaf_to_the_root() {
        for (last, depth) in [(0, 0), (1, 1), (2, 2), (4, 3), (31, 5), (128, 8), (255, 8)] {
            let tree = Tree::new((0..=last).map(leaf), parent);
            for place in 0..=last {
                let siblings = List::<_, 9>::first_of(tree.siblings(place).copied());
                assert_eq!(siblings.len(), depth);
                let path = Path { siblings: &siblings, sides: place };
                assert_eq!(path.root(leaf(place), parent), tree.root());
                assert_ne!(path.root(leaf(place ^ 1), parent), tree.root());
                let mirrored = Path { sides: place ^ 1, ..path };
                assert_eq!(mirrored.root(leaf(place), parent) == tree.root(), depth == 0);
            }
        }
    }
}
