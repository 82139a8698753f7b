//! The signed requests of one key to one council.
//!
//! A council gives each client ID one request at a time. In a hybrid group the critical commands that wait for one request share the next
//! one, and the client follows the changes of the members.

use super::follower::{FOLLOWER, Follower};
use super::lines::{Event, LineId};
use super::port::{Handle, Port};
use super::promise::{Promise, promise};
use super::queue::{Queue, Queued, Timeout, Waiting};
use super::team::{self, Begun, Ended, Hear, Team};
use super::{Agent, Io};
use crate::client::NoAnswer;
use crate::client::group::{crowded, unanswered};
use crate::client::members::KnownMembers;
use crate::client::session::Failure;
use crate::client::signed::Caller;
use crate::client::signed::batch::Batch;
use crate::config::council::Config;
use crate::service::Service;
use crate::sorted::{SortedMap, SortedSet};
use quorate::client::broadcast::{Answer, Kind};
use quorate::codec::Codec;
use quorate::time::Instant;
use std::mem;
use std::time::Duration;

/// A request before it is signed.
#[derive(Debug)]
pub struct Unsigned {
    /// What it does.
    pub kind: Kind,
    /// The bytes that the client signs.
    pub asked: Vec<u8>,
    /// How long it may take.
    pub timeout: Timeout,
    /// Whether it waits if all IDs have a request. Otherwise it is refused.
    pub waits: bool,
}

/// Why a signed request has no answer.
#[derive(Clone, Copy, Debug)]
pub enum Unanswered {
    /// So many others were under way. It had no effect.
    Crowded(usize),
    /// It had no effect.
    TooLong,
    /// It took effect once or not at all.
    Unknown,
}

impl Unanswered {
    /// The failure of a call to these nodes that had this timeout.
    #[must_use]
    pub fn failure(self, nodes: &[String], within: Duration) -> Failure {
        match self {
            Self::Crowded(others) => crowded(nodes, within, others),
            Self::TooLong => unanswered(NoAnswer::TooLong),
            Self::Unknown => Failure::Unknown { within },
        }
    }
}

type Outcome = Result<Answer<Vec<u8>>, Unanswered>;

/// The handle of the signers.
#[derive(Debug)]
pub struct Signers(Handle);

impl Signers {
    /// For callers with one key, of which so many share one connection to each member. This sends nothing.
    #[must_use]
    pub fn of_council(port: &Port, config: &Config, callers: Vec<Caller>, sharers: usize) -> Self {
        let agent = Signatory::new(config, callers, sharers, None);
        Self(port.start(move |_| agent))
    }

    /// For a caller of a hybrid group whose state is an `S`. This sends nothing.
    #[must_use]
    pub fn of_hybrid<S: Service<Command: Codec>>(
        port: &Port,
        known: KnownMembers,
        caller: Caller,
    ) -> Self {
        Self::following::<S>(port, known, caller, true)
    }

    /// The same. Unless it `goes_on`, a request ends when the members change.
    pub(super) fn following<S: Service<Command: Codec>>(
        port: &Port,
        known: KnownMembers,
        caller: Caller,
        goes_on: bool,
    ) -> Self {
        let config = known.config().council.clone();
        let hybrid = Hybrid { follower: Follower::new::<S>(known), goes_on };
        let agent = Signatory::new(&config, vec![caller], 1, Some(hybrid));
        Self(port.start(move |_| agent))
    }

    /// Sends a request to a council that runs `S`, and returns what `f + 1` members have answered.
    ///
    /// # Errors
    /// [`Unanswered`].
    pub async fn ask<S: Service>(&self, unsigned: Unsigned) -> Outcome {
        let (outcome, ended) = promise();
        let request = Request { unsigned, hear: team::hear::<S>, outcome };
        self.0.call(move |agent: &mut Signatory, io| agent.take(io, request));
        ended.await.unwrap_or(Err(Unanswered::Unknown))
    }
}

struct Request {
    unsigned: Unsigned,
    hear: Hear,
    outcome: Promise<Outcome>,
}

impl Queued for Request {
    fn timeout(&self) -> Timeout {
        self.unsigned.timeout
    }

    fn is_abandoned(&self) -> bool {
        self.outcome.is_abandoned()
    }
}

/// One of the callers that share a request.
struct Sharer {
    /// `None` once its own time is over. The request goes on for the others.
    outcome: Option<Promise<Outcome>>,
    end: Instant,
}

struct Hybrid {
    follower: Follower,
    goes_on: bool,
}

struct Signatory {
    teams: Vec<Team>,
    /// The most IDs in a team. An ID is known by its place among those of all teams.
    sharers: usize,
    /// The IDs without a request. The last is used next.
    free: Vec<usize>,
    running: SortedMap<usize, Vec<Sharer>>,
    waiting: Queue<Request>,
    /// The teams that have something to do in this step.
    stirred: SortedSet<usize>,
    hybrid: Option<Hybrid>,
}

impl Signatory {
    fn new(config: &Config, callers: Vec<Caller>, sharers: usize, hybrid: Option<Hybrid>) -> Self {
        let free = (0..callers.len()).rev().collect();
        let count = callers.len().div_ceil(sharers);
        let mut callers = callers.into_iter();
        let team = |part| Team::new(config, callers.by_ref().take(sharers).collect(), part);
        Self {
            teams: (0..count).map(team).collect(),
            sharers,
            free,
            running: SortedMap::new(),
            waiting: Queue::new(),
            stirred: SortedSet::new(),
            hybrid,
        }
    }

