//! The payloads of the positions in the window.

use super::request::{Batch, Request};
use crate::bounded::{Map, apart};
use crate::id::Digest;
use crate::limits::SLOTS;

/// The most payloads stored: one window each for two views.
const MOST: usize = SLOTS.saturating_mul(2);

/// Payloads by digest.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Payloads<C> {
    payloads: Map<Digest, Batch<C>, MOST>,
}

impl<C: Clone> Payloads<C> {
    #[inline(always)]
    pub(super) const fn new() -> Self {
        Self { payloads: Map::new() }
    }

    pub(super) fn get(&self, digest: Digest) -> Option<&Batch<C>> {
        self.payloads.get(&digest)
    }

    #[cfg(all(test, feature = "alloc"))]
    pub(super) fn len(&self) -> usize {
        self.payloads.len()
    }

    /// Stores a payload. Returns whether it is stored now.
    pub(super) fn keep(&mut self, digest: Digest, requests: &[Request<C>]) -> bool {
        if self.payloads.get(&digest).is_some() {
            return true;
        }
        // The batch is filled in its place, so the stack of a board need not hold it.
        requests.len() <= crate::limits::MOST.batch
            && apart(|| self.payloads.insert(digest, Batch::new()).is_ok())
            && self.payloads.get_mut(&digest).is_some_and(|it| it.extend(requests).is_ok())
    }

    /// Discards a payload.
    pub(super) fn forget(&mut self, digest: Digest) {
        self.payloads.remove(&digest);
    }

    /// Discards all payloads but the needed ones. One payload may be needed at several positions.
    pub(super) fn keep_only(&mut self, is_needed: impl Fn(Digest) -> bool) {
        let mut unneeded = self.first_unneeded(&is_needed);
        while let Some(digest) = unneeded {
            self.payloads.remove(&digest);
            unneeded = self.first_unneeded(&is_needed);
        }
    }

    fn first_unneeded(&self, is_needed: &impl Fn(Digest) -> bool) -> Option<Digest> {
        self.payloads.iter().map(|it| *it.0).find(|it| !is_needed(*it))
    }
}
