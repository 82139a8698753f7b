//! Clients that compete for the same few leases, and record what they observe.

use super::caller::Caller;
use super::ledger::{Held, Ledger};
use super::nodes::GROUP;
use super::words;
use quorate::id::Index;
use quorate::lease::{Command, Name, Response, Token, holder};
use quorate::time::Span;
use quorate_host::service::lease::{Answer, Query};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

/// How many clients [`Clients::start`] starts.
pub(super) const CLIENTS: usize = 4;
/// How many leases they compete for.
const SCOPES: usize = 3;
/// How long a contested lease lasts.
const FOR: Span = Span::millis(1_500);
/// How long a lease lasts that is never released.
const FOR_GOOD: Span = Span::secs(24 * 3_600);
/// How long a client waits for an answer before it counts the request as unanswered.
pub(super) const PATIENCE: Duration = Duration::from_secs(5);
/// The prefix of the names of leases that are never released.
const KEPT: &str = "kept/";

/// The running clients.
pub(super) struct Clients {
    stop: Arc<AtomicBool>,
    answered: Arc<AtomicU64>,
    has_renewed: Arc<AtomicBool>,
    threads: Vec<JoinHandle<Ledger>>,
}

impl Clients {
    /// Starts all clients. They are numbered from `first` on, and no two clients of a group may have the same number.
    pub(super) fn start(start: Instant, addresses: &[String], first: usize) -> Self {
        let callers = (0..CLIENTS).filter_map(|_| Caller::normal(addresses, GROUP, PATIENCE).ok());
        Self::with(start, callers.collect(), first)
    }

    /// The same for a group of any kind.
    pub(super) fn with(start: Instant, callers: Vec<Caller>, first: usize) -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        let answered = Arc::new(AtomicU64::new(0));
        let has_renewed = Arc::new(AtomicBool::new(false));
        let threads = (first..)
            .zip(callers)
            .map(|(number, client)| {
                let mut contender = Contender {
                    number,
                    start,
                    client,
                    stop: Arc::clone(&stop),
                    answered: Arc::clone(&answered),
                    has_renewed: Arc::clone(&has_renewed),
                    ledger: Ledger::default(),
                };
                thread::spawn(move || {
                    contender.contend();
                    contender.ledger
                })
            })
            .collect();
        Self { stop, answered, has_renewed, threads }
    }

    /// How many commands the group has answered.
    pub(super) fn answered(&self) -> u64 {
        self.answered.load(Ordering::SeqCst)
    }

    /// Whether a client has renewed a lease in time.
    pub(super) fn has_renewed(&self) -> bool {
        self.has_renewed.load(Ordering::SeqCst)
    }

    /// Lets the clients end after their present request.
    pub(super) fn end(&self) {
        self.stop.store(true, Ordering::SeqCst);
    }

    /// Stops the clients, and returns everything that they have recorded.
    pub(super) fn stop(self) -> Ledger {
        self.end();
        let mut all = Ledger::default();
        self.threads
            .into_iter()
            .filter_map(|thread| thread.join().ok())
            .for_each(|one| all.add(one));
        all
    }
}

/// One client.
struct Contender {
    number: usize,
    start: Instant,
    client: Caller,
    stop: Arc<AtomicBool>,
    answered: Arc<AtomicU64>,
    has_renewed: Arc<AtomicBool>,
    ledger: Ledger,
}

/// Until when a holder may use a lease: the duration counts from before the request was sent, and is reduced
/// by the holder's clock drift and its safety margin.
fn usable_until(asked: Duration, lasts: Span) -> Duration {
    asked + Duration::from(holder::Config::default().usable(lasts))
}

impl Contender {
    fn now(&self) -> Duration {
        self.start.elapsed()
    }

    fn contend(&mut self) {
        let mut round = self.number;
        while !self.stop.load(Ordering::SeqCst) {
            round += 1;
            if round.is_multiple_of(4) {
                self.keep(round);
            }
            self.hold_for_a_while(round);
        }
    }

