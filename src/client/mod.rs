//! The client of a Raft group, with sessions for exactly-once commands (Raft dissertation, section
//! 6.3).
//!
//! The client sends one request at a time to the leader, in as many attempts as necessary, and
//! reports the result once. It does not know the content of requests: the host encodes it.
//!
//! **State**: the number of nodes and the one that is tried now; the session and the sequence
//! number of its last command; the present request with its stage, and the number of attempts that
//! were not refused and so may still take effect.
//!
//! **Inputs** [`Input`]. **Outputs** [`Output`], at most one in each step.
//!
//! **Invariants**
//!
//! 1. Each accepted request ends in exactly one [`Outcome`], at the latest with the first step
//!    after the time `give_up` has passed. Answers to earlier requests change nothing.
//! 2. All attempts at one command have the same sequence number, and these numbers rise. The client
//!    repeats a command in a new session only if every attempt in the old one was refused.
//! 3. The client tries to open a session with a given id only once. So a session that the replicas
//!    have forgotten stays forgotten, and a late copy of a command cannot find it open again.
//! 4. [`Outcome::NotTaken`] and [`Outcome::Rejected`] are reported only if every attempt was
//!    refused.
//! 5. Between two backoff pauses, at most as many attempts fail as there are nodes, whatever the
//!    nodes answer.
//!
//! # What the host must do
//!
//! | duty | otherwise |
//! |---|---|
//! | Draw a new [`Config::client`] at each start. | A command gets an earlier one's answer, and has no effect. |
//! | Deliver each attempt at most once. With datagrams, the receiver drops duplicates. | A command takes effect twice, or although it was refused. |
//! | At a node, refuse only when that is certain, as [`Reply`] demands. | The same. |
//! | Authenticate each answer. | Anybody can forge an outcome. |
//! | Tick at the [deadline](crate::Machine::deadline), which each step can move. | A request whose attempt is lost never ends. |

pub mod broadcast;
mod message;
#[cfg(feature = "alloc")]
mod owned;
mod patience;

pub use message::{Reply, What};
#[cfg(feature = "alloc")]
pub use owned::OwnedInput;

use crate::event::{Event, Ignored};
use crate::id::{ClientId, Members, Slot};
use crate::limits::Limit;
use crate::machine::{Machine, Outbox, Refused, check_outbox};
use crate::pace::Retry;
use crate::rng::Rng;
use crate::time::{Instant, Now, Span};
use core::fmt;
use patience::Patience;

/// The configuration of a client.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Config {
    /// A random number that no client has used before, not even this one before a restart. The ids
    /// of its sessions derive from it.
    pub client: ClientId,
    /// The number of nodes that the host knows, at most 32. The client refers to them by their
    /// positions in the host's list.
    pub nodes: u8,
    /// The seed for the jitter of the backoff. It should differ from client to client.
    pub seed: u64,
    /// The timeout for one attempt. It should be longer than a commit takes. For a node that has answered later, the client waits up to
    /// eight times as long.
    pub attempt: Span,
    /// The timeout for a request with all its attempts. It should be longer than an election takes.
    pub give_up: Span,
    /// The shortest pause after a refusal (exponential backoff with jitter). The lower bound
    /// doubles with each pause, up to 32 times this value; the actual pause is drawn between the
    /// lower bound and twice that.
    pub backoff: Span,
}

/// Why a [`Config`] is invalid.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[non_exhaustive]
pub enum ConfigError {
    /// `nodes` is zero or above 32.
    Nodes,
    /// `attempt` or `backoff` is zero, or `give_up` is below `attempt`.
    Timeouts,
}

impl fmt::Display for ConfigError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Nodes => "a client needs at least one node and at most 32",
            Self::Timeouts => {
                "attempt and backoff must be above zero, and giving up not before an attempt ends"
            }
        })
    }
}

impl core::error::Error for ConfigError {}

