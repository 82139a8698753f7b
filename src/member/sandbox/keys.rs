//! Keys that cost a test no time.

use super::Work;
use crate::codec::digest;
use crate::member::{Keys, NoKeys, PublicKey};
use crate::rng::Rng;
use alloc::rc::Rc;
use alloc::vec::Vec;
use core::cell::Cell;

/// Counts the work of one step.
pub type Meter = Rc<Cell<Work>>;

/// Keys that a test can make from a number.
pub trait SandboxKeys: Keys + Sized {
    /// The keys of the node or client with this id, if the mode has any.
    fn of(id: u64) -> Option<Self>;

    /// The same keys, which count their work if they can.
    #[must_use]
    fn metered(self, _: &Meter) -> Self {
        self
    }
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

    const VERIFIES_TOGETHER: bool = true;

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

/// [`TestKeys`] whose signatures take a [processor](super::Processor) its time.
#[derive(Clone, Debug)]
pub struct MeteredKeys {
    keys: TestKeys,
    meter: Meter,
}

impl SandboxKeys for MeteredKeys {
    fn of(id: u64) -> Option<Self> {
        Some(Self { keys: TestKeys(id), meter: Meter::default() })
    }

    fn metered(self, meter: &Meter) -> Self {
        Self { meter: Rc::clone(meter), ..self }
    }
}

impl Keys for MeteredKeys {
    type Proof = <TestKeys as Keys>::Proof;
    type Hasher = <TestKeys as Keys>::Hasher;

    fn update(hasher: &mut Self::Hasher, bytes: &[u8]) {
        TestKeys::update(hasher, bytes);
    }
    fn finish(hasher: Self::Hasher) -> [u8; 32] {
        TestKeys::finish(hasher)
    }
    fn public(&self) -> PublicKey {
        self.keys.public()
    }
    fn sign(&self, hash: &[u8; 32]) -> Self::Proof {
        self.meter.update(|it| Work { signatures: it.signatures.saturating_add(1), ..it });
        self.keys.sign(hash)
    }
    fn verify(&self, key: &PublicKey, hash: &[u8; 32], given: &Self::Proof) -> bool {
        self.meter.update(|it| Work { checks: it.checks.saturating_add(1), ..it });
        self.keys.verify(key, hash, given)
    }
}
