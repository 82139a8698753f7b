//! Finds out what a signature claims, and checks such claims in batches.

use super::{Single, Verdict, Verifier, wanted};
use crate::signing::cache::{SignatureCache, name_of};
use crate::signing::deferred::is_message;
use crate::signing::hash::signed_bytes;
use crate::signing::hello::Speaker;
use crate::signing::shared;
use crate::signing::validity::{self, BATCH, Claim};
use crate::signing::wire::{Reply, Request, Signature};
use crate::signing::{Checked, PublicKey, Rejected};
use ed25519_zebra::VerificationKey;
use quorate::__private::certificates::{Attest as _, Path, Plain};
use quorate::id::{Digest, Slot};
use quorate::pbft::statement::CLIENT;
use quorate::pbft::{Phase, Scope, Statement, Vote};
use quorate::rules::RAISER;
use std::sync::atomic::Ordering;
use std::sync::{MutexGuard, PoisonError};

/// A signature to check. `None` if it is known to be valid.
pub(super) type Open = Result<Option<Claim>, Rejected>;

impl Verifier {
    /// Checks the signature of a member.
    pub(in crate::signing) fn member(
        &self,
        statement: &Statement<'_>,
        from: Slot,
        signature: &Signature,
    ) -> Result<(), Rejected> {
        self.are_right(&[self.claim_of(statement, from, signature)])
    }

    pub(super) fn claim_of(&self, said: &Statement<'_>, from: Slot, signature: &Signature) -> Open {
        let key = *self.roll.member(from).ok_or(Rejected::NoSuchSigner)?;
        let bytes = signed_bytes(said, &self.scope, from);
        if let Some(path) = Path::of(signature) {
            wanted(self.takes_paths())?;
            let root = Plain::of(signature).signature();
            let is_valid = is_message(said) && self.is_shared(&key, &bytes, path, &root);
            return if is_valid { Ok(None) } else { Err(Rejected::Forged(from)) };
        }
        let name = is_repeated(said).then(|| (Speaker::Member(from), name_of(&bytes, signature)));
        if name.is_some_and(|name| self.is_known(name)) {
            return Ok(None);
        }
        Ok(Some(Claim { from, key, bytes, signature: *signature, name, former: Vec::new() }))
    }

    /// A signature in a certificate, which may be one of a former key.
    pub(super) fn certified(
        &self,
        said: &Statement<'_>,
        from: Slot,
        signature: &Signature,
    ) -> Open {
        let mut claim = self.claim_of(said, from, signature)?;
        if let Some(claim) = &mut claim {
            claim.former = self.former().iter().filter_map(|it| it.member(said, from)).collect();
        }
        Ok(claim)
    }

    pub(super) fn claim_of_client(&self, request: &Request) -> Open {
        if request.client == RAISER {
            return self.decrees(request).map(|()| None);
        }
        let foreign = || {
            self.foreign
                .read()
                .unwrap_or_else(PoisonError::into_inner)
                .get(&request.client)
                .copied()
        };
        let key = self.client_key(request.client).or_else(foreign).ok_or(Rejected::NoSuchSigner)?;
        if let (content, Some(path)) = shared::split(&request.command) {
            let said = request.statement_with(content);
            let is_in = |scope: &Scope| {
                self.is_shared(&key, &signed_bytes(&said, scope, CLIENT), path, &request.signature)
            };
            if is_in(&self.scope) || self.former().iter().any(|it| is_in(&it.scope)) {
                return wanted(self.takes_shared()).map(|()| None);
            }
        }
        let said = request.statement();
        let bytes = signed_bytes(&said, &self.scope, CLIENT);
        let name = (Speaker::Client(request.client), name_of(&bytes, &request.signature));
        if self.is_known(name) {
            return Ok(None);
        }
        // The client has sent the request before a member was replaced.
        let former = self.former();
        let former =
            former.iter().map(|it| (key, signed_bytes(&said, &it.scope, CLIENT))).collect();
        let (signature, name) = (request.signature, Some(name));
        Ok(Some(Claim { from: CLIENT, key, bytes, signature, name, former }))
    }

    pub(super) fn claim_of_reply(&self, reply: &Reply) -> Open {
        if let ((content, Some(path)), Some(key)) =
            (shared::split(&reply.result), self.roll.member(reply.from))
            && self.is_shared(
                key,
                &signed_bytes(&reply.statement_with(content), &self.scope, reply.from),
                path,
                &reply.signature,
            )
        {
            return Ok(None);
        }
        self.claim_of(&reply.statement(), reply.from, &reply.signature)
    }

