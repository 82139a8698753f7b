//! One session with its lines. [`Asking`] decides which node gets a request, and how long to wait for it.

use super::lines::{Event, LineId, Readiness, Sharing, Wish};
use super::multiplex::Reply;
use super::names::pass_over;
use super::seats::{Late, Seat, Seats};
use super::steps::Steps;
use super::{Io, Party};
use crate::client::degraded::Aged;
use crate::client::session::{Asking, Failure, Heard, Next, ReplyOf, SaidOf, Trouble};
use crate::service::Service;
use crate::wire::diagnostics::{IDENTITY, request_under};
use crate::wire::frame::{self, Frames};
use crate::wire::protocol;
use quorate::time::Instant;
use std::mem;

/// `None` while the request goes on.
pub(super) type Ended<S> = Option<Result<Aged<SaidOf<S>>, Failure>>;

/// What the session has learned from its node. `None` while it waits.
type Learned<S> = Option<Heard<ReplyOf<S>>>;

enum Stage {
    Idle,
    /// It has a request for a line that is not ready.
    Waits(Frames),
    /// It sends the request when the node has said its identity.
    Identifies {
        request: Frames,
        asked_at: Instant,
    },
    Listens,
}

pub(super) struct Session<S: Service> {
    pub(super) asking: Asking<S>,
    party: Party,
    sharing: Sharing,
    seats: Seats,
    stage: Stage,
    /// The node that the stage is about, and when the stage ends.
    node: u8,
    until: Instant,
}

impl<S: Service> Session<S> {
    pub(super) const fn new(asking: Asking<S>, party: Party, sharing: Sharing) -> Self {
        let seats = Seats::NONE;
        Self { asking, party, sharing, seats, stage: Stage::Idle, node: 0, until: Instant::ORIGIN }
    }

    /// Does what [`Asking`] says, until the session must wait.
    pub(super) fn follow(&mut self, io: &mut Io, mut next: Next<SaidOf<S>>) -> Ended<S> {
        loop {
            let heard = match next {
                Next::Done(outcome) => {
                    self.stage = Stage::Idle;
                    return Some(outcome.map(|it| (it, self.asking.age())));
                }
                Next::Send { node, frame } => {
                    self.node = node;
                    self.take_seat(io);
                    self.send(io, Frames(frame))?
                }
                Next::Hear { node } => {
                    self.node = node;
                    self.listen(io)?
                }
            };
            next = self.asking.hear(io.now, self.node, heard);
        }
    }

    pub(super) fn hear(&mut self, io: &mut Io, line: LineId, event: Event<'_>) -> Ended<S> {
        let node = self.seats.iter().find(|it| it.line == line)?.node;
        let heard = match event {
            Event::Ready => self.resume(io, node)?,
            Event::Ended(ending) => self.lose(io, node, ending.trouble(self.asking.group()))?,
            Event::Reply(reply) => self.take_reply(io, node, reply)?,
            Event::Frame(body) => match Reply::read(body) {
                Ok(reply) => self.take_reply(io, node, reply)?,
                Err(error) => self.lose(io, node, Trouble::lost(&error))?,
            },
        };
        self.go_on(io, heard)
    }

    pub(super) fn tick(&mut self, io: &mut Io) -> Ended<S> {
        let seat = self.seats.get(self.node);
        let heard = match self.stage {
            Stage::Idle => return None,
            _ if !io.is_due(self.until) => return None,
            Stage::Listens => Heard::Nothing,
            // The line stays, because an earlier attempt may still be on its way.
            Stage::Waits(_) if matches!(io.lines.readiness(seat?.line), Readiness::Stuck) => {
                Heard::NotReached(Trouble::silence())
            }
            Stage::Waits(_) | Stage::Identifies { .. } => {
                self.lose(io, self.node, Trouble::silence())?
            }
        };
        self.go_on(io, heard)
    }

    /// Leaves all lines.
    pub(super) fn close(mut self, io: &mut Io) {
        for node in Vec::from_iter(self.seats.iter().map(|it| it.node)) {
            self.leave(io, node);
        }
    }

    fn go_on(&mut self, io: &mut Io, heard: Heard<ReplyOf<S>>) -> Ended<S> {
        let next = self.asking.hear(io.now, self.node, heard);
        self.follow(io, next)
    }

    /// Makes sure that the session has a line to its node.
    fn take_seat(&mut self, io: &mut Io) {
        let now = io.now.mono;
        // A node that has shown its identity still has its address, so the usual request compares no text.
        let address = self.asking.must_identify(self.node).then(|| self.asking.address(self.node));
        let fits = |it: &Seat| io.lines.suits(now, it.line, address, self.asking.sought());
        if !self.asking.doubts_connection() && self.seats.get(self.node).is_some_and(fits) {
            return;
        }
        self.leave(io, self.node);
        if self.asking.sought().is_some() {
            pass_over(self.asking.address(self.node));
        }
        let (each, end) = self.asking.steps(self.node);
        let line = io.lines.join(now, self.party, self.wish(), Steps::new(each, end));
        self.seats.add(Seat::new(self.node, line));
    }

