//! The clients of leases and registers: their requests, and the guarantees that they see.

use super::Kind;
use super::coverage::Mark;
use super::deployment::Deployment;
use super::lines::Who;
use super::state::{self, Reply, Request};
use crate::swarm::host::process::{Attempt, Call, Came, Process};
use crate::swarm::hosted::{Answer, Work};
use crate::swarm::oracle::{Verdict, ensure};
use crate::swarm::workload::{LEASES, Response};
use quorate::client::{self, Outcome, What};
use quorate::hlc;
use quorate::id::GroupId;
use quorate::lease::holder;
use quorate::lease::{self, Name, Token};
use quorate::replica;
use quorate::time::Span;
use quorate_host::service::either::Extended::First;
use quorate_host::sorted::SortedMap;
use quorate_host::wire::protocol::{Ask, ReplyBody};
use quorate_host::wire::read_lease;

/// A client of a group.
pub(super) struct Client {
    /// Which clients use the same leases and registers.
    pub(super) history: usize,
    group: GroupId,
    /// The places of the nodes.
    nodes: Vec<usize>,
    pub(super) process: Process,
    /// How many requests have ended with a known outcome.
    pub(super) answered: u64,
    /// After so many it begins no further one.
    pub(super) rests_after: u64,
}

/// All clients.
pub(super) struct Callers {
    pub(super) all: Vec<Client>,
    /// The client with the next deadline, and that time.
    pub(super) next: (usize, u64),
    /// Who was granted each token of each scope, by history.
    tokens: SortedMap<(usize, Name, Token), usize>,
}

impl Default for Callers {
    fn default() -> Self {
        Self { all: Vec::new(), next: (0, u64::MAX), tokens: SortedMap::new() }
    }
}

impl Callers {
    pub(super) fn add(
        &mut self,
        history: usize,
        group: GroupId,
        nodes: Vec<usize>,
        (timeout, seed): (Span, u64),
    ) {
        let number = self.all.len() as u32;
        let margin = holder::Config::beside(LEASES.guard, hlc::Config::default().max_offset);
        let count = nodes.len() as u8;
        let process = Process::new(number, count, seed, margin, timeout);
        self.all.push(Client {
            history,
            group,
            nodes,
            process,
            answered: 0,
            rests_after: u64::MAX,
        });
    }

    fn find_next(&mut self, now: u64) {
        let deadline = |it: &Client| it.process.clocks.when(it.process.deadline()?, now);
        let all = self.all.iter().map(|it| deadline(it).unwrap_or(u64::MAX));
        self.next = all.enumerate().min_by_key(|it| it.1).unwrap_or(self.next);
    }
}

impl Deployment {
    /// A client begins a random operation.
    pub(super) fn call_at_random(&mut self, caller: usize) -> Verdict {
        let (key, value) = (self.world.rng.below(3) as u8, self.world.rng.draw());
        let call = match self.world.rng.below(10) {
            0 | 1 => Call::Write(key, value),
            2 => Call::Append(key, value),
            3 => Call::Cas(key, value),
            4 | 5 => Call::Read(key),
            6 | 7 => {
                let sixth = self.settings.longest_lease() / 6_000;
                Call::Acquire(key % 2, sixth + value % (5 * sixth))
            }
            8 => Call::Ask(key % 2),
            _ => Call::Release,
        };
        self.call_as(caller, call)
    }

    /// A client begins this operation, if it is idle.
    pub(super) fn call_as(&mut self, caller: usize, call: Call) -> Verdict {
        let came = self.callers.all[caller].process.call(self.world.now, call);
        self.came(caller, came)
    }

    pub(super) fn tick_caller(&mut self, caller: usize) -> Verdict {
        let now = self.world.now;
        let came = self.callers.all[caller].process.tick(now);
        self.came(caller, came)
    }

    pub(super) fn unreachable(&mut self, caller: usize, at: usize) -> Verdict {
        let client = &mut self.callers.all[caller];
        let Some(place) = client.nodes.iter().position(|it| *it == at) else { return Ok(()) };
        let came = client.process.unreachable(self.world.now, place as u8);
        self.came(caller, came)
    }

