//! The clients of leases and registers: their requests, and the guarantees that they see. Each has a shipped handle in an
//! [office](super::offices).

use super::coverage::Mark;
use super::deployment::Deployment;
use super::state::{self, State};
use crate::swarm::host::process::{Call, Came, Process};
use crate::swarm::hosted::{Answer, Work};
use crate::swarm::oracle::{Verdict, Violation, ensure};
use crate::swarm::workload::{LEASES, Response};
use quorate::client::Outcome;
use quorate::hlc;
use quorate::id::GroupId;
use quorate::lease::holder;
use quorate::lease::{self, Name, Token};
use quorate::time::Span;
use quorate_host::__private::client::{Accepts, Sessions, Setup};
use quorate_host::client::session::{self, Failure, Said, SaidOf};
use quorate_host::service::either::Extended::First;
use quorate_host::sorted::SortedMap;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};

/// By how many microseconds a request may outlast its timeout.
const LATE: u64 = 1_000;

type Ended = Result<SaidOf<State>, Failure>;

/// A request that is under way.
struct Request {
    future: Pin<Box<dyn Future<Output = Ended>>>,
    /// When its timeout ends, without the time in which all machines were off.
    until: u64,
}

/// A client of a group.
pub(super) struct Client {
    /// Which clients use the same leases and registers.
    pub(super) history: usize,
    office: usize,
    group: GroupId,
    timeout: Span,
    /// `None` before its first request, and when it starts again.
    handle: Option<Rc<Sessions<State>>>,
    request: Option<Request>,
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
        office: usize,
        group: GroupId,
        timeout: Span,
        seed: u64,
    ) {
        let margin = holder::Config::beside(LEASES.guard, hlc::Config::default().max_offset);
        self.all.push(Client {
            history,
            office,
            group,
            timeout,
            handle: None,
            request: None,
            process: Process::without_session(self.all.len() as u32, seed, margin),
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

    /// Gives the clients the outcomes of their requests.
    pub(super) fn poll_callers(&mut self) -> Verdict {
        (0..self.callers.all.len()).try_for_each(|it| self.poll_caller(it))
    }

    fn poll_caller(&mut self, caller: usize) -> Verdict {
        let client = &mut self.callers.all[caller];
        let Some(Request { future, until }) = &mut client.request else { return Ok(()) };
        ensure(self.world.now - self.skipped <= *until + LATE, "N6", || {
            format!("a request of client {caller} has outlasted its timeout")
        })?;
        let Poll::Ready(ended) = future.as_mut().poll(&mut Context::from_waker(Waker::noop()))
        else {
            return Ok(());
        };
        client.request = None;
        if let Err(failure) = &ended {
            self.world.log(|| format!("client {caller} fails: {failure}"));
            self.restart_caller_after(caller, failure);
        }
        let came = self.callers.all[caller].process.end(self.world.now, outcome_of(ended)?);
        self.came(caller, came)
    }

    /// A client is started again if its failure says so, or if its addresses are not the present ones.
    fn restart_caller_after(&mut self, caller: usize, failure: &Failure) {
        let addresses = self.addresses_for(self.callers.all[caller].office);
        let is_advised = failure.to_string().contains("start it again");
        self.callers.all[caller].handle.take_if(|it| is_advised || it.setup().nodes != addresses);
    }

    fn new_handle(&self, caller: usize) -> Rc<Sessions<State>> {
        let Client { office, group, timeout, .. } = self.callers.all[caller];
        let setup = Setup::new(&self.addresses_for(office), group, timeout.into());
        let setup = Setup { is_beside: self.settings.kind.is_cluster(), ..setup };
        Rc::new(Sessions::unchecked(&self.offices.port(office), setup))
    }

    fn begin_request(&mut self, caller: usize, work: Work) -> Verdict {
        let accepts = if self.reads_by_lease { Accepts::Lease } else { Accepts::Quorum };
        let work = match work {
            Work::Command(it) => session::Work::Command(First(state::Command::Vault(it))),
            Work::Query(it) => session::Work::Query(First(state::Query::Vault(it))),
        };
        let handle = self.callers.all[caller].handle.take();
        let handle = handle.unwrap_or_else(|| self.new_handle(caller));
        let client = &mut self.callers.all[caller];
        client.handle = Some(Rc::clone(&handle));
        let future = Box::pin(async move { handle.ask(work, accepts, None).await.map(|it| it.0) });
        let until = self.world.now - self.skipped + client.timeout.as_micros();
        client.request = Some(Request { future, until });
        self.offices.wake(client.office, self.world.now);
        self.poll_caller(caller)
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
        came.asked.map_or(Ok(()), |work| self.begin_request(caller, work))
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

/// What the handle has promised, in the words of the history.
fn outcome_of(ended: Ended) -> Result<Outcome<Answer>, Violation> {
    Ok(match ended {
        Ok(Said::Response(First(state::Response::Vault(it)))) => {
            Outcome::Done(Answer::Response(it))
        }
        Ok(Said::Answer(First(state::Found::Vault(it)))) => Outcome::Done(Answer::Found(it)),
        Ok(other) => {
            let what = format!("a client receives {other:?}, which fits none of its requests");
            return Err(Violation { oracle: "N3", what });
        }
        Err(Failure::NoAnswer { .. }) => Outcome::NotTaken,
        Err(Failure::Refused(_)) => Outcome::Rejected,
        Err(_) => Outcome::Unknown,
    })
}
