//! Sends normal commands: the [Raft client](crate::client) with [tickets](crate::member::tickets), and changes without a quorum.

mod queries;

use super::{Context, Outcome, Output, Own, Refusal, Request};
use crate::bounded::List;
use crate::client::{self, Input, What};
use crate::codec::{Codec, decode_all};
use crate::id::{ClientId, Index, Members, NodeId, Slot};
use crate::limits::{MAY_QUERY, MOST};
use crate::machine::Machine;
use crate::member::ConfigError;
use crate::member::encoded::CommandBytes;
use crate::member::requests::{
    Ask, Attempt, Guarantee, MemberList, Reply, Unfit, Verdict, WITH_MEMBERS,
};
use crate::member::tickets::Ticket;
use crate::pace::Retry;
use crate::time::{Instant, Span};

/// A ticket is used for so long after its member's last answer. If the member has forgotten it, an attempt's outcome is unknown.
const FRESH: Span = Span::secs(1);

/// A ticket is used for at most so long, because the next one comes with the present members.
const LONGEST_USE: Span = Span::secs(30);

/// The kind of the present request.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) enum Class {
    Normal,
    /// A member without a quorum may apply it.
    Anyway,
    Query(Guarantee),
}

impl Class {
    /// That of a request which needs no keys.
    pub(super) const fn of<C>(request: &Request<C>) -> Self {
        match request {
            Request::Anyway(_) => Self::Anyway,
            Request::Query(_) => Self::Query(Guarantee::Linearizable),
            Request::StaleQuery(_) => Self::Query(Guarantee::PossiblyStale),
            _ => Self::Normal,
        }
    }
}

/// The newest attempt at a command.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
struct Sent {
    place: u8,
    number: u64,
    what: What,
    stage: Stage,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
enum Stage {
    /// The client has only asked for a ticket, so the attempt has no effect.
    Knocking,
    Sent,
    /// The member has said that the command waits behind many others.
    Queued,
    /// This member alone gets the command from now on, because another one would apply it again.
    Unmerged(Ticket, Retry),
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Normal<R> {
    machine: client::Client<(), Verdict<R>>,
    /// The contacts, and the leaders that members have named.
    nodes: List<NodeId, { MOST.members }>,
    /// How new the last list of the members was, and when a client that is never idle asks for the next one.
    nodes_as_of: Index,
    asks_again_at: Instant,
    /// With the place of its member, and until when it is used.
    ticket: Option<(u8, Ticket, Instant)>,
    command: CommandBytes,
    class: Class,
    /// Whether a member wants to see the command before it opens a session.
    shows_command: bool,
    gives_up_at: Instant,
    sent: Option<Sent>,
    /// The places of the members without a quorum that have refused the command, and of those that were asked instead. For a query:
    /// those that have refused it or are silent.
    tried: Members,
    /// The places of the members whose tickets are awaited.
    knocked: Members,
    /// What to report if no member takes the request.
    refusal: Refusal,
}

/// Why a member has rejected a command, by the bytes that follow its reply.
fn reason_in(bytes: &[u8]) -> Refusal {
    decode_all(bytes).map_or(Refusal::Invalid, Unfit::refusal)
}

/// What it means that a member is busy at this attempt. A liar could say that for ever, so the client sometimes asks another member.
const fn when_busy<T>(attempt: u64) -> client::Reply<T> {
    if attempt.is_multiple_of(4) {
        client::Reply::NotLeader { leader: None }
    } else {
        client::Reply::Busy
    }
}

impl<R: Codec> Normal<R> {
    pub(super) fn new(own: &Own) -> Result<Self, ConfigError> {
        let (nodes, timeout) =
            (List::first_of(own.config.contacts.iter().map(|it| it.id)), own.config.timeout);
        let config = client::Config {
            client: ClientId::new(own.number),
            nodes: nodes.len().try_into().unwrap_or(0),
            seed: own.number,
            attempt: timeout,
            give_up: timeout,
            backoff: timeout.divided(16),
        };
        Ok(Self {
            machine: client::Client::new(config).map_err(|_| ConfigError::Nodes)?,
            nodes,
            nodes_as_of: Index::ZERO,
            asks_again_at: Instant::ORIGIN,
            ticket: None,
            command: List::new(),
            class: Class::Normal,
            shows_command: false,
            gives_up_at: Instant::ORIGIN,
            sent: None,
            tried: Members::NONE,
            knocked: Members::NONE,
            refusal: Refusal::Unavailable,
        })
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        match self.sent {
            Some(Sent { stage: Stage::Unmerged(_, retry), .. }) => {
                Some(retry.due().min(self.gives_up_at))
            }
            _ => self.machine.deadline(),
        }
    }

