//! The identity that a first leader gives its group. A node that has applied an entry under it keeps it.
//!
//! Entries and votes travel only between nodes with one identity, and a founder takes another identity only from a node whose log is
//! ahead of its own (`overtaken.rs`). So a committed entry keeps its identity, by Raft's argument for leader completeness (Ongaro's
//! thesis, 3.6.3): each later leader needs the vote of a node that has the entry, and no node with another identity is ahead of that one.
//! Two nodes that have applied entries under different identities are therefore of two groups, even if each one's roster has the other.
//! If they took one identity, they would mix their logs.
//!
//! That does not hold for the identities that releases up to 0.1.2 have made, nor for a group that was founded without one. There one log
//! can have two identities, and members that know each other take the smaller one. A mark tells the two kinds apart. It is a part of the
//! number, so those releases store and send it like any other identity.

use crate::codec::digest;

/// The bits of an identity that hold the mark. The other 48 bits are random.
const PLACE: u64 = 0xffff;
const MARK: u64 = 0x1de7;

/// The identity of a group whose first leader has drawn this random number.
pub(super) fn of_first_leader(number: u64) -> u64 {
    digest(&number.to_le_bytes()) & !PLACE | MARK
}

/// Whether a node keeps this identity once it has applied an entry.
pub(super) const fn lasts(identity: u64) -> bool {
    identity & PLACE == MARK
}
