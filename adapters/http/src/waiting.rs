//! Requests that wait for a lease. They queue for each scope. The first of a queue reads the lease until it is free.

use crate::answer::Refusal;
use crate::gateway::Gateway;
use crate::peer::Peer;
use quorate::lease::{Name, Response};
use quorate_host::service::lease::{Answer, Lease, Query};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;
use tokio::select;
use tokio::sync::{Mutex as Queue, OwnedMutexGuard, OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, sleep};

/// The most requests that wait at one gateway.
const WAITERS: usize = 256;
/// The most reads that they have under way. These take no place of other requests.
const READS: usize = 2;
/// The pause between two reads of a lease.
const POLL: Duration = Duration::from_millis(50);
/// How long the group has to answer a read.
const READ: Duration = Duration::from_secs(1);

/// All requests that wait at a gateway.
#[derive(Debug)]
pub(crate) struct Waiters {
    places: Arc<Semaphore>,
    reads: Semaphore,
    /// At most [`WAITERS`].
    queues: Mutex<BTreeMap<Name, Weak<Queue<()>>>>,
}

impl Waiters {
    pub(crate) fn new() -> Self {
        let places = Arc::new(Semaphore::new(WAITERS));
        Self { places, reads: Semaphore::new(READS), queues: Mutex::default() }
    }

    fn queue(&self, scope: Name) -> Arc<Queue<()>> {
        let mut queues = self.queues.lock().unwrap_or_else(PoisonError::into_inner);
        queues.retain(|_, queue| queue.strong_count() > 0);
        let queue = queues.get(&scope).and_then(Weak::upgrade).unwrap_or_default();
        queues.insert(scope, Arc::downgrade(&queue));
        queue
    }
}

/// Why a request stops waiting.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Woken {
    /// The lease may be available.
    Chance,
    /// The time to wait is over.
    Late,
    /// The client has closed the connection.
    Gone,
    /// The server ends.
    Ending,
}

/// One request that waits.
pub(crate) struct Waiter {
    gateway: Gateway,
    /// `None` on a server that is not this crate's. Such a server drops a request whose client has gone.
    peer: Option<Arc<Peer>>,
    scope: Name,
    until: Instant,
    queue: Arc<Queue<()>>,
    /// Set once the request is the first of its queue.
    first: Option<OwnedMutexGuard<()>>,
    _place: OwnedSemaphorePermit,
}

impl Waiter {
    /// Refuses if too many requests wait. Those that renew and release leases must still find room.
    pub(crate) fn new(
        gateway: &Gateway,
        peer: Option<Arc<Peer>>,
        scope: Name,
        until: Instant,
    ) -> Result<Self, Refusal> {
        let place = Arc::clone(&gateway.waiters.places).try_acquire_owned().ok();
        let Some(place) = place.filter(|_| !peer.as_deref().is_some_and(Peer::is_crowded)) else {
            let message = "the lease is taken, and too many requests wait at this node; the request had no effect";
            return Err(Refusal::unavailable("busy", message));
        };
        peer.as_deref().inspect(|peer| peer.allow_no_pause());
        let (queue, gateway) = (gateway.waiters.queue(scope), gateway.clone());
        Ok(Self { gateway, peer, scope, until, queue, first: None, _place: place })
    }

    pub(crate) fn is_gone(&self) -> bool {
        self.peer.as_deref().is_some_and(Peer::has_closed)
    }

    /// Waits after the table has refused the lease. `keyed` is the holder of a request with a key. If that holder has a lease
    /// other than the one in the refusal, an earlier request with the same key may have acquired it, so the wait ends.
    pub(crate) async fn wait(&mut self, refusal: &Response, keyed: Option<Name>) -> Woken {
        let may_be_own = |lease: &Lease| Some(lease.holder) == keyed && !caused(lease, refusal);
        if keyed.is_some() && self.read().await.flatten().as_ref().is_some_and(may_be_own) {
            // The request may need a moment more than it was to wait, until it has found the attempt that was granted.
            let is_over = |woken: &Woken| *woken != Woken::Late || self.until.elapsed() > READ;
            return self.reason().filter(is_over).unwrap_or(Woken::Chance);
        }
        if self.first.is_none() {
            self.first = Some(select! {
                first = Arc::clone(&self.queue).lock_owned() => first,
                woken = self.interrupted() => return woken,
            });
        }
        let chance = async {
            loop {
                sleep(POLL).await;
                if self.read().await.is_some_and(|lease| lease.as_ref().is_none_or(may_be_own)) {
                    return self.reason().unwrap_or(Woken::Chance);
                }
            }
        };
        select! {
            woken = chance => woken,
            woken = self.interrupted() => woken,
        }
    }

    /// The lease of the scope, if it has one. `None` if the group does not answer.
    async fn read(&self) -> Option<Option<Lease>> {
        let read = async {
            let _turn = self.gateway.waiters.reads.acquire().await.ok()?;
            self.gateway.leases.within(READ).read(Query::One { scope: self.scope }).await.ok()
        };
        match tokio::time::timeout(READ, read).await.ok()?? {
            Answer::Lease(lease) => Some(lease),
            _ => None,
        }
    }

    fn reason(&self) -> Option<Woken> {
        if self.is_gone() {
            Some(Woken::Gone)
        } else if self.peer.as_deref().is_some_and(Peer::is_ending) {
            Some(Woken::Ending)
        } else {
            (Instant::now() >= self.until).then_some(Woken::Late)
        }
    }

    async fn interrupted(&self) -> Woken {
        loop {
            match self.reason() {
                Some(woken) => return woken,
                None => sleep(POLL).await,
            }
        }
    }
}

impl Drop for Waiter {
    fn drop(&mut self) {
        self.peer.as_deref().inspect(|peer| peer.allow_pause());
    }
}

/// Whether the table refused because of this lease.
fn caused(lease: &Lease, refusal: &Response) -> bool {
    match *refusal {
        Response::Held { token, .. } => lease.token == token,
        Response::Expired { free_at } => lease.expires_at <= free_at,
        _ => false,
    }
}
