//! Signed requests and replies, in the form in which they are sent and stored.

use super::hash::{command_digest, result_digest, signed_bytes};
use super::keys::Keys;
use super::shared;
use crate::wire::frame::{self, MOST_REQUEST};
use quorate::__private::certificates;
use quorate::bounded::List;
use quorate::hlc::Stamp;
use quorate::id::{ClientId, EntryId, Slot};
use quorate::pbft::statement::CLIENT;
use quorate::pbft::{Scope, Statement};
use quorate::state_machine::Position;
use serde::{Deserialize, Serialize};

pub use certificates::{Begun, Signature};

/// A message of a member, with its signature.
pub type Signed<T> = certificates::Signed<T, Signature>;
/// The signatures of the signers that a message names.
pub type Certificate = certificates::Certificate<Signature>;
/// A prepared value with its certificate.
pub type SignedPrepared = certificates::SignedPrepared<Signature>;
/// A checkpoint with its proof.
pub type SignedStable = certificates::SignedStable<Signature>;
/// The certificates in a view-change message.
pub type Proofs = certificates::Proofs<Signature>;
/// A view-change message with its certificates.
pub type SignedViewChange = certificates::SignedViewChange<Signature>;
/// A new-view message.
pub type SignedNewView = certificates::SignedNewView<Signature>;

/// The most bytes in a client's signed command or query, of which up to three say what kind it is. With client, sequence number and
/// signature it fits a frame.
///
/// This is no setting. All members must agree on which requests are valid, and each holds a window of batches for every member that may
/// lie.
pub const MOST_COMMAND: usize = MOST_REQUEST - 100;

/// Every program must split a payload into the same requests, also if a liar has chosen the bytes of a signature in it.
mod plain {
    use quorate::__private::certificates::{Plain, Signature};
    use serde::{Deserialize as _, Deserializer, Serialize as _, Serializer};

    pub(super) fn serialize<S: Serializer>(it: &Signature, to: S) -> Result<S::Ok, S::Error> {
        Plain::of(it).serialize(to)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Signature, D::Error> {
        Plain::deserialize(from).map(Plain::signature)
    }
}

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
    #[serde(with = "plain")]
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

    /// Signs requests of clients with one key, each as scope, client, sequence number and command. They [share](shared) one signature, so
    /// there must be at most [`shared::MOST`]. `None` if a command is too long with its path.
    pub(crate) fn sign_together(
        keys: &Keys,
        all: &[(&Scope, ClientId, u64, &[u8])],
    ) -> Option<Vec<Self>> {
        if let &[(scope, client, sequence, command)] = all {
            return Some(vec![Self::sign(
                keys,
                scope,
                client,
                sequence,
                &[command, &shared::EMPTY].concat(),
            )?]);
        }
        let said = all.iter().map(|&(scope, client, sequence, it)| {
            signed_bytes(
                &Statement::Request { client, sequence, command: command_digest(it) },
                scope,
                CLIENT,
            )
        });
        let (signature, paths) = shared::sign(keys, said);
        let request = |(&(_, client, sequence, content), path): (&(_, _, _, &[u8]), Vec<u8>)| {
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
    #[serde(with = "plain")]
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
