//! The two ends between handles and their loop.

use crate::limits::CALLS;
use crate::queue::Queue;
use crate::{Error, Pending};
use std::sync::Arc;

/// What a handle gives its loop.
pub(crate) trait Call: Sized {
    /// Ends a call that has not begun.
    fn fail(self, why: Error);
}

/// What all clones of a handle share. The loop ends with the last of them.
pub(crate) struct Caller<C> {
    calls: Arc<Queue<C>>,
    ended: Arc<Queue<()>>,
}

/// The loop's end. It ends all calls when it is dropped, also in a panic or with its runtime.
pub(crate) struct Callee<C: Call> {
    pub(crate) calls: Arc<Queue<C>>,
    ended: Arc<Queue<()>>,
}

impl<C: Call> Callee<C> {
    pub(crate) fn new() -> Self {
        Self { calls: Queue::new(), ended: Queue::new() }
    }

    pub(crate) fn caller(&self) -> Arc<Caller<C>> {
        Arc::new(Caller { calls: Arc::clone(&self.calls), ended: Arc::clone(&self.ended) })
    }

    pub(crate) fn report_end(&self, why: Error) {
        self.ended.close(why);
    }
}

impl<C: Call> Drop for Callee<C> {
    fn drop(&mut self) {
        let why = Error::of_dropped_loop();
        self.calls.close(why.clone());
        self.calls.take_all().into_iter().for_each(|it| it.fail(why.clone()));
        self.report_end(why);
    }
}

impl<C: Call> Caller<C> {
    pub(crate) fn call(&self, call: C) {
        if let Err(rejected) = self.calls.offer(call, CALLS) {
            rejected.item.fail(rejected.why);
        }
    }

    pub(crate) fn stopped(&self) -> Pending<()> {
        Pending::end_of(&self.ended)
    }

    pub(crate) fn shutdown(&self) -> Pending<()> {
        self.calls.close(Error::ShutDown);
        self.stopped()
    }
}

impl<C> Drop for Caller<C> {
    fn drop(&mut self) {
        self.calls.close(Error::ShutDown);
    }
}
