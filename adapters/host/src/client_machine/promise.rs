//! Takes one outcome from the machine to the thread or the task that waits for it.
//!
//! A promise can also take a *parcel* the other way. A caller with many requests frees one promise just before it makes the next, so that
//! memory is in the cache. Thousands of parcels in allocations of their own would be made at once and freed at once, which costs far more.

use super::cache::prefetch;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker};

enum Content<T, P> {
    Parcel(P),
    Nothing,
    Outcome(T),
}

struct Slot<T, P> {
    content: Content<T, P>,
    is_over: bool,
    waker: Option<Waker>,
}

impl<T, P> Slot<T, P> {
    const fn take(&mut self) -> Content<T, P> {
        std::mem::replace(&mut self.content, Content::Nothing)
    }
}

/// The machine's end. If it is dropped, the caller gets no outcome.
pub(super) struct Promise<T, P = ()>(Arc<Mutex<Slot<T, P>>>);

/// The caller's end.
pub(super) struct Awaited<T, P = ()>(Arc<Mutex<Slot<T, P>>>);

pub(super) fn promise<T>() -> (Promise<T>, Awaited<T>) {
    promise_with(())
}

pub(super) fn promise_with<T, P>(parcel: P) -> (Promise<T, P>, Awaited<T, P>) {
    let slot = Slot { content: Content::Parcel(parcel), is_over: false, waker: None };
    let slot = Arc::new(Mutex::new(slot));
    (Promise(Arc::clone(&slot)), Awaited(slot))
}

fn lock<T>(slot: &Mutex<T>) -> MutexGuard<'_, T> {
    slot.lock().unwrap_or_else(PoisonError::into_inner)
}

impl<T, P> Promise<T, P> {
    /// `None` from the second call on.
    pub(super) fn take_parcel(&self) -> Option<P> {
        let Content::Parcel(parcel) = lock(&self.0).take() else { return None };
        Some(parcel)
    }

    pub(super) fn keep(self, outcome: T) {
        lock(&self.0).content = Content::Outcome(outcome);
    }

    pub(super) fn prefetch(&self) {
        prefetch(&*self.0);
    }

    /// Whether the caller has dropped its future.
    pub(super) fn is_abandoned(&self) -> bool {
        Arc::strong_count(&self.0) == 1
    }
}

impl<T, P> Drop for Promise<T, P> {
    fn drop(&mut self) {
        let mut slot = lock(&self.0);
        slot.is_over = true;
        let waker = slot.waker.take();
        drop(slot);
        waker.into_iter().for_each(Waker::wake);
    }
}

impl<T, P> Future for Awaited<T, P> {
    type Output = Option<T>;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<T>> {
        let mut slot = lock(&self.0);
        if !slot.is_over {
            slot.waker = Some(context.waker().clone());
            return Poll::Pending;
        }
        let Content::Outcome(outcome) = slot.take() else { return Poll::Ready(None) };
        Poll::Ready(Some(outcome))
    }
}
