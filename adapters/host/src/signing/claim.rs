//! What a node signs outside its councils.

use super::keys::{Keys, PublicKey};
use super::roll::usable;
use super::state_digest;
use super::validity::is_valid;
use super::wire::Signature;
use quorate::id::{GroupId, NodeId};

/// No statement of a council begins with these bytes.
const DOMAIN: &[u8] = b"quorate node 1\0";

/// A node's word about a group.
#[derive(Clone, Copy)]
pub(crate) enum Claim<'a> {
    /// Its replica has the log in these bytes.
    Log(GroupId, &'a [u8]),
    /// It waits to be added under this id, and has been sent this challenge.
    Runs(GroupId, NodeId, u64),
}

impl Claim<'_> {
    fn bytes(self) -> Vec<u8> {
        let (kind, group, content) = match self {
            Self::Log(group, log) => (0, group, state_digest(log).bytes().to_vec()),
            Self::Runs(group, node, challenge) => {
                (1, group, [node.number(), challenge].map(u64::to_le_bytes).concat())
            }
        };
        [DOMAIN, &[kind], &group.number().to_le_bytes(), &content].concat()
    }

    pub(crate) fn sign(self, keys: &Keys) -> Signature {
        keys.sign(&self.bytes())
    }

    pub(crate) fn is_signed_by(self, key: PublicKey, signature: &Signature) -> bool {
        usable(key).is_ok_and(|key| is_valid(&key, &self.bytes(), signature))
    }
}
