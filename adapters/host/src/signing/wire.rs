//! Signed messages and certificates, in the form in which they are sent and stored.
//!
//! A decoder stops at the limit of a list, whatever length the list claims. The signers of a certificate are
//! named once, as a set in the message itself. The certificate has one signature for each of them, in the
//! order of the set.

use super::hash::{command_digest, result_digest, signed_bytes};
use super::keys::Keys;
use super::shared;
use crate::wire::frame::{self, MOST_REQUEST};
use quorate::bounded::List;
use quorate::hlc::Stamp;
use quorate::id::{ClientId, EntryId, Members, Slot, View};
use quorate::limits::{MOST, SLOTS};
use quorate::pbft::statement::CLIENT;
use quorate::pbft::{NewView, Prepared, Scope, Stable, Statement, ViewChange};
use quorate::state_machine::Position;
use serde::{Deserialize, Serialize};

/// The most members.
pub(super) const MEMBERS: usize = MOST.members;

/// An Ed25519 signature.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct Signature {
    r: [u8; 32],
    s: [u8; 32],
}

impl Signature {
    /// The signature with these bytes.
    #[must_use]
    pub fn from_bytes(bytes: &[u8; 64]) -> Self {
        let mut signature = Self { r: [0; 32], s: [0; 32] };
        let halves = signature.r.iter_mut().chain(&mut signature.s);
        halves.zip(bytes).for_each(|(to, from)| *to = *from);
        signature
    }

    /// Its two halves.
    #[must_use]
    pub const fn halves(&self) -> (&[u8; 32], &[u8; 32]) {
        (&self.r, &self.s)
    }
}

/// A message of a member, with its signature.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct Signed<T> {
    /// The member.
    pub from: Slot,
    /// The message.
    pub what: T,
    /// The signature of the member.
    pub signature: Signature,
}

/// The signatures of the signers that a message names, in the order of their slots.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default, Serialize, Deserialize)]
pub struct Certificate {
    /// One signature for each signer.
    pub signatures: List<Signature, MEMBERS>,
}

impl Certificate {
    /// Each signer with its signature. `None` if there are more or fewer signatures than signers.
    #[must_use]
    pub fn of(&self, signers: Members) -> Option<impl Iterator<Item = (Slot, Signature)>> {
        let is_whole = self.signatures.len() == signers.len();
        is_whole.then(|| signers.iter().zip(self.signatures.iter().copied()))
    }
}

/// A prepared value with its certificate. A member sends it in view-change messages and writes it to its
/// disk.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct SignedPrepared {
    /// The value, its position, and the members that voted for it.
    pub prepared: Prepared,
    /// Their signatures.
    pub certificate: Certificate,
}

/// A checkpoint with its proof. A receiver need not trust the sender.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct SignedStable {
    /// The checkpoint, and the members that signed it.
    pub stable: Stable,
    /// Their signatures.
    pub certificate: Certificate,
}

/// The certificates in a view-change message.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default, Serialize, Deserialize)]
pub struct Proofs {
    /// The proof of its checkpoint.
    pub stable: Certificate,
    /// The certificate of each prepared value, in the same order.
    pub claims: List<Certificate, SLOTS>,
}

/// A view-change message with its certificates.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct SignedViewChange {
    /// The message.
    pub change: Signed<ViewChange>,
    /// Its certificates.
    pub proofs: Proofs,
}

/// A new-view message. Its primary signs the digests of the view-change messages in it, without their
/// certificates: different sets of signatures can prove the same message.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct SignedNewView {
    /// The primary.
    pub from: Slot,
    /// The view.
    pub view: View,
    /// The view-change messages, each with its sender.
    pub changes: List<(Slot, ViewChange), MEMBERS>,
    /// The senders' signatures and certificates, in the same order.
    pub proofs: List<(Signature, Proofs), MEMBERS>,
    /// The primary's signature.
    pub signature: Signature,
}

/// The content of a new-view message, without certificates.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct Begun {
    /// The view.
    pub view: View,
    /// The view-change messages with which the view begins, each with its sender.
    pub changes: List<(Slot, ViewChange), MEMBERS>,
}

impl SignedNewView {
    /// The signed content, without certificates.
    #[must_use]
    pub fn alone(&self) -> Signed<Begun> {
        let Self { from, view, changes, signature, .. } = self;
        let what = Begun { view: *view, changes: changes.clone() };
        Signed { from: *from, what, signature: *signature }
    }

