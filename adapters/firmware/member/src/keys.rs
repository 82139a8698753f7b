//! Ed25519 and SHA-256. The client uses the same file.

use core::sync::atomic::{AtomicU32, Ordering::Relaxed};
use ed25519_zebra::{Signature, SigningKey, VerificationKey, VerificationKeyBytes};
use quorate::member::{Keys, PublicKey};
use sha2::{Digest, Sha256};

/// The signatures that were made and checked since the start. The emulation charges time for them.
pub static SIGNED: AtomicU32 = AtomicU32::new(0);
pub static CHECKED: AtomicU32 = AtomicU32::new(0);

pub struct Ed25519(SigningKey);

impl Ed25519 {
    /// Anybody can guess these keys. A real one is 32 random bytes that only its owner has.
    pub fn of(address: u8) -> Self {
        Self(SigningKey::from([address; 32]))
    }
}

impl Keys for Ed25519 {
    type Proof = [u8; 64];
    type Hasher = Sha256;

    fn update(hasher: &mut Sha256, bytes: &[u8]) {
        hasher.update(bytes);
    }

    fn finish(hasher: Sha256) -> [u8; 32] {
        hasher.finalize().into()
    }

    fn public(&self) -> PublicKey {
        VerificationKeyBytes::from(&self.0).into()
    }

    fn sign(&self, hash: &[u8; 32]) -> [u8; 64] {
        SIGNED.fetch_add(1, Relaxed);
        self.0.sign(hash).into()
    }

    fn verify(&self, key: &PublicKey, hash: &[u8; 32], proof: &[u8; 64]) -> bool {
        CHECKED.fetch_add(1, Relaxed);
        VerificationKey::try_from(*key)
            .and_then(|it| it.verify(&Signature::from(*proof), hash))
            .is_ok()
    }
}
