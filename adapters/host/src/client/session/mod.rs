//! A client of a group, without its sockets: sends a request again until its outcome is known.
//!
//! [`quorate::client`] decides which node to ask, and when to ask again. This module knows the addresses of
//! the nodes, encodes requests, and explains errors. The host connects, writes, reads and waits, as [`Next`]
//! says. The client stays with [the group that it began with](KnownGroup).

mod anyway;
mod balancer;
mod cause;
mod failure;
mod interface;
mod keyed;
mod known_group;
mod nodes;
mod pace;
mod single;

pub(crate) use balancer::Sought;
pub(super) use cause::Cause;
pub(super) use failure::{CLOSED, SILENT};
pub use failure::{Failure, Trouble, welcomed};
pub use interface::{Heard, Next, ReplyOf, Said, SaidOf, Work, WorkOf};
pub(crate) use keyed::OwnSession;
pub use known_group::{Admitted, KnownGroup};
pub use single::{answer_to, request, status_in};

use crate::clock::random;
use crate::service::Service;
use crate::service::round_trip::Value;
use crate::service::size::{CommandLimit, unsendable};
use crate::wire::diagnostics::IDENTITY;
use crate::wire::protocol::{self, Ask, ReplyBody};
use crate::wire::{frame, read_lease};
use anyway::Accepting;
use nodes::{Node, START_AGAIN};
use quorate::client::{self, Input, Kind, Outcome, Output, What};
use quorate::id::{ClientId, GroupId};
use quorate::rng::Rng;
use quorate::time::{Instant, Now, Span};
use quorate::{Machine, Outbox, replica};
use std::fmt;
use std::time::Duration;

/// How long to wait for one node before asking another. A commit takes milliseconds.
const ATTEMPT: Duration = Duration::from_secs(1);
/// The shortest pause before the nodes are asked again. An election takes several of these.
const BACKOFF: Duration = Duration::from_millis(20);

type InputOf<'a, S> = Input<'a, WorkOf<S>, SaidOf<S>>;

/// The outbox of the machine, which has at most one output in a step.
struct Single<O>(Option<O>);

impl<O> Outbox<O> for Single<O> {
    fn is_empty(&self) -> bool {
        self.0.is_none()
    }

    fn room(&self) -> usize {
        self.0.is_none().into()
    }

    fn push(&mut self, output: O) {
        self.0 = Some(output);
    }
}

/// A client of a group. It has one session and sends one request at a time.
pub struct Asking<S: Service> {
    machine: client::Client<WorkOf<S>, SaidOf<S>>,
    numbers: keyed::Numbers,
    /// Seeds the sessions of keys.
    rng: Rng,
    group: GroupId,
    /// The timeout of requests that have none of their own.
    usual: Duration,
    /// The timeout of the next request, if it has one of its own.
    next_timeout: Option<Duration>,
    /// The timeout of the present request.
    timeout: Duration,
    pace: pace::Pace,
    search: balancer::Search,
    known_group: KnownGroup,
    /// The round of the known group in which the last frame was given to the host.
    round: u64,
    nodes: Vec<Node>,
    /// How many of the nodes were given.
    given: usize,
    /// How many of the nodes the machine knows.
    known: usize,
    /// The node that was asked last, and the number of the attempt.
    asked: (u8, u64),
    /// Whether a node has failed or refused since the last request began.
    has_causes: bool,
    /// Why the request was rejected.
    rejection: String,
    /// When the last frame was given to the host, and when its receiver had replied before.
    sent: (Instant, Option<Instant>),
    /// Set if the present request accepts an answer without a quorum.
    accepting: Option<Box<Accepting<S>>>,
    /// Whether the leader may answer the present query by its lease.
    is_by_lease: bool,
    /// Whether the present request is a command.
    is_command: bool,
    /// The client and the number under which the last such request was sent. It has no session in the group.
    alone: (ClientId, u64),
    /// How old the state is from which the last request was answered, if that was without a quorum.
    age: Option<Span>,
    /// Set once the last request has opened a session: whether the group has evicted that at once.
    was_crowded_out: Option<bool>,
}

