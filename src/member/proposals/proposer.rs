//! The proposals of this member, from its host to their outcomes.

use super::flow::Flow;
use super::queue::Queue;
use super::{Heard, Message, Offer, leader};
use crate::codec::Codec;
use crate::id::{ClientId, EntryId, Index, Slot, Term};
use crate::member::ceiling::Effect;
use crate::member::client::{Outcome, Refusal};
use crate::member::encoded::{Encoded, SharedCommand};
use crate::member::mode::{Context, Own, ResponseOf};
use crate::member::{Mode, Output, State, Status};
use crate::pace::Retry;
use crate::replica::{self, Body, Replica, Request};
use crate::rng::Rng;
use crate::time::{Instant, Span};

/// Who gets the proposals.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
struct Route {
    term: Term,
    leader: Slot,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
enum Session {
    None,
    /// The member has applied the log up to here, and has not seen the session open.
    Unopened(ClientId, Index),
    Open(ClientId),
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Proposer {
    queue: Queue,
    session: Session,
    /// The last entry that was applied when the proposer last looked.
    applied: EntryId,
    /// Draws the sessions.
    rng: Rng,
    /// The highest number that any leader may have in this session.
    last_offered: u64,
    route: Option<Route>,
    /// The first number that the present leader has not got.
    next: u64,
    /// Whether the next step may be able to send more.
    is_due: bool,
    /// Whether the member has seen a session of its own open since its start or its last snapshot. Until then it may need a snapshot, after
    /// which all that it has sent would be unknown. Later it does not wait for an opening, or others could evict each session before its use.
    keeps_up: bool,
    /// Whether the leader was asked what it lacks, or to open the session.
    has_asked: bool,
    /// The highest number from which the present leader has got the proposals again.
    repeated_from: u64,
    retry: Retry,
    /// When the oldest proposal is late. The origin stands for a timer that starts in the next step.
    late_at: Instant,
    flow: Flow,
}

/// How long a proposal waits for its outcome. A client waits as long.
#[inline]
fn patience(own: &Own) -> Span {
    own.config.timeout.times(20).max(Span::secs(10))
}

impl Proposer {
    #[cold]
    pub(super) fn new(own: &Own) -> Self {
        let timeout = own.config.timeout;
        Self {
            queue: Queue::new(),
            session: Session::None,
            applied: EntryId::ZERO,
            rng: Rng::new(own.run.number.rotate_left(32)),
            last_offered: 0,
            route: None,
            next: 1,
            is_due: false,
            keeps_up: false,
            has_asked: false,
            repeated_from: 0,
            retry: Retry::between(timeout.divided(5), timeout.times(4)),
            late_at: Instant::ORIGIN,
            flow: Flow::NEW,
        }
    }

    #[inline]
    fn is_overdue(&self, cx: &Context<'_>) -> bool {
        self.queue.waits_since().is_some_and(|it| cx.now.mono.since(it) >= patience(cx.own))
    }

    pub(super) fn deadline(&self, own: &Own) -> Option<Instant> {
        let since = self.queue.waits_since()?;
        if self.is_due {
            return Some(since);
        }
        let gives_up_at = since.after(patience(own));
        Some(self.route.map_or(gives_up_at, |_| gives_up_at.min(self.late_at)))
    }

    #[inline]
    pub(super) fn take(
        &mut self,
        now: Instant,
        command: &[u8],
        mode: &mut impl Mode,
    ) -> Result<u64, Refusal> {
        let number = self.queue.push(now, command).ok_or(Refusal::Unavailable)?;
        self.is_due = true;
        if self.session == Session::None {
            self.renew_session(mode);
        }
        Ok(number)
    }

    /// Offers all proposals in a new session. None of them may be able to take effect in the old one.
    #[cold]
    fn renew_session(&mut self, mode: &mut impl Mode) {
        // Sessions with higher numbers belong to critical commands.
        let session = ClientId::new(self.rng.draw() >> 2);
        mode.state_mut().effects.watch(session);
        self.session = Session::Unopened(session, mode.replica().applied().entry.index);
        self.last_offered = 0;
        self.route = None;
        self.is_due = true;
    }

