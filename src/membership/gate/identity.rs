//! The identity that a first leader gives its group. A node that has applied an entry under it keeps it.
//!
//! Entries and votes travel only between nodes with one identity, and a founder takes another identity only from a node whose log is
//! ahead of its own (`overtaken.rs`). So a committed entry keeps its identity, by Raft's argument for leader completeness (Ongaro's
//! thesis, 3.6.3): each later leader needs the vote of a node that has the entry, and no node with another identity is ahead of that one.
//! Two nodes that have applied entries under different identities are therefore of two groups, even if each one's roster has the other.
//! If they took one identity, they would mix their logs.
//!
//! A node with entries has no identity if version 0.1.0 founded its group, or if it has lost its identity. It draws a provisional one
//! when it leads, or when it meets the identity of a first leader. It does not simply take the latter, because that leader may have been
//! overtaken. The node would then apply entries under a second identity that lasts, and its group would split for good. So it first
//! asks how far the peer has come (`overtaken.rs`).
//!
//! Releases up to 0.1.2 could also give one log two identities. Members that know each other take the smaller one without asking, unless
//! one of the two is that of a first leader.
//!
//! The old hello of version 0.1.0 has no identity. A server with a lasting identity sends it only to a member that sends it too.
//! The argument above does not cover the legacy host, or a server without a lasting identity. They send it to any member that closes
//! two connections in a row.
//!
//! Marks tell the kinds apart. They are a part of the number, so those releases store and send them like any other identity.

use crate::codec::digest;

/// The bits that hold the mark of a first leader. The other 48 bits are random.
const LOWEST: u64 = 0xffff;
const OF_FIRST_LEADER: u64 = 0x1de7;
/// The mark of a provisional identity. It makes the number large, so the identity that another member has kept prevails.
const PROVISIONAL: u64 = 0xffff << 48;

/// The identity of a group whose first leader has drawn this random number.
pub(super) fn of_first_leader(number: u64) -> u64 {
    digest(&number.to_le_bytes()) & !LOWEST | OF_FIRST_LEADER
}

/// The identity that a node without one gives to an existing log. It is even, so it never has the mark of a first leader.
pub(super) const fn provisional(number: u64) -> u64 {
    number & !1 | PROVISIONAL
}

pub(super) const fn is_of_first_leader(identity: u64) -> bool {
    identity & LOWEST == OF_FIRST_LEADER
}

pub(super) const fn is_provisional(identity: u64) -> bool {
    identity >= PROVISIONAL && !is_of_first_leader(identity)
}

/// Whether the nodes of one log that has both identities take the first one.
pub(super) fn prevails(one: u64, other: u64) -> bool {
    (is_provisional(one), one) < (is_provisional(other), other)
}

/// Whether members that know each other take the smaller identity without asking.
pub(super) const fn may_unite(one: u64, other: u64) -> bool {
    !is_of_first_leader(one) && !is_of_first_leader(other)
}