    pub(super) fn ask(&mut self, command: CommandBytes, class: Class, cx: &mut Context<'_, R>) {
        self.command = command;
        self.class = class;
        self.refusal = Refusal::Unavailable;
        self.gives_up_at = cx.now.mono.after(cx.own.timeout);
        self.tried = Members::NONE;
        self.shows_command = false;
        self.begin(None, cx);
    }

    fn begin(&mut self, first: Option<u8>, cx: &mut Context<'_, R>) {
        self.sent = None;
        self.knocked = Members::NONE;
        let left = self.gives_up_at.since(cx.now.mono);
        // Only the end of an attempt turns the client from a silent member, so the first one must not outlast its request.
        self.machine.prepare(first, cx.own.config.timeout.times(2).min(left), left);
        let kind = self.guarantee().map_or(client::Kind::Command, |_| client::Kind::Query);
        self.step(Input::Ask { work: &(), kind }, cx);
    }

    fn step(&mut self, input: Input<'_, (), Verdict<R>>, cx: &mut Context<'_, R>) {
        let mut outputs = List::<_, 1>::new();
        // The caller has checked that no other request is under way.
        let _ = self.machine.step(cx.now, input, &mut outputs);
        match outputs.pop() {
            Some(client::Output::Send { node: place, attempt: number, what }) => {
                if let Some(guarantee) = self.guarantee() {
                    return self.send_query(guarantee, place, number, cx);
                }
                // Only a new ticket says whether its member has a quorum.
                let ticket = self.ticket.filter(|it| {
                    it.0 == place && cx.now.mono < it.2 && self.class != Class::Anyway
                });
                self.send(
                    Sent {
                        place,
                        number,
                        what,
                        stage: ticket.map_or(Stage::Knocking, |_| Stage::Sent),
                    },
                    cx,
                );
            }
            Some(client::Output::Done(client::Outcome::Done(it))) => {
                self.end(it.outcome(Outcome::Done), cx);
            }
            Some(client::Output::Done(client::Outcome::Rejected | client::Outcome::NotTaken)) => {
                self.end(Outcome::Refused(self.refusal), cx);
            }
            Some(client::Output::Done(client::Outcome::Unknown)) => self.end(Outcome::Unknown, cx),
            None => {}
        }
    }

    fn end(&mut self, outcome: Outcome<R>, cx: &mut Context<'_, R>) {
        self.sent = None;
        (cx.out)(Output::Done(outcome));
    }

    fn send(&mut self, sent: Sent, cx: &mut Context<'_, R>) {
        // Sessions with higher numbers belong to critical commands.
        let session = |it: ClientId| ClientId::new(it.number() & (u64::MAX >> 2));
        let (ask, rest): (_, &[u8]) = match (sent.stage, sent.what, self.ticket) {
            (Stage::Unmerged(ticket, _), ..) => (Ask::Unmerged(ticket), &self.command),
            (Stage::Sent, What::Open { client }, Some(it)) => (
                Ask::Open(it.1, session(client)),
                if self.shows_command { &self.command } else { &[] },
            ),
            (Stage::Sent, What::Command { client, sequence }, Some(it)) => {
                (Ask::Command(it.1, session(client), sequence), &self.command)
            }
            _ if cx.own.may_lie() => (Ask::Ticket, &[]),
            _ => (Ask::Ticket, WITH_MEMBERS),
        };
        let frame =
            cx.frame(Attempt { client: cx.own.number, number: sent.number }, ask, &|sink| {
                sink.put(rest)
            });
        if let Some((&to, bytes)) = self.nodes.get(usize::from(sent.place)).zip(frame) {
            (cx.out)(Output::Send { to, bytes });
        }
        if sent.stage == Stage::Knocking {
            self.knocked = self.knocked.with(Slot::new(sent.place));
        }
        self.sent = Some(sent);
    }

