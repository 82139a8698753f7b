//! Takes one outcome from the machine to the thread or the task that waits for it.

use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker};

struct Slot<T> {
    outcome: Option<T>,
    is_over: bool,
    waker: Option<Waker>,
}

/// The machine's end. If it is dropped, the caller gets no outcome.
pub(super) struct Promise<T>(Arc<Mutex<Slot<T>>>);

/// The caller's end.
pub(super) struct Awaited<T>(Arc<Mutex<Slot<T>>>);

pub(super) fn promise<T>() -> (Promise<T>, Awaited<T>) {
    let slot = Arc::new(Mutex::new(Slot { outcome: None, is_over: false, waker: None }));
    (Promise(Arc::clone(&slot)), Awaited(slot))
}

fn lock<T>(slot: &Mutex<Slot<T>>) -> MutexGuard<'_, Slot<T>> {
    slot.lock().unwrap_or_else(PoisonError::into_inner)
}

impl<T> Promise<T> {
    pub(super) fn keep(self, outcome: T) {
        lock(&self.0).outcome = Some(outcome);
    }

    /// Whether the caller has dropped its future.
    pub(super) fn is_abandoned(&self) -> bool {
        Arc::strong_count(&self.0) == 1
    }
}

impl<T> Drop for Promise<T> {
    fn drop(&mut self) {
        let mut slot = lock(&self.0);
        slot.is_over = true;
        let waker = slot.waker.take();
        drop(slot);
        waker.into_iter().for_each(Waker::wake);
    }
}

impl<T> Future for Awaited<T> {
    type Output = Option<T>;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<T>> {
        let mut slot = lock(&self.0);
        if slot.is_over {
            return Poll::Ready(slot.outcome.take());
        }
        slot.waker = Some(context.waker().clone());
        Poll::Pending
    }
}
