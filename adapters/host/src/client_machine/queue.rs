//! The requests that wait for their turn, in the order of their arrival.

use super::Io;
use crate::client::waiting::time_left;
use quorate::time::{Instant, Span};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The queue drops the requests of callers that have gone when it has this length, and then whenever it has doubled.
const SHORT: usize = 64;

/// How long a request may take.
#[derive(Clone, Copy, Debug)]
pub enum Timeout {
    /// Counted from when its turn comes.
    FromTurn(Duration),
    /// Counted from the call.
    FromCall(Duration),
}

impl Timeout {
    pub(super) const fn whole(self) -> Duration {
        let (Self::FromTurn(whole) | Self::FromCall(whole)) = self;
        whole
    }
}

pub(super) trait Queued {
    fn timeout(&self) -> Timeout;
    /// Whether its caller has dropped the future.
    fn is_abandoned(&self) -> bool;
}

pub(super) struct Waiting<T> {
    pub(super) request: T,
    since: Instant,
}

impl<T: Queued> Waiting<T> {
    /// When the caller gives up, if the wait counts.
    pub(super) fn end(&self) -> Option<Instant> {
        let Timeout::FromCall(within) = self.request.timeout() else { return None };
        Some(self.since.after(within.into()))
    }

    /// The time that the request has if it begins now. `None` if that is [too little](time_left).
    pub(super) fn time_left(&self, now: Instant) -> Option<Duration> {
        let waited = Span::millis(now.since(self.since).as_millis());
        match self.request.timeout() {
            Timeout::FromTurn(within) => Some(within),
            Timeout::FromCall(within) => time_left(within, waited.into()),
        }
    }
}

/// It has at most twice as many requests as callers wait, or [`SHORT`].
pub(super) struct Queue<T> {
    waiting: BTreeMap<u64, Waiting<T>>,
    ends: BTreeSet<(Instant, u64)>,
    last: u64,
    /// The length at which it looks for abandoned requests.
    longest: usize,
}

impl<T: Queued> Queue<T> {
    pub(super) const fn new() -> Self {
        Self { waiting: BTreeMap::new(), ends: BTreeSet::new(), last: 0, longest: SHORT }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    pub(super) fn push(&mut self, io: &mut Io, request: T) {
        if self.waiting.len() >= self.longest {
            self.waiting.retain(|_, it| !it.request.is_abandoned());
            self.ends.retain(|it| self.waiting.contains_key(&it.1));
            self.longest = SHORT.max(2 * self.waiting.len());
        }
        self.last += 1;
        let waiting = Waiting { request, since: io.now.mono };
        if let Some(end) = waiting.end() {
            self.ends.insert((end, self.last));
            io.wake_at(end);
        }
        self.waiting.insert(self.last, waiting);
    }

    /// Takes the first request whose caller still waits, if it is wanted.
    pub(super) fn pop_if(
        &mut self,
        is_wanted: impl FnOnce(&Waiting<T>) -> bool,
    ) -> Option<Waiting<T>> {
        loop {
            let (&ticket, first) = self.waiting.first_key_value()?;
            if !first.request.is_abandoned() {
                return is_wanted(first).then(|| self.remove(ticket))?;
            }
            self.remove(ticket);
        }
    }

    /// Takes a request whose time is over, or sets the alarm for the next one.
    pub(super) fn pop_expired(&mut self, io: &mut Io) -> Option<T> {
        let &(end, ticket) = self.ends.first()?;
        io.is_due(end).then(|| self.remove(ticket))?.map(|it| it.request)
    }

    fn remove(&mut self, ticket: u64) -> Option<Waiting<T>> {
        let waiting = self.waiting.remove(&ticket)?;
        waiting.end().into_iter().for_each(|end| _ = self.ends.remove(&(end, ticket)));
        Some(waiting)
    }
}
