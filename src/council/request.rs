//! Client requests, and the pool of those that wait to be ordered.

use crate::bounded::{List, RequestQueue};
use crate::id::{ClientId, Digest, Index, View};
use crate::limits::MOST;
use crate::rules::RAISER;
use crate::time::Instant;

/// What a request does.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "arbitrary", derive(arbitrary::Arbitrary))]
pub enum Work<C> {
    /// Applies a command, exactly once.
    Command(C),
    /// Reads the state at a position in the order, and changes nothing. The read is linearizable if
    /// the host reads the state in the step that outputs the reply.
    Read,
}

/// A client's request. The host has verified its signature, and stores the signed bytes.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "arbitrary", derive(arbitrary::Arbitrary))]
pub struct Request<C> {
    /// The client.
    pub client: ClientId,
    /// The request's sequence number: higher than that of every earlier request of the client.
    pub sequence: u64,
    /// What the request does.
    pub work: Work<C>,
}

crate::impl_codec!(enum Work<C> { 0 => Command(command), 1 => Read });
crate::impl_codec!(struct Request<C> { client, sequence, work });

/// Requests that are ordered together at one position.
pub type Batch<C> = List<Request<C>, { MOST.batch }>;

/// A request that waits to be executed.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Waiting<C> {
    pub(super) digest: Digest,
    pub(super) request: Request<C>,
    /// Since when this member knows it.
    since: Instant,
    /// The last position that was executed then.
    executed: Index,
    /// Whether it has the timer of an older request.
    is_heir: bool,
    /// The newest view in which this member proposed it as primary.
    pub(super) proposed: Option<View>,
}

/// The waiting requests: only the newest of each client.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Pool<C> {
    waiting: RequestQueue<ClientId, Waiting<C>>,
}

/// The result of adding a request to the pool.
pub(super) enum Admitted {
    /// The request was added. It may have replaced an older one of the same client, whose digest
    /// this is.
    New(Option<Digest>),
    /// It has replaced this one, since whose arrival nothing was executed. So it takes that timer over: otherwise a client that asks
    /// anew before each timeout would keep a dead primary in place.
    Heir(Digest),
    /// This request, or a newer one of the same client, is in the pool already.
    Known,
    /// The pool is full.
    Full,
}

impl<C: Clone + PartialEq> Pool<C> {
    #[inline(always)]
    pub(super) const fn new() -> Self {
        Self { waiting: RequestQueue::new() }
    }

    pub(super) fn shrink(&mut self) {
        self.waiting.shrink();
    }

    pub(super) fn len(&self) -> usize {
        self.waiting.len()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Waiting<C>> + Clone {
        self.waiting.iter().map(|it| &it.1)
    }

    pub(super) fn get(&self, client: ClientId) -> Option<&Waiting<C>> {
        self.waiting.get(client)
    }

    pub(super) fn admit(
        &mut self,
        digest: Digest,
        request: &Request<C>,
        (now, executed): (Instant, Index),
    ) -> Admitted {
        let is_newer = |it: &Waiting<C>| it.request.sequence < request.sequence;
        if let Some(it) = self.waiting.get_mut(request.client).filter(|it| !is_newer(it)) {
            if it.digest != digest && it.request == *request && request.client != RAISER {
                // Two programs with one key have sent the same. A batch does not say whose request it holds, so the later one counts.
                // Any member can repeat a raise with other signatures, and must not keep it from becoming overdue.
                it.since = now;
            }
            return Admitted::Known;
        }
        // A replaced request moves to the end of the queue. Otherwise a client that sends requests
        // faster than they are answered would always be first.
        let replaced = self.waiting.remove(request.client);
        let is_heir = replaced.as_ref().is_some_and(|it| it.executed == executed);
        let waiting = Waiting {
            digest,
            request: request.clone(),
            since: now,
            executed,
            is_heir,
            proposed: None,
        };
        match (self.waiting.push(request.client, waiting), replaced.map(|it| it.digest)) {
            (true, Some(older)) if is_heir => Admitted::Heir(older),
            (true, older) => Admitted::New(older),
            (false, _) => Admitted::Full,
        }
    }

    /// The request of a client, if it has the timer of an older one. Each is returned once.
    pub(super) fn take_heir(&mut self, client: ClientId) -> Option<Digest> {
        let heir = self.waiting.get_mut(client).filter(|it| it.is_heir)?;
        heir.is_heir = false;
        Some(heir.digest)
    }

    /// Since when this member knows a request, if it waits.
    pub(super) fn since(&self, request: &Request<C>) -> Option<Instant> {
        self.waiting.get(request.client).filter(|it| it.request == *request).map(|it| it.since)
    }

    /// Removes a client's request if one with this sequence number or a higher one was executed.
    /// Returns the digest of the removed request.
    pub(super) fn forget(&mut self, client: ClientId, sequence: u64) -> Option<Digest> {
        self.waiting.get(client).filter(|it| it.request.sequence <= sequence)?;
        self.waiting.remove(client).map(|it| it.digest)
    }

    /// Records that the requests of a batch were proposed in a view.
    pub(super) fn proposed(&mut self, batch: &[Request<C>], view: View) {
        for request in batch {
            if let Some(waiting) =
                self.waiting.get_mut(request.client).filter(|it| it.request == *request)
            {
                waiting.proposed = Some(view);
            }
        }
    }
}