    /// Whether the signature is one of the root to which this path leads. It is checked at once, so that the other leaves find it known.
    fn is_shared(
        &self,
        key: &VerificationKey,
        leaf: &[u8],
        path: Path<'_>,
        signature: &Signature,
    ) -> bool {
        if path.siblings.is_empty() {
            return false;
        }
        let (signer, root) = (PublicKey::new((*key).into()), shared::root_of(leaf, path));
        if self.roots.contains(signer, &root, signature) {
            self.spared.fetch_add(1, Ordering::Relaxed);
            return true;
        }
        self.count_check();
        let is_valid = validity::is_valid(key, &root, signature);
        if is_valid {
            self.roots.insert(signer, &root, signature);
        }
        is_valid
    }

    fn count_check(&self) {
        self.made.fetch_add(1, Ordering::Relaxed);
        self.roots.count_checked();
    }

    /// Whether this signature was checked before and is valid.
    fn is_known(&self, (signer, name): (Speaker, Digest)) -> bool {
        let is_known = self.known().contains(signer, &name);
        self.spared.fetch_add(is_known.into(), Ordering::Relaxed);
        is_known
    }

    pub(super) fn each<T>(
        &self,
        items: Vec<T>,
        claim_of: impl Fn(&T) -> Open,
    ) -> Vec<Result<Checked<T>, Rejected>> {
        let claims: Vec<_> = items.iter().map(claim_of).collect();
        let verdicts = self.verdicts(&claims);
        items
            .into_iter()
            .zip(verdicts)
            .map(|(it, verdict)| verdict.map(|()| Checked::attest(it)))
            .collect()
    }

    /// Stops after the first batch that contains an invalid signature.
    pub(super) fn are_right(&self, claims: &[Open]) -> Result<(), Rejected> {
        self.verdicts(claims).collect()
    }

    /// Checks signatures in batches. If a batch contains an invalid signature, checks each one alone. So a
    /// lying member can make the signatures of others cost at most a third more than without batches.
    pub(super) fn verdicts<'a>(
        &'a self,
        claims: &'a [Open],
    ) -> impl Iterator<Item = Result<(), Rejected>> + 'a {
        claims.chunks(BATCH).flat_map(move |some| {
            let are_valid = validity::are_valid(&Vec::from_iter(some.iter().flatten().flatten()));
            some.iter().map(move |claim| self.verdict(claim, are_valid))
        })
    }

    /// The same for messages and requests of any councils, each with the verifier of its own. A valid message is returned.
    pub(crate) fn verdicts_across<'a>(
        all: impl Iterator<Item = (&'a Self, Single<'a>)>,
    ) -> Vec<Verdict> {
        let all = Vec::from_iter(all.map(|(verifier, single)| match single {
            Single::Message(it) => {
                (verifier, Some(it), verifier.claim_of(&it.what.into(), it.from, &it.signature))
            }
            Single::Request(it) => (verifier, None, verifier.claim_of_client(it)),
            Single::Other => (verifier, None, Ok(None)),
        }));
        let verdicts = all.chunks(BATCH).flat_map(|some| {
            let are_valid = validity::are_valid(&Vec::from_iter(
                some.iter().flat_map(|it| it.2.iter().flatten()),
            ));
            some.iter().map(move |(verifier, message, claim)| {
                verifier.verdict(claim, are_valid).map(|()| message.map(|it| Checked::attest(*it)))
            })
        });
        verdicts.collect()
    }

    fn verdict(&self, claim: &Open, is_batch_valid: bool) -> Result<(), Rejected> {
        let Some(it) = claim.as_ref().map_err(|rejected| *rejected)? else { return Ok(()) };
        self.count_check();
        if is_batch_valid || it.is_valid() {
            it.name.into_iter().for_each(|(by, name)| self.known().insert(by, name));
            return Ok(());
        }
        // Not remembered, because the signature counts only in certificates.
        if it.was_valid() { Ok(()) } else { Err(Rejected::Forged(it.from)) }
    }

    /// Empties the cache. A signature that comes again is checked again.
    pub(crate) fn forget_signatures(&self) {
        *self.known() = SignatureCache::default();
    }

    pub(super) fn known(&self) -> MutexGuard<'_, SignatureCache> {
        // The cache is consistent after every call, so it can be used even if a thread has panicked.
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Whether other messages may contain this one again, so that it is worth remembering.
const fn is_repeated(statement: &Statement<'_>) -> bool {
    matches!(
        statement,
        Statement::Vote(Vote { phase: Phase::Prepare, .. })
            | Statement::Checkpoint(_)
            | Statement::ViewChange(_)
    )
}
