//! Checks the signatures of requests: each once, and [many together](Keys::verify_all) if the keys can do that.
//!
//! A check of many only tells [`Seen`](super::seen::Seen) that they are valid. If it fails, each is checked alone. So a forged request
//! costs the others time, and never their turn.

use super::council::Surroundings;
use super::keyring::{Checked, payload_digest};
use crate::bounded::List;
use crate::council::member::Payload;
use crate::group::{Decree, OPERATOR};
use crate::id::Digest;
use crate::limits::{IS_INLINE, MOST, by_backend};
use crate::member::encoded::Command;
use crate::member::requests::{Caller, SignedDecree};
use crate::member::{Config, Keys};
use crate::time::Instant;

/// The most signatures in one check. More would save little, and one invalid signature makes it necessary to check all again.
const TOGETHER: usize = 64;
/// A request waits for others only if so many wait for the council, and for at most this part of the election timeout.
const BUSY: usize = 16;
const PARTS: u64 = 200;

/// A client's request whose signature is not checked yet. To the protocol, its wait is a delay of the network.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Unchecked<K: Keys> {
    pub(super) from: Caller,
    pub(super) request: Checked<K>,
    due: Instant,
}

pub(super) type Gathered<K> = List<Unchecked<K>, { by_backend(TOGETHER, 0) }>;

impl<K: Keys> Surroundings<K> {
    const GATHERS: bool = K::VERIFIES_TOGETHER && !IS_INLINE;

    /// Whether the request with this name has the signature of its client.
    pub(super) fn is_genuine(
        &mut self,
        config: &Config,
        name: Digest,
        it: &SignedDecree<K::Proof>,
    ) -> bool {
        // Only the keys in the configuration never change.
        let is_kept =
            !IS_INLINE && (it.client == OPERATOR || config.clients.get(&it.client).is_some());
        if is_kept && self.seen.knows(it.client, name, &it.proof) {
            return true;
        }
        let is_genuine = self.ring.is_genuine(config, name, it);
        if is_kept && is_genuine {
            self.seen.note_genuine(it.client, name, &it.proof);
        }
        is_genuine
    }

    /// Whether a request is one of a listed client, and its signature is new.
    fn needs_check(&self, config: &Config, it: &Checked<K>) -> bool {
        let client = it.signed.client;
        config.clients.get(&client).is_some() && !self.seen.knows(client, it.name, &it.signed.proof)
    }

    /// Notes these requests as genuine, if all are.
    fn check_together<'a>(&mut self, config: &Config, all: impl Iterator<Item = &'a Checked<K>>) {
        let new = List::<_, TOGETHER>::first_of(all.filter(|it| self.needs_check(config, it)));
        let claims = new.iter().filter_map(|it| {
            Some((config.clients.get(&it.signed.client)?, it.name.bytes(), &it.signed.proof))
        });
        if new.len() > 1 && self.ring.keys.verify_all(claims) {
            for it in new.iter() {
                self.seen.note_genuine(it.signed.client, it.name, &it.signed.proof);
            }
        }
    }

    /// Keeps a client's request for a check with others, or returns it. So many requests are `waiting` for the council.
    pub(super) fn gather(
        &mut self,
        config: &Config,
        now: Instant,
        waiting: usize,
        from: Caller,
        request: Checked<K>,
    ) -> Option<Checked<K>> {
        if !Self::GATHERS || waiting < BUSY || !self.needs_check(config, &request) {
            return Some(request);
        }
        let due = now.after(config.timeout.divided(PARTS));
        self.gathered.push(Unchecked { from, request, due }).err().map(|it| it.request)
    }

    pub(super) fn gathers_until(&self) -> Option<Instant> {
        self.gathered.first().filter(|_| Self::GATHERS).map(|it| it.due)
    }

    /// The gathered requests, once their check is due. Ask [`is_genuine`](Self::is_genuine) for the result of each.
    pub(super) fn take_gathered(&mut self, config: &Config, now: Instant) -> Option<Gathered<K>> {
        self.gathers_until().filter(|it| *it <= now || self.gathered.is_full())?;
        let all = core::mem::take(&mut self.gathered);
        self.check_together(config, all.iter().map(|it| &it.request));
        Some(all)
    }

    /// Compares a payload with its digest, and checks the requests in it that are not `known`. Those must also be ones that this member `admits`.
    #[cfg_attr(not(feature = "alloc"), inline(never))]
    pub(super) fn check_payload<'a>(
        &mut self,
        config: &Config,
        (digest, bytes): (Digest, &'a [u8]),
        known: impl Fn(&Checked<K>) -> bool,
        admits: &dyn Fn(&Checked<K>) -> bool,
    ) -> Option<Payload<'a, Decree<Command>>> {
        let mut is_signed = true;
        let mut new = List::<_, { by_backend(MOST.batch, 0) }>::new();
        let mut sort = |it: &Checked<K>| {
            if is_signed && !known(it) {
                // A board has no room for the list.
                is_signed = admits(it)
                    && if IS_INLINE {
                        self.ring.is_genuine(config, it.name, &it.signed)
                    } else {
                        new.push(it.clone()).is_ok()
                    };
            }
        };
        let decoded = (payload_digest::<K>(bytes) == digest)
            .then(|| self.ring.decode_all(config, bytes, &mut sort))??;
        let are_genuine = |some: &[Checked<K>]| {
            if Self::GATHERS {
                self.check_together(config, some.iter());
            }
            some.iter().all(|it| self.is_genuine(config, it.name, &it.signed))
        };
        let is_signed = is_signed && (IS_INLINE || new.chunks(TOGETHER).all(are_genuine));
        Some(Payload { digest, bytes, decoded, is_signed })
    }
}
