//! Requests that accept an answer without a quorum.
//!
//! Such a request goes to the group as any other, in the client's session, so it may be repeated at every node. When a node says
//! that it knows no leader, the client makes a *detour*: it asks that node for [an answer of its own](crate::wire::degraded),
//! outside the session. A node that refuses has done nothing, and the request goes on where it was.
//!
//! 1. A change makes a detour only if all its attempts were refused, and goes nowhere else unless the detour is refused. Otherwise
//!    it could take effect twice.
//! 2. A change is not sent on a connection that has been silent for [`LATELY`]. If the network has split meanwhile, its outcome
//!    would be unknown, while an attempt to connect fails for certain.
//! 3. The request fails at once when each node has refused it without a quorum, or cannot be reached. After a refusal a silent
//!    node gets one hasty attempt.

use super::{ATTEMPT, Asking, Cause, Failure, Heard, Next, ReplyOf, Said, SaidOf, Work, WorkOf};
use crate::service::Service;
use crate::wire::connect::LOOKING;
use crate::wire::degraded::{accepting, accepts, age_in};
use crate::wire::protocol::{Ask, Reply, ReplyBody, Request};
use quorate::id::{Members, Slot};
use quorate::replica;
use quorate::time::{Instant, Now, Span};
use std::time::Duration;

/// For how long a reply shows that a node can be reached. Shorter than a node needs to know that it has no quorum.
const LATELY: Span = Span::secs(1);
/// How long a node has to accept a connection, until it has once needed longer. Then it has as long as for any attempt.
const HASTE: Span = Span::millis(250);
/// How long a node has to store a change, even if the client's usual timeout ends earlier.
const STORING: Span = Span::secs(2);

/// A request that accepts an answer without a quorum.
pub(super) struct Accepting<S: Service> {
    work: WorkOf<S>,
    began: Instant,
    /// Whether it has a timeout of its own, which nothing prolongs.
    is_strict: bool,
    /// Whether the last frame for the host contains the change.
    pub(super) sends_change: bool,
    /// The nodes that have refused it without a quorum, or cannot be reached.
    hopeless: Members,
    /// Whether any node has refused it without a quorum.
    is_refused: bool,
    detour: Option<Detour<S>>,
}

/// The question to one node for an answer of its own.
struct Detour<S: Service> {
    node: u8,
    until: Instant,
    /// The node that the machine has asked, and its refusal, which the machine gets after the detour. `None` if the machine has
    /// not got the request yet.
    held: Option<(u8, Heard<ReplyOf<S>>)>,
}

impl<S: Service> Asking<S> {
    /// Begins a request like [`begin`](Self::begin) that a node may answer without a quorum. [`age`](Self::age) then says
    /// whether one did.
    pub fn begin_anyway(&mut self, now: Now, work: &WorkOf<S>) -> Next<SaidOf<S>> {
        let (was_alone, is_strict) = (self.age.is_some(), self.next_timeout.is_some());
        if let Err(failure) = self.forget_last(work) {
            return Next::Done(Err(failure));
        }
        self.alone.1 = self.alone.1.saturating_add(1);
        self.accepting = Some(Box::new(Accepting {
            work: work.clone(),
            began: now.mono,
            is_strict,
            sends_change: false,
            hopeless: Members::NONE,
            is_refused: false,
            detour: None,
        }));
        let last = self.last_heard();
        let first = match last.filter(|(at, _)| now.mono.since(*at) < LATELY) {
            Some((_, node)) if was_alone => return self.make_detour(now, node, None),
            // The first node is the nearest, so it is the most likely to be on this side of a split.
            None if self.nodes.first().is_some_and(|it| it.heard_at.is_some()) => Some(0),
            _ => last.map(|(_, node)| node),
        };
        self.ask_group(now, first, Span::from(self.timeout), work)
    }

    /// How old the state is at most from which the last request was answered. `None` if the group had a quorum.
    #[must_use]
    pub const fn age(&self) -> Option<Span> {
        self.age
    }