    fn take(&mut self, io: &mut Io, request: Request) {
        // In a hybrid group it waits for the other commands of this step.
        let is_next = self.waiting.is_empty() && self.hybrid.is_none();
        if let Some(id) = self.free.pop_if(|_| is_next) {
            let left = request.timeout().whole();
            self.begin(io, id, request, left);
        } else if request.unsigned.waits {
            self.waiting.push(io, request);
        } else {
            self.refuse(request);
        }
    }

    fn refuse(&self, request: Request) {
        let others = self.running.values().map(Vec::len).sum();
        request.outcome.keep(Err(Unanswered::Crowded(others)));
    }

    /// Begins a request, which takes with it the commands that wait and may share it.
    fn begin(&mut self, io: &mut Io, id: usize, first: Request, left: Duration) {
        let now = io.now.mono;
        let nth = id % self.sharers;
        let team = &mut self.teams[id / self.sharers];
        let mut batch = Batch::of(first.unsigned.kind, first.unsigned.asked);
        let mut sharers =
            vec![Sharer { outcome: Some(first.outcome), end: now.after(left.into()) }];
        let mut within = left;
        while self.hybrid.is_some()
            && let Some(next) = self.waiting.pop_if(|it: &Waiting<Request>| {
                it.time_left(now).is_some()
                    && batch.add(&mut team.callers[nth], &it.request.unsigned.asked)
            })
        {
            let left = next.time_left(now).unwrap_or_default();
            within = within.max(left);
            sharers
                .push(Sharer { outcome: Some(next.request.outcome), end: now.after(left.into()) });
        }
        let (kind, asked) = batch.request();
        if !team.begin(io.now, nth, Begun { kind, asked: &asked, within, hear: first.hear }) {
            self.free.push(id);
            let outcomes = sharers.into_iter().filter_map(|it| it.outcome);
            return outcomes.for_each(|it| it.keep(Err(Unanswered::TooLong)));
        }
        sharers.iter().for_each(|it| io.wake_at(it.end));
        self.running.insert(id, sharers);
        self.stirred.insert(id / self.sharers);
        self.hybrid.iter_mut().for_each(|it| it.follower.pause(io));
    }

    fn end(&mut self, io: &mut Io, id: usize, answer: Option<Answer<Vec<u8>>>) {
        let Some(sharers) = self.running.remove(&id) else { return };
        self.free.push(id);
        self.hybrid.iter_mut().for_each(|it| it.follower.stop(io));
        let count = sharers.len();
        for (nth, Sharer { outcome, .. }) in sharers.into_iter().enumerate() {
            let Some(outcome) = outcome else { continue };
            let own = answer.as_ref().and_then(|it| Batch::answer(it, nth, count));
            outcome.keep(own.ok_or(Unanswered::Unknown));
        }
    }

    fn follow_members(&mut self, io: &mut Io) {
        match &self.hybrid {
            Some(Hybrid { follower, goes_on: true }) => {
                self.teams[0].follow(io, &follower.config().council);
                self.stirred.insert(0);
            }
            _ => self.end(io, 0, None),
        }
    }
}

impl Agent for Signatory {
    fn hear(&mut self, io: &mut Io, part: usize, line: LineId, event: Event<'_>) {
        if part != FOLLOWER {
            self.teams[part].hear(io, line, event);
            self.stirred.insert(part);
        } else if self.hybrid.as_mut().is_some_and(|it| it.follower.hear(io, line, event)) {
            self.follow_members(io);
        }
    }

    fn tick(&mut self, io: &mut Io) {
        self.stirred.extend(self.running.keys().map(|id| id / self.sharers));
        while let Some(request) = self.waiting.pop_expired(io) {
            self.refuse(request);
        }
        for sharers in self.running.values_mut() {
            // The last of them end with the request itself, so that its ID is free by then.
            let last = sharers.iter().map(|it| it.end).max();
            let late = sharers.iter_mut().filter(|it| Some(it.end) < last && io.is_due(it.end));
            late.filter_map(|it| it.outcome.take())
                .for_each(|it| it.keep(Err(Unanswered::Unknown)));
        }
        if self.hybrid.as_mut().is_some_and(|it| it.follower.tick(io)) {
            self.follow_members(io);
        }
    }

    fn settle(&mut self, io: &mut Io) {
        let running = self.running.len();
        for part in Vec::from_iter(self.stirred.iter().copied()) {
            for Ended { nth, answer } in self.teams[part].conclude(io.now) {
                self.end(io, part * self.sharers + nth, answer);
            }
        }
        if self.hybrid.is_some() && self.running.len() < running && !self.waiting.is_empty() {
            // The callers that have their outcomes run first, so that their next commands share the request too.
            io.wake_at(io.now.mono);
        } else {
            while !self.free.is_empty()
                && let Some(next) = self.waiting.pop_if(|_| true)
            {
                match next.time_left(io.now.mono).and_then(|left| Some((self.free.pop()?, left))) {
                    Some((id, left)) => self.begin(io, id, next.request, left),
                    None => self.refuse(next.request),
                }
            }
        }
        mem::take(&mut self.stirred).into_iter().for_each(|part| self.teams[part].send(io));
    }

    fn is_busy(&self) -> bool {
        !self.running.is_empty()
    }
}
