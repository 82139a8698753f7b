//! One signature for many answers: a member signs the root of a [`Tree`] over their names, and each answer has its path to that root.
//!
//! A client says in its signed [`Attempt`](super::requests::Attempt) that it reads paths. Any other client gets a signature of its own.

use super::Keys;
use super::keys::hash_of_bytes;
use crate::certificates::{Path, Tree};
use crate::codec::{Codec, Malformed, NoRoom, Sink, take};
use crate::id::Digest;

/// The most answers with one signature. With twice as many, each would be 32 bytes longer, and save only a 64th of a signature.
pub(super) const SHARED: usize = 1 << Path::DEPTH;

fn parent<K: Keys>(left: &[u8; 32], right: &[u8; 32]) -> Digest {
    hash_of_bytes::<K>("parent:", [*left, *right].as_flattened())
}

/// The tree over the names of at most [`SHARED`] answers.
pub(super) fn tree_of<K: Keys>(names: impl Iterator<Item = Digest>) -> Tree {
    Tree::new(names, parent::<K>)
}

/// Writes the path of the answer at a place: that place, the number of siblings, and the siblings.
pub(super) fn write_path(tree: &Tree, place: u8, sink: &mut dyn Sink) -> Result<(), NoRoom> {
    let depth = u8::try_from(tree.siblings(place).count()).map_err(|_| NoRoom)?;
    sink.put(&[place, depth])?;
    tree.siblings(place).try_for_each(|it| sink.put(it))
}

pub(super) fn read_path<'a>(bytes: &mut &'a [u8]) -> Result<Path<'a>, Malformed> {
    let sides = u8::decode(bytes)?;
    let depth = usize::from(u8::decode(bytes)?);
    if depth > Path::DEPTH || usize::from(sides) >> depth != 0 {
        return Err(Malformed);
    }
    let siblings = take(bytes, depth.saturating_mul(32))?.as_chunks().0;
    Ok(Path { siblings, sides })
}

/// What a member has signed, if it has given this path to the answer with this name.
pub(super) fn root_of<K: Keys>(name: Digest, path: Path<'_>) -> Digest {
    path.root(name, parent::<K>)
}
