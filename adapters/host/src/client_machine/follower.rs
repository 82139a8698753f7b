//! Asks the nodes of a hybrid group who its members are, while a signed request has no answer. [`KnownMembers`] decides.

use super::Io;
use super::dial::{Handshake, Target};
use super::lines::{Event, LineId};
use super::steps::Steps;
use crate::client::members::KnownMembers;
use crate::client::members::known::FETCH;
use crate::config::hybrid::Config;
use crate::service::Service;
use crate::wire::diagnostics::{named_in, request_under};
use crate::wire::frame;
use crate::wire::protocol::Reply;
use quorate::codec::Codec;
use quorate::id::GroupId;
use quorate::time::Instant;
use std::time::Duration;

/// The part of its agent that has the follower's line.
pub(super) const FOLLOWER: usize = usize::MAX;

struct Question {
    line: LineId,
    number: u64,
    steps: Steps,
    began: Instant,
}

pub(super) struct Follower {
    known: KnownMembers,
    /// [`KnownMembers::hear`] for the group's state.
    hear: fn(&mut KnownMembers, Option<String>, Duration),
    question: Option<Question>,
    /// When the question or the pause ends. `None` while no request is under way.
    until: Option<Instant>,
}

impl Follower {
    pub(super) fn new<S: Service<Command: Codec>>(known: KnownMembers) -> Self {
        Self { known, hear: KnownMembers::hear::<S>, question: None, until: None }
    }

    /// The configuration with the newest members that are known.
    pub(super) fn config(&self) -> &Config {
        self.known.config()
    }

    /// Begins a pause, after which a round of questions begins.
    pub(super) fn pause(&mut self, io: &mut Io) {
        self.wait(io, io.now.mono.after(KnownMembers::PAUSE.into()));
    }

    pub(super) fn stop(&mut self, io: &mut Io) {
        self.until = None;
        self.question.take().into_iter().for_each(|it| io.lines.leave(it.line, io.party(FOLLOWER)));
    }

    /// Returns whether the members have changed.
    pub(super) fn tick(&mut self, io: &mut Io) -> bool {
        self.until.is_some_and(|at| io.is_due(at)) && self.go_on(io, None)
    }

    /// Returns whether the members have changed.
    pub(super) fn hear(&mut self, io: &mut Io, line: LineId, event: Event<'_>) -> bool {
        let Some(&Question { number, steps, .. }) =
            self.question.as_ref().filter(|it| it.line == line)
        else {
            return false;
        };
        match event {
            Event::Ready => {
                io.lines.send(line, &request_under(number, self.group()).unwrap_or_default());
                self.wait(io, steps.until(io.now.mono));
                false
            }
            Event::Frame(body) => {
                let reply = frame::decode::<Reply<(), ()>>(body).ok();
                self.go_on(io, reply.and_then(|it| named_in(it.body)))
            }
            Event::Ended(_) | Event::Reply(_) => self.go_on(io, None),
        }
    }

    fn group(&self) -> GroupId {
        GroupId::new(self.config().node.group.id)
    }

    fn wait(&mut self, io: &mut Io, until: Instant) {
        self.until = Some(until);
        io.wake_at(until);
    }

    /// Takes the answer to the question, if there is one, and asks the next.
    fn go_on(&mut self, io: &mut Io, answer: Option<String>) -> bool {
        let now = io.now.mono;
        let before = self.known.generation();
        if let Some(Question { began, .. }) = self.question {
            (self.hear)(&mut self.known, answer, now.since(began).into());
        }
        self.stop(io);
        let has_changed = self.known.generation() != before;
        let next = if has_changed { None } else { self.known.question() };
        let Some(((address, number), steps)) =
            next.zip(Steps::once(now, KnownMembers::ATTEMPT, FETCH).ok())
        else {
            self.pause(io);
            return has_changed;
        };
        let target = Target { address, group: self.group(), handshake: Handshake::Client };
        let line = io.lines.open(now, io.party(FOLLOWER), target, steps);
        self.question = Some(Question { line, number, steps, began: now });
        self.wait(io, steps.end);
        false
    }
}
