//! The hello with which a peer proves its identity on a new connection, before anything else is read from it.

use super::hash::signed_bytes;
use super::keys::{Keys, PublicKey};
use super::roll::usable;
use super::validity::is_valid;
use super::wire::Signature;
use quorate::id::{ClientId, Digest, GroupId, Slot};
use quorate::pbft::statement::CLIENT;
use quorate::pbft::{Scope, Statement};
use serde::{Deserialize, Serialize};

/// The peer on a connection.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
pub enum Speaker {
    /// A member.
    Member(Slot),
    /// A client.
    Client(ClientId),
}

impl Speaker {
    /// The slot in its signatures.
    #[must_use]
    pub const fn slot(self) -> Slot {
        match self {
            Self::Member(slot) => slot,
            Self::Client(_) => CLIENT,
        }
    }
}

/// The first message on a connection to a member: the peer's signature under a random number that the member
/// has sent (a nonce). So it is valid for this connection only, and cannot be replayed.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct Hello {
    /// The peer.
    pub who: Speaker,
    /// Its signature.
    pub signature: Signature,
}

impl Hello {
    /// Signs the nonce that the member `to` has sent.
    #[must_use]
    pub fn sign(keys: &Keys, scope: &Scope, who: Speaker, to: Slot, nonce: u64) -> Self {
        let said = statement(who, to, nonce);
        Self { who, signature: keys.sign(&signed_bytes(&said, scope, who.slot())) }
    }

    /// Signs the nonce that the node with the key `to` has sent, for all groups of its cluster.
    pub(crate) fn sign_for_node(keys: &Keys, who: Speaker, to: &PublicKey, nonce: u64) -> Self {
        Self::sign(keys, &scope_of_node(to), who, CLIENT, nonce)
    }

    /// Whether this is such a hello, of the key `from`.
    pub(crate) fn is_for_node(&self, from: PublicKey, to: &PublicKey, nonce: u64) -> bool {
        let bytes =
            signed_bytes(&self.statement(CLIENT, nonce), &scope_of_node(to), self.who.slot());
        usable(from).is_ok_and(|key| is_valid(&key, &bytes, &self.signature))
    }

    /// The signed statement.
    pub(super) const fn statement(&self, to: Slot, nonce: u64) -> Statement<'static> {
        statement(self.who, to, nonce)
    }
}

/// No council has this scope, because theirs have epoch 1.
const fn scope_of_node(key: &PublicKey) -> Scope {
    Scope { group: GroupId::ZERO, configuration: Digest::new(*key.bytes()), epoch: 0, attempt: 0 }
}

const fn statement(who: Speaker, to: Slot, nonce: u64) -> Statement<'static> {
    let client = match who {
        Speaker::Member(_) => ClientId::new(0),
        Speaker::Client(client) => client,
    };
    Statement::Hello { client, to, nonce }
}

/// A random number to send to a new peer. `None` if the operating system has no randomness.
#[must_use]
pub fn nonce() -> Option<u64> {
    getrandom::u64().ok()
}
