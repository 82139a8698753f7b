//! What clients with one key share, and how they sign their requests together.

use super::{Call, Caller, after_answer};
use crate::service::Service;
use crate::signing::{Keys, Reply, Request, Verifier, shared};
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

    /// Signs the new requests of clients that were made from [one another](Self::another), with one signature for many. `out` takes the
    /// place of a client, and what to do for it.
    #[doc(hidden)]
    pub fn sign_all(callers: &mut [Self], mut out: impl FnMut(usize, Call)) {
        let waiting = callers.iter_mut().enumerate().filter_map(|(place, it)| {
            let (to, sequence) = it.pending.as_mut()?.unsigned.take()?;
            Some((place, to, (it.client, sequence), &it.group, it.pending.as_mut()?))
        });
        for some in Vec::from_iter(waiting).chunks_mut(shared::MOST) {
            let group = some[0].3;
            let all =
                Vec::from_iter(some.iter().map(|(_, _, (client, sequence), _, it)| {
                    (*client, *sequence, &it.command[..])
                }));
            let signed =
                Request::sign_together(&group.keys, &group.scope, &all).unwrap_or_default();
            for ((place, to, _, _, pending), signed) in
                some.iter_mut().zip(signed.into_iter().map(Arc::new))
            {
                pending.signed = Some((Arc::clone(&signed), group.verifier.name_of(&signed)));
                out(*place, Call::Send(*to, signed));
            }
        }
    }
}