/// What a request does to the state.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "arbitrary", derive(arbitrary::Arbitrary))]
pub enum Kind {
    /// Changes the state, exactly once.
    Command,
    /// Only reads the state, so the client may repeat it.
    Query,
}

/// An input from the host.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum Input<'a, W, R> {
    /// The [deadline](Machine::deadline) has passed. Early and late ticks do no harm.
    Tick,
    /// Start a request. Refused while another one is in progress.
    Ask {
        /// The content of the request. The host gets it back from [`Client::work`] to encode it.
        work: &'a W,
        /// What the request does to the state.
        kind: Kind,
    },
    /// An answer arrived. The host has authenticated its sender.
    Reply {
        /// The node that sent it.
        node: u8,
        /// The attempt that it answers.
        attempt: u64,
        /// The answer.
        reply: Reply<R>,
    },
    /// There is no connection to a node. A request that was sent to it may or may not have arrived.
    Unreachable {
        /// The node.
        node: u8,
    },
    /// The host has learned of more nodes. Refused if the number is lower than before, or above 32.
    Nodes {
        /// The number of nodes that it knows now.
        count: u8,
    },
}

/// What the host must do.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Output<R> {
    /// Send a request to a node. It may be lost.
    Send {
        /// The receiver.
        node: u8,
        /// The number of the attempt. The answer must repeat it.
        attempt: u64,
        /// The request.
        what: What,
    },
    /// The request has ended.
    Done(Outcome<R>),
}

/// The result of a request.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Outcome<R> {
    /// The command took effect once, or the query was read. This is the response.
    Done(R),
    /// The group has rejected the request as invalid. It has no effect.
    Rejected,
    /// No node accepted the request in time. It has no effect; send it again if it is still wanted.
    NotTaken,
    /// The command has taken effect once, or may still do so. It can no longer do so after the next
    /// command of this client is done; a query then shows whether it did.
    Unknown,
}

/// The progress of a request. `Ready` and `Done` never outlast a step.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
enum Stage<R> {
    /// The next attempt is to be sent.
    Ready,
    /// An attempt was sent, and times out then.
    Sent { until: Instant },
    /// The client pauses until then (backoff).
    BackingOff { until: Instant },
    /// The outcome is to be reported.
    Done(Outcome<R>),
}

/// The present request.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
struct Request<W, R> {
    work: W,
    kind: Kind,
    give_up_at: Instant,
    /// The first attempt of the request, or the first one since its session is open. Answers to
    /// older attempts do not concern this request.
    first: u64,
    /// The number of attempts at the command that were sent and not refused. Each of them may still
    /// take effect.
    unrefused: u64,
    /// The number of failed attempts since the last pause.
    failed: u8,
    /// Gives the lower bound of the next pause.
    pause: Retry,
    stage: Stage<R>,
}

/// A client with its session.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Client<W, R> {
    config: Config,
    rng: Rng,
    now: Instant,
    /// The node that the client tries now.
    node: u8,
    /// The node that was tried last while no leader was known.
    turn: u8,
    session: Option<ClientId>,
    /// The id of every session that this client opens, if it does not draw them.
    fixed: Option<ClientId>,
    /// The sequence number of the last command.
    sequence: u64,
    /// The number of the last attempt.
    attempt: u64,
    patience: Patience,
    request: Option<Request<W, R>>,
}

impl<W, R> Client<W, R> {
    /// Creates a client without a request.
    ///
    /// # Errors
    /// [`ConfigError`] if the configuration is invalid.
    pub fn new(config: Config) -> Result<Self, ConfigError> {
        if config.nodes == 0 || usize::from(config.nodes) > Members::MOST {
            return Err(ConfigError::Nodes);
        }
        let has_zero = config.attempt == Span::ZERO || config.backoff == Span::ZERO;
        if has_zero || config.give_up < config.attempt {
            return Err(ConfigError::Timeouts);
        }
        Ok(Self {
            rng: Rng::new(config.seed),
            now: Instant::ORIGIN,
            node: 0,
            turn: 0,
            session: None,
            fixed: None,
            sequence: 0,
            attempt: 0,
            patience: Patience::NONE,
            request: None,
            config,
        })
    }

