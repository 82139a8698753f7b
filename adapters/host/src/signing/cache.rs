//! A cache of signatures that were checked and are valid, so that none is checked twice.
//!
//! Each signer has a share of its own. If a signer signs more than fits, its own oldest signatures are
//! forgotten, and those of the others stay. A client has one request under way, which a member receives twice: from the
//! client, and in a proposal.

use super::hash::{context, digest};
use super::hello::Speaker;
use super::wire::Signature;
use crate::sorted::{SortedMap, SortedSet};
use quorate::id::Digest;
use quorate::limits::SLOTS;
use std::collections::VecDeque;

/// How many signatures of one member are remembered. Its votes in two windows fit, with its checkpoints and
/// view-change messages.
pub(super) const SHARE: usize = 3 * SLOTS;
/// How many signatures of one client are remembered.
const OF_A_CLIENT: usize = 4;

/// The cache.
#[derive(Debug, Default)]
pub(super) struct SignatureCache(SortedMap<Speaker, Share>);

#[derive(Debug, Default)]
pub(super) struct Share {
    pub(super) known: SortedSet<Digest>,
    order: VecDeque<Digest>,
}

/// The digest that identifies a signature. It covers the signature and all signed bytes, including signer and
/// scope.
pub(super) fn name_of(bytes: &[u8], signature: &Signature) -> Digest {
    let (r, s) = signature.halves();
    digest(&context::SIGNATURE, &[r, s, bytes])
}

impl SignatureCache {
    pub(super) fn contains(&self, signer: Speaker, name: &Digest) -> bool {
        self.0.get(&signer).is_some_and(|share| share.known.contains(name))
    }

    pub(super) fn forget(&mut self, signer: Speaker) {
        self.0.remove(&signer);
    }

    /// Call this only for members and listed clients, because it creates a share for each signer.
    pub(super) fn insert(&mut self, signer: Speaker, name: Digest) {
        let most = if matches!(signer, Speaker::Member(_)) { SHARE } else { OF_A_CLIENT };
        self.0.entry(signer).or_default().insert(name, most);
    }
}

impl Share {
    pub(super) fn insert(&mut self, name: Digest, most: usize) {
        if !self.known.insert(name) {
            return;
        }
        self.order.push_back(name);
        if self.order.len() > most
            && let Some(oldest) = self.order.pop_front()
        {
            self.known.remove(&oldest);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate::id::{ClientId, Slot};

    fn name(of: u64) -> Digest {
        digest(&context::SIGNATURE, &[&of.to_le_bytes()])
    }

    #[test]
    fn a_signer_that_floods_displaces_only_its_own_signatures() {
        let [liar, honest] = [1, 2].map(|of| Speaker::Member(Slot::new(of)));
        let mut known = SignatureCache::default();
        known.insert(honest, name(1));
        known.insert(liar, name(1));
        known.insert(liar, name(1));
        for of in 2..=SHARE as u64 {
            known.insert(liar, name(of));
        }
        assert!(known.contains(liar, &name(1)), "one said twice takes one place");
        known.insert(liar, name(0));
        assert!(!known.contains(liar, &name(1)), "the oldest is forgotten");
        assert!(known.contains(liar, &name(0)) && known.contains(honest, &name(1)));
        let share = &known.0[&liar];
        assert_eq!((share.known.len(), share.order.len()), (SHARE, SHARE));
        let client = Speaker::Client(ClientId::new(1));
        (0..100).for_each(|of| known.insert(client, name(of)));
        assert_eq!(known.0[&client].known.len(), OF_A_CLIENT);
        assert!(known.contains(client, &name(99)) && known.contains(honest, &name(1)));
    }

    #[test]
    fn a_signature_is_known_only_together_with_what_it_signs() {
        let signature = Signature::from_bytes(&[7; 64]);
        assert_ne!(name_of(b"one", &signature), name_of(b"other", &signature));
        for at in 0..64 {
            let mut bytes = [7; 64];
            bytes[at] ^= 1;
            assert_ne!(
                name_of(b"one", &signature),
                name_of(b"one", &Signature::from_bytes(&bytes))
            );
        }
    }
}