impl<S: Service> fmt::Debug for Asking<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Asking").field("nodes", &self.nodes).finish_non_exhaustive()
    }
}

impl<S: Service> Asking<S> {
    /// A client that knows some nodes of a group. It learns of the others from their replies. Each request
    /// ends within `timeout`.
    ///
    /// # Errors
    /// [`Failure::Refused`], if `nodes` is empty or has more nodes than a group can have, or if `timeout` is
    /// zero.
    pub fn new(nodes: &[String], group: GroupId, timeout: Duration) -> Result<Self, Failure> {
        Self::seeded(nodes, group, timeout, random())
    }

    /// The same. The ids of its sessions follow from the seed, so no other client may have that.
    pub(crate) fn seeded(
        nodes: &[String],
        group: GroupId,
        timeout: Duration,
        seed: u64,
    ) -> Result<Self, Failure> {
        let mut rng = Rng::new(seed);
        let mut known: Vec<Node> = Vec::new();
        for address in nodes {
            if known.iter().all(|node| node.address != *address) {
                known.push(Node::new(address.clone(), None));
            }
        }
        let config = client::Config {
            client: ClientId::new(rng.draw()),
            nodes: u8::try_from(known.len()).unwrap_or(u8::MAX),
            seed: rng.draw(),
            attempt: Span::from(ATTEMPT.min(timeout)),
            give_up: Span::from(timeout),
            backoff: Span::from(BACKOFF),
        };
        let machine =
            client::Client::new(config).map_err(|error| Failure::Refused(error.to_string()))?;
        Ok(Self {
            machine,
            numbers: keyed::Numbers::default(),
            group,
            usual: timeout,
            next_timeout: None,
            timeout,
            known_group: KnownGroup::default(),
            round: 0,
            pace: pace::Pace::new(),
            search: balancer::Search::default(),
            given: known.len(),
            known: known.len(),
            nodes: known,
            asked: (0, 0),
            has_causes: false,
            rejection: String::new(),
            sent: (Instant::ORIGIN, None),
            accepting: None,
            is_by_lease: false,
            is_command: false,
            // Sessions with the highest numbers belong to critical commands.
            alone: (ClientId::new(rng.draw() >> 2), 0),
            rng,
            age: None,
            was_crowded_out: None,
        })
    }

    /// Gives the session of the client a fixed id, which follows from a key. If other clients use the same key for the same
    /// command, as their first one, it takes effect once, and all receive the same response. The group remembers this for as
    /// long as it remembers the session.
    #[must_use]
    pub fn with_key(mut self, key: &[u8]) -> Self {
        self.machine = self.machine.in_session(keyed::session_of(key));
        self
    }

    /// Gives the next request a timeout of its own. If that is zero, the request is refused.
    pub const fn within(&mut self, timeout: Duration) {
        self.next_timeout = Some(timeout);
    }

    /// Whether the group has evicted a session that the last request had just opened. Its clients then use too many at a time.
    #[must_use]
    pub(crate) fn was_crowded_out(&self) -> bool {
        self.was_crowded_out == Some(true)
    }

    /// The group.
    #[must_use]
    pub const fn group(&self) -> GroupId {
        self.group
    }

    /// The addresses of all known nodes: first those that were given, then those that were learned. A learned
    /// address that cannot be reached and is no member's any more gives its place to a new one.
    pub fn addresses(&self) -> impl Iterator<Item = &str> {
        self.nodes.iter().map(|node| node.address.as_str())
    }

    /// The address of a node. Empty if there is no such node.
    #[must_use]
    pub fn address(&self, node: u8) -> &str {
        self.nodes.get(usize::from(node)).map_or("", |node| &node.address)
    }

    /// How long the host may wait for a node.
    #[must_use]
    pub fn deadline(&self) -> Instant {
        self.detour_ends()
            .or(self.machine.deadline())
            .unwrap_or(Instant::ORIGIN)
            .max(self.pace.grace)
    }

