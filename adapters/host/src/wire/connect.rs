//! How members and clients get from a name to a connection, without sockets and clock.
//!
//! | case | what happens |
//! |---|---|
//! | A name with several addresses | all are tried, 250 ms apart, IPv6 and IPv4 in turns (RFC 8305) |
//! | A slow name server | a member waits for it. A client asks other nodes meanwhile, and uses the late answer |
//! | A look-up that fails | the addresses of the last answer are tried, however old it is |
//! | A distant node | a client gives each step a second: look-up, TCP, TLS, hello, question. Later rounds give more, up to its timeout. Members and signed clients begin with 2 s, and give up to 8 s after timeouts |
//! | A single question | each step has a sixteenth of the caller's timeout, at least 1 s and at most 8 s |
//! | A stranger at a council's port | has 2 s for each step. For a minute after one has timed out it has 8 s, while half of the room for strangers is free |
//! | A node that is away | the pause between attempts grows to 0.5 s, and between look-ups to 2 s. A member that returns and connects is reached at once |
//! | A proxy that accepts and closes | the node behind it is away: only a frame shows that a node is there |

use quorate::time::{Instant, Span};
use std::collections::VecDeque;
use std::net::SocketAddr;

/// How long an attempt runs alone (the *connection attempt delay* of RFC 8305).
const STAGGER: Span = Span::millis(250);
/// The most addresses of one race.
const ADDRESSES: usize = 64;
/// How long a look-up has before the answer of the last one is used, and how old that answer may be for that.
const PROMPT: Span = Span::millis(50);
const USABLE: Span = Span::secs(30);

/// What is said of a node whose name the name server has not answered yet.
pub(crate) const LOOKING: &str = "timed out looking up its name: check the name server";

/// The least pause before the next attempt to connect, when attempts have failed for so long.
#[must_use]
pub(crate) fn backoff(failing: Span) -> Span {
    failing.divided(32).min(Span::millis(500))
}

/// The same before the next look-up.
fn lookup_backoff(failing: Span) -> Span {
    failing.divided(8).min(Span::secs(2))
}

/// Within this time every node that knows this address tries it again, unless its last attempt still hangs. The only founder of a group waits
/// so long, because nodes that have joined it may run. A name counts twice, because the attempts before a look-up put it off.
pub(crate) fn longest_pause(address: &str) -> Span {
    let long = Span::secs(3_600);
    let is_name = address.parse::<SocketAddr>().is_err();
    let lookups = if is_name { lookup_backoff(long).times(2) } else { Span::ZERO };
    backoff(long).plus(STAGGER).plus(lookups)
}

/// How long a step may take after so many timeouts with these nodes: twice the usual time in every second round, four times in every
/// fourth, and so on. So no distance is too long, and most attempts on a dead node stay short.
pub(crate) fn patience(usual: Span, timeouts: usize, nodes: usize) -> Span {
    usual.times(2_u64.saturating_pow((timeouts / nodes.max(1)).trailing_ones()))
}

/// The most time of a step that no caller ends. TCP repeats ever more seldom, so a longer attempt would miss a node that returns.
pub(crate) const LONGEST_STEP: Span = Span::secs(8);

/// How long such a step may take after so many timeouts, of which `round` make one round.
#[must_use]
pub(crate) fn link_patience(usual: Span, timeouts: usize, round: usize) -> Span {
    patience(usual, timeouts, round).min(LONGEST_STEP)
}

/// Tries the addresses of a name as RFC 8305 says: the families take turns, and an attempt begins when the one before has failed or has
/// run for a moment. `T` is the host's socket.
#[derive(Debug)]
pub struct Race<T> {
    known: Vec<SocketAddr>,
    rest: VecDeque<SocketAddr>,
    running: Vec<(SocketAddr, T)>,
    next_at: Instant,
}

impl<T> Default for Race<T> {
    fn default() -> Self {
        Self {
            known: Vec::new(),
            rest: VecDeque::new(),
            running: Vec::new(),
            next_at: Instant::ORIGIN,
        }
    }
}

impl<T> Race<T> {
    /// Adds those of these addresses that are new.
    pub fn add(&mut self, found: &[SocketAddr]) {
        let first = found.first().map(SocketAddr::is_ipv4);
        let (same, other): (Vec<SocketAddr>, _) =
            found.iter().partition(|it| Some(it.is_ipv4()) == first);
        for &address in (0..found.len()).flat_map(|at| [same.get(at), other.get(at)]).flatten() {
            if self.known.len() < ADDRESSES && !self.known.contains(&address) {
                self.known.push(address);
                self.rest.push_back(address);
            }
        }
    }

