//! Lets the primary order a critical command and all reports for it at one position. A position costs each member three signatures, their
//! checks and up to four fsyncs, whatever it holds, and an epoch would otherwise take about four. On a node with many groups, a wish waits for
//! its turn like a critical command.

use super::{Effect, HybridMember};
use crate::group::hybrid::GroupHolder;
use crate::group::hybrid::rules::is_critical;
use crate::group::raft::member::Host;
use crate::group::{council, earlier};
use crate::service::Service;
use quorate::codec::Codec;
use quorate::council::Work;
use quorate::group::{Decree, Mode, client_of, lister_of};
use quorate::id::{Members, Slot};
use quorate::quorum;
use quorate::time::{Instant, Now, Span};

/// The primary waits for at most this part of the council's timeout, by the council's clock. That also keeps a slow node from falling far behind.
const PARTS: u64 = 10;
/// If so many commands are ordered and wait for the next opening, the primary proposes further ones together with the reports.
const WORTH_AN_EPOCH: usize = 64;

/// What the end of the last epoch says about the next one.
pub(super) struct Closings {
    /// Since when this member has left the epoch, and how long that lasted the time before.
    since: Option<Instant>,
    last: Span,
    /// The members that the council has heard since the last opening, and in the epoch before.
    heard: [Members; 2],
}

impl Closings {
    pub(super) const fn new(others: Members) -> Self {
        Self { since: None, last: Span::ZERO, heard: [Members::NONE, others] }
    }

    pub(super) const fn hear(&mut self, from: Members) {
        self.heard[0] = self.heard[0].and(from);
    }

    pub(super) fn watch(&mut self, now: Instant, mode: Mode) {
        if mode == Mode::Closed {
            self.since.get_or_insert(now);
        } else if let Some(since) = self.since.take() {
            (self.last, self.heard) = (now.since(since), [Members::NONE, self.heard[0]]);
        }
    }

    /// The members whose reports are on their way, and how long they may take. That is half as long as the last epoch took to end,
    /// so a member that never reports can double that time, and no more.
    fn awaited(&self, me: Slot) -> (Members, Span) {
        let running = self.heard[0].and(self.heard[1]).with(me);
        (self.since.map_or(Members::NONE, |_| running), self.last.divided(2))
    }
}

impl<S: Service<Command: Codec>, M: GroupHolder<S>, H: Host> HybridMember<S, M, H> {
    /// Proposes the requests that wait, unless a member is about to send one too. A busy node saves work rather than time, and names the
    /// members that it awaits. Otherwise the primary waits briefly, and only if it has left the epoch itself or is about to.
    pub(crate) fn propose_gathered(
        &mut self,
        now: Now,
        awaited: Option<Members>,
        effects: &mut Vec<Effect<S::Command>>,
    ) {
        let (council, slow) = (self.council.council(), self.clock.at(now));
        // A backup drops a proposal beyond its window, which may begin earlier than the primary's.
        let unstable = council.pbft().proposed().above(council.pbft().stable().checkpoint.index);
        if unstable >= u64::from(council.pbft().config().slots / 2)
            || council.to_propose().next().is_none()
            || self.is_opening_under_way()
        {
            return self.gathers_until = None;
        }
        let longest = council.pbft().config().timeout.divided(PARTS);
        let is_queue_long = council.state().charter().queue().len() >= WORTH_AN_EPOCH;
        let (awaited, wait) = match awaited {
            Some(members) => (members, longest),
            None if is_queue_long && self.closings.since.is_none() => {
                (Members::only(self.me), longest)
            }
            None => self.closings.awaited(self.me),
        };
        self.gathers_until = earlier(self.gathers_until, Some(slow.mono.after(wait.min(longest))));
        if Some(slow.mono) < self.gathers_until
            && self.expects_more(awaited.minus(self.council.accused()))
        {
            return;
        }
        let mut all = Vec::new();
        self.council.release(slow, &mut all);
        self.gathers_until = None;
        self.go_on(now, all, effects);
    }

    /// Whether this primary has proposed enough reports. A further one would take a position of its own, and change nothing.
    fn is_opening_under_way(&self) -> bool {
        let (council, members) = (self.council.council(), self.others.with(self.me));
        let is_proposed = |client| {
            self.council.waiting_request(client).is_some() && !council.is_to_propose(client)
        };
        let proposed: Members = members.iter().filter(|it| is_proposed(client_of(*it))).collect();
        council.pbft().proposed() > council.executed()
            && proposed.and(council.state().charter().reported()).len()
                >= quorum::correct(members.len())
    }

    pub(super) fn drop_late_reports(&mut self, now: Now, new: &mut Vec<council::Effect>) {
        for client in self.others.with(self.me).iter().map(client_of) {
            let charter = self.council.council().state().charter();
            if self
                .council
                .waiting_request(client)
                .is_some_and(|it| charter.is_outdated(client, it))
            {
                self.council.drop_request(self.clock.at(now), client, new);
            }
        }
    }

    pub(crate) const fn holds_wish(&self) -> bool {
        self.held_wish.is_some()
    }

    /// Submits the wish that waits, unless the group has a leader and no longer repeats it.
    pub(crate) fn admit_wish(&mut self, now: Now, effects: &mut Vec<Effect<S::Command>>) {
        let Some((sequence, epoch, at)) = self.held_wish.take() else { return };
        let raft = self.group().replica().raft();
        let is_repeated = now.mono.since(at) <= raft.config().election_timeout.times(2);
        if epoch == self.group().opening().epoch && (is_repeated || raft.leader().is_none()) {
            let mut all = Vec::new();
            self.decree(now, (sequence, Decree::Wish { epoch }), &mut all, effects);
            self.go_on(now, all, effects);
        }
    }

    fn expects_more(&self, awaited: Members) -> bool {
        let (mut waiting, charter) =
            (self.council.council().to_propose(), self.council.council().state().charter());
        let concerns_all = |work: &Work<_>| match work {
            _ if is_critical(work) => true,
            Work::Command(it) if it.early_report().is_some() => {
                it.early_report().is_some_and(|it| it.epoch == charter.opening().epoch)
            }
            Work::Command(Decree::Offer(_)) => !charter.clients().is_complete(),
            _ => charter.is_closing(),
        };
        let is_unproposed = |client| self.council.council().is_to_propose(client);
        let has_sent =
            |member: Slot| [client_of(member), lister_of(member)].into_iter().any(is_unproposed);
        !awaited.minus(charter.reported()).iter().all(has_sent)
            && waiting.any(|it| concerns_all(&it.1.work))
    }
}
