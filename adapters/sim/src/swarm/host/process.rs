//! A client of the group. It makes one request at a time, holds at most one lease, and records its
//! operations for the linearizability checker.

use super::clock::Clocks;
use super::hosted::{Answer, Work};
use super::workload::{Command, Found, Query, Response};
use quorate::Machine;
use quorate::client::{self, Client, Kind, Outcome, Reply, What};
use quorate::id::ClientId;
use quorate::lease::holder::{self, Holder};
use quorate::lease::{self, Name, Token};
use quorate::time::{Instant, Span};

/// An operation that a client can start.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Call {
    /// Write a register.
    Write(u8, u64),
    /// Combine a value with the value of a register.
    Append(u8, u64),
    /// Compare-and-swap: write a register if it has the value that this client saw last.
    Cas(u8, u64),
    /// Read a register.
    Read(u8),
    /// Acquire a scope for this number of milliseconds.
    Acquire(u8, u64),
    /// Ask who holds a scope.
    Ask(u8),
    /// Release the lease.
    Release,
    /// Use the resource that the lease protects, without checking whether the lease has expired.
    Use,
}

/// One operation on a register, as the client saw it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Operation {
    /// The number of the client.
    pub process: u32,
    /// The number of the register.
    pub key: u8,
    /// The operation.
    pub call: Call,
    /// The value that a compare-and-swap expected.
    pub expected: u64,
    /// When the client sent the request.
    pub asked: u64,
    /// When the client received the outcome, if it did.
    pub ended: Option<u64>,
    /// The outcome.
    pub end: End,
}

/// The outcome of an operation.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum End {
    /// Unknown: the operation may still take effect, or never.
    Open,
    /// It took effect. The value is what a read returned, or whether a compare-and-swap succeeded.
    Done(u64),
    /// It has no effect.
    Failed,
}

/// A request that a client sends.
#[derive(Clone, Debug)]
pub struct Attempt {
    /// The member that receives it.
    pub node: u8,
    /// The number of the attempt.
    pub attempt: u64,
    /// The kind of request.
    pub what: What,
    /// The command or query.
    pub work: Option<Work>,
}

/// A client.
#[derive(Clone, Debug)]
pub struct Process {
    number: u32,
    /// `None` if its owner sends the requests.
    client: Option<Client<Work, Answer>>,
    /// The holder of its lease.
    pub holder: Holder,
    /// The clocks of the client.
    pub clocks: Clocks,
    /// The scope of the lease, and the pending request of the holder.
    pub scope: Option<Name>,
    request: Option<holder::Request>,
    /// The client's monotonic clock when it sent that request.
    asked_at: Instant,
    /// An expired lease that should be released.
    over: Option<Token>,
    /// The last token that it held. The client shows it to fences even after the lease has expired.
    pub token: Option<(Name, Token)>,
    /// The value that it saw last in each register.
    seen: [u64; 8],
    /// Its operations so far.
    pub history: Vec<Operation>,
    is_busy: bool,
}

/// The result of a client's step.
#[derive(Clone, Debug, Default)]
pub struct Came {
    /// The request to send, if any.
    pub sent: Option<Attempt>,
    /// The request that a client [without a session](Process::without_session) begins.
    pub asked: Option<Work>,
    /// A lease that the client holds from now on: the scope, the time until which the client
    /// believes to hold it, and the latest time that would be safe if all wall clocks were equal.
    pub held: Option<(Name, Instant, Instant)>,
    /// The outcome of the finished request, if any.
    pub outcome: Option<Outcome<Answer>>,
}

impl Process {
    /// A new client.
    pub fn new(number: u32, nodes: u8, seed: u64, margin: holder::Config, timeout: Span) -> Self {
        let config = client::Config {
            client: ClientId::new(seed ^ (u64::from(number) << 48)),
            nodes,
            seed,
            attempt: timeout.times(3),
            give_up: timeout.times(20),
            backoff: timeout.divided(8).plus(Span::micros(1)),
        };
        let client = Client::new(config).expect("nodes and timeouts are above zero");
        Self { client: Some(client), ..Self::without_session(number, seed, margin) }
    }

