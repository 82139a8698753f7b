//! What all councils of one node, or of one client, share: the [roots](super::shared) that are known to be signed, the decoded keys, and two counters.

use super::cache::{Share, name_of};
use super::{PublicKey, Signature};
use crate::sorted::SortedMap;
use ed25519_zebra::VerificationKey;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// How many roots of one key are remembered. A signer that floods displaces only its own.
const OF_A_KEY: usize = 512;
/// For how many keys. Only members and listed clients get here, but their keys can be replaced.
const KEYS: usize = 256;

#[derive(Debug, Default)]
pub(crate) struct Roots {
    known: Mutex<SortedMap<PublicKey, Share>>,
    keys: Mutex<SortedMap<PublicKey, Arc<VerificationKey>>>,
    allows_paths: AtomicBool,
    made: AtomicU64,
    checked: AtomicU64,
}

/// When a verifier accepts the signature of a message with a path.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Paths {
    Never,
    /// Once its node [allows](Roots::allow_paths) them.
    WithNode,
    /// For what it passes on to no member.
    Always,
}

impl Roots {
    fn known(&self) -> MutexGuard<'_, SortedMap<PublicKey, Share>> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn contains(&self, key: PublicKey, root: &[u8], signature: &Signature) -> bool {
        let name = name_of(root, signature);
        self.known().get(&key).is_some_and(|it| it.known.contains(&name))
    }

    pub(super) fn insert(&self, key: PublicKey, root: &[u8], signature: &Signature) {
        let (name, mut known) = (name_of(root, signature), self.known());
        if known.len() >= KEYS && !known.contains_key(&key) {
            // The keys that still sign come back, with one check for each root in use.
            known.clear();
        }
        known.entry(key).or_default().insert(name, OF_A_KEY);
    }

    /// The node's copy of a key. Its groups have mostly the same keys, and a decoded one takes 192 bytes.
    pub(super) fn share(&self, key: VerificationKey) -> Arc<VerificationKey> {
        let mut keys = self.keys.lock().unwrap_or_else(PoisonError::into_inner);
        if keys.len() >= KEYS {
            keys.clear();
        }
        Arc::clone(keys.entry(PublicKey::new(key.into())).or_insert_with(|| Arc::new(key)))
    }

    /// Says that all nodes read signatures with paths.
    pub(crate) fn allow_paths(&self) {
        self.allows_paths.store(true, Ordering::Relaxed);
    }

    pub(crate) fn allows_paths(&self) -> bool {
        self.allows_paths.load(Ordering::Relaxed)
    }

    pub(super) fn count_made(&self) {
        self.made.fetch_add(1, Ordering::Relaxed);
    }

    pub(super) fn count_checked(&self) {
        self.checked.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn figures(&self) -> [(&'static str, u64); 2] {
        [("signatures_made", &self.made), ("signatures_checked", &self.checked)]
            .map(|(name, it)| (name, it.load(Ordering::Relaxed)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_signer_that_floods_displaces_only_its_own_roots() {
        let (roots, signature) = (Roots::default(), Signature::from_bytes(&[1; 64]));
        let [liar, honest] = [[1; 32], [2; 32]].map(PublicKey::new);
        roots.insert(honest, b"root", &signature);
        assert!(!roots.contains(liar, b"root", &signature));
        roots.insert(liar, b"root", &signature);
        (0..OF_A_KEY).for_each(|it| roots.insert(liar, &it.to_le_bytes(), &signature));
        assert_eq!([liar, honest].map(|it| roots.contains(it, b"root", &signature)), [false, true]);
    }

    #[test]
    fn keys_that_are_silent_take_no_room_for_good() {
        let (roots, signature) = (Roots::default(), Signature::from_bytes(&[1; 64]));
        for client in 0..=u8::MAX {
            let mut key = [0xff; 32];
            key[31] = client;
            roots.insert(PublicKey::new(key), b"root", &signature);
        }
        assert_eq!(roots.known().len(), KEYS);
        let members = [[1; 32], [2; 32]].map(PublicKey::new);
        members.iter().for_each(|it| roots.insert(*it, b"root", &signature));
        assert_eq!(members.map(|it| roots.contains(it, b"root", &signature)), [true; 2]);
    }
}
