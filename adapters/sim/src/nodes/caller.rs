//! The clients of the groups: their connections, their requests, and the guarantees that they see.

use super::marks::Mark;
use super::node::GROUP;
use super::site::{Due, Queue, Site};
use crate::swarm::hosted::{Answer, Work};
use crate::swarm::oracle::{Verdict, ensure};
use crate::swarm::process::{Attempt, Call, Came, Process};
use crate::swarm::vault::{Found, LEASES, Query, Response};
use quorate::client::{self, Outcome, What};
use quorate::hlc;
use quorate::lease::holder;
use quorate::lease::{self, Name, Token};
use quorate::replica;
use quorate::time::Span;
use quorate_host::wire::frame::{self, Kind};
use quorate_host::wire::introduction::FirstFrame;
use quorate_host::wire::protocol::{Ask, Reply, ReplyBody, Request};
use quorate_host::work::Event;
use serde::Serialize;
use std::collections::BTreeMap;

/// The caller that stands for the operators of all groups.
pub(super) const OPERATOR: usize = usize::MAX;

/// A client of a group.
pub(super) struct Client {
    pub(super) group: usize,
    /// The nodes that it knows, in the order in which its machine counts them.
    nodes: Vec<u64>,
    pub(super) process: Process,
    /// How many requests have ended with a known outcome.
    pub(super) answered: u64,
}

impl Client {
    pub(super) fn deadline(&self, now: u64) -> Option<u64> {
        self.process.clocks.when(self.process.deadline()?, now)
    }
}

/// A frame for a client, and the node that sent it.
type Sent = (usize, u64, Vec<u8>);

/// All clients, and their connections.
#[derive(Default)]
pub(super) struct Callers {
    pub(super) all: Vec<Client>,
    /// The connection of each caller to each process.
    connections: BTreeMap<(usize, u64), u64>,
    replies: Queue<Sent>,
    /// Who was granted each token of each scope, by group.
    tokens: BTreeMap<(usize, Name, Token), usize>,
}

impl Callers {
    pub(super) fn take_replies(&self) -> Vec<Sent> {
        self.replies.take()
    }

    pub(super) fn add(&mut self, group: usize, nodes: Vec<u64>, seed: u64) {
        let number = self.all.len() as u32;
        let margin = holder::Config::beside(LEASES.guard, hlc::Config::default().max_offset);
        let count = nodes.len() as u8;
        let process = Process::new(number, count, seed, margin, Span::millis(300));
        self.all.push(Client { group, nodes, process, answered: 0 });
    }
}

impl Site {
    /// Sends a request to a node, over a connection that is opened if necessary.
    pub(super) fn ask<C: Serialize, Q: Serialize>(
        &mut self,
        caller: usize,
        at: usize,
        request: &Request<C, Q>,
    ) -> Verdict {
        let node = self.nodes[at].id;
        let is_reached = !self.cut_off.contains(&self.nodes[at].address.ip());
        let Some(process) = self.nodes[at].process.as_ref().filter(|_| is_reached) else {
            let delay = self.about(self.delays.network);
            self.after(delay, Due::Unreachable { caller, node });
            return Ok(());
        };
        let process = process.number;
        let connection = match self.callers.connections.get(&(caller, process)) {
            Some(connection) => *connection,
            None => {
                let Some((connection, ..)) = self.accept(at, &FirstFrame::Client) else {
                    return Ok(());
                };
                self.callers.connections.insert((caller, process), connection.number);
                let replies = self.callers.replies.clone();
                let put = move |frame| replies.put((caller, node, frame));
                self.turn(at, Some(Event::Opened(connection.number, Box::new(put))))?;
                connection.number
            }
        };
        if let Ok(frame) = frame::encode(Kind::Request, GROUP, request) {
            let delay = self.about(self.delays.network);
            self.after(delay, Due::Request { process, connection, frame });
        }
        Ok(())
    }

    /// A client begins an operation.
    pub(super) fn call(&mut self, caller: usize, call: Call) -> Verdict {
        let now = self.now;
        let came = self.callers.all[caller].process.call(now, call);
        self.came(caller, came)
    }

    pub(super) fn tick_caller(&mut self, caller: usize) -> Verdict {
        let now = self.now;
        let came = self.callers.all[caller].process.tick(now);
        self.came(caller, came)
    }