    /// A client whose owner sends its requests, and tells it how they [end](Self::end).
    pub fn without_session(number: u32, seed: u64, margin: holder::Config) -> Self {
        Self {
            number,
            client: None,
            holder: Holder::new(margin),
            clocks: Clocks::starting_at(seed % 1_000_000),
            scope: None,
            request: None,
            asked_at: Instant::ORIGIN,
            over: None,
            token: None,
            seen: [0; 8],
            history: Vec::new(),
            is_busy: false,
        }
    }

    /// Whether it can start an operation.
    pub const fn is_idle(&self) -> bool {
        !self.is_busy
    }

    /// The time of the next tick, on the client's own clock.
    pub fn deadline(&self) -> Option<Instant> {
        self.client.iter().filter_map(Client::deadline).chain(self.holder.deadline()).min()
    }

    /// Starts an operation, if the client is idle and the operation is possible.
    pub fn call(&mut self, at: u64, call: Call) -> Came {
        let mut came = Came::default();
        if self.is_busy {
            return came;
        }
        let (work, expected) = match call {
            Call::Write(key, value) => (Work::Command(Command::Write(key, value)), 0),
            Call::Append(key, value) => (Work::Command(Command::Append(key, value)), 0),
            Call::Cas(key, value) => {
                let seen = self.seen[usize::from(key % 8)];
                (Work::Command(Command::Cas(key, seen, value)), seen)
            }
            Call::Read(key) => (Work::Query(Query::Register(key)), 0),
            Call::Ask(scope) => (Work::Query(Query::Lease(scope_of(scope))), 0),
            Call::Acquire(scope, millis) => {
                return self.acquire(at, scope_of(scope), Span::millis(millis));
            }
            Call::Release => return self.release(at),
            Call::Use => return came,
        };
        if let Call::Write(key, _) | Call::Append(key, _) | Call::Cas(key, _) | Call::Read(key) =
            call
        {
            let process = self.number;
            let (asked, ended, end) = (at, None, End::Open);
            self.history.push(Operation { process, key, call, expected, asked, ended, end });
        }
        self.ask(at, &work, &mut came);
        came
    }

    fn acquire(&mut self, at: u64, scope: Name, duration: Span) -> Came {
        let mut came = Came::default();
        let mut out = Vec::new();
        let now = self.clocks.show(at);
        if self.holder.step(now, holder::Input::Acquire, &mut out).is_err() {
            return came;
        }
        for output in out {
            if let holder::Output::AcquireNow { request } = output {
                (self.request, self.asked_at) = (Some(request), now.mono);
            }
        }
        self.scope = Some(scope);
        let holder = Name::new(&format!("client {}", self.number)).expect("a short name");
        let command = lease::Command::Acquire { scope, holder, duration };
        self.ask(at, &Work::Command(Command::Lease(command)), &mut came);
        came
    }

    fn release(&mut self, at: u64) -> Came {
        let mut came = Came::default();
        let held = self.holder.held().map(|(token, _)| token).or(self.over.take());
        let (Some(scope), Some(token)) = (self.scope, held) else { return came };
        let mut out = Vec::new();
        // A release is never refused.
        let _ = self.holder.step(self.clocks.show(at), holder::Input::Release, &mut out);
        let command = lease::Command::Release { scope, token };
        self.ask(at, &Work::Command(Command::Lease(command)), &mut came);
        came
    }

    fn ask(&mut self, at: u64, work: &Work, came: &mut Came) {
        let kind = match work {
            Work::Command(_) => Kind::Command,
            Work::Query(_) => Kind::Query,
        };
        self.is_busy = true;
        came.asked = self.client.is_none().then(|| work.clone());
        self.step(at, client::Input::Ask { work, kind }, came);
    }

    /// The deadline has passed.
    pub fn tick(&mut self, at: u64) -> Came {
        let mut came = Came::default();
        self.step(at, client::Input::Tick, &mut came);
        self.hold(at, holder::Input::Tick, &mut came);
        came
    }

    /// A reply arrived.
    pub fn hear(&mut self, at: u64, node: u8, attempt: u64, reply: Reply<Answer>) -> Came {
        let mut came = Came::default();
        self.step(at, client::Input::Reply { node, attempt, reply }, &mut came);
        came
    }

    /// The connection to a member failed.
    pub fn unreachable(&mut self, at: u64, node: u8) -> Came {
        let mut came = Came::default();
        self.step(at, client::Input::Unreachable { node }, &mut came);
        came
    }