    /// Gives every session that this client opens the same id. If several clients do so, and each sends the same first command,
    /// the command takes effect once for all of them, as long as the group remembers the session.
    #[must_use]
    pub const fn in_session(mut self, session: ClientId) -> Self {
        self.fixed = Some(session);
        self
    }

    /// The content of the present request, if there is one.
    #[must_use]
    pub fn work(&self) -> Option<&W> {
        self.request.as_ref().map(|request| &request.work)
    }

    /// Sets the timeouts of the next requests, and the node that the next attempt goes to.
    #[doc(hidden)]
    pub fn prepare(&mut self, first: Option<u8>, attempt: Span, give_up: Span) {
        self.node = first.filter(|node| *node < self.config.nodes).unwrap_or(self.node);
        (self.config.attempt, self.config.give_up) = (attempt, give_up);
    }

    /// Whether an attempt at the present command may still take effect, beside the one whose answer the client waits for.
    #[doc(hidden)]
    #[must_use]
    pub fn has_lost_attempt(&self) -> bool {
        self.request.as_ref().is_some_and(|request| {
            let is_awaited = self.session.is_some() && matches!(request.stage, Stage::Sent { .. });
            request.unrefused > u64::from(is_awaited)
        })
    }

    /// Whether the client waits for this node's answer to this attempt.
    pub(crate) fn awaits(&self, node: u8, attempt: u64) -> bool {
        let is_waiting = matches!(self.request, Some(Request { stage: Stage::Sent { .. }, .. }));
        is_waiting && (node, attempt) == (self.node, self.attempt)
    }

    /// For a host that greets a node before it sends an attempt: the node has answered the greeting for this attempt.
    pub(crate) fn note_greeting(&mut self, now: Instant, node: u8, attempt: u64) {
        self.patience.hear(now, node, attempt, true);
    }

    /// Such a host sends the newest attempt only now, and to this node.
    pub(crate) fn note_departure(&mut self, now: Instant, node: u8) {
        if let Some(Request { stage: Stage::Sent { until }, .. }) = &mut self.request {
            *until = now.after(self.patience.send(now, node, self.attempt, &self.config));
            self.node = node;
        }
    }

    /// The node has said that it keeps the newest attempt, and will answer late. Call this at most once for each attempt.
    pub(crate) fn note_delay(&mut self, now: Instant) {
        if let Some(Request { stage: Stage::Sent { until }, .. }) = &mut self.request {
            *until = now.after(patience::longest(&self.config));
        }
    }

    /// A host that greets has got no answer to its greeting, so the newest attempt was not sent.
    pub(crate) fn withdraw_attempt(&mut self) {
        if let Some(request @ Request { stage: Stage::Sent { .. }, .. }) = &mut self.request {
            request.refused();
        }
    }

    /// Ends the present request without an outcome, because the host has got one in another way.
    #[doc(hidden)]
    pub fn abandon(&mut self) {
        self.request = None;
    }
}

impl<W: Clone + 'static, R> Machine for Client<W, R> {
    type Input<'a> = Input<'a, W, R>;
    type Output = Output<R>;

    fn step<X: Outbox<Output<R>> + ?Sized>(
        &mut self,
        now: Now,
        input: Input<'_, W, R>,
        out: &mut X,
    ) -> Result<(), Refused> {
        check_outbox(out, self.max_outputs())?;
        self.check(&input)?;
        self.now = self.now.max(now.mono);
        match input {
            Input::Tick => self.tick(),
            Input::Ask { work, kind } => self.start(work.clone(), kind),
            Input::Reply { node, attempt, reply } => {
                let has_served = matches!(reply, Reply::Done(_) | Reply::Opened);
                let result = self.on_reply(node, attempt, reply);
                if result != Err(Ignored::Impossible) {
                    self.patience.hear(self.now, node, attempt, has_served);
                }
                if let Err(why) = result {
                    out.event(Event::Ignored { from: Slot::new(node), why });
                }
            }
            Input::Unreachable { node } => self.unreachable(node),
            Input::Nodes { count } => self.config.nodes = count,
        }
        self.settle(out);
        Ok(())
    }

    fn deadline(&self) -> Option<Instant> {
        let request = self.request.as_ref()?;
        match request.stage {
            Stage::Sent { until } | Stage::BackingOff { until } => {
                Some(until.min(request.give_up_at))
            }
            Stage::Ready | Stage::Done(_) => Some(self.now),
        }
    }

    fn max_outputs(&self) -> usize {
        1
    }
}