    pub(super) fn unreachable(&mut self, caller: usize, node: u64) -> Verdict {
        let now = self.now;
        if caller == OPERATOR {
            self.operator.answer = Some(None);
            return Ok(());
        }
        let client = &mut self.callers.all[caller];
        let Some(place) = client.nodes.iter().position(|it| *it == node) else { return Ok(()) };
        let came = client.process.unreachable(now, place as u8);
        self.came(caller, came)
    }

    pub(super) fn reply(&mut self, caller: usize, node: u64, frame: &[u8]) -> Verdict {
        if caller == OPERATOR {
            self.operator.answer = Some(frame::value_of(frame, Kind::Reply, GROUP).ok());
            return Ok(());
        }
        let client = &mut self.callers.all[caller];
        let place = client.nodes.iter().position(|it| *it == node);
        let reply: Option<Reply<Response, Found>> = frame::value_of(frame, Kind::Reply, GROUP).ok();
        let (Some(place), Some(Reply { number, body })) = (place, reply) else { return Ok(()) };
        let Some(reply) = translate(body, &client.nodes) else { return Ok(()) };
        let came = client.process.hear(self.now, place as u8, number, reply);
        self.came(caller, came)
    }

    /// Sends the request of a client, and checks the lease that it received.
    fn came(&mut self, caller: usize, came: Came) -> Verdict {
        self.events += 1;
        if let Some(outcome) = &came.outcome {
            self.ended_request(caller, outcome)?;
        }
        if let Some((scope, until, _)) = came.held {
            self.log(|| format!("client {caller} holds {scope} until {until:?}"));
            let group = self.callers.all[caller].group;
            let now = self.now;
            let other = self.callers.all.iter().enumerate().position(|(place, it)| {
                place != caller && it.group == group && it.process.believes(now, scope)
            });
            let holds = self.callers.all[caller].process.believes(now, scope);
            ensure(self.is_wild || !holds || other.is_none(), "N1", || {
                format!("client {caller} holds {scope} while client {other:?} does")
            })?;
        }
        let Some(attempt) = came.sent else { return Ok(()) };
        let Attempt { node, attempt, what, work } = attempt;
        let (group, id) =
            (self.callers.all[caller].group, self.callers.all[caller].nodes[usize::from(node)]);
        let ask = match (what, work) {
            (What::Open { client }, _) => Ask::Submit(replica::Request::Open { client }),
            (What::Command { client, sequence }, Some(Work::Command(command))) => {
                Ask::Submit(replica::Request::Command { client, sequence, command })
            }
            (What::Query, Some(Work::Query(query))) => Ask::Query(query),
            _ => return Ok(()),
        };
        let to = self.original(group, id);
        let request: Request<_, Query> = Request { number: attempt, ask };
        self.ask(caller, to, &request)
    }

    fn ended_request(&mut self, caller: usize, outcome: &Outcome<Answer>) -> Verdict {
        self.log(|| format!("client {caller} receives {outcome:?}"));
        let Outcome::Done(answer) = outcome else {
            self.marks.hit(Mark::Unanswered);
            return Ok(());
        };
        let client = &mut self.callers.all[caller];
        client.answered += 1;
        self.marks.hit(Mark::Answered);
        let Answer::Response(Response::Lease(lease::Response::Granted { token, .. })) = answer
        else {
            return Ok(());
        };
        let Some(scope) = client.process.scope else { return Ok(()) };
        self.marks.hit(Mark::Granted);
        let holder = *self.callers.tokens.entry((client.group, scope, *token)).or_insert(caller);
        ensure(holder == caller, "N2", || {
            format!("client {caller} and client {holder} were granted {scope} with {token:?}")
        })
    }
}

/// The reply for the client's machine. `None` if it fits no request of a client.
fn translate(body: ReplyBody<Response, Found>, nodes: &[u64]) -> Option<client::Reply<Answer>> {
    Some(match body {
        ReplyBody::Opened => client::Reply::Opened,
        ReplyBody::Done(response) => client::Reply::Done(Answer::Response(response)),
        ReplyBody::Answer(found) => client::Reply::Done(Answer::Found(found)),
        ReplyBody::Superseded => client::Reply::Superseded,
        ReplyBody::NoSession => client::Reply::NoSession,
        ReplyBody::NotLeader { leader } => {
            let place = |id| nodes.iter().position(|it| *it == id).map(|it| it as u8);
            let leader = leader.and_then(|(id, _)| place(id.number()));
            client::Reply::NotLeader { leader }
        }
        ReplyBody::Busy(_) => client::Reply::Busy,
        ReplyBody::Rejected(_) => client::Reply::Rejected,
        ReplyBody::Unknown => client::Reply::Unknown,
        _ => return None,
    })
}
