//! Keys that are quick and always sign alike. They stop no forger.

use quorate::member::{Keys, PublicKey};

pub const FNV_BASIS: u64 = 0xcbf2_9ce4_8422_2325;

/// Continues a sum of FNV-1a.
pub fn fnv(sum: u64, bytes: &[u8]) -> u64 {
    bytes.iter().fold(sum, |sum, it| (sum ^ u64::from(*it)).wrapping_mul(0x0100_0000_01b3))
}

pub fn hash(bytes: &[u8]) -> [u8; 32] {
    Key::finish(fnv(0, bytes))
}

/// The key whose public half is this byte 32 times.
pub struct Key(pub u8);

fn proof(key: &PublicKey, hash: &[u8; 32]) -> [u8; 8] {
    fnv(fnv(FNV_BASIS, key), hash).to_le_bytes()
}

impl Keys for Key {
    type Proof = [u8; 8];
    type Hasher = u64;

    fn update(sum: &mut u64, bytes: &[u8]) {
        *sum = fnv(*sum, bytes);
    }

    fn finish(sum: u64) -> [u8; 32] {
        let words = [1, 2, 3, 4].map(|nth| fnv(nth, &sum.to_le_bytes()).to_le_bytes());
        words.as_flattened().try_into().unwrap()
    }

    fn public(&self) -> PublicKey {
        [self.0; 32]
    }

    fn sign(&self, hash: &[u8; 32]) -> [u8; 8] {
        proof(&self.public(), hash)
    }

    fn verify(&self, key: &PublicKey, hash: &[u8; 32], given: &[u8; 8]) -> bool {
        *given == proof(key, hash)
    }
}