    pub(super) fn hear(
        &mut self,
        (from, attempt): (NodeId, Attempt),
        reply: Reply,
        rest: &[u8],
        cx: &mut Context<'_, R>,
    ) {
        let Some(place) = self.place_of(from).filter(|_| attempt.client == cx.own.number) else {
            return;
        };
        if MAY_QUERY && attempt.number == queries::FOR_MEMBERS {
            return self.hear_members(place, reply, rest, cx);
        }
        if self.guarantee().is_some() {
            return self.hear_about_query(place, attempt.number, reply, rest, cx);
        }
        let newest = self.sent.filter(|it| (it.place, it.number) == (place, attempt.number));
        let reply = match (reply, newest) {
            (_, Some(Sent { stage: Stage::Unmerged(..), .. })) => {
                return self.hear_unmerged(place, reply, rest, cx);
            }
            (Reply::Ticket { ticket, is_degraded }, _)
                if self.knocked.contains(Slot::new(place)) =>
            {
                self.knocked = self.knocked.minus(Members::only(Slot::new(place)));
                self.machine.note_greeting(cx.now.mono, place, attempt.number);
                return self.use_ticket(place, ticket, is_degraded, rest, cx);
            }
            (Reply::Crowded, Some(sent @ Sent { stage: Stage::Sent, .. })) => {
                self.sent = Some(Sent { stage: Stage::Queued, ..sent });
                return self.machine.note_delay(cx.now.mono);
            }
            (Reply::Foreign, Some(Sent { stage: Stage::Knocking, .. })) => {
                (self.refusal, self.sent) = (Refusal::OtherConfig, None);
                client::Reply::NotLeader { leader: None }
            }
            (
                Reply::Ticket { .. }
                | Reply::Signed
                | Reply::End
                | Reply::Foreign
                | Reply::Crowded
                | Reply::Room
                | Reply::Shared,
                _,
            )
            | (_, Some(Sent { stage: Stage::Knocking, .. })) => return,
            (Reply::Done, _) => {
                self.ticket
                    .iter_mut()
                    .filter(|it| it.0 == place)
                    .for_each(|it| it.2 = cx.now.mono.after(FRESH).min(self.asks_again_at));
                decode_all(rest).map_or(client::Reply::Unknown, client::Reply::Done)
            }
            (Reply::Unknown, _) => {
                self.ticket = None;
                client::Reply::Unknown
            }
            (Reply::NotLeader(leader), _) => client::Reply::NotLeader {
                leader: newest.and(leader).and_then(|it| self.learn(it, place, cx)),
            },
            (Reply::Opened, _) => client::Reply::Opened,
            (Reply::Superseded, _) => client::Reply::Superseded,
            (Reply::NoSession, _) => client::Reply::NoSession,
            (Reply::Busy, _) if decode_all(rest) == Ok(Unfit::Grows) && !self.shows_command => {
                self.shows_command = true;
                client::Reply::Busy
            }
            // The request would end while its next attempt waits, so nobody would know its outcome.
            (Reply::Busy, Some(Sent { stage: Stage::Queued, .. }))
                if self.gives_up_at.since(cx.now.mono) < cx.own.timeout.divided(2) =>
            {
                client::Reply::Rejected
            }
            (Reply::Busy, _) => when_busy(attempt.number),
            (Reply::Rejected, _) => {
                self.refusal = newest.map_or(self.refusal, |_| reason_in(rest));
                client::Reply::Rejected
            }
        };
        self.step(Input::Reply { node: place, attempt: attempt.number, reply }, cx);
    }

    /// Sends the attempt that waits for a ticket. A late ticket counts, although the client has asked another member since.
    /// After the timeout no ticket counts, because the request may end as refused in this very step.
    fn use_ticket(
        &mut self,
        place: u8,
        ticket: Ticket,
        is_degraded: bool,
        members: &[u8],
        cx: &mut Context<'_, R>,
    ) {
        let now = cx.now.mono;
        let is_waiting = |it: &Sent| it.stage == Stage::Knocking && now < self.gives_up_at;
        let Some(sent) = self.sent.filter(is_waiting) else { return };
        self.ticket = Some((place, ticket, now.after(FRESH)));
        self.machine.note_departure(now, place);
        self.note_members(members, place, cx);
        // The log must not get the command too.
        let stage =
            if is_degraded && self.class == Class::Anyway && !self.machine.has_lost_attempt() {
                self.machine.abandon();
                let mut retry = cx.own.retry();
                retry.begin(now);
                Stage::Unmerged(ticket, retry)
            } else {
                Stage::Sent
            };
        self.send(Sent { place, stage, ..sent }, cx);
    }

    fn hear_unmerged(&mut self, place: u8, reply: Reply, rest: &[u8], cx: &mut Context<'_, R>) {
        match reply {
            Reply::Done => self.end(
                decode_all(rest)
                    .map_or(Outcome::Unknown, |it: Verdict<R>| it.outcome(Outcome::Unmerged)),
                cx,
            ),
            Reply::NotLeader(_) => self.begin(None, cx),
            Reply::Busy => {
                // Others may have a quorum.
                (self.tried, self.refusal) = (self.tried.with(Slot::new(place)), Refusal::NoQuorum);
                let next = Members::first(self.nodes.len()).minus(self.tried).iter().next();
                self.tried = self.tried.and(next.into_iter().collect());
                match next {
                    Some(next) => self.begin(Some(next.number()), cx),
                    None => self.end(Outcome::Refused(Refusal::NoQuorum), cx),
                }
            }
            Reply::Rejected => self.end(Outcome::Refused(reason_in(rest)), cx),
            Reply::Unknown => self.end(Outcome::Unknown, cx),
            _ => {}
        }
    }

