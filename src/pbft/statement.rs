//! The bytes that members and clients sign. Each statement has exactly one encoding, and no two
//! statements share one.
//!
//! The signed bytes are: a fixed prefix that no other protocol uses, the [`Scope`], a byte for the
//! kind of statement, the signer's slot, and the fields. Numbers are little-endian and of fixed
//! width; lists begin with their length. So a signature is not valid for another kind of statement,
//! group, configuration, epoch or signer (Abadi and Needham, *Prudent engineering practice for
//! cryptographic protocols*, 1996, principle 1).

use super::message::{Checkpoint, Message, Phase, Status, ViewChange, Vote};
use crate::codec::{Codec, NoRoom, Sink};
use crate::id::{ClientId, Digest, GroupId, Slot, View};

/// What every signature is bound to. A signature is not valid in another group, with another
/// configuration, or in another epoch.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "arbitrary", derive(arbitrary::Arbitrary))]
pub struct Scope {
    /// The group.
    pub group: GroupId,
    /// The digest of the members, their keys, and the number of faulty members tolerated.
    pub configuration: Digest,
    /// The epoch.
    pub epoch: u32,
    /// The attempt within the epoch.
    pub attempt: u32,
}

/// What a member or a client signs.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Statement<'a> {
    /// A vote.
    Vote(Vote),
    /// A checkpoint.
    Checkpoint(Checkpoint),
    /// A member's progress.
    Status(Status),
    /// A view-change message.
    ViewChange(&'a ViewChange),
    /// A new-view message: the sender of each view-change message, and the digest of the bytes that
    /// it signed.
    NewView {
        /// The view.
        view: View,
        /// The view-change messages, in the order in which they are sent.
        changes: &'a [(Slot, Digest)],
    },
    /// A client's request.
    Request {
        /// The client.
        client: ClientId,
        /// The request's sequence number: it rises with each request of the client.
        sequence: u64,
        /// The digest of the command.
        command: Digest,
    },
    /// A member's answer to a client.
    Reply {
        /// The client.
        client: ClientId,
        /// The request that is answered.
        sequence: u64,
        /// The position at which the request was executed. For a stale read: the last position that
        /// the state includes.
        at: crate::state_machine::Position,
        /// The digest of the answer.
        result: Digest,
        /// Whether this answers a stale read, which is not ordered.
        is_stale: bool,
    },
    /// A handshake: it proves that the signer speaks on the connection on which it received the
    /// nonce.
    Hello {
        /// The client; zero if a member signs, since its slot identifies it.
        client: ClientId,
        /// The member that sent the nonce.
        to: Slot,
        /// The nonce: an unpredictable number that was not used before.
        nonce: u64,
    },
}

impl From<Message> for Statement<'_> {
    fn from(message: Message) -> Self {
        match message {
            Message::Vote(vote) => Self::Vote(vote),
            Message::Checkpoint(checkpoint) => Self::Checkpoint(checkpoint),
            Message::Status(status) => Self::Status(status),
        }
    }
}

/// The prefix of all signed bytes, with the version of the format.
const DOMAIN: &[u8] = b"quorate pbft 1\0";

impl Statement<'_> {
    /// Writes the bytes that `from` signs. A client signs as [`CLIENT`].
    ///
    /// # Errors
    /// [`NoRoom`] if the sink is full. Then its content is incomplete and must not be used.
    pub fn signed_bytes<S: Sink + ?Sized>(
        &self,
        scope: &Scope,
        from: Slot,
        sink: &mut S,
    ) -> Result<(), NoRoom> {
        sink.put(DOMAIN)?;
        scope.group.encode(sink)?;
        scope.configuration.encode(sink)?;
        scope.epoch.encode(sink)?;
        scope.attempt.encode(sink)?;
        self.kind().encode(sink)?;
        from.encode(sink)?;
        match self {
            Self::Vote(Vote { view, index, value, .. }) => {
                view.encode(sink)?;
                index.encode(sink)?;
                value.encode(sink)
            }
            Self::Checkpoint(checkpoint) => checkpoint.encode(sink),
            Self::Status(Status { view, is_active, changes, stable, committed, prepared }) => {
                view.encode(sink)?;
                u8::from(*is_active).encode(sink)?;
                changes.encode(sink)?;
                stable.encode(sink)?;
                committed.encode(sink)?;
                prepared.encode(sink)
            }
            Self::ViewChange(change) => change.encode_signed(sink),
            Self::NewView { view, changes } => {
                view.encode(sink)?;
                (changes.len() as u64).encode(sink)?;
                changes.iter().try_for_each(|(slot, digest)| {
                    slot.encode(sink)?;
                    digest.encode(sink)
                })
            }
            Self::Request { client, sequence, command } => {
                client.encode(sink)?;
                sequence.encode(sink)?;
                command.encode(sink)
            }
            Self::Reply { client, sequence, at, result, is_stale } => {
                client.encode(sink)?;
                sequence.encode(sink)?;
                at.entry.encode(sink)?;
                at.stamp.encode(sink)?;
                result.encode(sink)?;
                u8::from(*is_stale).encode(sink)
            }
            Self::Hello { client, to, nonce } => {
                client.encode(sink)?;
                to.encode(sink)?;
                nonce.encode(sink)
            }
        }
    }

    /// The code of the kind of statement. A code is never reused for another kind.
    const fn kind(&self) -> u8 {
        match self {
            Self::Vote(Vote { phase: Phase::Prepare, .. }) => 1,
            Self::Vote(Vote { phase: Phase::Commit, .. }) => 2,
            Self::Checkpoint(_) => 3,
            Self::Status(_) => 4,
            Self::ViewChange(_) => 5,
            Self::NewView { .. } => 6,
            Self::Request { .. } => 7,
            Self::Reply { .. } => 8,
            Self::Hello { .. } => 9,
        }
    }
}

/// The slot that stands for a client in signed bytes. No member has it.
pub const CLIENT: Slot = Slot::new(u8::MAX);

impl ViewChange {
    /// Unlike its [`Codec`], this gives the number of claims eight bytes.
    fn encode_signed<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        self.view.encode(sink)?;
        self.stable.encode(sink)?;
        (self.claims.len() as u64).encode(sink)?;
        self.claims.iter().try_for_each(|claim| claim.encode(sink))
    }
}

#[cfg(test)]
mod tests;
