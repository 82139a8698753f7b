//! Stand-ins for the cryptography. Their proofs are as long as those of Ed25519, and anybody can forge them.

use quorate::{member::Keys, rng::Rng};

pub struct Toy(pub u8);

impl Keys for Toy {
    type Proof = [u8; 64];
    type Hasher = u64;

    fn update(hasher: &mut u64, bytes: &[u8]) {
        *hasher = bytes
            .iter()
            .fold(*hasher, |sum, it| (!sum ^ u64::from(*it)).wrapping_mul(0x100_0000_01b3));
    }
    fn finish(hasher: u64) -> [u8; 32] {
        let mut hash = [0; 32];
        hash[..8].copy_from_slice(&Rng::new(hasher).draw().to_le_bytes());
        hash
    }
    fn public(&self) -> [u8; 32] {
        [self.0; 32]
    }
    fn sign(&self, hash: &[u8; 32]) -> [u8; 64] {
        let mut proof = [self.0; 64];
        proof[..32].copy_from_slice(hash);
        proof
    }
    fn verify(&self, key: &[u8; 32], hash: &[u8; 32], proof: &[u8; 64]) -> bool {
        *proof == Self(key[0]).sign(hash)
    }
}
