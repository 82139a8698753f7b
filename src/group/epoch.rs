//! How a member takes part in an epoch: when it campaigns, and when it leaves.

use super::decided::{LONGEST_KEPT, SHORTEST};
use super::opening::is_client;
use super::outbox::GroupOutbox;
use super::progress::PATIENCE;
use super::room::Fill;
use super::{Command, Group, HashFunction, Input, Mode, Output};
use crate::event::Event;
use crate::id::{ClientId, NodeId};
use crate::machine::{Outbox, Refused};
use crate::raft::Message;
use crate::replica;
use crate::rules::RulesNumber;
use crate::state_machine::StateMachine;
use crate::time::{Instant, Now, Span};

/// After its first commit, a kept epoch lasts so many times as long as the election and that commit took. A client needs about as
/// many messages again to find the leader and have its command committed, and may have to try twice.
const STAY: u64 = 2;

/// An epoch with an appointed leader and with normal requests lasts so many times as long as an epoch takes to end,
/// unless the next opening is full. So normal requests have three quarters of the time, however slow the members are.
const SHARE: u64 = 3;

/// How far Raft has come in an epoch that has an appointed leader, or is kept for normal commands.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
enum Start {
    /// The member knows of no candidate.
    Idle,
    /// The member has known of a candidate since then. The time before says nothing about how slow the members are.
    Electing(Instant),
    /// The member waits for no commit any more, and normal commands have their time until then.
    Serving(Instant),
}

/// A member's own part in the present epoch. No plan, request or wish outlasts the epoch.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Epoch {
    /// When this member began to take part.
    opened_at: Instant,
    /// When it has left an epoch, until it holds the next opening; and how long that took the last two times.
    left_at: Option<Instant>,
    closings: [Option<Span>; 2],
    start: Start,
    /// Whether it has seen a read, which the log does not show.
    has_reads: bool,
    /// When to ask for votes, if this is the member that leads first.
    campaign_at: Option<Instant>,
    /// The critical request that arrived first, if the epoch was not closing yet.
    expected: Option<(ClientId, u64)>,
    /// A reader or the group's time waits for the next opening, or a leader has contradicted what is committed.
    is_asked_to_close: bool,
    /// One bit for each pending node that has shown its key.
    newcomers: u8,
}

impl Epoch {
    pub(super) const FIRST: Self = Self {
        opened_at: Instant::ORIGIN,
        left_at: None,
        closings: [None; 2],
        start: Start::Idle,
        has_reads: false,
        campaign_at: None,
        expected: None,
        is_asked_to_close: false,
        newcomers: 0,
    };

    /// The charter has begun another epoch.
    pub(super) const fn end(&mut self) {
        let Self { opened_at, left_at, closings, .. } = *self;
        *self = Self { opened_at, left_at, closings, ..Self::FIRST };
    }

    /// The member holds the opening. If it leads first, it asks for votes after `campaign_in`.
    pub(super) fn open(&mut self, now: Instant, campaign_in: Option<Span>) {
        self.opened_at = now;
        if let Some(at) = self.left_at.take() {
            self.closings = [Some(now.since(at)), self.closings[0]];
        }
        self.campaign_at = campaign_in.map(|it| now.after(it)).or(self.campaign_at);
    }

    /// How long an epoch takes to end. One slow ending, as with a view change, does not count.
    pub(super) fn closing(&self) -> Span {
        self.closings.into_iter().flatten().min().unwrap_or(Span::ZERO)
    }

    /// The member waits for no commit. Either no member leads first, as in a new group, or this one has restarted after the
    /// epoch's first election, and the epoch may be old.
    pub(super) const fn await_no_commit(&mut self) {
        self.start = Start::Serving(self.opened_at);
    }

    /// The member leaves. Its report names the expected request only if the charter is not closing the epoch yet.
    fn leave(&mut self, is_closing: bool) {
        self.campaign_at = None;
        self.expected.take_if(|_| is_closing);
    }

    /// Notes a request, unless another one was first.
    fn expect(&mut self, request: (ClientId, u64)) {
        self.expected.get_or_insert(request);
    }

    pub(super) const fn expected(&self) -> Option<(ClientId, u64)> {
        self.expected
    }