    /// Whether the host must close its connection for [`Next::Send`], and open a new one.
    #[must_use]
    pub fn needs_new_connection(&self) -> bool {
        self.doubts_connection() || self.sought().is_some()
    }

    /// Rule 2.
    pub(crate) fn doubts_connection(&self) -> bool {
        let (now, heard_at) = self.sent;
        self.accepting.as_ref().is_some_and(|it| it.sends_change)
            && !self.machine.has_lost_attempt()
            && heard_at.is_none_or(|at| now.since(at) >= LATELY)
    }

    /// Until when the host may try to connect to a node for [`Next::Send`].
    #[must_use]
    pub fn connect_by(&self, node: u8) -> Instant {
        if self.accepting.is_none() {
            return self.deadline();
        }
        self.sent.0.after(self.haste(node).unwrap_or(ATTEMPT.into())).min(self.deadline())
    }

    /// How long a node has, if this is a hasty attempt to connect.
    pub(super) fn haste(&self, node: u8) -> Option<Span> {
        let is_refused = self.accepting.as_ref()?.is_refused;
        let is_slow = !is_refused && self.nodes.get(usize::from(node)).is_some_and(|it| it.is_slow);
        (!is_slow).then(|| HASTE.min(Span::from(self.timeout).divided(self.nodes.len() as u64)))
    }

    pub(super) fn detour_ends(&self) -> Option<Instant> {
        Some(self.accepting.as_ref()?.detour.as_ref()?.until)
    }

    /// When a node last replied, and which.
    fn last_heard(&self) -> Option<(Instant, u8)> {
        self.nodes.iter().zip(0..).filter_map(|(it, node)| Some((it.heard_at?, node))).max()
    }

    /// Continues such a request with what was received from a node.
    pub(super) fn hear_anyway(
        &mut self,
        now: Now,
        node: u8,
        heard: Heard<ReplyOf<S>>,
    ) -> Next<SaidOf<S>> {
        let has_waited = now.mono >= self.connect_by(node);
        if let Heard::NotReached(trouble) = &heard {
            self.note(node, trouble.clone());
            let it = self.nodes.get_mut(usize::from(node));
            let was_hasty =
                has_waited && it.is_some_and(|it| !std::mem::replace(&mut it.is_slow, true));
            let is_refused = self.accepting.as_ref().is_some_and(|it| it.is_refused);
            self.note_hope(node, (was_hasty || trouble.text.contains(LOOKING)) && !is_refused);
        }
        if let Some(detour) = self.accepting.as_mut().and_then(|it| it.detour.take()) {
            return self.hear_detour(now, detour, heard);
        }
        let to = match &heard {
            Heard::Reply(Reply { number, body }) if (node, *number) == self.asked => {
                self.note_hope(node, true);
                matches!(body, ReplyBody::NotLeader { leader: None }).then_some(node)
            }
            // Meanwhile the node that was reached last may have learned that it has no quorum.
            Heard::NotReached(_) if has_waited => self.last_heard().map(|(_, node)| node),
            _ => None,
        };
        match to {
            _ if self.machine.has_lost_attempt() => self.hear_group(now, node, heard),
            Some(to) => self.make_detour(now, to, Some((node, heard))),
            None => self.go_on(now, Some((node, heard))),
        }
    }

    /// Records whether a node may still answer the request.
    pub(super) fn note_hope(&mut self, node: u8, has_hope: bool) {
        if let Some(Accepting { hopeless, .. }) = self.accepting.as_deref_mut() {
            let node = Slot::new(node);
            *hopeless = if has_hope { hopeless.without(node) } else { hopeless.with(node) };
        }
    }

