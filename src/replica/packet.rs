//! A message with everything that travels with it.

use super::{Entry, Header, Input, Replica};
use crate::id::Slot;
use crate::state_machine::StateMachine;
use alloc::vec::Vec;

/// A message with its entries and bytes, for hosts that pass messages on in memory or queue them. Hosts that
/// encode messages at once need no copy: they use [`Replica::entries_of`] and [`Replica::chunk_of`].
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "arbitrary", derive(arbitrary::Arbitrary))]
#[non_exhaustive]
pub struct Packet<C> {
    /// The sender.
    pub from: Slot,
    /// What Raft says.
    pub header: Header,
    /// The entries of an append message.
    pub entries: Vec<Entry<C>>,
    /// The bytes of a part of a snapshot.
    pub chunk: Vec<u8>,
}

crate::impl_codec!(struct Packet<C> { from, header, entries, chunk });

impl<C> Packet<C> {
    /// The input for a replica that receives this message.
    #[must_use]
    pub fn input(&self) -> Input<'_, C> {
        let Self { from, header, entries, chunk } = self;
        Input::Message { from: *from, header: *header, entries, chunk }
    }
}

impl<S: StateMachine> Replica<S> {
    /// Copies what travels with a message of [`Output::Send`](super::Output::Send). The host must do this, or
    /// encode the message, before the next step.
    #[must_use]
    pub fn packet(&self, header: &Header) -> Packet<S::Command> {
        Packet {
            from: self.raft().config().me,
            header: *header,
            entries: self.entries_of(header).cloned().collect(),
            chunk: self.chunk_of(header).to_vec(),
        }
    }
}
