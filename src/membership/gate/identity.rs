//! The identity that a first leader gives its group. A node that has applied an entry under it keeps it.
//!
//! Entries and votes travel only between nodes with one identity, and a founder takes another identity only from a node whose log is
//! ahead of its own (`overtaken.rs`). So a committed entry keeps its identity, by Raft's argument for leader completeness (Ongaro's
//! thesis, 3.6.3): each later leader needs the vote of a node that has the entry, and no node with another identity is ahead of that one.
//! Two nodes that have applied entries under different identities are therefore of two groups, even if each one's roster has the other.
//! If they took one identity, they would mix their logs.
//!
//! One log can have two identities in two cases, and then members that know each other take the smaller one:
//!
//! - Releases up to 0.1.2 have made both identities.
//! - A later leader has made one of them, because it had none: version 0.1.0 founded the group, or the leader has lost its identity.
//!
//! Two founders with the same first entry also unite, whatever their marks (`overtaken.rs`). The argument does not cover a peer that sends
//! the old hello, which has no identity, or a member that has lost its identity and takes that of an overtaken first leader.
//!
//! Marks tell the kinds apart. They are a part of the number, so those releases store and send them like any other identity.

use crate::codec::digest;

/// The bits that hold the mark of a first leader. The other 48 bits are random.
const LOWEST: u64 = 0xffff;
const OF_FIRST_LEADER: u64 = 0x1de7;
/// The mark of a later leader. It makes the number large, so the identity that another member has kept prevails.
const OF_LATER_LEADER: u64 = 0xffff << 48;

/// The identity of a group whose first leader has drawn this random number.
pub(super) fn of_first_leader(number: u64) -> u64 {
    digest(&number.to_le_bytes()) & !LOWEST | OF_FIRST_LEADER
}

/// The identity that a leader without one gives to an existing log. It is even, so it never has the mark of a first leader.
pub(super) const fn of_later_leader(number: u64) -> u64 {
    number & !1 | OF_LATER_LEADER
}

pub(super) const fn is_of_first_leader(identity: u64) -> bool {
    identity & LOWEST == OF_FIRST_LEADER
}

const fn is_of_later_leader(identity: u64) -> bool {
    identity >= OF_LATER_LEADER && !is_of_first_leader(identity)
}

/// Whether one log can have both identities.
pub(super) const fn may_unite(one: u64, other: u64) -> bool {
    let is_older = !is_of_first_leader(one) && !is_of_first_leader(other);
    is_older || is_of_later_leader(one) || is_of_later_leader(other)
}