    fn make_detour(
        &mut self,
        now: Now,
        node: u8,
        held: Option<(u8, Heard<ReplyOf<S>>)>,
    ) -> Next<SaidOf<S>> {
        let ((client, sequence), timeout) = (self.alone, Span::from(self.timeout));
        let Some(it) = &mut self.accepting else { return self.go_on(now, held) };
        let end = it.began.after(timeout);
        self.pace.end = end;
        let (ask, until) = match &it.work {
            Work::Command(command) => {
                let until = if it.is_strict { end } else { end.max(now.mono.after(STORING)) };
                (Ask::Submit(replica::Request::Command { client, sequence, command }), until)
            }
            Work::Query(query) => (Ask::Query(query), end.min(now.mono.after(self.pace.attempt))),
        };
        let is_change = matches!(ask, Ask::Submit(_));
        let request = Request { number: accepting(sequence as u32), ask };
        match request.encode(self.group) {
            Ok(frame) if now.mono < end => {
                it.detour = Some(Detour { node, until, held });
                self.send(now, node, frame, is_change)
            }
            // The machine says that the request is too large, or that the time is over.
            _ => self.go_on(now, held),
        }
    }

    fn hear_detour(
        &mut self,
        now: Now,
        detour: Detour<S>,
        heard: Heard<ReplyOf<S>>,
    ) -> Next<SaidOf<S>> {
        let (node, own) = (detour.node, self.alone.1 as u32);
        let is_change = self.accepting.as_ref().is_some_and(|it| it.sends_change);
        let Reply { number, body } = match heard {
            Heard::Reply(reply) if accepts(reply.number) && reply.number as u32 == own => reply,
            Heard::Reply(_) | Heard::Nothing if now.mono < detour.until => {
                self.accepting
                    .iter_mut()
                    .zip([detour])
                    .for_each(|(it, same)| it.detour = Some(same));
                return Next::Hear { node };
            }
            Heard::NotReached(_) => return self.go_on(now, detour.held),
            _ if is_change => return self.end(Err(Failure::Unknown { within: self.timeout })),
            _ => return self.go_on(now, detour.held),
        };
        let age = age_in(number);
        let said = match body {
            ReplyBody::Done(response) => Said::Response(response),
            ReplyBody::Answer(answer) => Said::Answer(answer),
            ReplyBody::Unknown if is_change => {
                return self.end(Err(Failure::Unknown { within: self.timeout }));
            }
            ReplyBody::Rejected(why) => return self.end(Err(Failure::Refused(why))),
            refusal => {
                self.note_refusal(node, refusal, age.is_some());
                return self.go_on(now, detour.held);
            }
        };
        self.age = age;
        self.end(Ok(said))
    }

    /// Records why a node has refused a detour, and whether it did so without a quorum.
    fn note_refusal(&mut self, node: u8, body: ReplyBody<S::Response, S::Answer>, is_alone: bool) {
        if let Some(it) = self.nodes.get_mut(usize::from(node)) {
            it.why = Cause::of(match body {
                ReplyBody::Busy(why) => format!("refuses: {why}"),
                _ => "cannot answer without a quorum at present".to_owned(),
            });
        }
        self.note_hope(node, !is_alone);
        self.accepting.iter_mut().for_each(|it| it.is_refused |= is_alone);
    }

    /// Lets the machine go on with the request, unless that is hopeless.
    fn go_on(&mut self, now: Now, held: Option<(u8, Heard<ReplyOf<S>>)>) -> Next<SaidOf<S>> {
        let Some(it) = &self.accepting else { return self.end(Err(Failure::nonsense())) };
        let passed = now.mono.since(it.began);
        if it.is_refused && it.hopeless.len() >= self.nodes.len() {
            return self.end(Err(self.no_answer(Duration::from_millis(passed.as_millis().max(1)))));
        }
        match held {
            // The reason for which the node has refused the detour says more than that it knows no leader.
            Some((
                node,
                Heard::Reply(Reply { number, body: ReplyBody::NotLeader { leader: None } }),
            )) => {
                let reply = quorate::client::Reply::NotLeader { leader: None };
                self.step(now, quorate::client::Input::Reply { node, attempt: number, reply })
            }
            Some((node, heard)) => self.hear_group(now, node, heard),
            None => {
                let (work, left) = (it.work.clone(), Span::from(self.timeout).minus(passed));
                self.ask_group(now, self.last_heard().map(|(_, node)| node), left, &work)
            }
        }
    }

    fn end(&mut self, outcome: Result<SaidOf<S>, Failure>) -> Next<SaidOf<S>> {
        self.machine.abandon();
        Next::Done(outcome)
    }
}
