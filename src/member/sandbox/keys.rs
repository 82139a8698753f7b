//! Keys that cost a test no time.

use crate::codec::digest;
use crate::member::{Keys, NoKeys, PublicKey};
use crate::rng::Rng;
use alloc::vec::Vec;

/// Keys that a test can make from a number.
pub trait SandboxKeys: Keys + Sized {
    /// The keys of the node or client with this id, if the mode has any.
    fn of(id: u64) -> Option<Self>;
}

impl SandboxKeys for NoKeys {
    fn of(_: u64) -> Option<Self> {
        None
    }
}

/// Keys for tests only: anybody can forge their proofs.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct TestKeys(u64);

impl SandboxKeys for TestKeys {
    fn of(id: u64) -> Option<Self> {
        Some(Self(id))
    }
}

fn spread(number: u64) -> [u8; 32] {
    let (mut rng, mut bytes) = (Rng::new(number), [0; 32]);
    bytes.as_chunks_mut().0.fill_with(|| rng.draw().to_le_bytes());
    bytes
}

fn proof(key: &PublicKey, hash: &[u8; 32]) -> [u64; 8] {
    [digest([*key, *hash].as_flattened()); 8]
}

impl Keys for TestKeys {
    /// As long as an Ed25519 signature.
    type Proof = [u64; 8];
    type Hasher = Vec<u8>;

    fn update(hasher: &mut Vec<u8>, bytes: &[u8]) {
        hasher.extend_from_slice(bytes);
    }
    fn finish(hasher: Vec<u8>) -> [u8; 32] {
        spread(digest(&hasher))
    }
    fn public(&self) -> PublicKey {
        spread(self.0)
    }
    fn sign(&self, hash: &[u8; 32]) -> Self::Proof {
        proof(&self.public(), hash)
    }
    fn verify(&self, key: &PublicKey, hash: &[u8; 32], given: &Self::Proof) -> bool {
        *given == proof(key, hash)
    }
}