    /// Sends a command, and records whether it was answered.
    fn ask(&mut self, command: Command) -> Option<Response> {
        match self.client.command(command) {
            Ok(response) => {
                self.answered.fetch_add(1, Ordering::SeqCst);
                self.ledger.answered.push(self.now());
                Some(response)
            }
            Err(_) => {
                self.ledger.unanswered += 1;
                None
            }
        }
    }

    fn holder(&self) -> Name {
        name(&format!("client-{}", self.number + 1))
    }

    /// Acquires a lease that no other client asks for, and never releases it.
    fn keep(&mut self, round: usize) {
        let scope = format!("{KEPT}{}/{round}", self.number);
        let command =
            Command::Acquire { scope: name(&scope), holder: self.holder(), duration: FOR_GOOD };
        if let Some(Response::Granted { token, .. }) = self.ask(command) {
            self.ledger.kept.push((scope, token.index().number()));
        }
    }

    /// Tries to acquire a contested lease. If that succeeds, renews the lease, then releases it or lets it
    /// expire.
    fn hold_for_a_while(&mut self, round: usize) {
        let scope = format!("contested-{}", round % SCOPES);
        let asked = self.now();
        let command =
            Command::Acquire { scope: name(&scope), holder: self.holder(), duration: FOR };
        let token = match self.ask(command) {
            Some(Response::Granted { token, .. }) => token,
            Some(_) => {
                self.ledger.refused += 1;
                thread::sleep(Duration::from_millis(30));
                return;
            }
            None => return,
        };
        let mut held = Held {
            scope: scope.clone(),
            holder: format!("client-{}", self.number + 1),
            token: token.index().number(),
            asked,
            from: self.now(),
            until: usable_until(asked, FOR),
        };
        for _ in 0..2 {
            thread::sleep(Duration::from_millis(60));
            if self.now() >= held.until || !self.renew(&scope, token, &mut held) {
                break;
            }
        }
        if self.now() < held.until && !round.is_multiple_of(7) {
            held.until = self.now();
            let released = self.ask(Command::Release { scope: name(&scope), token });
            self.ledger.releases += u64::from(released.is_some());
        }
        self.ledger.held.push(held);
    }

    /// Renews a lease, and checks that a read shows it.
    fn renew(&mut self, scope: &str, token: Token, held: &mut Held) -> bool {
        let asked = self.now();
        let answer = self.ask(Command::Renew { scope: name(scope), token });
        let Some(Response::Granted { .. }) = answer else { return false };
        // The answer is too late if the lease has expired by the holder's clock.
        if self.now() >= held.until {
            return false;
        }
        held.until = usable_until(asked, FOR);
        self.ledger.renewals += 1;
        self.has_renewed.store(true, Ordering::SeqCst);
        if let Ok(Answer::Lease(found)) = self.client.query(Query::One { scope: name(scope) })
            && self.now() < held.until
            && found.is_none_or(|found| found.token != token)
        {
            self.ledger.lost.push(format!("{scope} with token {}", token.index().number()));
        }
        true
    }
}

/// Releases leases that were kept for a check.
pub(super) fn release_kept(client: &mut Caller, kept: &[(String, u64)]) -> Result<(), String> {
    for (scope, token) in kept {
        let command =
            Command::Release { scope: name(scope), token: Token::new(Index::new(*token)) };
        client.command(command).map_err(words)?;
    }
    Ok(())
}

/// The leases that are never released, as a linearizable read returns them.
pub(super) fn kept_leases(client: &mut Caller) -> Result<Vec<(String, u64)>, String> {
    match client.query(Query::List { prefix: KEPT.to_owned() }) {
        Ok(Answer::Leases(leases)) => Ok(leases
            .into_iter()
            .map(|lease| (lease.scope.to_string(), lease.token.index().number()))
            .collect()),
        Ok(_) => Err("the answer to a list is of another kind".to_owned()),
        Err(error) => Err(error.to_string()),
    }
}

pub(super) fn name(text: &str) -> Name {
    Name::new(text).expect("the demo's names are short enough")
}
