//! The loop of a client.

use crate::calls::{Call, Callee};
use crate::host::Host;
use crate::limits::CALLS;
use crate::{Error, Peer, SendState};
use quorate::limits::Limit;
use quorate::member::client::pool::{Input, Output};
use quorate::member::client::{self, Outcome, Pool, Refusal, Request};
use quorate::member::{Client, Keys};
use quorate::time::{Instant, Now, Span};
use quorate::{Machine, Refused};
use std::collections::{BTreeMap, VecDeque};

type Finish<R> = Box<dyn FnOnce(Result<Outcome<R>, Error>) + Send>;

pub(super) struct Ask<S: SendState> {
    pub(super) request: Request<S::Command>,
    pub(super) finish: Finish<S::Response>,
}

impl<S: SendState> Call for Ask<S> {
    fn fail(self, why: Error) {
        (self.finish)(Err(why));
    }
}

/// A machine with the inputs and outputs of a pool, whatever its keys.
pub(super) trait Asker<S: SendState>: Send {
    fn step(
        &mut self,
        now: Now,
        input: Input<'_, S::Command>,
        out: &mut Vec<Output<S::Response>>,
    ) -> Result<(), Refused>;
    fn deadline(&self) -> Option<Instant>;
}

impl<S: SendState, K: Keys + Send> Asker<S> for Pool<S, K> {
    fn step(
        &mut self,
        now: Now,
        input: Input<'_, S::Command>,
        out: &mut Vec<Output<S::Response>>,
    ) -> Result<(), Refused> {
        Machine::step(self, now, input, out)
    }

    fn deadline(&self) -> Option<Instant> {
        Machine::deadline(self)
    }
}

/// The operator's client, with the number of its request.
pub(super) struct Operator<S: SendState, K> {
    pub(super) client: Client<S, K>,
    pub(super) number: u64,
}

impl<S: SendState, K: Keys + Send> Asker<S> for Operator<S, K> {
    fn step(
        &mut self,
        now: Now,
        input: Input<'_, S::Command>,
        out: &mut Vec<Output<S::Response>>,
    ) -> Result<(), Refused> {
        let outputs = match input {
            Input::Ask { number, request } => {
                let outputs = self.client.step_vec(now, client::Input::Ask(request))?;
                self.number = number;
                outputs
            }
            Input::Answer { from, bytes } => {
                self.client.step_vec(now, client::Input::Answer { from, bytes })?
            }
            _ => self.client.step_vec(now, client::Input::Tick)?,
        };
        out.extend(outputs.into_iter().filter_map(|it| match it {
            client::Output::Send { to, bytes } => Some(Output::Send { to, bytes }),
            client::Output::Done(outcome) => Some(Output::Done { number: self.number, outcome }),
            _ => None,
        }));
        Ok(())
    }

    fn deadline(&self) -> Option<Instant> {
        self.client.deadline()
    }
}

struct Waiting<S: SendState> {
    ask: Ask<S>,
    until: Instant,
}

pub(super) struct Driver<S: SendState> {
    asker: Box<dyn Asker<S>>,
    host: Host,
    timeout: Span,
    /// The requests that wait for room in the machine: plain ones, and signed ones. Each kind has its own room.
    waiting: [VecDeque<Waiting<S>>; 2],
    under_way: BTreeMap<u64, Finish<S::Response>>,
    last_number: u64,
    outputs: Vec<Output<S::Response>>,
    callee: Callee<Ask<S>>,
}

impl<S: SendState> Driver<S> {
    pub(super) fn new(
        asker: Box<dyn Asker<S>>,
        host: Host,
        timeout: Span,
        callee: Callee<Ask<S>>,
    ) -> Self {
        Self {
            asker,
            host,
            timeout,
            waiting: Default::default(),
            under_way: BTreeMap::new(),
            last_number: 0,
            outputs: Vec::new(),
            callee,
        }
    }

    pub(super) async fn run(mut self) {
        while !self.callee.calls.is_closed() {
            self.turn();
            self.host.flush();
            let oldest = self.waiting.iter().filter_map(|it| Some(it.front()?.until));
            let deadline = oldest.chain(self.asker.deadline()).min();
            self.host.wait(&self.callee.calls, deadline).await;
        }
        std::mem::take(&mut self.under_way).into_values().for_each(|it| it(Ok(Outcome::Unknown)));
        self.waiting
            .iter_mut()
            .flat_map(|it| it.drain(..))
            .for_each(|it| it.ask.fail(Error::ShutDown));
        self.host.stop().await;
    }

    fn turn(&mut self) {
        for arrival in self.host.arrivals() {
            let now = self.host.clock.now();
            arrival.taken.send(Ok(()));
            let Peer::Node(from) = arrival.from else { continue };
            // A client refuses only requests.
            arrival
                .frames
                .iter()
                .for_each(|bytes| _ = self.step(now, Input::Answer { from, bytes }));
        }
        let calls = self.callee.calls.take_all();
        let now = self.host.clock.now();
        calls.into_iter().for_each(|it| self.add(it, now.mono.after(self.timeout)));
        if self.asker.deadline().is_some_and(|it| it <= now.mono) {
            let _ = self.step(now, Input::Tick);
        }
        (0..self.waiting.len()).for_each(|kind| self.begin(kind, now));
    }

    fn add(&mut self, ask: Ask<S>, until: Instant) {
        let is_signed = matches!(ask.request, Request::Critical(_) | Request::CertifiedQuery(_));
        let waiting = &mut self.waiting[usize::from(is_signed)];
        if waiting.len() < CALLS {
            waiting.push_back(Waiting { ask, until });
        } else {
            ask.fail(Error::Busy);
        }
    }

    /// Gives the machine as many requests of a kind as it takes.
    fn begin(&mut self, kind: usize, now: Now) {
        while let Some(it) = self.waiting[kind].pop_front() {
            self.last_number += 1;
            let input = Input::Ask { number: self.last_number, request: &it.ask.request };
            match self.asker.step(now, input, &mut self.outputs) {
                Ok(()) => {
                    self.under_way.insert(self.last_number, it.ask.finish);
                    self.perform();
                }
                Err(Refused::Full(Limit::Requests)) if now.mono < it.until => {
                    return self.waiting[kind].push_front(it);
                }
                Err(Refused::Full(Limit::Requests)) => {
                    it.ask.fail(Error::Refused(Refusal::Unavailable))
                }
                Err(Refused::Full(_)) => it.ask.fail(Error::Refused(Refusal::TooLong)),
                Err(_) => it.ask.fail(Error::NeedsKeys),
            }
        }
    }

    fn step(&mut self, now: Now, input: Input<'_, S::Command>) -> Result<(), Refused> {
        self.asker.step(now, input, &mut self.outputs)?;
        self.perform();
        Ok(())
    }

    fn perform(&mut self) {
        for output in self.outputs.drain(..) {
            match output {
                Output::Send { to, bytes } => self.host.send(Peer::Node(to), &bytes),
                Output::Done { number, outcome } => {
                    if let Some(finish) = self.under_way.remove(&number) {
                        finish(Ok(outcome));
                    }
                }
                _ => {}
            }
        }
    }
}