impl<W, R> Client<W, R> {
    /// Refuses an invalid input before anything changes.
    fn check(&self, input: &Input<'_, W, R>) -> Result<(), Refused> {
        match input {
            Input::Ask { .. } if self.request.is_some() => Err(Refused::Full(Limit::Requests)),
            Input::Nodes { count }
                if *count < self.config.nodes || usize::from(*count) > Members::MOST =>
            {
                Err(Refused::Meaningless)
            }
            _ => Ok(()),
        }
    }

    fn start(&mut self, work: W, kind: Kind) {
        if kind == Kind::Command {
            self.sequence = self.sequence.saturating_add(1);
        }
        self.request = Some(Request {
            work,
            kind,
            give_up_at: self.now.after(self.config.give_up),
            first: self.attempt.saturating_add(1),
            unrefused: 0,
            failed: 0,
            pause: Retry::between(self.config.backoff, self.config.backoff.times(32)),
            stage: Stage::Ready,
        });
    }

    /// Handles an answer. A success counts for every attempt at this request in the present
    /// session. A refusal counts only for the newest attempt.
    fn on_reply(&mut self, node: u8, attempt: u64, reply: Reply<R>) -> Result<(), Ignored> {
        if attempt > self.attempt || node >= self.config.nodes {
            return Err(Ignored::Impossible);
        }
        let is_newest = self.awaits(node, attempt);
        let Some(request) = &mut self.request else { return Err(Ignored::Stale) };
        if attempt < request.first {
            return Err(Ignored::Stale);
        }
        let is_open = request.kind == Kind::Query || self.session.is_some();
        match reply {
            Reply::Done(answer) if is_open => {
                request.stage = Stage::Done(Outcome::Done(answer));
                self.node = node;
            }
            Reply::Opened if !is_open => {
                request.first = self.attempt.saturating_add(1);
                request.stage = Stage::Ready;
                self.session = Some(self.session_id(attempt));
                self.node = node;
            }
            _ if !is_newest => return Err(Ignored::Stale),
            Reply::NotLeader { leader } => {
                request.refused();
                self.retry(leader.filter(|&leader| leader != node));
            }
            Reply::Busy => {
                request.refused();
                self.back_off();
            }
            Reply::Rejected => {
                request.refused();
                request.end(Outcome::Rejected);
            }
            Reply::NoSession if request.kind == Kind::Command => {
                request.refused();
                self.lose_session();
            }
            Reply::Superseded if request.kind == Kind::Command && is_open => {
                // Another client uses the same session id, so give up this session.
                self.session = None;
                request.end(Outcome::Unknown);
            }
            Reply::Unknown => self.retry(None),
            _ => return Err(Ignored::Impossible),
        }
        Ok(())
    }

    fn unreachable(&mut self, node: u8) {
        let stage = self.request.as_ref().map(|request| &request.stage);
        if node == self.node && matches!(stage, Some(Stage::Sent { .. })) {
            self.retry(None);
        }
    }

    fn tick(&mut self) {
        let Some(request) = &mut self.request else { return };
        match request.stage {
            Stage::Sent { until } if until <= self.now => self.retry(None),
            Stage::BackingOff { until } if until <= self.now => request.stage = Stage::Ready,
            _ => {}
        }
    }

