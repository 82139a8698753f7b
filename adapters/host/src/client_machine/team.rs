//! Client IDs with one key that share one link to each member. Each ID has one request at a time.

use super::Io;
use super::dial::{Handshake, Target};
use super::lines::{Event, LineId};
use super::link::Link;
use crate::client::signed::{Call, Caller};
use crate::config::council::Config;
use crate::service::Service;
use crate::signing::Reply;
use crate::sorted::SortedMap;
use crate::wire::frame::{self, Kind as Frame};
use quorate::client::broadcast::{Answer, Kind, Outcome};
use quorate::id::{GroupId, Slot};
use quorate::time::Now;
use std::mem;
use std::sync::Arc;
use std::time::Duration;

/// [`Caller::hear_all`] for the state that a council runs.
pub(super) type Hear = fn(&mut [Caller], Now, Vec<Reply>, &mut dyn FnMut(usize, Call));

pub(super) fn hear<S: Service>(
    callers: &mut [Caller],
    now: Now,
    replies: Vec<Reply>,
    out: &mut dyn FnMut(usize, Call),
) {
    Caller::hear_all::<S>(callers, now, replies, out);
}

/// A request that has ended.
pub(super) struct Ended {
    /// The place of its caller in the team.
    pub(super) nth: usize,
    /// `None` if not enough members have given the same in time.
    pub(super) answer: Option<Answer<Vec<u8>>>,
}

pub(super) struct Team {
    pub(super) callers: Vec<Caller>,
    /// The part of its agent.
    part: usize,
    group: GroupId,
    links: SortedMap<Slot, Link>,
    hear: Option<Hear>,
    /// The replies of this step. Their signatures are checked together.
    replies: Vec<Reply>,
    /// What is still to be done, with the place of the caller.
    calls: Vec<(usize, Call)>,
}

impl Team {
    /// It connects in the name of the first caller.
    pub(super) fn new(config: &Config, mut callers: Vec<Caller>, part: usize) -> Self {
        if callers.len() > 1 {
            callers = callers.into_iter().map(Caller::signing_together).collect();
        }
        let mut it = Self {
            callers,
            part,
            group: config.group,
            links: SortedMap::new(),
            hear: None,
            replies: Vec::new(),
            calls: Vec::new(),
        };
        it.add_links(config);
        it
    }

    fn add_links(&mut self, config: &Config) {
        let Some(greet) = self.callers.first().map(|it| Arc::new(it.greeter())) else { return };
        self.group = config.group;
        for to in config.machine(0).members.iter() {
            let Some(address) = config.address(to).map(str::to_owned) else { continue };
            let greet = Arc::clone(&greet);
            let handshake = Handshake::Signed(Arc::new(move |nonce| greet(to, nonce)));
            let target = Target { address, group: self.group, handshake };
            self.links.insert(to, Link::new(target, self.part));
        }
    }

    /// Goes on with the council that follows a change of the members.
    pub(super) fn follow(&mut self, io: &mut Io, config: &Config) {
        mem::take(&mut self.links).into_values().for_each(|it| it.close(io));
        self.replies.clear();
        // With an invalid key no member runs either, and a request ends at its timeout.
        self.for_each(|caller, calls| _ = caller.follow(io.now, config, calls));
        self.add_links(config);
    }

    /// Begins the request of a caller that has none. Returns `false` if it is too long.
    pub(super) fn begin(&mut self, now: Now, nth: usize, request: Begun<'_>) -> bool {
        let Some(caller) = self.callers.get_mut(nth) else { return false };
        let mut calls = Vec::new();
        caller.within(request.within.into());
        let is_begun = caller.ask(now, request.kind, request.asked, &mut calls);
        self.calls.extend(calls.into_iter().map(|it| (nth, it)));
        self.hear = Some(request.hear);
        is_begun
    }

    pub(super) fn hear(&mut self, io: &mut Io, line: LineId, event: Event<'_>) {
        let Some((from, link)) = self.links.iter_mut().find(|it| it.1.has(line)) else { return };
        // A member answers only in its own name.
        self.replies.extend(link.hear::<Reply>(io, event).filter(|it| it.from == *from));
    }

    /// Takes the replies, and does what is due. Returns the requests that have ended.
    pub(super) fn conclude(&mut self, now: Now) -> Vec<Ended> {
        let replies = mem::take(&mut self.replies);
        if let Some(hear) = self.hear.filter(|_| !replies.is_empty()) {
            hear(&mut self.callers, now, replies, &mut |nth, call| self.calls.push((nth, call)));
        }
        self.for_each(|caller, calls| {
            if caller.deadline().is_some_and(|at| at <= now.mono) {
                caller.tick(now, calls);
            }
        });
        let ended = self.calls.extract_if(.., |it| !matches!(it.1, Call::Send(..)));
        let read = |(nth, call)| match call {
            Call::Done(Outcome::Done(answer)) => Ended { nth, answer: Some(answer) },
            _ => Ended { nth, answer: None },
        };
        ended.map(read).collect()
    }

    /// Signs and sends the requests of this step, and sets the alarm.
    pub(super) fn send(&mut self, io: &mut Io) {
        Caller::sign_all(&mut self.callers, |nth, call| self.calls.push((nth, call)));
        for (_, call) in self.calls.extract_if(.., |it| matches!(it.1, Call::Send(..))) {
            let Call::Send(members, request) = call else { continue };
            // A request that is too long was refused before.
            let Ok(frame) = frame::encode(Frame::Request, self.group, &*request) else { continue };
            let links = self.links.iter_mut().filter(|it| members.contains(*it.0));
            links.for_each(|(_, link)| link.send(io, &frame));
        }
        let next = self.callers.iter().filter_map(Caller::deadline).min();
        let ended = (!self.calls.is_empty()).then_some(io.now.mono);
        ended.or(next).into_iter().for_each(|at| io.wake_at(at));
    }

    fn for_each(&mut self, mut act: impl FnMut(&mut Caller, &mut Vec<Call>)) {
        let mut calls = Vec::new();
        for (nth, caller) in self.callers.iter_mut().enumerate() {
            act(caller, &mut calls);
            self.calls.extend(calls.drain(..).map(|it| (nth, it)));
        }
    }
}

/// A request that begins.
#[derive(Clone, Copy)]
pub(super) struct Begun<'a> {
    pub(super) kind: Kind,
    /// The bytes that the client signs.
    pub(super) asked: &'a [u8],
    pub(super) within: Duration,
    pub(super) hear: Hear,
}