    fn offer(&self) -> Option<Offer> {
        let (session, unopened_at) = match self.session {
            Session::None => return None,
            Session::Unopened(session, at) => (session, Some(at)),
            Session::Open(session) => (session, None),
        };
        let oldest = self.queue.oldest();
        Some(Offer { session, unopened_at, oldest, first: self.next, wants_answer: false })
    }

    #[inline(always)]
    pub(super) fn send(&mut self, mode: &mut impl Mode, cx: &mut Context<'_>) {
        self.is_due = false;
        if !self.queue.is_empty() {
            self.send_queued(mode, cx);
        }
    }

    #[inline]
    fn send_queued(&mut self, mode: &mut impl Mode, cx: &mut Context<'_>) {
        let raft = mode.replica().raft();
        let leads = raft.leads();
        let leader = raft.leader();
        let route = leader.map(|leader| Route { term: raft.term(), leader });
        if route != self.route {
            self.route = route;
            self.next = self.queue.oldest();
            self.has_asked = false;
            self.repeated_from = 0;
            self.retry.end_back_off();
            self.flow = Flow::NEW;
            self.late_at = Instant::ORIGIN;
        }
        if self.late_at == Instant::ORIGIN {
            self.late_at = cx.now.mono.after(self.retry.wait());
        }
        let is_late = route.is_some() && cx.now.mono >= self.late_at;
        if is_late {
            self.retry.repeat(cx.now.mono);
            self.late_at = self.retry.due();
        }
        match leader {
            // The member submits nothing during a sync, and its queue should have room for clients then.
            Some(_) if leads && cx.journal.is_syncing() => self.rewind_if(is_late),
            Some(_) if leads => {
                self.rewind_if(is_late);
                self.hand_over(mode, cx);
            }
            Some(leader) => self.forward(mode, leader, is_late, cx),
            None => {}
        }
    }

    /// The replica may have refused some. The queue shows which.
    const fn rewind_if(&mut self, is_late: bool) {
        if is_late {
            self.next = self.queue.oldest();
        }
    }

    /// Gives the proposals to this member, which leads.
    fn hand_over(&mut self, mode: &mut impl Mode, cx: &mut Context<'_>) {
        let Some(offer) = self.offer().filter(|it| it.first < self.queue.end()) else { return };
        let Some(expected) = leader::next_expected(mode, offer, cx) else { return };
        self.next = expected;
        let mut bytes = self.queue.bytes(self.next, self.queue.end());
        // Proposals for which the reserve has no room stay here, so that other requests need not wait behind them. One keeps a place in line.
        let most = cx.room_in_reserve(mode.replica()).max(1);
        let room = cx.waiting.room_for_own(offer.session, most);
        let end = self.next.saturating_add(room as u64);
        while self.next < end
            && !bytes.is_empty()
            && let Ok(command) = SharedCommand::decode(&mut bytes)
            && leader::take(mode, (offer, self.next), Some(command), cx)
        {
            self.last_offered = self.last_offered.max(self.next);
            self.next = self.next.saturating_add(1);
        }
    }