    /// Handles the loss of the session. Without the session, the group cannot recognize a copy of
    /// the command. So a command that may have taken effect must not be repeated in the next
    /// session.
    fn lose_session(&mut self) {
        self.session = None;
        let Some(request) = &mut self.request else { return };
        if request.unrefused > 0 {
            request.end(Outcome::Unknown);
        } else {
            self.retry(Some(self.node));
        }
    }

    /// Tries the node that is named as leader, or else the next one in turn. The client pauses
    /// first if as many attempts have failed as there are nodes. Otherwise two nodes that name each
    /// other as leader would receive attempts as fast as they answer.
    fn retry(&mut self, leader: Option<u8>) {
        let nodes = self.config.nodes;
        let Some(request) = &mut self.request else { return };
        request.failed = request.failed.saturating_add(1);
        request.stage = Stage::Ready;
        let all_failed = request.failed >= nodes;
        match leader.filter(|&leader| leader < nodes && !all_failed) {
            Some(leader) => self.node = leader,
            None => self.rotate(),
        }
        if all_failed {
            self.back_off();
        }
    }

    /// Goes on to the next node. The turn is kept separately from the node that is tried now, so
    /// that every node gets its turn, whichever leader the others name.
    fn rotate(&mut self) {
        for _ in 0..2 {
            let next = self.turn.saturating_add(1);
            self.turn = if next < self.config.nodes { next } else { 0 };
            if self.turn != self.node {
                break; // Skip the node that has just failed, if there is another.
            }
        }
        self.node = self.turn;
    }

    fn back_off(&mut self) {
        let Some(request) = &mut self.request else { return };
        let pause = request.pause.wait();
        let jitter = Span::micros(self.rng.below(pause.as_micros()));
        request.stage = Stage::BackingOff { until: self.now.after(pause.plus(jitter)) };
        request.pause.repeat(self.now);
        request.failed = 0;
    }

    /// Ends a request that has timed out, reports the outcome, or sends the next attempt.
    fn settle<X: Outbox<Output<R>> + ?Sized>(&mut self, out: &mut X) {
        let Some(mut request) = self.request.take() else { return };
        if request.give_up_at <= self.now && !matches!(request.stage, Stage::Done(_)) {
            request.end(Outcome::NotTaken);
        }
        match request.stage {
            Stage::Done(outcome) => {
                out.push(Output::Done(outcome));
                return;
            }
            Stage::Ready => {
                self.attempt = self.attempt.saturating_add(1);
                let what = match (request.kind, self.session) {
                    (Kind::Query, _) => What::Query,
                    (Kind::Command, None) => What::Open { client: self.session_id(self.attempt) },
                    (Kind::Command, Some(client)) => {
                        request.unrefused = request.unrefused.saturating_add(1);
                        What::Command { client, sequence: self.sequence }
                    }
                };
                let wait = self.patience.send(self.now, self.node, self.attempt, &self.config);
                request.stage = Stage::Sent { until: self.now.after(wait) };
                out.push(Output::Send { node: self.node, attempt: self.attempt, what });
            }
            Stage::Sent { .. } | Stage::BackingOff { .. } => {}
        }
        self.request = Some(request);
    }

    /// The id of the session that an attempt opens. It is hashed, so that clients with consecutive
    /// numbers do not choose the same ids.
    fn session_id(&self, attempt: u64) -> ClientId {
        let own = Rng::new(self.config.client.number()).draw();
        self.fixed.unwrap_or(ClientId::new(own.wrapping_add(attempt)))
    }
}

impl<W, R> Request<W, R> {
    /// Records that the newest attempt was refused and has no effect. (An attempt to open a session
    /// has none in any case.)
    fn refused(&mut self) {
        self.unrefused = self.unrefused.saturating_sub(1);
    }

    /// Ends the request. An outcome that promises no effect becomes `Unknown` if an attempt may
    /// still take effect.
    fn end(&mut self, outcome: Outcome<R>) {
        self.stage = Stage::Done(if self.unrefused > 0 { Outcome::Unknown } else { outcome });
    }
}