    /// Begins a request. Only one may be under way: begin the next after [`Next::Done`].
    pub fn begin(&mut self, now: Now, work: &WorkOf<S>) -> Next<SaidOf<S>> {
        match self.forget_last(work) {
            Ok(()) => self.ask_group(now, None, Span::from(self.timeout), work),
            Err(failure) => Next::Done(Err(failure)),
        }
    }

    /// Begins a request like [`begin`](Self::begin). The leader may answer a query [by its lease](super::guarantee::Guarantee::Lease).
    pub fn begin_by_lease(&mut self, now: Now, work: &WorkOf<S>) -> Next<SaidOf<S>> {
        if let Err(failure) = self.forget_last(work) {
            return Next::Done(Err(failure));
        }
        self.is_by_lease = matches!(work, Work::Query(_));
        self.ask_group(now, None, Span::from(self.timeout), work)
    }

    /// Forgets the last request, and takes the timeout of the next. Refuses what no node takes or reads rightly, before a session is opened.
    fn forget_last(&mut self, next: &WorkOf<S>) -> Result<(), Failure> {
        self.timeout = self.next_timeout.take().unwrap_or(self.usual);
        self.search.begin();
        (self.pace.timeouts, self.pace.end) = (0, Instant::ORIGIN);
        (self.accepting, self.age, self.is_by_lease) = (None, None, false);
        (self.was_crowded_out, self.is_command) = (None, matches!(next, Work::Command(_)));
        if std::mem::take(&mut self.has_causes) {
            self.nodes.iter_mut().for_each(|node| node.why.forget_tls());
        }
        if Span::from(self.timeout) == Span::ZERO {
            return Err(Failure::Refused("the timeout is zero; give a longer one".to_owned()));
        }
        let command = match next {
            Work::Command(command) => command,
            Work::Query(query) => {
                return Value::<S>::Query(query).check().map_err(Failure::Refused);
            }
        };
        Value::<S>::Command(command).check().map_err(Failure::Refused)?;
        CommandLimit::HIGHEST.refuse_command::<S>(command).map(Failure::Refused).map_or(Ok(()), Err)
    }

    /// Gives a request to the machine, which begins with the node `first`, or else with the one that it asked last.
    fn ask_group(
        &mut self,
        now: Now,
        first: Option<u8>,
        within: Span,
        work: &WorkOf<S>,
    ) -> Next<SaidOf<S>> {
        let kind = match work {
            Work::Command(_) => Kind::Command,
            Work::Query(_) => Kind::Query,
        };
        self.pace.end = now.mono.after(within);
        self.machine.prepare(first, self.pace.attempt.min(within), within);
        self.step(now, Input::Ask { work, kind })
    }

    /// Continues the request with what was received from a node.
    pub fn hear(&mut self, now: Now, node: u8, heard: Heard<ReplyOf<S>>) -> Next<SaidOf<S>> {
        if let Heard::Reply(protocol::Reply { number: IDENTITY, body }) = &heard {
            // If the node is refused, the host must ask it again before the next request.
            let _ = self.identified(now, node, body);
            return Next::Hear { node };
        }
        self.pace.hear(&heard);
        self.has_causes |= !matches!(
            heard,
            Heard::Reply(protocol::Reply { body: ReplyBody::Done(_) | ReplyBody::Answer(_), .. })
        );
        self.note_presence(now, node, &heard);
        match self.accepting {
            Some(_) => self.hear_anyway(now, node, heard),
            None => self.hear_group(now, node, heard),
        }
    }

    /// Passes to the machine what was received from a node.
    fn hear_group(&mut self, now: Now, node: u8, heard: Heard<ReplyOf<S>>) -> Next<SaidOf<S>> {
        let input = match heard {
            Heard::Reply(protocol::Reply { number, body }) => {
                self.search.hear(now.mono, matches!(body, ReplyBody::NotLeader { leader: None }));
                let attempt = self.numbers.attempt(read_lease::unmarked(number));
                self.reply(node, body).map_or(Input::Tick, |reply| Input::Reply {
                    node,
                    attempt,
                    reply,
                })
            }
            Heard::NotReached(trouble) => {
                self.note(node, trouble);
                self.not_sent()
            }
            Heard::Lost(trouble) => {
                self.note(node, trouble);
                Input::Unreachable { node }
            }
            Heard::Nothing => Input::Tick,
        };
        self.step(now, input)
    }

