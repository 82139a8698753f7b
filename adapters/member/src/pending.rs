//! The result of a call, for tasks and for threads.

use crate::Error;
use crate::queue::{OWNER, Queue};
use crate::runtime::block_on;
use std::fmt;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll};

/// The result of a call that has begun. In a task, `.await` it. On a thread, [`wait`](Self::wait) for it.
///
/// The call goes on if you drop this. So a command still takes effect at most once, and in the order of the calls.
///
/// ```
/// # use quorate_member::{Error, Pending};
/// async fn in_a_task(call: Pending<u64>) -> Result<u64, Error> {
///     call.await
/// }
///
/// fn on_a_thread(call: Pending<u64>) -> Result<u64, Error> {
///     call.wait()
/// }
/// ```
#[must_use = "the call goes on, but you do not learn whether it has failed"]
pub struct Pending<T> {
    queue: Arc<Queue<T>>,
    /// Tells this taker from others of the same queue.
    name: u64,
    /// The result if the queue is closed.
    on_end: fn(Error) -> Result<T, Error>,
}

/// Ends a [`Pending`]. If it is dropped instead, as in a panic, the result is [`Error::Unknown`].
pub(crate) struct Reply<T>(Arc<Queue<T>>);

impl<T> Reply<T> {
    pub(crate) fn new() -> Self {
        Self(Queue::new())
    }

    pub(crate) fn pending(&self) -> Pending<T> {
        Pending::next_of(&self.0)
    }

    pub(crate) fn send(self, result: Result<T, Error>) {
        match result {
            Ok(value) => self.0.push(value),
            Err(error) => self.0.close(error),
        }
    }
}

impl<T> Drop for Reply<T> {
    fn drop(&mut self) {
        self.0.close(Error::Unknown);
    }
}

impl<T> Pending<T> {
    /// Takes an item only when it is polled.
    pub(crate) fn next_of(queue: &Arc<Queue<T>>) -> Self {
        static NAMES: AtomicU64 = AtomicU64::new(OWNER + 1);
        Self { queue: Arc::clone(queue), name: NAMES.fetch_add(1, Ordering::Relaxed), on_end: Err }
    }

    pub(crate) fn ready(result: Result<T, Error>) -> Self {
        let reply = Reply::new();
        let pending = reply.pending();
        reply.send(result);
        pending
    }

    /// Blocks this thread until the call has ended. Do not call it in a task: the member may need that task's thread.
    ///
    /// # Errors
    /// Those of the call.
    pub fn wait(self) -> Result<T, Error> {
        block_on(self)
    }
}

impl Pending<()> {
    /// Waits until this queue is closed. A shutdown is no error.
    pub(crate) fn end_of(queue: &Arc<Queue<()>>) -> Self {
        let mut pending = Self::next_of(queue);
        pending.on_end = |why| if matches!(why, Error::ShutDown) { Ok(()) } else { Err(why) };
        pending
    }
}

impl<T> Future for Pending<T> {
    type Output = Result<T, Error>;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        self.queue.poll_pop(self.name, cx).map(|it| it.or_else(self.on_end))
    }
}

impl<T> Drop for Pending<T> {
    fn drop(&mut self) {
        self.queue.forget(self.name);
    }
}

impl<T> fmt::Debug for Pending<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Pending").finish_non_exhaustive()
    }
}