    /// Sends the leader as many proposals as the windows allow. Asks it what it lacks, if they are late.
    #[inline(never)]
    fn forward(&mut self, mode: &impl Mode, leader: Slot, is_late: bool, cx: &mut Context<'_>) {
        if let Some(heard) = cx.waiting.heard.pop() {
            self.hear(heard, cx);
        }
        if let Some(offer) = self.offer().filter(|_| is_late || !(self.keeps_up || self.has_asked))
        {
            self.has_asked = true;
            mode.send_for_proposals(leader, encoding!(Message::Offer(offer)), cx);
        }
        if !self.keeps_up {
            return;
        }
        let most = self.flow.piece().min(cx.own.config.limits().batch_bytes) as usize;
        let wants_answer = self.flow.needs_answers(&self.queue);
        while let Some(offer) = self.offer().filter(|it| it.first < self.queue.end())
            && self.flow.has_room(&self.queue, self.next)
        {
            let offer = Offer { wants_answer, ..offer };
            let fits =
                |last: &u64| self.queue.bytes(offer.first, last.saturating_add(1)).len() <= most;
            let last =
                (offer.first..self.queue.end()).take_while(fits).last().unwrap_or(offer.first);
            let commands = self.queue.bytes(offer.first, last.saturating_add(1));
            mode.send_for_proposals(
                leader,
                encoding!(Message::Offer(offer); |sink| sink.put(commands)),
                cx,
            );
            self.flow.sent(cx.now.mono, last, wants_answer);
            self.last_offered = self.last_offered.max(last);
            self.next = last.saturating_add(1);
        }
    }

    fn hear(&mut self, Heard { leader, answer }: Heard, cx: &Context<'_>) {
        let is_meant = self.offer().is_some_and(|it| it.session == answer.session)
            && self.route.is_some_and(|it| it.leader == leader);
        if !is_meant {
            return;
        }
        let next = self.next.min(answer.next).max(self.queue.oldest());
        if !answer.has_gap {
            self.flow.arrive(cx.now.mono, &self.queue, next, cx.own.config.timeout);
        } else if core::mem::take(&mut self.has_asked) || answer.next > self.repeated_from {
            // The leader answers each offer behind a gap, and one repetition is enough for all those.
            self.repeated_from = self.repeated_from.max(answer.next);
            self.next = next;
            self.flow.rewind(next);
            self.retry.end_back_off();
        }
    }

    #[inline]
    pub(super) fn follow(&mut self, mode: &mut impl Mode, is_usable: bool, cx: &mut Context<'_>) {
        let is_running = is_usable && mode.status() == Status::Running;
        let applied = mode.replica().applied().entry;
        let Some(responses) = mode.state_mut().effects.responses() else { return };
        responses.outcomes.clear();
        let is_overdue = self.is_overdue(cx);
        if applied != self.applied || responses.has_gap || !is_running || is_overdue {
            responses.first = self.queue.oldest();
            self.applied = applied;
            self.conclude(mode, (is_usable, is_running), cx);
        }
    }

    #[inline(never)]
    fn conclude(
        &mut self,
        mode: &mut impl Mode,
        (is_usable, is_running): (bool, bool),
        cx: &mut Context<'_>,
    ) {
        let oldest = self.queue.oldest();
        let offset = self.queue.offset(oldest);
        let has_seen_all = is_usable && self.take_responses(mode);
        if self.queue.oldest() > oldest {
            self.measure(offset, cx);
        }
        if !has_seen_all || !is_running {
            self.give_up(mode, |it| !is_running || it.queue.oldest() <= it.last_offered);
            self.session = Session::None;
            self.keeps_up = false;
        }
        self.give_up(mode, |it| it.is_overdue(cx));
        self.follow_session(mode);
        if self.queue.oldest() > oldest {
            self.next = self.next.max(self.queue.oldest());
            self.is_due |= self.next < self.queue.end();
            cx.output(Output::Outcomes);
        }
    }

