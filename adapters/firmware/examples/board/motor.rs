//! The work of a board: it runs a motor that it shares with the other boards, for a moment, again and again. It does so only
//! while it holds the lease of the motor.

use quorate::bounded::List;
use quorate::client::{self, Client, Kind, Outcome, Reply, What};
use quorate::id::{ClientId, Slot};
use quorate::lease::{Command, Holder, Name, Response, Token, holder};
use quorate::rng::Rng;
use quorate::time::{Instant, Now, Span};
use quorate::{Machine, Refused};
use quorate_firmware::say;

/// How long a lease lasts from each renewal, and how long the motor runs unless the lease ends before.
const LEASE: Span = Span::secs(2);
const RUN: Span = Span::millis(400);
/// The shortest and the longest pause before the board wants the motor again.
const PAUSES: (u64, u64) = (100_000, 500_000);

/// One attempt at a request, to be sent to a member.
pub struct Attempt {
    pub to: Slot,
    pub number: u64,
    pub client: ClientId,
    pub sequence: u64,
    pub command: Option<Command>,
}

pub struct Motor {
    me: Name,
    scope: Name,
    rng: Rng,
    client: Client<Command, Response>,
    holder: Holder,
    /// The next request of the holder, and the one that the client works on.
    wanted: Option<(Command, holder::Request)>,
    asked: Option<holder::Request>,
    /// A lease that the board does not use any more.
    ended: Option<Token>,
    running: Option<Token>,
    stops_at: Instant,
    wants_at: Instant,
}

impl Motor {
    /// `seed` must differ from that of all other boards, and from start to start.
    pub fn new(me: Name, scope: Name, members: u8, seed: u64) -> Result<Self, client::ConfigError> {
        let config = client::Config {
            client: ClientId::new(seed),
            nodes: members,
            seed,
            attempt: Span::millis(600),
            give_up: Span::secs(3),
            backoff: Span::millis(50),
        };
        Ok(Self {
            me,
            scope,
            rng: Rng::new(seed),
            client: Client::new(config)?,
            holder: Holder::new(holder::Config::default()),
            wanted: None,
            asked: None,
            ended: None,
            running: None,
            stops_at: Instant::ORIGIN,
            wants_at: Instant::ORIGIN,
        })
    }

    /// Does what is due, and returns what must be sent.
    pub fn turn(&mut self, now: Now) -> Option<Attempt> {
        let is_due = |at: Option<Instant>| at.is_some_and(|at| at <= now.mono);
        if self.running.is_some() && self.stops_at <= now.mono {
            self.hold(now, holder::Input::Release);
        } else if is_due(self.holder.deadline()) {
            self.hold(now, holder::Input::Tick);
        }
        if self.client.work().is_some() {
            let is_due = is_due(self.client.deadline());
            return is_due.then(|| self.ask(now, client::Input::Tick))?;
        }
        if let Some(token) = self.ended.take() {
            let work = Command::Release { scope: self.scope, token };
            return self.ask(now, client::Input::Ask { work: &work, kind: Kind::Command });
        }
        if self.running.is_none() && self.wants_at <= now.mono {
            self.hold(now, holder::Input::Acquire);
        }
        let (work, request) = self.wanted.take()?;
        self.asked = Some(request);
        self.ask(now, client::Input::Ask { work: &work, kind: Kind::Command })
    }

    /// Takes the answer to an attempt.
    pub fn answered(
        &mut self,
        now: Now,
        from: Slot,
        attempt: u64,
        reply: Reply<Response>,
    ) -> Option<Attempt> {
        self.ask(now, client::Input::Reply { node: from.number(), attempt, reply })
    }

    fn ask(&mut self, now: Now, input: client::Input<'_, Command, Response>) -> Option<Attempt> {
        let mut outputs = List::<client::Output<Response>, 1>::new();
        // The client refuses only a second request, and `turn` waits for the end of the first.
        let _: Result<(), Refused> = self.client.step(now, input, &mut outputs);
        match outputs.pop()? {
            client::Output::Done(outcome) => {
                self.done(now, outcome);
                None
            }
            client::Output::Send { node, attempt: number, what } => {
                let to = Slot::new(node);
                let (client, sequence, command) = match what {
                    What::Open { client } => (client, 0, None),
                    What::Command { client, sequence } => {
                        (client, sequence, self.client.work().copied())
                    }
                    What::Query => return None,
                };
                Some(Attempt { to, number, client, sequence, command })
            }
        }
    }

    /// Takes the outcome of a request.
    fn done(&mut self, now: Now, outcome: Outcome<Response>) {
        let asked = self.asked.take();
        match (outcome, asked) {
            (Outcome::Done(Response::Granted { token, duration, .. }), Some(request)) => {
                self.hold(now, holder::Input::Granted { request, token, duration });
            }
            (Outcome::Done(Response::NotHeld | Response::Expired { .. }), Some(_)) => {
                if let Some((token, _)) = self.holder.held() {
                    self.hold(now, holder::Input::NotHeld { token });
                }
            }
            // The lease from before a reset, or of a request whose outcome stayed unknown.
            (Outcome::Done(Response::Held { holder, token, .. }), _) if holder == self.me => {
                self.ended = Some(token);
            }
            _ => {}
        }
        if self.running.is_none() {
            let pause = PAUSES.0 + self.rng.below(PAUSES.1 - PAUSES.0);
            self.wants_at = now.mono.after(Span::micros(pause));
        }
    }

    fn hold(&mut self, now: Now, input: holder::Input) {
        let mut outputs = List::<holder::Output, 3>::new();
        // The holder refuses only to acquire what it holds, and `turn` does not ask for that.
        let _: Result<(), Refused> = self.holder.step(now, input, &mut outputs);
        for output in outputs.iter() {
            match *output {
                holder::Output::AcquireNow { request } => {
                    let (scope, holder, duration) = (self.scope, self.me, LEASE);
                    self.wanted = Some((Command::Acquire { scope, holder, duration }, request));
                }
                holder::Output::RenewNow { token, request } => {
                    self.wanted = Some((Command::Renew { scope: self.scope, token }, request));
                }
                holder::Output::Held { token, until } => {
                    if self.running.replace(token) != Some(token) {
                        self.stops_at = now.mono.after(RUN);
                    }
                    say!("motor on {token} {}", until.since(now.mono).as_millis());
                }
                holder::Output::Lost { token } => {
                    if self.running.take().is_some() {
                        say!("motor off");
                    }
                    (self.ended, self.wanted) = (Some(token), None);
                }
            }
        }
    }
}