    fn note(&mut self, node: u8, trouble: Trouble) {
        if let Some(node) = self.nodes.get_mut(usize::from(node)) {
            node.why.note(trouble.text);
            node.is_misfit = trouble.is_lasting;
        }
    }

    fn step(&mut self, now: Now, input: InputOf<'_, S>) -> Next<SaidOf<S>> {
        let mut outbox = Single(None);
        // The machine must know a node before it learns that this node leads.
        if self.known < self.nodes.len() {
            self.known = self.nodes.len();
            let count = u8::try_from(self.known).unwrap_or(u8::MAX);
            let more = self.machine.step(now, Input::Nodes { count }, &mut outbox);
            // An output here means that the time for the request is over, whatever was received.
            if more.is_err() || outbox.0.is_some() {
                return self.next(now, more.map(|()| outbox.0));
            }
        }
        let stepped = self.machine.step(now, input, &mut outbox);
        self.next(now, stepped.map(|()| outbox.0))
    }

    fn next(
        &mut self,
        now: Now,
        stepped: Result<Option<Output<SaidOf<S>>>, quorate::Refused>,
    ) -> Next<SaidOf<S>> {
        match stepped {
            Err(refused) => Next::Done(Err(Failure::Refused(refused.to_string()))),
            Ok(None) => Next::Hear { node: self.asked.0 },
            Ok(Some(Output::Done(outcome))) => Next::Done(self.conclude(outcome)),
            Ok(Some(Output::Send { node, attempt, what })) => {
                self.asked = (node, attempt);
                match self.frame(self.numbers.of(attempt), what) {
                    Ok(frame) => self.send(now, node, frame, matches!(what, What::Command { .. })),
                    Err(error) => {
                        self.rejection = unsendable(&error);
                        let reply = client::Reply::Rejected;
                        self.step(now, Input::Reply { node, attempt, reply })
                    }
                }
            }
        }
    }

    /// Lets the host send a frame.
    fn send(&mut self, now: Now, node: u8, frame: Vec<u8>, is_change: bool) -> Next<SaidOf<S>> {
        self.seek_at(now.mono, node);
        if let Some(node) = self.nodes.get_mut(usize::from(node)) {
            node.why.await_answer();
            self.sent = (now.mono, node.heard_at.take());
        }
        if let Some(accepting) = &mut self.accepting {
            accepting.sends_change = is_change;
        }
        Next::Send { node, frame: self.with_question(now, node, frame) }
    }

    /// Encodes the current request.
    fn frame(&self, number: u64, what: What) -> Result<Vec<u8>, frame::Error> {
        let ask: Ask<&S::Command, &S::Query> = match (what, self.machine.work()) {
            (What::Open { client }, _) => Ask::Submit(replica::Request::Open { client }),
            (What::Command { client, sequence }, Some(Work::Command(command))) => {
                Ask::Submit(replica::Request::Command { client, sequence, command })
            }
            (What::Query, Some(Work::Query(query))) => Ask::Query(query),
            (What::Command { .. } | What::Query, _) => return Err(frame::Error::Malformed),
        };
        let number = if self.is_by_lease { read_lease::marked(number) } else { number };
        protocol::Request { number, ask }.encode(self.group)
    }