    pub(super) fn reply(&mut self, caller: usize, at: usize, reply: Reply) -> Verdict {
        let nodes = &self.callers.all[caller].nodes;
        let leader = match &reply.body {
            // A group of a hybrid cluster has ids of its own.
            ReplyBody::NotLeader { leader: Some((_, address)) }
                if self.settings.kind == Kind::HybridCluster =>
            {
                self.place_of(address)
            }
            ReplyBody::NotLeader { leader: Some((id, _)) } => {
                nodes.iter().position(|it| self.nodes[*it].id == id.number())
            }
            _ => None,
        };
        let (place, number) =
            (nodes.iter().position(|it| *it == at), read_lease::unmarked(reply.number));
        let Some((place, reply)) = place.zip(translate(reply, leader)) else { return Ok(()) };
        let client = &mut self.callers.all[caller];
        let came = client.process.hear(self.world.now, place as u8, number, reply);
        self.came(caller, came)
    }

    /// Sends the request of a client, and checks the lease that it received.
    fn came(&mut self, caller: usize, came: Came) -> Verdict {
        self.world.events += 1;
        self.callers.find_next(self.world.now);
        if let Some(outcome) = &came.outcome {
            self.ended_request(caller, outcome)?;
        }
        if let Some((scope, until, _)) = came.held {
            self.world.log(|| format!("client {caller} holds {scope} until {until:?}"));
            let history = self.callers.all[caller].history;
            let now = self.world.now;
            let other = self.callers.all.iter().enumerate().position(|(place, it)| {
                place != caller && it.history == history && it.process.believes(now, scope)
            });
            let holds = self.callers.all[caller].process.believes(now, scope);
            ensure(!self.judges_normal_leases() || !holds || other.is_none(), "N1", || {
                format!("client {caller} holds {scope} while client {other:?} does")
            })?;
        }
        let Some(attempt) = came.sent else { return Ok(()) };
        let Attempt { node, attempt, what, work } = attempt;
        let (group, to) =
            (self.callers.all[caller].group, self.callers.all[caller].nodes[usize::from(node)]);
        let ask = match (what, work) {
            (What::Open { client }, _) => Ask::Submit(replica::Request::Open { client }),
            (What::Command { client, sequence }, Some(Work::Command(command))) => {
                let command = First(state::Command::Vault(command));
                Ask::Submit(replica::Request::Command { client, sequence, command })
            }
            (What::Query, Some(Work::Query(query))) => {
                Ask::Query(First(state::Query::Vault(query)))
            }
            _ => return Ok(()),
        };
        let is_by_lease = self.reads_by_lease && matches!(ask, Ask::Query(_));
        let number = if is_by_lease { read_lease::marked(attempt) } else { attempt };
        self.ask(Who::Client(caller), to, group, &Request { number, ask });
        Ok(())
    }

    fn ended_request(&mut self, caller: usize, outcome: &Outcome<Answer>) -> Verdict {
        self.world.log(|| format!("client {caller} receives {outcome:?}"));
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
        let holder = *self.callers.tokens.entry((client.history, scope, *token)).or_insert(caller);
        ensure(holder == caller || self.normal_exception().is_some(), "N2", || {
            format!("client {caller} and client {holder} were granted {scope} with {token:?}")
        })
    }
}

/// The reply for the client's machine. `None` if it fits no request of a client.
fn translate(reply: Reply, leader: Option<usize>) -> Option<client::Reply<Answer>> {
    Some(match reply.body {
        ReplyBody::Opened => client::Reply::Opened,
        ReplyBody::Done(First(state::Response::Vault(response))) => {
            client::Reply::Done(Answer::Response(response))
        }
        ReplyBody::Answer(First(state::Found::Vault(found))) => {
            client::Reply::Done(Answer::Found(found))
        }
        ReplyBody::Superseded => client::Reply::Superseded,
        ReplyBody::NoSession => client::Reply::NoSession,
        ReplyBody::NotLeader { .. } => {
            client::Reply::NotLeader { leader: leader.map(|it| it as u8) }
        }
        ReplyBody::Busy(_) => client::Reply::Busy,
        ReplyBody::Rejected(_) => client::Reply::Rejected,
        ReplyBody::Unknown => client::Reply::Unknown,
        _ => return None,
    })
}