    pub(super) const fn ask_to_close(&mut self) {
        self.is_asked_to_close = true;
    }

    pub(super) const fn is_asked_to_close(&self) -> bool {
        self.is_asked_to_close
    }

    pub(super) const fn newcomers(&self) -> u8 {
        self.newcomers
    }

    pub(super) const fn campaign_at(&self) -> Option<Instant> {
        self.campaign_at
    }

    /// Whether the campaign is due. It is so only once.
    fn take_campaign(&mut self, now: Instant) -> bool {
        self.campaign_at.take_if(|at| *at <= now).is_some()
    }
}

impl<S: StateMachine<Command: Command>, H: HashFunction> Group<S, H> {
    /// Whether a member may leave this epoch before the council has ordered the reason (C28). The council may never order it, and the
    /// member cannot return (C4). So the others end such an epoch for the wish of one member: [`Self::joins_wish_at`].
    ///
    /// That member may lie. But the opening that follows has no command, so a liar gains at most one opening for each that has
    /// commands, and one in a new group.
    ///
    /// Below rules 7 the charter knows a request only by its number, which two programs with one key can share. So no member reports early then.
    fn allows_early_reports(&self) -> bool {
        let opening = self.opening();
        self.decided.rules() >= RulesNumber::SEVENTH
            && (opening.epoch == 0 || !opening.commands.is_empty())
            && !self.saves_openings()
    }

    /// When this member joins the wish of another one, which may have left the epoch alone (C28). It waits in a young epoch, because
    /// the request of an early report is usually on its way.
    pub(super) fn joins_wish_at(&self) -> Option<Instant> {
        let is_lone = self.decided.has_wishes() && !self.decided.is_closing();
        (is_lone && !self.decided.has_wished() && self.allows_early_reports())
            .then(|| self.epoch.opened_at.after(self.election_timeout().times(PATIENCE)))
    }

    /// Notes a request that will end the epoch. The charter refuses those of members and of the operator.
    pub(super) fn expect(&mut self, client: ClientId, sequence: u64) {
        let is_in_time = !self.decided.is_closing() && self.mode() != Mode::Closed;
        if is_in_time && self.allows_early_reports() && is_client(client) {
            self.epoch.expect((client, sequence));
        }
        if self.epoch.expected().is_some_and(|first| first != (client, sequence)) {
            self.decrees.expect_too((client, sequence));
        }
    }

    /// Whether [`Input::Newcomer`] for this node would be news. A host need not check the node's proof otherwise.
    #[must_use]
    pub fn awaits(&self, node: NodeId) -> bool {
        self.decided.bit_of(node) & !self.epoch.newcomers != 0
    }

    /// Notes that a pending node has shown its key (C27).
    pub(super) fn welcome(&mut self, node: NodeId) {
        if self.awaits(node) {
            self.epoch.newcomers |= self.decided.bit_of(node);
            self.epoch.ask_to_close();
        }
    }

    /// Whether the epoch ends, or will end because of a request that has arrived. A member first waits until the state at
    /// the opening is on its disk: a correct member must have each certified state (C14).
    pub(super) fn must_leave(&self) -> bool {
        let ends = self.decided.is_closing() || self.epoch.expected().is_some();
        ends && !self.snapshots.waits_for_disk()
    }

    /// Whether the member still waits for a leader to commit an entry in this epoch. By then it knows whether normal requests have waited.
    pub(super) fn awaits_first_commit(&self) -> bool {
        (self.decided.is_kept() || self.decided.leader().is_some())
            && !matches!(self.epoch.start, Start::Serving(_))
    }

    /// A round that begins before the first heartbeat confirms a read.
    pub(super) fn watch_reads(&mut self, now: Now, input: &Input<'_, S::Command, H>) {
        let is_early =
            now.mono.since(self.epoch.opened_at) < self.replica.raft().config().heartbeat;
        self.epoch.has_reads |= match input {
            Input::Replica(replica::Input::Message { header, .. }) => match header.message {
                Message::Append { term, round, .. } => {
                    round > 0 && is_early && term > self.opening().term()
                }
                other => matches!(other, Message::ReadIndex { .. }),
            },
            other => matches!(other, Input::Replica(replica::Input::Read)),
        };
    }

