//! The cryptography that a host supplies.

use super::buffers::{Encoding, write};
use crate::codec::{Codec, NoRoom, Sink};
use crate::group::HashFunction;
use crate::id::Digest;
use core::fmt::{self, Debug};
use core::hash::Hash;
use core::marker::PhantomData;

/// A public key, or the hash of a longer one.
pub type PublicKey = [u8; 32];

/// One private key, with a signature scheme and a hash function that all members and clients share.
///
/// A member signs up to 32 answers at once: it gives [`sign`](Self::sign) the root of a Merkle tree, and each client its path.
///
/// `examples/tour/src/keys.rs` implements it with the crates `ed25519-zebra` and `blake3`.
///
/// ```
/// # use quorate::member::Keys;
/// fn can_prove<K: Keys>(keys: &K, bytes: &[u8]) -> bool {
///     let mut hasher = K::Hasher::default();
///     K::update(&mut hasher, bytes);
///     let hash = K::finish(hasher);
///     keys.verify(&keys.public(), &hash, &keys.sign(&hash))
/// }
/// ```
pub trait Keys: 'static {
    /// What shows that a key has signed a hash: a signature such as `[u8; 64]`, or a signature with a Merkle path.
    type Proof: Codec + Clone + Eq + Hash + Debug;
    /// The state of a hash function without known collisions, such as BLAKE3 or SHA-256.
    type Hasher: Default;

    /// Whether [`verify_all`](Self::verify_all) is faster than single checks. A busy member then lets a request wait for others, for at most
    /// a 200th of the election timeout.
    const VERIFIES_TOGETHER: bool = false;

    /// Hashes more bytes.
    fn update(hasher: &mut Self::Hasher, bytes: &[u8]);

    /// The hash of all bytes.
    fn finish(hasher: Self::Hasher) -> [u8; 32];

    /// The public half of this key.
    fn public(&self) -> PublicKey;

    /// Signs a hash.
    fn sign(&self, hash: &[u8; 32]) -> Self::Proof;

    /// Whether `key` has signed the hash. All members must give the same answer for any bytes, or a liar can silence a correct member.
    /// For Ed25519 the rules of ZIP 215 ensure that.
    fn verify(&self, key: &PublicKey, hash: &[u8; 32], proof: &Self::Proof) -> bool;

    /// Whether [`verify`](Self::verify) would accept each of these keys, hashes and proofs. After `false`, a member checks each alone.
    ///
    /// A member calls this with 2 to 64 signatures of clients, if it has an allocator and [`VERIFIES_TOGETHER`](Self::VERIFIES_TOGETHER) is
    /// set. A batch verification of Ed25519 needs factors that no signer can predict.
    fn verify_all<'a>(
        &self,
        mut all: impl Iterator<Item = (&'a PublicKey, &'a [u8; 32], &'a Self::Proof)>,
    ) -> bool {
        all.all(|(key, hash, proof)| self.verify(key, hash, proof))
    }
}

/// The keys of a member or client that signs nothing. There is no such value.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[non_exhaustive]
pub enum NoKeys {}

impl Keys for NoKeys {
    type Proof = ();
    type Hasher = ();

    fn update((): &mut (), _: &[u8]) {}
    fn finish((): ()) -> [u8; 32] {
        [0; 32]
    }
    fn public(&self) -> PublicKey {
        match *self {}
    }
    fn sign(&self, _: &[u8; 32]) {
        match *self {}
    }
    fn verify(&self, _: &PublicKey, _: &[u8; 32], (): &()) -> bool {
        match *self {}
    }
}

/// The hash of some content. No kind of content is the beginning of another, or of a [statement](crate::pbft::Statement).
pub(super) fn hash<K: Keys>(kind: &str, content: Encoding<'_>) -> Digest {
    let mut hashing = Hashing::<K>::default();
    // A hasher takes any number of bytes.
    let _ = hashing.put(kind.as_bytes()).and(write(content, &mut hashing));
    HashOf::finish(hashing)
}

/// The same for bytes, which need no buffer.
pub(super) fn hash_of_bytes<K: Keys>(kind: &str, bytes: &[u8]) -> Digest {
    let mut hasher = K::Hasher::default();
    K::update(&mut hasher, kind.as_bytes());
    K::update(&mut hasher, bytes);
    Digest::new(K::finish(hasher))
}

/// The hash function of some keys, in the form that a group takes.
pub(super) struct HashOf<K>(PhantomData<K>);

pub(super) struct Hashing<K: Keys>(K::Hasher);

impl<K: Keys> HashFunction for HashOf<K> {
    type Hasher = Hashing<K>;

    fn finish(hasher: Hashing<K>) -> Digest {
        Digest::new(K::finish(hasher.0))
    }
}

impl<K: Keys> Sink for Hashing<K> {
    fn put(&mut self, bytes: &[u8]) -> Result<(), NoRoom> {
        K::update(&mut self.0, bytes);
        Ok(())
    }
}

impl<K: Keys> Default for Hashing<K> {
    fn default() -> Self {
        Self(K::Hasher::default())
    }
}

// `derive` would demand these traits of the keys.
impl<K> Clone for HashOf<K> {
    fn clone(&self) -> Self {
        Self(PhantomData)
    }
}

impl<K> PartialEq for HashOf<K> {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl<K> Eq for HashOf<K> {}

impl<K> Hash for HashOf<K> {
    fn hash<H: core::hash::Hasher>(&self, _: &mut H) {}
}

impl<K> Debug for HashOf<K> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}