    fn place_of(&self, node: NodeId) -> Option<u8> {
        self.nodes.iter().position(|it| *it == node)?.try_into().ok()
    }

    /// The place of a node that the member at `by` has named. In a full list it replaces the last other node, so liars cannot crowd the rest out.
    fn learn(&mut self, node: NodeId, by: u8, cx: &mut Context<'_, R>) -> Option<u8> {
        if self.place_of(node).is_none() {
            if self.nodes.push(node).is_err() {
                *self.nodes.iter_mut().enumerate().rfind(|it| it.0 != usize::from(by))?.1 = node;
            }
            self.step(Input::Nodes { count: self.nodes.len().try_into().ok()? }, cx);
        }
        self.place_of(node)
    }

    pub(super) fn nodes(&self) -> &[NodeId] {
        &self.nodes
    }

    #[cfg(feature = "alloc")]
    pub(super) const fn nodes_as_of(&self) -> Index {
        self.nodes_as_of
    }

    /// Takes the members that the one at `by` has listed after a ticket.
    fn note_members(&mut self, bytes: &[u8], by: u8, cx: &mut Context<'_, R>) {
        self.asks_again_at = cx.now.mono.after(LONGEST_USE);
        let Ok(list) = decode_all::<MemberList>(bytes) else { return };
        if cx.own.may_lie() || list.as_of < self.nodes_as_of {
            return;
        }
        self.nodes_as_of = list.as_of;
        self.take_members(&list.nodes, by, cx);
    }

    /// Takes what other clients have learned, between two requests.
    #[cfg(feature = "alloc")]
    pub(super) fn take_hints(&mut self, hints: &super::hints::Hints, cx: &mut Context<'_, R>) {
        let issuer = |it: &Self| it.nodes.get(usize::from(it.ticket?.0)).copied();
        let before = issuer(self);
        if hints.nodes_as_of > self.nodes_as_of {
            self.nodes_as_of = hints.nodes_as_of;
            self.take_members(&hints.nodes, u8::MAX, cx);
        }
        let first = hints.server.and_then(|it| self.learn(it, u8::MAX, cx));
        self.machine.prepare(first, cx.own.config.timeout, cx.own.timeout);
        if issuer(self) != before {
            self.ticket = None;
        }
    }

    /// Takes the new contacts of a client with keys.
    pub(super) fn follow_contacts(&mut self, cx: &mut Context<'_, R>) {
        let members: List<_, { MOST.members }> =
            List::first_of(cx.own.config.contacts.iter().map(|it| it.id));
        let in_use = self.sent.map_or(u8::MAX, |it| it.place);
        self.ticket = self.ticket.filter(|it| it.0 == in_use);
        self.take_members(&members, in_use, cx);
    }

    /// New members get the places of those that have left, but not the place `by`.
    fn take_members(&mut self, members: &[NodeId], by: u8, cx: &mut Context<'_, R>) {
        // The contacts may be newer than the list of a member that is cut off.
        let contacts = &cx.own.config.contacts;
        let is_contact = |node| contacts.iter().any(|it| it.id == node);
        for &node in members {
            if self.place_of(node).is_some() {
                continue;
            }
            let mut others = self.nodes.iter_mut().enumerate().filter(|it| it.0 != usize::from(by));
            match others.find(|it| !members.contains(it.1) && !is_contact(*it.1)) {
                Some((_, former)) => *former = node,
                None => _ = self.learn(node, by, cx),
            }
        }
    }

    pub(super) fn settle(&mut self, cx: &mut Context<'_, R>) {
        match self.sent {
            _ if self.deadline().is_none_or(|at| cx.now.mono < at) => {}
            Some(Sent { stage: Stage::Unmerged(..), .. }) if cx.now.mono >= self.gives_up_at => {
                self.end(Outcome::Unknown, cx);
            }
            Some(sent @ Sent { stage: Stage::Unmerged(ticket, mut retry), .. }) => {
                retry.repeat(cx.now.mono);
                self.send(Sent { stage: Stage::Unmerged(ticket, retry), ..sent }, cx);
            }
            Some(Sent { stage: Stage::Knocking, .. }) => {
                self.sent = None;
                self.machine.withdraw_attempt();
                self.step(Input::Tick, cx);
            }
            _ => self.step(Input::Tick, cx),
        }
    }
}