    /// The reply to record for a node that could not be reached. It has certainly not accepted the request,
    /// like a node that does not lead. If no node belongs to this group, asking again is useless, and the
    /// request is rejected.
    fn not_sent(&mut self) -> InputOf<'static, S> {
        let reply = if self.nodes.iter().all(|node| node.is_misfit) {
            self.rejection = self.what_nodes_did();
            client::Reply::Rejected
        } else {
            client::Reply::NotLeader { leader: self.returns_to_balancer().then_some(0) }
        };
        let (node, attempt) = self.asked;
        Input::Reply { node, attempt, reply }
    }

    /// Converts a reply for the machine. `None` if it does not fit the current request.
    fn reply(
        &mut self,
        place: u8,
        body: ReplyBody<S::Response, S::Answer>,
    ) -> Option<client::Reply<SaidOf<S>>> {
        use client::Reply;
        let why;
        let reply = match (body, self.machine.work()) {
            (ReplyBody::Opened, _) => {
                self.was_crowded_out.get_or_insert(false);
                return Some(Reply::Opened);
            }
            (ReplyBody::Done(response), Some(Work::Command(_))) => {
                return Some(Reply::Done(Said::Response(response)));
            }
            (ReplyBody::Answer(answer), Some(Work::Query(_))) => {
                return Some(Reply::Done(Said::Answer(answer)));
            }
            (ReplyBody::Superseded, _) => return Some(Reply::Superseded),
            (ReplyBody::NoSession, _) => {
                self.was_crowded_out = self.was_crowded_out.map(|_| true);
                return Some(Reply::NoSession);
            }
            (ReplyBody::NotLeader { leader: None }, _) => {
                why = "knows no leader".to_owned();
                Reply::NotLeader { leader: None }
            }
            (ReplyBody::NotLeader { leader: Some((id, address)) }, _) => {
                why = format!("says that node {id} leads");
                let leader = self.place_of(id, address, place);
                self.note_referral(place, id, leader);
                // After such a reply the machine asks the same node again.
                if place == 0 && self.stays_with_balancer() {
                    Reply::Busy
                } else {
                    Reply::NotLeader { leader }
                }
            }
            (ReplyBody::Busy(text), _) => {
                why = format!("is busy: {text}");
                Reply::Busy
            }
            (ReplyBody::Rejected(text), _) => {
                self.rejection = text;
                return Some(Reply::Rejected);
            }
            (ReplyBody::Unknown, _) => {
                why = "no longer leads".to_owned();
                Reply::Unknown
            }
            (
                ReplyBody::Done(_)
                | ReplyBody::Answer(_)
                | ReplyBody::Status(_)
                | ReplyBody::Members(_)
                | ReplyBody::Seated { .. }
                | ReplyBody::Leaving
                | ReplyBody::Left,
                _,
            ) => return None,
        };
        if let Some(node) = self.nodes.get_mut(usize::from(place)) {
            node.why = Cause::of(why);
        }
        Some(reply)
    }

    fn conclude(&self, outcome: Outcome<SaidOf<S>>) -> Result<SaidOf<S>, Failure> {
        let within = self.timeout;
        match outcome {
            Outcome::Done(said) => Ok(said),
            Outcome::Rejected => Err(Failure::Refused(self.rejection.clone())),
            Outcome::NotTaken => Err(self.no_answer(within)),
            Outcome::Unknown => Err(Failure::Unknown { within }),
        }
    }

    fn no_answer(&self, within: Duration) -> Failure {
        let nodes = self.nodes.iter().map(|node| (node.address.clone(), node.why.to_string()));
        let mut nodes: Vec<_> = nodes.collect();
        let foreign = self.nodes.iter().rposition(Node::is_foreign);
        if let Some((_, why)) = foreign.and_then(|place| nodes.get_mut(place)) {
            *why = format!("{why}: {START_AGAIN}");
        }
        Failure::NoAnswer { within, nodes }
    }

    fn what_nodes_did(&self) -> String {
        if let Some(node) = self.nodes.iter().find(|it| it.has_other_types()) {
            return format!("{} {}", node.address, node.why);
        }
        let each = self.nodes.iter().map(|node| format!("{} {}", node.address, node.why));
        let each = each.collect::<Vec<_>>().join(", ");
        if self.nodes.iter().any(Node::is_foreign) {
            return format!("{each}; {START_AGAIN}");
        }
        format!("{each}; ask a node of group {}", self.group)
    }
}
