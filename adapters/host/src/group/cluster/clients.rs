//! The clients that wait for one group, and their replies. Every request gets exactly one.

use super::Io;
use super::state::{AnswerOf, Inner, QueryOf, RequestOf, ResponseOf, State};
use crate::logging::{Level, Line};
use crate::service::Service;
use crate::service::queries::{RESPONSE_TOO_LONG, TOO_MUCH};
use crate::wire::frame::{self, Kind};
use crate::wire::protocol::{Reply, ReplyBody, session_of};
use quorate::id::{ClientId, GroupId, Index};
use quorate::raft::Read;
use quorate::replica::{self, Outcome, Replica};
use serde::Serialize;
use std::collections::VecDeque;

/// The reply to a client of any group.
pub(super) type Body<S> = ReplyBody<Inner<ResponseOf<S>>, Inner<AnswerOf<S>>>;

/// A request: its connection, and its number there.
pub(super) type From = (u64, u64);

/// What waits for a linearizable read.
pub(super) enum Reading<S: Service> {
    /// A client's query.
    Query(From, QueryOf<S>),
    /// A request for a backup.
    Backup(From),
    /// A request for a group that this node does not have. The directory tells whether it exists.
    Group(GroupId, u64, RequestOf<S>),
}

/// The clients that wait for one group.
pub(super) struct Clients<S: Service> {
    /// The requests that the present step submits, in the order of their entries.
    submitting: Vec<(From, ClientId, u64)>,
    /// Those whose entries are not applied yet, in log order.
    waiting: VecDeque<(Index, From, ClientId, u64)>,
    /// Reads in the order in which they become linearizable.
    reading: VecDeque<(Read, Reading<S>)>,
    /// The read that the present step begins.
    begins: Option<Reading<S>>,
}

impl<S: Service> Default for Clients<S> {
    fn default() -> Self {
        let (submitting, waiting) = (Vec::new(), VecDeque::new());
        Self { submitting, waiting, reading: VecDeque::new(), begins: None }
    }
}

impl<S: Service> Clients<S> {
    /// How many reads wait.
    pub(super) fn reads(&self) -> usize {
        self.reading.len()
    }

    /// The next step submits this request.
    pub(super) fn submits<C>(&mut self, from: From, request: &replica::Request<C>) {
        let (client, sequence) = session_of(request);
        self.submitting.push((from, client, sequence));
    }

    /// The next step begins this read.
    pub(super) fn begins(&mut self, reading: Reading<S>) {
        self.begins = Some(reading);
    }

    /// The step refused what it was given: returns the requests, which had no effect.
    pub(super) fn refused(&mut self) -> (Vec<From>, Option<Reading<S>>) {
        let submitted = std::mem::take(&mut self.submitting);
        (submitted.into_iter().map(|it| it.0).collect(), self.begins.take())
    }

    /// The submitted requests are in the log, from this entry on.
    pub(super) fn submitted(&mut self, first: Index) {
        let mut index = first;
        for (from, client, sequence) in self.submitting.drain(..) {
            self.waiting.push_back((index, from, client, sequence));
            index = index.next();
        }
    }

    /// The read that the step began has this name.
    pub(super) fn reading(&mut self, read: Read) {
        self.reading.extend(self.begins.take().map(|reading| (read, reading)));
    }

    /// Removes the requests whose entries are applied, with their replies.
    pub(super) fn applied(
        &mut self,
        replica: &Replica<State<S>>,
        index: Index,
    ) -> Vec<(From, Body<S>)> {
        let done = self.waiting.partition_point(|(at, ..)| *at <= index);
        let done = self.waiting.drain(..done);
        done.map(|(_, from, client, sequence)| {
            let body = match replica.outcome(client, sequence) {
                Outcome::Opened => ReplyBody::Opened,
                Outcome::Done(response) => ReplyBody::Done(Inner(response.clone())),
                Outcome::Superseded => ReplyBody::Superseded,
                Outcome::NoSession => ReplyBody::NoSession,
            };
            (from, body)
        })
        .collect()
    }

    /// Removes the requests up to this entry, each with its entry.
    pub(super) fn up_to(&mut self, index: Index) -> impl Iterator<Item = (Index, From)> {
        let done = self.waiting.partition_point(|(at, ..)| *at <= index);
        self.waiting.drain(..done).map(|it| (it.0, it.1))
    }

    /// Removes the reads up to this one.
    pub(super) fn read_up_to(&mut self, read: Read) -> Vec<Reading<S>> {
        let done = self.reading.partition_point(|(at, _)| *at <= read);
        self.reading.drain(..done).map(|it| it.1).collect()
    }

    /// Removes everything: the submitted requests, whose outcome is unknown, and the reads.
    pub(super) fn all(&mut self) -> (Vec<From>, Vec<Reading<S>>) {
        let waiting = self.waiting.drain(..).map(|it| it.1).collect();
        (waiting, self.reading.drain(..).map(|it| it.1).collect())
    }
}

/// Sends a reply to a client of a group.
pub(super) fn reply<S: Service>(group: GroupId, from: From, body: Body<S>, io: &mut impl Io) {
    reply_with(group, from, body, io);
}

/// The same, with the response or the answer of one kind of group.
pub(super) fn reply_with<R: Serialize, A: Serialize>(
    group: GroupId,
    (connection, number): From,
    body: ReplyBody<R, A>,
    io: &mut impl Io,
) {
    let is_answer = matches!(body, ReplyBody::Answer(_));
    let frame = frame::encode(Kind::Reply, group, &Reply { number, body }).or_else(|_| {
        // The reply is too large to be sent.
        let body: ReplyBody<R, A> = if is_answer {
            ReplyBody::Rejected(TOO_MUCH.to_owned())
        } else {
            io.log(&Line::new(Level::Warn, format!("group {group}: {RESPONSE_TOO_LONG}")));
            ReplyBody::Unknown
        };
        frame::encode(Kind::Reply, group, &Reply { number, body })
    });
    if let Ok(frame) = frame {
        io.reply(connection, frame);
    }
}