    /// The request of a client without a session has ended.
    pub fn end(&mut self, at: u64, outcome: Outcome<Answer>) -> Came {
        let mut came = Came::default();
        self.ended(at, &outcome, &mut came);
        Came { outcome: Some(outcome), ..came }
    }

    fn step(&mut self, at: u64, input: client::Input<'_, Work, Answer>, came: &mut Came) {
        let mut out = Vec::new();
        let now = self.clocks.show(at);
        if self.client.as_mut().is_none_or(|it| it.step(now, input, &mut out).is_err()) {
            return;
        }
        for output in out {
            match output {
                client::Output::Send { node, attempt, what } => {
                    let work = self.client.as_ref().and_then(Client::work).cloned();
                    came.sent = Some(Attempt { node, attempt, what, work });
                }
                client::Output::Done(outcome) => {
                    self.ended(at, &outcome, came);
                    came.outcome = Some(outcome);
                }
            }
        }
    }

    /// Records the outcome of the request, and passes it to the lease holder.
    fn ended(&mut self, at: u64, outcome: &Outcome<Answer>, came: &mut Came) {
        self.is_busy = false;
        if let Some(last) = self.history.last_mut().filter(|last| last.ended.is_none()) {
            last.ended = Some(at);
            let key = usize::from(last.key % 8);
            last.end = match (outcome, last.call) {
                (Outcome::Done(Answer::Found(Found::Register(value))), _) => {
                    self.seen[key] = *value;
                    End::Done(*value)
                }
                (Outcome::Done(Answer::Response(Response::Taken(taken))), call) => {
                    if let (Call::Write(_, value) | Call::Cas(_, value), true) = (call, *taken) {
                        self.seen[key] = value;
                    }
                    End::Done(u64::from(*taken))
                }
                (Outcome::NotTaken | Outcome::Rejected, _) => End::Failed,
                _ => End::Open,
            };
        }
        let request = self.request.take();
        let Outcome::Done(Answer::Response(Response::Lease(response))) = outcome else { return };
        let held = self.holder.held().map(|(token, _)| token);
        match (*response, request, held) {
            (lease::Response::Granted { token, duration, .. }, Some(request), _) => {
                // The client's monotonic clock may lose one part in a thousand against the wall
                // clocks.
                let most = self.asked_at.after(duration.minus(duration.divided(1_000)));
                self.hold(at, holder::Input::Granted { request, token, duration }, came);
                came.held = came.held.map(|(scope, until, _)| (scope, until, most));
            }
            (lease::Response::NotHeld | lease::Response::Expired { .. }, Some(_), Some(token)) => {
                self.hold(at, holder::Input::NotHeld { token }, came);
            }
            _ => {}
        }
    }

    fn hold(&mut self, at: u64, input: holder::Input, came: &mut Came) {
        let mut out = Vec::new();
        if self.holder.step(self.clocks.show(at), input, &mut out).is_err() {
            return;
        }
        for output in out {
            match output {
                holder::Output::Held { token, until } => {
                    if let Some(scope) = self.scope {
                        came.held = Some((scope, until, until));
                        self.token = Some((scope, token));
                    }
                }
                holder::Output::Lost { token } => self.over = Some(token),
                holder::Output::RenewNow { token, request } if !self.is_busy => {
                    if let Some(scope) = self.scope {
                        self.asked_at = self.clocks.show(at).mono;
                        self.request = Some(request);
                        let command = lease::Command::Renew { scope, token };
                        self.ask(at, &Work::Command(Command::Lease(command)), came);
                    }
                }
                // The holder will request this again.
                holder::Output::RenewNow { .. } | holder::Output::AcquireNow { .. } => {}
            }
        }
    }

    /// Whether the client believes, at this simulated time, that it holds a scope.
    pub fn believes(&self, at: u64, scope: Name) -> bool {
        let now = self.clocks.show(at).mono;
        self.scope == Some(scope) && self.holder.held().is_some_and(|(_, until)| now < until)
    }
}

/// The name of the scope with this number.
pub(crate) fn scope_of(number: u8) -> Name {
    Name::new(&format!("scope {number}")).expect("a short name")
}
