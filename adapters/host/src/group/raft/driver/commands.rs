//! Submits the commands of clients, and replies when their entries are applied.

use super::Driver;
use super::machine::Core;
use super::runtime::Io;
use crate::service::Service;
use crate::service::size::{WAITING_BYTES, weight_of};
use crate::wire::protocol::{ReplyBody, session_of};
use quorate::Refused;
use quorate::id::{ClientId, EntryId, Index};
use quorate::limits::Limit;
use quorate::membership::roster::MemberId;
use quorate::replica::{self, Input, Outcome};
use quorate::time::{Instant, Now};

/// A client's request, with its connection and its number there.
pub(super) type Asked<S> = (replica::Request<<S as quorate::StateMachine>::Command>, (u64, u64));

/// A client that waits for an entry to be applied.
#[derive(Debug)]
pub(super) struct Waiter {
    pub(super) index: Index,
    pub(super) since: Instant,
    pub(super) connection: u64,
    pub(super) number: u64,
    pub(super) waits_for: WaitsFor,
}

/// The request that a client waits for.
#[derive(Debug)]
pub(super) enum WaitsFor {
    /// A request of a client session, by its sequence number.
    Session(ClientId, u64),
    Join(MemberId),
    Leave(MemberId),
}

impl<S: Service, M: Core<S>> Driver<S, M> {
    /// Lets the requests for which the machine has no room wait for its next commit, up to one batch of them and
    /// [`WAITING_BYTES`].
    fn hold_back(&mut self, room: usize, io: &mut impl Io) {
        let weight = |all: &[_]| all.iter().map(weight_of::<S>).sum::<u64>();
        self.held_bytes += weight(&self.batch);
        self.held.extend(self.batch.drain(..).zip(self.batch_from.drain(..)));
        (self.batch, self.batch_from) = self.held.drain(..room.min(self.held.len())).unzip();
        self.held_bytes = self.held_bytes.saturating_sub(weight(&self.batch));
        while (self.held.len() > self.core.replica().raft().config().limits.batch
            || self.held_bytes > WAITING_BYTES)
            && let Some((request, (connection, number))) = self.held.pop_back()
        {
            self.held_bytes = self.held_bytes.saturating_sub(weight_of::<S>(&request));
            self.reply(connection, number, self.refusal(Refused::Full(Limit::Entries)), io);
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
        let stepped = self.step(now, Input::Submit { requests: &batch });
        self.batch = batch;
        match stepped {
            Ok(()) => self.perform(io),
            Err(refused) => {
                for (connection, number) in std::mem::take(&mut self.batch_from) {
                    let body = self.refusal(refused);
                    self.reply(connection, number, body, io);
                }
            }
        }
        self.batch.clear();
        self.batch_from.clear();
    }

    /// Makes the clients of the submitted batch wait for their entries, which begin at `first`.
    pub(super) fn wait_from(&mut self, first: EntryId) {
        self.submitted_in = first.term;
        let (mut index, since) = (first.index, self.turn);
        for ((connection, number), request) in self.batch_from.drain(..).zip(&self.batch) {
            let (client, sequence) = session_of(request);
            let waits_for = WaitsFor::Session(client, sequence);
            self.waiting.push_back(Waiter { index, since, connection, number, waits_for });
            index = index.next();
        }
    }

    /// Replies to the clients whose entries are applied.
    pub(super) fn reply_up_to(&mut self, applied: Index, io: &mut impl Io) {
        while self.waiting.front().is_some_and(|waiter| waiter.index <= applied) {
            let Some(waiter) = self.waiting.pop_front() else { return };
            let body = match waiter.waits_for {
                WaitsFor::Session(client, sequence) => {
                    self.observer.committed(self.turn.since(waiter.since));
                    if S::IS_DETACHED {
                        self.core.outcome(waiter.index)
                    } else {
                        self.outcome(client, sequence)
                    }
                }
                WaitsFor::Join(id) => self.joined(id),
                WaitsFor::Leave(id) => self.departure(id).unwrap_or(ReplyBody::Left),
            };
            self.reply(waiter.connection, waiter.number, body, io);
        }
    }

    pub(super) fn outcome(
        &self,
        client: ClientId,
        sequence: u64,
    ) -> ReplyBody<S::Response, S::Answer> {
        match self.core.replica().outcome(client, sequence) {
            Outcome::Opened => ReplyBody::Opened,
            Outcome::Done(response) => ReplyBody::Done(response.clone()),
            Outcome::Superseded => ReplyBody::Superseded,
            Outcome::NoSession => ReplyBody::NoSession,
        }
    }
}
