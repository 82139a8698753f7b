//! Answers clients' queries.
//!
//! A query has no effect, so it needs neither a session nor a ticket, and any member answers it. A linearizable one waits for a
//! [read](super::reads) that begins after it has arrived. With an earlier read, its answer could lack a command that was answered in between.

use super::ceiling::Effect;
use super::encoded::{Encoded, SharedCommand};
use super::mode::Context;
use super::requests::{Caller, Guarantee, Reply, Unfit};
use super::{Mode, State, Status};
use crate::bounded::{List, Ring};
use crate::codec::{Codec, Malformed};
use crate::limits::{MAY_QUERY, MOST, QUERIES};
use crate::raft::Read;
use crate::replica;

/// The most bytes of all queries that wait.
const BYTES: usize = MOST.uncommitted_bytes as usize;

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
struct Query {
    from: Caller,
    bytes: SharedCommand,
}

/// The linearizable queries that wait.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
struct Queue {
    /// The one whose read begins in this step.
    next: Option<Query>,
    begun: Ring<(Read, Query), QUERIES>,
    /// The bytes of those that have begun.
    bytes: usize,
}

/// It has no queue before the first query.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub(super) struct Queries(List<Queue, { MAY_QUERY as usize }>);

impl Queries {
    fn queue(&mut self) -> Option<&mut Queue> {
        self.0.first_mut().filter(|_| MAY_QUERY)
    }

    /// Makes this the query whose read begins next, if there is room for it.
    fn expect(&mut self, from: Caller, bytes: &[u8]) -> Option<()> {
        let _ = self.0.push(Queue::default());
        let queue = self.queue()?;
        let has_room = queue.begun.room() > 0 && queue.bytes.saturating_add(bytes.len()) <= BYTES;
        has_room.then_some(())?;
        queue.next = Some(Query { from, bytes: SharedCommand::copy_of(bytes)? });
        Some(())
    }

    fn take_expected(&mut self) -> Option<Query> {
        self.queue()?.next.take()
    }

    /// The replica has begun a read. Returns whether it is that of a query.
    pub(super) fn begin(&mut self, read: Read) -> bool {
        let Some(queue) = self.queue() else { return false };
        let Some(query) = queue.next.take() else { return false };
        queue.bytes = queue.bytes.saturating_add(query.bytes.len());
        // `expect` has seen the room.
        let _ = queue.begun.push((read, query));
        true
    }

    /// Removes the first query, if its read is not after `last`.
    fn pop(&mut self, last: Option<Read>) -> Option<Query> {
        let queue = self.queue()?;
        queue.begun.get(0).filter(|it| last.is_none_or(|last| it.0 <= last))?;
        let (_, query) = queue.begun.pop_front()?;
        queue.bytes = queue.bytes.saturating_sub(query.bytes.len());
        Some(query)
    }
}

/// What a state answers to the query in these bytes. No other member reads them, so they need no version of the group.
pub(super) fn response_of<S: State>(state: &S, bytes: &[u8]) -> Result<S::Response, Unfit> {
    let query = Encoded::<S>::decode(bytes).ok_or(Unfit::Invalid)?;
    state.answer_query(&query).ok_or(Unfit::NoQuery)
}

impl Context<'_> {
    /// Handles a client's query, whose bytes begin with its [`Guarantee`].
    pub(super) fn take_query(
        &mut self,
        mode: &mut impl Mode,
        status: Status,
        from: Caller,
        mut bytes: &[u8],
    ) -> Result<(), Malformed> {
        if !MAY_QUERY {
            self.answer(from, encoding!(Reply::Rejected, Unfit::NoQuery));
            return Ok(());
        }
        match Guarantee::decode(&mut bytes)? {
            _ if bytes.len() > self.own.config.longest_command() => {
                self.reply(from, Reply::Rejected);
            }
            // The state of such a member may not be the group's.
            _ if status != Status::Running => self.reply(from, Reply::NotLeader(None)),
            Guarantee::Linearizable => self.begin_query(mode, from, bytes),
            Guarantee::PossiblyStale => {
                let state = mode.unmerged().unwrap_or(&mode.replica().state().inner);
                self.answer_query(from, state, bytes);
            }
            Guarantee::Certified => mode.take_certified_query(from, bytes, self),
        }
        Ok(())
    }

    fn begin_query(&mut self, mode: &mut impl Mode, from: Caller, bytes: &[u8]) {
        if self.waiting.reads.queries.expect(from, bytes).is_none() {
            return self.reply(from, Reply::Busy);
        }
        // The query stays expected unless the replica begins a read.
        let _ = mode.feed(replica::Input::Read, self);
        if self.waiting.reads.queries.take_expected().is_some() {
            // Between two epochs no other member can do better.
            let reply = if mode.room() == 0 { Reply::Busy } else { Reply::NotLeader(None) };
            self.reply(from, reply);
        }
    }

    fn answer_query(&mut self, to: Caller, state: &impl State, bytes: &[u8]) {
        match response_of(state, bytes) {
            Ok(response) => self.respond(to, Effect::Done(response)),
            Err(why) => _ = self.answer(to, encoding!(Reply::Rejected, why)),
        }
    }

    /// Answers the queries up to this read.
    pub(super) fn answer_queries<S: State>(&mut self, last: Read, state: &Encoded<S>) {
        // The member gives these queries up at the end of the step.
        if state.why_unusable().is_some() {
            return;
        }
        while let Some(query) = self.waiting.reads.queries.pop(Some(last)) {
            self.answer_query(query.from, &state.inner, &query.bytes);
        }
    }

    /// Sends the clients of the queries up to this read, or of all, to another member.
    pub(super) fn give_up_queries(&mut self, last: Option<Read>) {
        while let Some(query) = self.waiting.reads.queries.pop(last) {
            self.reply(query.from, Reply::NotLeader(None));
        }
    }
}
