//! One signature for many requests, or for many replies. The signer signs the root of a Merkle tree, and each command or result ends
//! with its [`Path`] to that root. So each is still checked without the others.
//!
//! A leaf is the digest of the bytes that would be signed for the statement alone, without the path. Members know a request by a name
//! that covers its path. So nobody but the signer may be able to give a request another valid path, or the request could take effect
//! under two names. For that, a path has one encoding, and leaves and inner nodes are hashed in different contexts.
//!
//! Bytes that end with an *empty* path have a signature of their own. With it a client says that it reads paths, and a member that it
//! accepts them. A program that knows no paths takes them for a tail without meaning.
//!
//! A path has at most 266 bytes, and a member signs up to 256 answers of one position together. Votes share a signature only in a hybrid cluster.

use super::hash::{context, digest};
use super::keys::Keys;
use super::wire::{MOST_COMMAND, Signature};
use quorate::__private::certificates::{Path, Tree};
use quorate::id::Digest;

/// The most statements with one signature.
pub(crate) const MOST: usize = 1 << DEPTH;
const DEPTH: usize = 8;
/// The most bytes of a path.
pub(crate) const LONGEST: usize = DEPTH * 32 + EMPTY.len();
/// A longer command gets no path. It may have no random tail either, and then a user chooses its last bytes.
pub(crate) const MOST_CONTENT: usize = MOST_COMMAND - LONGEST;
/// The empty path. Each path ends with its sides, its depth, and this mark.
pub(crate) const EMPTY: [u8; 10] = *b"\0\0\xffshared\xff";
/// What the signed bytes of a root begin with. No [statement](quorate::pbft::statement) does.
const DOMAIN: &[u8] = b"quorate root 1\0";

/// The content of a command or a result, and the path after it if there is one.
pub(crate) fn split(bytes: &[u8]) -> (&[u8], Option<Path<'_>>) {
    let read = || {
        let (rest, &[sides, depth]) = bytes.strip_suffix(EMPTY.get(2..)?)?.split_last_chunk()?;
        let depth = usize::from(depth);
        (depth <= DEPTH && usize::from(sides) >> depth == 0).then_some(())?;
        let (content, siblings) = rest.split_at(rest.len().checked_sub(depth.checked_mul(32)?)?);
        Some((content, Some(Path { siblings: siblings.as_chunks().0, sides })))
    };
    read().unwrap_or((bytes, None))
}

/// What was signed, if these signed bytes of a statement are a leaf.
pub(super) fn root_of(statement: &[u8], path: Path<'_>) -> Vec<u8> {
    [DOMAIN, path.root(leaf(statement), parent).bytes()].concat()
}

fn leaf(statement: &[u8]) -> Digest {
    digest(&context::LEAF, &[statement])
}

fn parent(left: &[u8; 32], right: &[u8; 32]) -> Digest {
    digest(&context::PARENT, &[left, right])
}

/// Signs the signed bytes of 2 to [`MOST`] different statements together. Returns the encoded path of each.
pub(super) fn sign(
    keys: &Keys,
    statements: impl Iterator<Item = Vec<u8>>,
) -> (Signature, Vec<Vec<u8>>) {
    let (root, paths) = tree(statements);
    (keys.sign(&root), paths)
}

/// The bytes to sign for these statements, and their paths.
pub(super) fn tree(statements: impl Iterator<Item = Vec<u8>>) -> (Vec<u8>, Vec<Vec<u8>>) {
    let leaves = Vec::from_iter(statements.map(|it| leaf(&it)));
    let tree = Tree::new(leaves.iter().copied(), parent);
    let path = |place| {
        let mut path = Vec::from_iter(tree.siblings(place).flatten().copied());
        let depth = u8::try_from(path.len() / 32).unwrap_or(u8::MAX);
        path.extend([place, depth].iter().chain(EMPTY.iter().skip(2)));
        path
    };
    let paths = (0..=u8::MAX).take(leaves.len()).map(path).collect();
    ([DOMAIN, tree.root().bytes()].concat(), paths)
}