    /// Ends the proposals up to the last one that was applied. Returns whether the member has seen all effects of its session.
    #[inline]
    fn take_responses(&mut self, mode: &mut impl Mode) -> bool {
        let Some(responses) = mode.state_mut().effects.responses() else { return false };
        if core::mem::take(&mut responses.has_gap) {
            responses.applied.clear();
            return false;
        }
        let mut applied = core::mem::take(&mut responses.applied);
        let has_seen_all = applied.iter_mut().all(|(index, response)| {
            let replica = mode.replica();
            let Some(number) = number_at(replica, *index).filter(|it| *it <= self.last_offered)
            else {
                return false;
            };
            let outcome = match core::mem::replace(response, Effect::Skipped) {
                Effect::Done(response) => Outcome::Done(response),
                Effect::Skipped if !replica.is_too_large() => {
                    Outcome::Refused(Refusal::Unavailable)
                }
                Effect::Skipped | Effect::Undone => Outcome::Refused(Refusal::StateTooLarge),
            };
            // The session will never apply a lower number.
            while self.queue.oldest() < number {
                self.end_oldest(mode, Outcome::Refused(Refusal::Unavailable));
            }
            if self.queue.oldest() == number {
                self.end_oldest(mode, outcome);
            }
            true
        });
        applied.clear();
        if let Some(responses) = mode.state_mut().effects.responses() {
            responses.applied = applied;
        }
        has_seen_all
    }

    #[inline]
    fn end_oldest<M: Mode>(&mut self, mode: &mut M, outcome: Outcome<ResponseOf<M>>) {
        self.queue.pop();
        if let Some(responses) = mode.state_mut().effects.responses() {
            // There is room for all proposals.
            let _ = responses.outcomes.push(outcome);
        }
    }

    /// Ends the oldest proposals without a response, as long as a condition holds.
    #[inline]
    fn give_up(&mut self, mode: &mut impl Mode, goes_on: impl Fn(&Self) -> bool) {
        while !self.queue.is_empty() && goes_on(self) {
            let replica = mode.replica();
            let needs_rules = replica.raft().leader().is_some() && !replica.state().skips_nothing();
            let outcome = if self.queue.oldest() <= self.last_offered {
                Outcome::Unknown
            } else if needs_rules && !replica.raft().leads() && !self.keeps_up {
                Outcome::Refused(Refusal::TooNew)
            } else {
                Outcome::Refused(Refusal::Unavailable)
            };
            self.end_oldest(mode, outcome);
        }
    }

    /// Tells the timer and the flow that the proposals from this offset on have been applied.
    fn measure(&mut self, offset: u64, cx: &Context<'_>) {
        let now = cx.now.mono;
        let oldest = self.queue.oldest();
        let bytes = (self.next < self.queue.end())
            .then(|| self.queue.offset(oldest).saturating_sub(offset));
        match self.flow.apply(now, oldest.saturating_sub(1), bytes, cx.own.config.timeout) {
            Some(round_trip) => self.retry.measure(round_trip),
            None => self.retry.end_back_off(),
        }
        let is_idle = self.queue.is_empty();
        self.late_at = if is_idle { Instant::ORIGIN } else { now.after(self.retry.wait()) };
    }

    /// Notices that the session has opened, or was evicted.
    #[inline]
    fn follow_session(&mut self, mode: &mut impl Mode) {
        let replica = mode.replica();
        if let Session::Unopened(session, at) = self.session {
            let applied = replica.applied().entry.index;
            let opening = Body::Request(Request::Open { client: session });
            self.session = if replica.entries(at.next(), applied).any(|it| it.body == opening) {
                self.is_due |= self.next < self.queue.end();
                self.keeps_up = true;
                Session::Open(session)
            } else if self.queue.is_empty() {
                Session::None
            } else {
                Session::Unopened(session, applied)
            };
        }
        let is_needed = match self.session {
            _ if self.queue.is_empty() => false,
            Session::None => true,
            Session::Unopened(..) => false,
            Session::Open(session) => replica.outcome(session, 0) == replica::Outcome::NoSession,
        };
        if is_needed {
            self.renew_session(mode);
        }
    }
}

/// The number in its session of the command at an index.
#[inline]
fn number_at<S: State>(replica: &Replica<Encoded<S>>, index: Index) -> Option<u64> {
    match replica.entries(index, index).next()?.body {
        Body::Request(Request::Command { sequence, .. }) => Some(sequence),
        _ => None,
    }
}
