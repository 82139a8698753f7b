//! Checks signatures alone and in batches, by the rules of ZIP 215, which give the same result for both.

use super::hello::Speaker;
use super::shared;
use super::wire::Signature;
use ed25519_zebra::batch;
use ed25519_zebra::{VerificationKey, VerificationKeyBytes};
use quorate::__private::certificates::Path;
use quorate::id::{Digest, Slot};
use rand_core::{Infallible, TryCryptoRng, TryRng, utils};

/// The most signatures in a batch. Larger batches would save little, and one invalid signature makes it
/// necessary to check the whole batch again.
pub(super) const BATCH: usize = 64;

/// A message, and the signature to check.
#[derive(Debug)]
pub(super) struct Claim {
    pub(super) from: Slot,
    pub(super) key: VerificationKey,
    pub(super) bytes: Vec<u8>,
    pub(super) signature: Signature,
    /// The signer and the digest under which the signature is remembered if it is valid, or `None` if it is not
    /// worth remembering.
    pub(super) name: Option<(Speaker, Digest)>,
    /// The former keys of the signer that count here, each with what it signed.
    pub(super) former: Vec<(VerificationKey, Vec<u8>)>,
}

impl Claim {
    pub(super) fn is_valid(&self) -> bool {
        is_valid(&self.key, &self.bytes, &self.signature)
    }

    /// Whether the signature is one of a former key.
    pub(super) fn was_valid(&self) -> bool {
        self.former.iter().any(|(key, bytes)| is_valid(key, bytes, &self.signature))
    }
}

pub(super) fn is_valid(key: &VerificationKey, bytes: &[u8], signature: &Signature) -> bool {
    Path::of(signature).is_none() && key.verify(&library_form(signature), bytes).is_ok()
}

/// The same for a signature that may have a path.
pub(super) fn proves(key: &VerificationKey, bytes: &[u8], signature: &Signature) -> bool {
    let root = Path::of(signature).map(|it| shared::root_of(bytes, it));
    key.verify(&library_form(signature), root.as_deref().unwrap_or(bytes)).is_ok()
}

/// Checks a batch. Returns `false` if a signature is invalid, and for a single signature; then each must be
/// checked alone. In a full batch a signature takes about a third of the time that it takes alone.
pub(super) fn are_valid(claims: &[&Claim]) -> bool {
    if claims.len() < 2 || claims.iter().any(|it| Path::of(&it.signature).is_some()) {
        return false;
    }
    // A batch needs random factors. Without them each signature is checked alone.
    let Some(factors) = Factors::draw() else { return false };
    let mut all = batch::Verifier::new();
    for claim in claims {
        let key = VerificationKeyBytes::from(claim.key);
        all.queue((key, library_form(&claim.signature), &claim.bytes));
    }
    all.verify(factors).is_ok()
}

/// Whether a key is weak, which means that one signature fits any message. This is such a signature, and it
/// fits no other key.
pub(super) fn is_weak(key: &VerificationKey) -> bool {
    let mut one = [0; 32];
    one[0] = 1;
    key.verify(&ed25519_zebra::Signature::from_components(one, [0; 32]), &[]).is_ok()
}

fn library_form(signature: &Signature) -> ed25519_zebra::Signature {
    let (r, s) = signature.halves();
    ed25519_zebra::Signature::from_components(*r, *s)
}

/// The random factors of a batch. The equations are multiplied by them and added up. Anybody who could
/// predict the factors could make invalid signatures that cancel each other.
struct Factors(blake3::OutputReader);

impl Factors {
    fn draw() -> Option<Self> {
        let mut seed = [0; 32];
        getrandom::fill(&mut seed).ok()?;
        Some(Self(blake3::Hasher::new_keyed(&seed).finalize_xof()))
    }
}

impl TryRng for Factors {
    type Error = Infallible;

    fn try_next_u32(&mut self) -> Result<u32, Infallible> {
        utils::next_word_via_fill(self)
    }

    fn try_next_u64(&mut self) -> Result<u64, Infallible> {
        utils::next_word_via_fill(self)
    }

    fn try_fill_bytes(&mut self, to: &mut [u8]) -> Result<(), Infallible> {
        self.0.fill(to);
        Ok(())
    }
}

impl TryCryptoRng for Factors {}

#[cfg(test)]
mod tests;