    /// The longest that critical commands wait for normal ones. It is at most [`LONGEST_KEPT`], because a lying leader decides when
    /// it commits. It is at most what [`PATIENCE`] allows, because a member that has left earlier would suspect the council's primary (C18).
    fn longest_wait(&self) -> Span {
        self.election_timeout().times(PATIENCE).min(LONGEST_KEPT)
    }

    /// How long this epoch lasts at least.
    fn shortest_stay(&self) -> Span {
        let Some(appointment) = self.decided.appointment() else {
            return self.decided.shortest_epoch(self.election_timeout());
        };
        let no_op = self.opening().end.entry.index.next();
        let may_be_used = self.awaits_first_commit()
            || self.epoch.has_reads
            || self.replica.raft().log().last().index > no_op;
        // The members have measured nothing before their first opening.
        let closing =
            Some(appointment.closing).filter(|it| *it > Span::ZERO).unwrap_or(self.epoch.closing());
        let stay = match may_be_used {
            _ if self.is_spent() => Span::ZERO,
            true if self.decided.is_crowded() => closing,
            true => closing.times(SHARE),
            // A read at a follower shows only after the first commit.
            false => closing.min(SHORTEST),
        };
        stay.min(self.longest_wait())
    }

    /// Whether no normal command can be committed before the next opening.
    fn is_spent(&self) -> bool {
        self.decided.is_deserted() || self.uses_log(Fill::Full)
    }

    /// Measures how long the election and the first commit take.
    pub(super) fn watch_start(&mut self, now: Now) {
        let (raft, opening) = (self.replica.raft(), self.opening());
        // An appointed leader may be dead, so its term alone shows no candidate.
        let is_appointed =
            self.decided.leader().is_some() && opening.term().next() == Some(raft.term());
        let heard = if is_appointed { raft.log().last().term } else { raft.term() };
        if !self.awaits_first_commit() || self.mode() != Mode::Open || heard <= opening.term() {
            return;
        }
        let since = if let Start::Electing(since) = self.epoch.start { since } else { now.mono };
        self.epoch.start = if raft.commit() > opening.end.entry.index {
            Start::Serving(now.mono.after(now.mono.since(since).times(STAY)))
        } else {
            Start::Electing(since)
        };
    }

    /// A member stays in a kept epoch until normal commands have had their time, because no fixed time suffices for slow members.
    pub(super) fn may_leave_at(&self) -> Instant {
        let opened_at = self.epoch.opened_at;
        let earliest = opened_at.after(self.shortest_stay());
        let latest = opened_at.after(self.longest_wait()).max(earliest);
        match self.epoch.start {
            _ if self.decided.pause().is_stopped => opened_at,
            _ if !self.decided.is_kept() || self.is_spent() => earliest,
            Start::Serving(until) => until.max(earliest).min(latest),
            Start::Idle | Start::Electing(_) => latest,
        }
    }

    /// Leaves the epoch if the charter ends it. A member that lacks the epoch's opening stays: all others that have it
    /// may fail (C3).
    pub(super) fn close<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        out: &mut GroupOutbox<'_, Self, X>,
    ) -> Result<(), Refused> {
        let is_due = self.must_leave() && now.mono >= self.may_leave_at();
        if !is_due || self.mode() != Mode::Open {
            return Ok(());
        }
        let epoch = self.opening().epoch;
        out.event(Event::EpochLeft { epoch });
        self.epoch.leave(self.decided.is_closing());
        self.epoch.left_at = (self.decided.rules() >= RulesNumber::SEVENTH).then_some(now.mono);
        self.make_room(out);
        self.replica.enter_epoch(now, epoch.saturating_add(1), out)?;
        self.watch_interruption(now);
        Ok(())
    }

    /// Lets one member ask for votes if the opening has appointed no leader, so that no election timeout has to pass.
    pub(super) fn campaign<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        out: &mut GroupOutbox<'_, Self, X>,
    ) -> Result<(), Refused> {
        if !self.epoch.take_campaign(now.mono) {
            return Ok(());
        }
        if !self.takes_part() || self.replica.raft().term() != self.opening().term() {
            return Ok(()); // The epoch has ended, or another member was faster.
        }
        self.make_room(out);
        self.replica.campaign(now, self.decided.sender(self.me()), out)
    }
}