    /// The content, as the machine receives it.
    #[must_use]
    pub fn said(&self) -> NewView<'_> {
        NewView { view: self.view, changes: &self.changes }
    }
}

/// The most bytes in a client's signed command or query, of which up to three say what kind it is. With client, sequence number and
/// signature it fits a frame.
///
/// This is no setting. All members must agree on which requests are valid, and each holds a window of batches for every member that may
/// lie.
pub const MOST_COMMAND: usize = MOST_REQUEST - 100;

/// A client's request.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct Request {
    /// The client.
    pub client: ClientId,
    /// Its sequence number.
    pub sequence: u64,
    /// The command.
    #[serde(with = "crate::wire::bytes")]
    pub command: List<u8, MOST_COMMAND>,
    /// The client's signature.
    pub signature: Signature,
}

impl Request {
    /// Signs a request as its client. `None` if the command is longer than [`MOST_COMMAND`].
    #[must_use]
    pub fn sign(
        keys: &Keys,
        scope: &Scope,
        client: ClientId,
        sequence: u64,
        command: &[u8],
    ) -> Option<Self> {
        let mut bytes = List::new();
        bytes.extend(command).ok()?;
        let said = Statement::Request { client, sequence, command: command_digest(command) };
        let signature = keys.sign(&signed_bytes(&said, scope, CLIENT));
        Some(Self { client, sequence, command: bytes, signature })
    }

    /// Signs requests of clients with one key, each as client, sequence number and command. They [share](shared) one signature, so
    /// there must be at most [`shared::MOST`]. `None` if a command is too long with its path.
    pub(crate) fn sign_together(
        keys: &Keys,
        scope: &Scope,
        all: &[(ClientId, u64, &[u8])],
    ) -> Option<Vec<Self>> {
        if let &[(client, sequence, command)] = all {
            return Some(vec![Self::sign(
                keys,
                scope,
                client,
                sequence,
                &[command, &shared::EMPTY].concat(),
            )?]);
        }
        let said = all.iter().map(|&(client, sequence, it)| Statement::Request {
            client,
            sequence,
            command: command_digest(it),
        });
        let (signature, paths) =
            shared::sign(keys, said.map(|it| signed_bytes(&it, scope, CLIENT)));
        let request = |(&(client, sequence, content), path): (&(ClientId, u64, &[u8]), Vec<u8>)| {
            let mut command = List::new();
            command.extend(&[content, &path].concat()).ok()?;
            Some(Self { client, sequence, command, signature })
        };
        all.iter().zip(paths).map(request).collect()
    }

    /// Decodes the requests of a payload without checking them. `None` if the bytes are no payload.
    #[must_use]
    pub fn read_all(payload: &[u8]) -> Option<Vec<Self>> {
        postcard::from_bytes(payload).ok()
    }

    /// Encodes requests that are ordered together as a payload.
    #[must_use]
    pub fn write_all(requests: &[Self]) -> Option<Vec<u8>> {
        postcard::to_stdvec(requests).ok()
    }

    /// What the client signs.
    #[must_use]
    pub fn statement(&self) -> Statement<'static> {
        self.statement_with(&self.command)
    }

    pub(super) fn statement_with(&self, command: &[u8]) -> Statement<'static> {
        let Self { client, sequence, .. } = *self;
        Statement::Request { client, sequence, command: command_digest(command) }
    }
}

/// A member's answer to a client.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct Reply {
    /// The member.
    pub from: Slot,
    /// The client.
    pub client: ClientId,
    /// The sequence number of the request.
    pub sequence: u64,
    /// The position at which the request was executed.
    pub entry: EntryId,
    /// The timestamp of that position.
    pub stamp: Stamp,
    /// The answer.
    #[serde(with = "crate::wire::bytes")]
    pub result: List<u8, { frame::MOST }>,
    /// Whether the answer comes from the member's current state, so that the request was not ordered.
    pub is_stale: bool,
    /// The member's signature.
    pub signature: Signature,
}

impl Reply {
    /// What the member signs.
    #[must_use]
    pub fn statement(&self) -> Statement<'static> {
        self.statement_with(&self.result)
    }

    /// The result, without the path of a [shared] signature.
    pub(crate) fn content(&self) -> &[u8] {
        shared::split(&self.result).0
    }

    pub(super) fn statement_with(&self, result: &[u8]) -> Statement<'static> {
        let Self { client, sequence, entry, stamp, is_stale, .. } = *self;
        let (at, result) = (Position { entry, stamp }, result_digest(result));
        Statement::Reply { client, sequence, at, result, is_stale }
    }
}
