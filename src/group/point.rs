//! Points of the log. The digest of a point covers the whole log up to it, so two members whose points are equal
//! have equal logs, whatever a lying leader has told them.
//!
//! A member hashes its log as entries are committed, so the end of an epoch costs the same however long the epoch was.

use crate::codec::{Codec, Sink};
use crate::hlc::Stamp;
use crate::id::{Digest, EntryId, Term};
use crate::replica::Entry;
use core::fmt::Debug;
use core::hash::Hash;

/// A cryptographic hash function, which the host provides, such as SHA-256. All members of a group must use the
/// same.
pub trait HashFunction: Clone + Eq + Hash + Debug + 'static {
    /// Takes the bytes.
    type Hasher: Sink + Default;

    /// The digest of all bytes that the hasher has taken.
    fn finish(hasher: Self::Hasher) -> Digest;
}

/// The digest of some bytes.
pub(super) fn digest_of<H: HashFunction>(bytes: &[u8]) -> Digest {
    let mut hasher = H::Hasher::default();
    // A hash function takes any number of bytes.
    let _ = hasher.put(bytes);
    H::finish(hasher)
}

/// A point of the log: an entry, with a digest of the log up to it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "arbitrary", derive(arbitrary::Arbitrary))]
#[non_exhaustive]
pub struct Point {
    /// The entry.
    pub entry: EntryId,
    /// Its timestamp.
    pub stamp: Stamp,
    /// The digest of the log up to this entry.
    pub digest: Digest,
}

impl Point {
    /// The point before the first entry.
    pub const ORIGIN: Self =
        Self { entry: EntryId::ZERO, stamp: Stamp::ZERO, digest: Digest::NULL };

    /// The next point: this log continued with an entry of that term. From [rules 8](crate::rules) on, this holds only for the entries of
    /// openings, because members hash those of a leader in blocks.
    #[must_use]
    pub fn then<H: HashFunction, C: Codec>(&self, term: Term, entry: &Entry<C>) -> Self {
        let id = EntryId::new(term, self.entry.index.next());
        let mut hasher = H::Hasher::default();
        // A hash function takes any number of bytes.
        let _ = (self.digest, id).encode(&mut hasher).and(entry.encode(&mut hasher));
        Self { entry: id, stamp: entry.stamp, digest: H::finish(hasher) }
    }
}

crate::impl_codec!(struct Point { entry, stamp, digest });
