//! The header of a message between replicas.

use crate::raft;

/// The header of a message between replicas. Entries and snapshot bytes travel beside it.
///
/// Members also tell each other the time with it: such a header has a `Conflict` of term zero. A host passes all fields on unchanged.
///
/// ```
/// # use quorate::{codec::{Codec, NoRoom}, lease::Table, replica::{Header, Replica}};
/// /// The bytes of a message that has no part of a snapshot.
/// fn frame(replica: &Replica<Table>, header: &Header) -> Result<Vec<u8>, NoRoom> {
///     let mut bytes = Vec::new();
///     header.encode(&mut bytes)?;
///     replica.entries_of(header).try_for_each(|entry| entry.encode(&mut bytes))?;
///     Ok(bytes)
/// }
/// ```
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "arbitrary", derive(arbitrary::Arbitrary))]
pub struct Header {
    /// Raft's message.
    pub message: raft::Message,
    /// The sender refuses the receiver's newest entries for now, because their timestamps are too far ahead
    /// of its clock.
    pub early: bool,
    /// The entries themselves are left out, and only Raft's message is sent, because the receivers are
    /// witnesses. With the reply to a pre-vote: the sender tells the time, which programs up to version 0.1.2 do not.
    pub bare: bool,
}

crate::impl_codec!(struct Header { message, early, bare });
