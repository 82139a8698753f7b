//! What clients with one key share, and how they sign their requests together.

use super::{Call, Caller, after_answer};
use crate::service::Service;
use crate::signing::{Keys, Reply, Request, Roots, Verifier, shared};
use quorate::id::Members;
use quorate::pbft::Scope;
use quorate::quorum;
use quorate::time::Span;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

/// What all clients with one key share.
#[derive(Clone)]
pub(super) struct Group {
    pub(super) keys: Arc<Keys>,
    pub(super) scope: Scope,
    pub(super) verifier: Arc<Verifier>,
    pub(super) members: Members,
    pub(super) resend: Span,
    pub(super) give_up: Span,
    /// The bits of the members that have said that they accept shared signatures.
    pub(super) sharing: Arc<AtomicU32>,
}

impl Group {
    /// Notes that the member of these replies accepts shared signatures, if one of them has a path. It may be to a request that has ended.
    pub(super) fn note_sharing<S: Service>(&self, replies: &[Reply]) {
        let known = Members::from_bits(self.sharing.load(Ordering::Relaxed));
        let has_path = |it: &&Reply| {
            !known.contains(it.from)
                && after_answer::<S>(it).is_some_and(|it| shared::split(it).1.is_some())
        };
        if let Some(Ok(reply)) =
            replies.iter().find(has_path).map(|it| self.verifier.reply(it.clone(), true))
        {
            self.sharing.fetch_or(Members::only(reply.from).bits(), Ordering::Relaxed);
        }
    }

    pub(super) fn accepts_shared(&self) -> bool {
        Members::from_bits(self.sharing.load(Ordering::Relaxed)).len()
            > 2 * quorum::liars(self.members.len())
    }
}

impl Caller {
    /// The same client, for a runtime that calls [`sign_all`](Self::sign_all) before it waits.
    #[doc(hidden)]
    #[must_use]
    pub fn signing_together(self) -> Self {
        Self { signs_later: true, ..self }
    }

    /// Lets the client of one group of a cluster know the roots that those of other groups have checked.
    pub(crate) fn share_roots(&mut self, roots: &Arc<Roots>) {
        if let Some(verifier) = Arc::get_mut(&mut self.group.verifier) {
            verifier.roots = Arc::clone(roots);
        }
    }

    /// Notes whether the member of this reply accepts shared signatures.
    pub(crate) fn note_sharing<S: Service>(&self, reply: &Reply) {
        if self.signs_later && !self.group.accepts_shared() {
            self.group.note_sharing::<S>(std::slice::from_ref(reply));
        }
    }

    /// Whether a request waits for its signature.
    pub(crate) fn has_unsigned(&self) -> bool {
        self.pending.as_ref().is_some_and(|it| it.unsigned.is_some())
    }

    /// Signs the new requests of clients that were made from [one another](Self::another), with one signature for many. `out` takes the
    /// place of a client, and what to do for it.
    #[doc(hidden)]
    pub fn sign_all(callers: &mut [Self], out: impl FnMut(usize, Call)) {
        Self::sign_across(callers.iter_mut().enumerate(), out);
    }

    /// The same for clients of any groups that have one key.
    pub(crate) fn sign_across<'a>(
        callers: impl Iterator<Item = (usize, &'a mut Self)>,
        mut out: impl FnMut(usize, Call),
    ) {
        let waiting = callers.filter_map(|(place, it)| {
            let (to, sequence) = it.pending.as_mut()?.unsigned.take()?;
            Some((place, to, (it.client, sequence), &it.group, it.pending.as_mut()?))
        });
        for some in Vec::from_iter(waiting).chunks_mut(shared::MOST) {
            let keys = &some[0].3.keys;
            let all = Vec::from_iter(some.iter().map(|(_, _, (client, sequence), group, it)| {
                (&group.scope, *client, *sequence, &it.command[..])
            }));
            let signed = Request::sign_together(keys, &all).unwrap_or_default();
            for ((place, to, _, group, pending), signed) in
                some.iter_mut().zip(signed.into_iter().map(Arc::new))
            {
                pending.signed = Some((Arc::clone(&signed), group.verifier.name_of(&signed)));
                out(*place, Call::Send(*to, signed));
            }
        }
    }
}
