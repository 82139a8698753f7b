//! The proposals of the handles, in the order of their calls.

use super::{Command, Response, SendMode};
use crate::Error;
use crate::error::response;
use crate::limits::CALLS;
use crate::pending::Reply;
use quorate::member::Member;
use quorate::member::client::Refusal;
use quorate::time::{Instant, Now};
use std::collections::VecDeque;

struct Waiting<M: SendMode> {
    command: Command<M>,
    reply: Reply<Response<M>>,
    until: Instant,
}

pub(super) struct Proposals<M: SendMode> {
    /// The member takes none while it starts, or while too many are under way.
    waiting: VecDeque<Waiting<M>>,
    /// The member ends them in this order.
    under_way: VecDeque<Reply<Response<M>>>,
}

impl<M: SendMode> Proposals<M> {
    pub(super) const fn new() -> Self {
        Self { waiting: VecDeque::new(), under_way: VecDeque::new() }
    }

    pub(super) fn add(&mut self, command: Command<M>, reply: Reply<Response<M>>, until: Instant) {
        if self.waiting.len() < CALLS {
            self.waiting.push_back(Waiting { command, reply, until });
        } else {
            reply.send(Err(Error::Busy));
        }
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        self.waiting.front().map(|it| it.until)
    }

    /// Gives the member as many as it takes.
    pub(super) fn begin(&mut self, member: &mut Member<M>, now: Now) {
        while let Some(it) = self.waiting.pop_front() {
            match member.propose(now, &it.command) {
                Ok(_) => self.under_way.push_back(it.reply),
                Err(Refusal::Unavailable) if now.mono < it.until => {
                    return self.waiting.push_front(it);
                }
                Err(why) => it.reply.send(Err(Error::Refused(why))),
            }
        }
    }

    pub(super) fn conclude(&mut self, member: &Member<M>) {
        for (_, outcome) in member.outcomes() {
            if let Some(reply) = self.under_way.pop_front() {
                reply.send(response(outcome.clone()));
            }
        }
    }

    pub(super) fn end(&mut self, why: &Error) {
        self.under_way.drain(..).for_each(|it| it.send(Err(Error::Unknown)));
        self.waiting.drain(..).for_each(|it| it.reply.send(Err(why.clone())));
    }
}