    /// The address to try now.
    pub fn due(&mut self, now: Instant) -> Option<SocketAddr> {
        if now < self.next_at { None } else { self.rest.pop_front() }
    }

    /// When the next address is due, if one is left.
    #[must_use]
    pub fn deadline(&self) -> Option<Instant> {
        self.rest.front().map(|_| self.next_at)
    }

    /// An attempt has begun.
    pub fn begun(&mut self, now: Instant, address: SocketAddr, socket: T) {
        self.next_at = now.after(STAGGER);
        self.running.push((address, socket));
    }

    /// The attempts that run.
    pub fn running(&self) -> impl Iterator<Item = &T> {
        self.running.iter().map(|it| &it.1)
    }

    /// Takes out the first attempt that has ended, in either way.
    pub fn take(&mut self, mut has_ended: impl FnMut(&T) -> bool) -> Option<(SocketAddr, T)> {
        let place = self.running.iter().position(|it| has_ended(&it.1))?;
        self.next_at = Instant::ORIGIN;
        Some(self.running.remove(place))
    }

    /// Gives up the attempts that run. Their addresses come again, if the race goes on because the winner is refused.
    pub(crate) fn suspend(&mut self) -> Vec<T> {
        self.rest.extend(self.running.iter().map(|it| it.0));
        self.running.drain(..).map(|it| it.1).collect()
    }

    /// Whether all addresses have failed.
    #[must_use]
    pub fn is_lost(&self) -> bool {
        self.rest.is_empty() && self.running.is_empty()
    }
}

/// What a node, or the clients of a process, know of one name. One look-up runs at a time, and an answer that is too late for its caller serves
/// the next.
#[derive(Debug, Default)]
pub struct Lookup {
    running_since: Option<Instant>,
    /// When the first and the last answer came.
    answered: Option<(Instant, Instant)>,
    found: Vec<SocketAddr>,
    failure: Option<String>,
    passed_over: usize,
}

impl Lookup {
    pub(crate) fn is_due(&self, now: Instant) -> bool {
        let rested = |(first, last): (Instant, Instant)| {
            now.since(last) >= lookup_backoff(last.since(first)).max(PROMPT)
        };
        !self.is_running() && self.answered.is_none_or(rested)
    }

    /// Whether the host must look the name up now, and then call [`end`](Self::end).
    pub fn begin(&mut self, now: Instant) -> bool {
        let begins = self.is_due(now);
        if begins {
            if self.answered.is_some_and(|it| now.since(it.1) > USABLE) {
                self.expire();
                self.failure = None;
            }
            self.running_since = Some(now);
        }
        begins
    }

    /// Lets the next look-up begin at once, and be awaited.
    pub(crate) const fn expire(&mut self) {
        (self.answered, self.passed_over) = (None, 0);
    }

    /// Takes the answer. A failure keeps the addresses.
    pub fn end(&mut self, now: Instant, answer: Result<Vec<SocketAddr>, String>) {
        self.answered = Some((self.answered.map_or(now, |it| it.0), now));
        self.running_since = None;
        self.failure = answer.map(|found| self.found = found).err();
    }

    /// Whether an answer is awaited.
    #[must_use]
    pub const fn is_running(&self) -> bool {
        self.running_since.is_some()
    }

    /// Why the last look-up has failed.
    #[must_use]
    pub fn failure(&self) -> Option<&str> {
        self.failure.as_deref()
    }

    /// The addresses that may be tried now.
    #[must_use]
    pub fn addresses(&self, now: Instant) -> Vec<SocketAddr> {
        let waits =
            self.running_since.is_some_and(|it| self.answered.is_none() || now.since(it) < PROMPT);
        let mut all = if waits { Vec::new() } else { self.found.clone() };
        let first = self.passed_over % all.len().max(1);
        all.rotate_left(first);
        all
    }

    /// Lets the next race begin at another address, because the last has led to no node that answers.
    pub const fn pass_over(&mut self) {
        self.passed_over = self.passed_over.wrapping_add(1);
    }
}

/// Lets all clients connect at once, as after a restart. Beyond the usual backlog of 128, each would wait a second for TCP to try again.
pub fn widen_backlog(listener: &impl std::os::fd::AsFd) {
    // If this fails, the socket goes on with the backlog that it has.
    let _ = socket2::SockRef::from(listener).listen(1_024);
}
