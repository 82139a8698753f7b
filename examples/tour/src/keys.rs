//! Ed25519 and BLAKE3 for members and clients.

use ed25519_zebra::{Signature, SigningKey, VerificationKey, VerificationKeyBytes};
use quorate::member::{Keys, PublicKey};

pub(crate) struct Ed25519(SigningKey);

impl Ed25519 {
    /// The key of a node or client. A real one is 32 random bytes that only its owner has.
    pub(crate) fn of(id: u64) -> Self {
        Self(SigningKey::from(blake3::derive_key("quorate tour", &id.to_le_bytes())))
    }
}

impl Keys for Ed25519 {
    type Proof = [u8; 64];
    type Hasher = blake3::Hasher;

    fn update(hasher: &mut blake3::Hasher, bytes: &[u8]) {
        hasher.update(bytes);
    }

    fn finish(hasher: blake3::Hasher) -> [u8; 32] {
        hasher.finalize().into()
    }

    fn public(&self) -> PublicKey {
        VerificationKeyBytes::from(&self.0).into()
    }

    fn sign(&self, hash: &[u8; 32]) -> [u8; 64] {
        self.0.sign(hash).into()
    }

    fn verify(&self, key: &PublicKey, hash: &[u8; 32], proof: &[u8; 64]) -> bool {
        VerificationKey::try_from(*key)
            .and_then(|it| it.verify(&Signature::from(*proof), hash))
            .is_ok()
    }
}
