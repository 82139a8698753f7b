//! The one way in which threads and tasks pass values to each other. It wakes both through a [`Waker`].

use crate::Error;
use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker};

/// The name under which the only taker of a queue waits.
pub(crate) const OWNER: u64 = 0;

/// No code of this crate leaves the value of a mutex half changed, so a panic elsewhere does not spread.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

pub(crate) struct Queue<T>(Mutex<Content<T>>);

struct Content<T> {
    items: VecDeque<T>,
    /// Why the queue takes no more items. Those that it has can still be taken.
    end: Option<Error>,
    takers: Vec<Taker>,
}

struct Taker {
    name: u64,
    waker: Waker,
}

/// An item that a queue has not taken.
pub(crate) struct Rejected<T> {
    pub(crate) item: T,
    pub(crate) why: Error,
}

impl<T> Content<T> {
    fn poll_filled(&mut self, name: u64, cx: &Context<'_>) -> Poll<()> {
        if !self.items.is_empty() || self.end.is_some() {
            return Poll::Ready(());
        }
        match self.takers.iter_mut().find(|it| it.name == name) {
            Some(taker) => taker.waker.clone_from(cx.waker()),
            None => self.takers.push(Taker { name, waker: cx.waker().clone() }),
        }
        Poll::Pending
    }
}

fn wake<T>(mut content: MutexGuard<'_, Content<T>>) {
    let takers = std::mem::take(&mut content.takers);
    drop(content);
    takers.into_iter().for_each(|it| it.waker.wake());
}

impl<T> Queue<T> {
    pub(crate) fn new() -> Arc<Self> {
        Arc::new(Self(Mutex::new(Content {
            items: VecDeque::new(),
            end: None,
            takers: Vec::new(),
        })))
    }

    /// Adds an item, unless the queue is closed or has `most` items.
    pub(crate) fn offer(&self, item: T, most: usize) -> Result<(), Rejected<T>> {
        let mut content = lock(&self.0);
        let is_full = content.items.len() >= most;
        if let Some(why) = content.end.clone().or(is_full.then_some(Error::Busy)) {
            return Err(Rejected { item, why });
        }
        content.items.push_back(item);
        wake(content);
        Ok(())
    }

    /// Adds one of a number of items that the caller bounds. A closed queue drops it.
    pub(crate) fn push(&self, item: T) {
        let _ = self.offer(item, usize::MAX);
    }

    /// The first reason counts.
    pub(crate) fn close(&self, why: Error) {
        let mut content = lock(&self.0);
        content.end.get_or_insert(why);
        wake(content);
    }

    pub(crate) fn is_closed(&self) -> bool {
        lock(&self.0).end.is_some()
    }

    pub(crate) fn len(&self) -> usize {
        lock(&self.0).items.len()
    }

    pub(crate) fn take_all(&self) -> VecDeque<T> {
        std::mem::take(&mut lock(&self.0).items)
    }

    /// Ready once the queue has an item, or is closed.
    pub(crate) fn poll_filled(&self, cx: &Context<'_>) -> Poll<()> {
        lock(&self.0).poll_filled(OWNER, cx)
    }

    /// Takes the first item, for the taker with this name.
    pub(crate) fn poll_pop(&self, name: u64, cx: &Context<'_>) -> Poll<Result<T, Error>> {
        let mut content = lock(&self.0);
        let is_filled = content.poll_filled(name, cx);
        is_filled.map(|()| {
            let first = content.items.pop_front();
            first.ok_or_else(|| content.end.clone().unwrap_or(Error::Unknown))
        })
    }

    /// The taker with this name no longer waits.
    pub(crate) fn forget(&self, name: u64) {
        lock(&self.0).takers.retain(|it| it.name != name);
    }
}
