//! Submits the commands of clients, as far as the machine has room.

use super::Driver;
use super::machine::Core;
use super::runtime::Io;
use crate::service::Service;
use crate::service::size::{WAITING_BYTES, weight_of};
use quorate::Refused;
use quorate::limits::Limit;
use quorate::replica::{self, Input};
use quorate::time::Now;

/// A client's request, with its connection and its number there.
pub(super) type Asked<S> = (replica::Request<<S as quorate::StateMachine>::Command>, (u64, u64));

impl<S: Service, M: Core<S>> Driver<S, M> {
    /// Lets the requests for which the machine has no room wait for its next commit, up to one batch of them and
    /// [`WAITING_BYTES`].
    fn hold_back(&mut self, room: usize, io: &mut impl Io) {
        let weight = |all: &[_]| all.iter().map(weight_of::<S>).sum::<u64>();
        self.held_bytes += weight(&self.batch);
        let callers = self.clients.submitting.drain(..).map(|it| it.0);
        self.held.extend(self.batch.drain(..).zip(callers));
        for (request, from) in self.held.drain(..room.min(self.held.len())) {
            self.clients.submits(from, &request);
            self.batch.push(request);
        }
        self.held_bytes = self.held_bytes.saturating_sub(weight(&self.batch));
        while (self.held.len() > self.core.replica().raft().config().limits.batch
            || self.held_bytes > WAITING_BYTES)
            && let Some((request, from)) = self.held.pop_back()
        {
            self.held_bytes = self.held_bytes.saturating_sub(weight_of::<S>(&request));
            self.member(io).refuse(from, Refused::Full(Limit::Entries));
        }
    }

    /// Submits the client requests that were collected.
    pub(super) fn submit(&mut self, now: Now, io: &mut impl Io) {
        let room = self.core.room_for_requests().unwrap_or(usize::MAX);
        if room < self.batch.len() || !self.held.is_empty() {
            self.hold_back(room, io);
        }
        if self.batch.is_empty() {
            return;
        }
        let batch = std::mem::take(&mut self.batch);
        if let Err(refused) = self.feed(now, Input::Submit { requests: &batch }, io) {
            self.member(io).refuse_submitted(refused);
        }
        self.batch = batch;
        self.batch.clear();
        self.clients.submitting.clear();
    }
}