    fn wish(&self) -> Wish<'_> {
        Wish {
            address: self.asking.address(self.node),
            group: self.asking.group(),
            sharing: self.sharing,
            node: self.asking.sought(),
        }
    }

    fn leave(&mut self, io: &mut Io, node: u8) {
        let Some(seat) = self.seats.remove(node) else { return };
        seat.unanswered().for_each(|it| io.lines.forget(seat.line, it));
        io.lines.leave(seat.line, self.party);
    }

    fn send(&mut self, io: &mut Io, request: Frames) -> Learned<S> {
        let now = io.now.mono;
        let seat = self.seats.get_mut(self.node)?;
        let id = match io.lines.readiness(seat.line) {
            Readiness::Ready(id) => id,
            Readiness::Stuck => {
                return self.wait(io, Stage::Waits(request), self.asking.deadline());
            }
            // The reason comes as an event.
            Readiness::Gone => return self.wait(io, Stage::Waits(request), now),
            Readiness::Opens(of_line) => {
                let (each, end) = self.asking.steps(self.node);
                // A more patient session may have begun the line.
                let until = if of_line > each { now.after(each).min(end) } else { end };
                return self.wait(io, Stage::Waits(request), until);
            }
        };
        if let Some(id) = id.filter(|_| mem::take(&mut seat.is_new)) {
            let is_missed = self.asking.misses_leader(self.node, id);
            self.asking.reached(self.node, id);
            if is_missed {
                self.take_seat(io);
                return self.send(io, request);
            }
        }
        if !self.asking.must_identify(self.node) {
            self.write(io, &request);
            return self.listen(io);
        }
        seat.late.clear();
        let question = request_under(IDENTITY, self.asking.group()).unwrap_or_default();
        self.write(io, &Frames(question));
        let until = self.asking.identify_by(now, self.node);
        self.wait(io, Stage::Identifies { request, asked_at: now }, until)
    }

    fn write(&mut self, io: &mut Io, frames: &Frames) {
        let Some(seat) = self.seats.get_mut(self.node) else { return };
        io.lines.request(io.now.mono, self.party, frames, seat);
    }

    fn wait(&mut self, io: &mut Io, stage: Stage, until: Instant) -> Learned<S> {
        self.stage = stage;
        self.until = until;
        io.wake_at(until);
        None
    }

    fn listen(&mut self, io: &mut Io) -> Learned<S> {
        self.wait(io, Stage::Listens, self.asking.deadline());
        let Late { number, body } = self.seats.get_mut(self.node)?.late.pop_front()?;
        self.take_reply(io, self.node, Reply { to: None, number, body: &body })
    }

    /// The line to a node has become ready.
    fn resume(&mut self, io: &mut Io, node: u8) -> Learned<S> {
        let Stage::Waits(request) = &mut self.stage else { return None };
        let request = (node == self.node).then(|| Frames(mem::take(&mut request.0)))?;
        if self.asking.sought().is_some() {
            let seat =
                self.seats.get_mut(node).filter(|it| it.is_new && self.sharing == Sharing::All);
            seat.into_iter()
                .for_each(|it| it.line = io.lines.move_to_twin(io.now.mono, it.line, self.party));
        }
        self.send(io, request)
    }

    /// Gives up the line to a node.
    fn lose(&mut self, io: &mut Io, node: u8, trouble: Trouble) -> Learned<S> {
        self.leave(io, node);
        match self.stage {
            _ if node != self.node => None,
            Stage::Idle => None,
            Stage::Waits(_) => Some(Heard::NotReached(trouble)),
            Stage::Identifies { .. } => {
                pass_over(self.asking.address(node));
                Some(Heard::NotReached(trouble))
            }
            Stage::Listens => Some(Heard::Lost(trouble)),
        }
    }

    fn take_reply(&mut self, io: &mut Io, node: u8, reply: Reply<'_>) -> Learned<S> {
        let Reply { to, number, body } = reply;
        let seat = self.seats.get_mut(node)?;
        to.into_iter().for_each(|it| seat.note_answered(it));
        if node != self.node || matches!(self.stage, Stage::Idle | Stage::Waits(_)) {
            seat.keep_late(Late { number, body: body.to_vec() });
            return None;
        }
        let body = match frame::decode(body) {
            Ok(body) => body,
            Err(error) => return self.lose(io, node, Trouble::lost(&error)),
        };
        let Stage::Identifies { request, asked_at } = &mut self.stage else {
            return Some(Heard::Reply(protocol::Reply { number, body }));
        };
        // A late reply to an earlier attempt is dropped.
        let request = (number == IDENTITY).then(|| Frames(mem::take(&mut request.0)))?;
        let round_trip = io.now.mono.since(*asked_at);
        if let Err(trouble) = self.asking.identified(io.now, node, &body) {
            return self.lose(io, node, trouble);
        }
        self.asking.connected(io.now, round_trip);
        self.write(io, &request);
        self.listen(io)
    }
}
