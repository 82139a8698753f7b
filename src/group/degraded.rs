//! A member without a quorum: it serves old states, and takes changes that can be merged later.
//!
//! The machine stands beside a replica of any kind, and the host tells it what the replica knows. Once the group has had no
//! quorum for [`Config::after`], the member is *degraded*: it applies commands that [may](Mergeable::may_diverge) be applied
//! without a quorum to a copy of the state. Members that can reach each other exchange these changes. When the group has a
//! quorum again, its leader puts all of them into the log with merge commands, each of which has no effect if it is repeated.
//!
//! **State:** since when there is no quorum; the copy of the state, as long as it contains changes that the log lacks; the
//! answers to clients.
//!
//! **Rules**
//!
//! 1. A change is on the disk before its client is answered, and before another member receives it.
//! 2. A member refuses further changes after [`Config::longest`], or once they take [`Config::bytes`]. Once a client has asked it for a
//!    change, a restart renews neither: `spent`.
//! 3. The copy contains everything that the replica has applied, so a read never goes back: `Degraded::settle`.
//! 4. The copy is dropped only when the replica has applied all of its changes, and no other member has said lately that it has
//!    more. If its records count time, the member must also know a leader.
//! 5. A record on the disk contains everything that the records before it lack, also from the log: `Degraded::record`.
//! 6. A restarted member is degraded only if its changes were on the disk, or once it has applied those that it ever took.
//! 7. A leader merges changes once it has applied an entry of its own term, because only then its state contains everything that
//!    was committed before. It needs no copy and no disk for those of other members: `merger`.
//! 8. A member with a quorum takes over another one's changes that have waited for [`Config::after`], and passes them on to the leader.
//!    The time counts anew with each part of a long merge that the log takes.
//! 9. Before the copy learns that an actor has retired, the host keeps that actor's changes that the log may lack: `keep_retiring`.
//! 10. A copy refuses a value with which its merge might not fit, as far as the member knows the log. Where all members can add a value at the
//!     same place, each gets an equal part of the values that the log's document has room for. A member takes no change if that document might
//!     have no place for its actor: `VersionVector::has_place_for`.
//! 11. Changes for which the log has no room stay with their member, which says so once. The leader checks each part again: `room`. It pauses
//!     between merges that have no effect: `attempts`.
//!
//! A client that repeats a request at the same member gets the same answer. If it repeats the request at another member, or after
//! the member has restarted, the command can take effect twice.
//!
//! # What the host must do
//!
//! | duty | otherwise |
//! |---|---|
//! | Give [`Happened::Nothing`] after each step of the replica, and at the deadline. | The member misses the loss or return of the quorum. |
//! | Write records in order, and sync before [`Happened::Stored`]. | A crash loses answered changes, also at other members. |
//! | After a restart call [`Degraded::restarted`], and [`Degraded::restored`] if there are records. | New changes delete earlier ones. |
//! | Give each incarnation of a member its own [actor](crate::crdt::Actor). | The same. |
//! | Submit each [`Output::Merge`] to the log. | Changes never reach the group's state. |
//! | Give a snapshot room for the changes of all members: only a `Member` and a server measure it for rules 10 and 11. | A merge can stop the group. |
//! | Store the document of [`Output::Keep`]. | Changes of replaced members are lost. |
//!
//! A [`Member`](crate::member::Member) keeps these duties itself. Its host authenticates peers, syncs before it confirms, and supplies clocks and randomness.

mod attempts;
mod copy;
pub(crate) mod hosting;
mod interface;
mod merger;
#[cfg(feature = "alloc")]
mod owned;
mod room;
mod spent;
mod split;
#[cfg(test)]
#[cfg(not(feature = "alloc"))]
mod tests;

pub use interface::{Config, Happened, Input, Output, Present};
#[cfg(feature = "alloc")]
pub use owned::OwnedInput;

use super::Mergeable;
use crate::bounded::{List, Map, apart};
use crate::codec::{Codec, decode_all};
use crate::crdt::{Actor, Document, Restraint};
use crate::event::{Event, Ignored};
use crate::hlc::Stamp;
use crate::id::{ClientId, Index, Slot};
use crate::limits::{DOCUMENT, MOST, PART, by_backend};
use crate::machine::{Machine, Outbox, Refused, check_outbox};
use crate::reconcile::{Exchange, Message};
use crate::time::{Instant, Now, Span};
use copy::Copied;
use hosting::Beside;
use merger::{Merger, Unmerged};
use room::Gauge;
use split::Split;

/// How long a member waits before it looks again for what deleted counters have left.
const BETWEEN_SWEEPS: Span = Span::secs(10);

/// The answer to a client's last change.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
struct Answer<R> {
    sequence: u64,
    response: R,
    /// The record that must be durable first.
    record: u64,
    was_given: bool,
}

/// The parts that other members have asked for, each with the record that must be durable first. They are encoded, so that
/// the machine is `Send` whenever its state is. A board holds one, and the other members ask again.
type Held = Map<Slot, (u64, List<u8, DOCUMENT>), { by_backend(MOST.members, 1) }>;

/// The part of a member that works without a quorum.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "each is a fact of its own")]
pub struct Degraded<S: Mergeable> {
    config: Config,
    me: Actor,
    /// When the leader counts as lost. It is a deadline, because the replica might have none.
    leader_expires_at: Option<Instant>,
    /// Since when the group has no quorum.
    lost_at: Option<Instant>,
    /// Whether that is long enough, and whether this member takes changes.
    is_lost: bool,
    is_on: bool,
    /// The last entry that the replica has applied, and the one up to which it must apply again after it has gone back.
    applied: Index,
    applies_from: Index,
    copy: Option<Copied<S>>,
    /// Whether it has refused a change as too late, and has no records that say so. A refused step outputs nothing.
    must_begin: bool,
    exchange: Exchange,
    held: Held,
    leads: bool,
    merger: Merger,
    gauge: Gauge,
    /// Since when other members say that they have changes which the log lacks, and when one said it last.
    unmerged: Option<Unmerged>,
    sweeps_at: Instant,
    answers: Map<ClientId, Answer<S::Response>, { MOST.sessions }>,
    /// Whether some of them were not given yet.
    has_unanswered: bool,
    /// How many records were given to the host, and how many of them are durable.
    written: u64,
    stored: u64,
}

impl<S: Mergeable> Degraded<S> {
    /// The part of the member that changes documents as this actor.
    #[must_use]
    #[inline(always)]
    pub const fn new(config: Config, me: Actor) -> Self {
        Self {
            config,
            me,
            leader_expires_at: None,
            lost_at: None,
            is_lost: false,
            is_on: false,
            applied: Index::ZERO,
            applies_from: Index::ZERO,
            copy: None,
            must_begin: false,
            exchange: Exchange::new(config.exchange),
            held: Map::new(),
            leads: false,
            merger: Merger::new(config.exchange),
            gauge: Gauge::new(config.exchange.interval),
            unmerged: None,
            sweeps_at: Instant::ORIGIN,
            answers: Map::new(),
            has_unanswered: false,
            written: 0,
            stored: 0,
        }
    }

    /// Takes over the records on the disk after a restart: the document, with all changes joined that were stored after it. They also
    /// say how much of [`Config::longest`] and [`Config::bytes`] is used. Version 0.1.2 has not stored that, so with its
    /// records a member takes no further change until the group has merged them.
    #[must_use]
    pub fn restored(mut self, state: &S, mut document: Document<S::Place, S::Data>) -> Self {
        self.restore(state, &mut document);
        self
    }

    #[cfg_attr(not(feature = "alloc"), inline(never))]
    pub(crate) fn restore(&mut self, state: &S, document: &mut Document<S::Place, S::Data>) {
        let copy = self.copy.insert(Copied::around(state.clone(), Index::ZERO));
        core::mem::swap(copy.state.document_mut(), document);
        copy.state.document_changed();
        copy.take_as_recorded(state.document());
    }

    /// Tells the machine after a restart up to which entry the log may contain changes of this member: the last entry of the log,
    /// or the one that was applied at the last [`Output::Forget`] if the host has stored that.
    ///
    /// The member is not degraded until the replica has applied this entry, because a new change must follow the member's earlier
    /// ones. It is degraded if it has changes on the disk, which come with a newer state.
    #[must_use]
    pub const fn restarted(mut self, last: Index) -> Self {
        self.applies_from = last;
        self
    }

    /// Whether this member takes changes without a quorum, and answers reads from [`state`](Self::state).
    #[must_use]
    pub const fn is_degraded(&self) -> bool {
        self.is_on
    }

    /// The state with all changes that this member knows. If it is None, the replica has all of them.
    #[must_use]
    pub fn state(&self) -> Option<&S> {
        self.copy.as_ref().map(|it| &it.state)
    }

    /// The document with all changes that this member knows. If it is None, the replica has all of them.
    #[must_use]
    pub fn document(&self) -> Option<&Document<S::Place, S::Data>> {
        self.state().map(S::document)
    }

    /// The response to a client's last change.
    #[must_use]
    pub fn answer(&self, client: ClientId) -> Option<&S::Response> {
        self.answers.get(&client).map(|it| &it.response)
    }

    /// Whether [`answer`](Self::answer) is the response to this request. [`Happened::Write`] then repeats it, also with a quorum.
    #[must_use]
    pub fn has_answered(&self, client: ClientId, sequence: u64) -> bool {
        self.answers.get(&client).is_some_and(|it| it.sequence == sequence)
    }

    /// Whether this member has been degraded for [`Config::longest`], and so takes no more changes.
    #[must_use]
    pub fn is_overdue(&self, now: Instant) -> bool {
        self.when_spent(self.config.longest).is_some_and(|at| now >= at)
    }

    /// How many bytes of changes this member has taken that the log lacks.
    #[must_use]
    pub fn diverged(&self) -> usize {
        self.copy.as_ref().map_or(0, |it| it.bytes)
    }
}

impl<S: Mergeable> Machine for Degraded<S> {
    type Input<'a> = Input<'a, S>;
    type Output = Output<S::Place, S::Data>;

    fn step<X: Outbox<Self::Output> + ?Sized>(
        &mut self,
        now: Now,
        input: Input<'_, S>,
        out: &mut X,
    ) -> Result<(), Refused> {
        self.step_beside(now, input, &Beside::default(), out)
    }

    fn deadline(&self) -> Option<Instant> {
        let copied = self.copy.as_ref().and_then(|_| self.exchange.deadline());
        let copied = if self.leads { self.merger.deadline() } else { copied };
        let lost_at = self.lost_at.filter(|_| !self.is_lost);
        let next = lost_at.map(|at| at.after(self.config.after)).or(self.leader_expires_at);
        let record_at = if self.must_begin { Some(Instant::ORIGIN) } else { self.next_note() };
        copied.into_iter().chain(next).chain(record_at).min()
    }

    fn max_outputs(&self) -> usize {
        Exchange::MOST.saturating_add(MOST.sessions).saturating_add(MOST.members).saturating_add(8)
    }
}

impl<S: Mergeable> Degraded<S> {
    /// A step, with what else the host knows.
    pub(crate) fn step_beside<X: Outbox<Output<S::Place, S::Data>> + ?Sized>(
        &mut self,
        now: Now,
        Input { present, happened }: Input<'_, S>,
        beside: &Beside<'_>,
        out: &mut X,
    ) -> Result<(), Refused> {
        check_outbox(out, self.max_outputs())?;
        let present = present.at(now.mono);
        self.follow_quorum(now.mono, &present);
        match happened {
            Happened::Nothing => {}
            Happened::Write { client, sequence, command } => {
                self.write(now, &present, beside, (client, sequence), command, out)?;
            }
            Happened::Message { from, message } => {
                self.receive(now.mono, &present, beside, from, message, out);
            }
            Happened::Stored(number) => self.stored = self.stored.max(number),
        }
        self.sweep(now.mono, &present, out);
        self.settle(now.mono, &present, beside, out);
        Ok(())
    }

    /// Records whether the group has a quorum.
    fn follow_quorum(&mut self, now: Instant, present: &Present<'_, S>) {
        self.leader_expires_at = present.leader_expires_at;
        self.lost_at = match present.leader {
            Some(_) => None,
            None => self.lost_at.or(Some(now)),
        };
        // After a restart, or if a leader had misled this member, the replica has gone back.
        self.applies_from = self.applies_from.max(self.applied);
        self.applied = present.applied;
        let is_current = self.copy.is_some() || present.applied >= self.applies_from;
        self.is_lost = self.lost_at.is_some_and(|at| now >= at.after(self.config.after));
        self.is_on = self.is_lost && is_current;
        if self.is_lost {
            self.merger.excuse_attempts();
        }
    }

    /// Applies a client's command without a quorum.
    #[cfg_attr(not(feature = "alloc"), inline(never))]
    fn write<X: Outbox<Output<S::Place, S::Data>> + ?Sized>(
        &mut self,
        now: Now,
        present: &Present<'_, S>,
        beside: &Beside<'_>,
        (client, sequence): (ClientId, u64),
        command: &S::Command,
        out: &mut X,
    ) -> Result<(), Refused> {
        if !self.is_on && !self.has_answered(client, sequence) {
            return Err(Refused::NotLeader { leader: present.leader });
        }
        if !S::may_diverge(command) {
            return Err(Refused::NeedsQuorum);
        }
        if let Some(last) = self.answers.get_mut(&client)
            && sequence <= last.sequence
        {
            if sequence < last.sequence {
                return Err(Refused::Meaningless);
            }
            // A repeated request gets the same answer.
            (last.was_given, self.has_unanswered) = (false, true);
            return Ok(());
        }
        if self.is_overdue(now.mono) || self.diverged() >= self.config.bytes {
            self.must_begin = self.copy.is_none() && self.config.longest > Span::ZERO;
            return Err(Refused::Diverged);
        }
        let known = present.state.document().seen();
        let successors = beside.successors.unwrap_or(usize::MAX);
        let actor = known.successor_of(self.me);
        if !known.has_place_for(actor, present.applied, present.others, successors) {
            return Err(Refused::NeedsQuorum);
        }
        let weight = usize::try_from(S::weight(command)).unwrap_or(usize::MAX).max(beside.weight);
        // The default weight is the size of the type. Without an allocator that has room for a whole merge, so the encoding says more.
        let is_default = weight == size_of::<S::Command>() && beside.weight > 0;
        let adds = if is_default { beside.weight } else { weight };
        let restraint = self.restraint(now.mono, present, beside, adds);
        let me = self.me;
        let copy = self.begin(present, out);
        let document = copy.state.document();
        let wall = beside.replica.map(|it| it.date_of_change(now)).or(now.wall).map(Stamp::at);
        let me = document.seen().successor_of(me);
        let dot = document.next(me, wall.unwrap_or(Stamp::ZERO));
        // The dot is ahead of this clock if an earlier change came from a clock that was.
        let stamp = wall.filter(|_| document.has_third_rules()).unwrap_or(dot.stamp);
        copy.state.document_mut().restrain(restraint);
        let response = copy.state.apply_for(client, me.position(stamp), command);
        copy.state.document_mut().restrain(Restraint::None);
        copy.bytes = copy.bytes.saturating_add(weight);
        if copy.has_news() {
            self.note(now.mono, out);
        }
        self.record(out);
        if self.answers.is_full() && self.answers.get(&client).is_none() {
            let oldest = self.answers.iter().min_by_key(|(_, it)| it.record).map(|it| *it.0);
            oldest.into_iter().for_each(|it| {
                self.answers.remove(&it);
            });
        }
        let answer = Answer { sequence, response, record: self.written, was_given: false };
        self.has_unanswered = true;
        // There is room now.
        let _ = self.answers.insert(client, answer);
        Ok(())
    }

    /// Handles another member's message about changes that the log lacks.
    #[cfg_attr(not(feature = "alloc"), inline(never))]
    fn receive<X: Outbox<Output<S::Place, S::Data>> + ?Sized>(
        &mut self,
        now: Instant,
        present: &Present<'_, S>,
        beside: &Beside<'_>,
        from: Slot,
        message: &Message<S::Place, S::Data>,
        out: &mut X,
    ) {
        let log = present.state.document();
        match message {
            Message::Part(part) if present.leads => {
                let room = || self.gauge.room(now, present, beside);
                return apart(|| self.merger.take(now, log, from, part, room, out));
            }
            Message::Part(_) => {}
            Message::Ask { wanted, .. } if present.leads => {
                self.merger.offer(from, wanted.seen.unmerged(log.seen()));
            }
            Message::Ask { wanted, .. } => {
                let pause = self.config.exchange.interval.times(4);
                let has_more = if self.is_on {
                    !log.seen().includes(&wanted.seen)
                } else {
                    wanted.seen.unmerged(log.seen()).is_some()
                        && self.is_merge_overdue(now, pause, log)
                };
                if has_more {
                    self.begin(present, out).kept_until = now.after(pause);
                }
            }
        }
        self.exchange_with(now, present, beside, from, message, out);
    }

    /// Lets the copy answer another member's question, or take over its part.
    #[cfg_attr(not(feature = "alloc"), inline(never))]
    fn exchange_with<X: Outbox<Output<S::Place, S::Data>> + ?Sized>(
        &mut self,
        now: Instant,
        present: &Present<'_, S>,
        beside: &Beside<'_>,
        from: Slot,
        message: &Message<S::Place, S::Data>,
        out: &mut X,
    ) {
        let log = present.state.document();
        let is_for_log = matches!(message, Message::Ask { wanted, .. } if wanted.is_for_log());
        if is_for_log && self.holds_back(now, present, beside, out) {
            return;
        }
        let Some(copy) = &mut self.copy else { return };
        if let Message::Part(part) = message {
            let room = self.gauge.room(now, present, beside);
            if !room.lets_join(copy.state.document(), log, &part.delta) {
                return out.event(Event::Ignored { from, why: Ignored::NoRoom });
            }
            part.delta.owed().into_iter().for_each(|owed| copy.keep_retiring(owed, out));
        }
        self.exchange.set_peers(present.others);
        let mut split = Split { out, has_joined: false, part: None };
        self.exchange.receive(now, copy.state.document_mut(), from, message, &mut split);
        let Split { has_joined, part, .. } = split;
        if has_joined {
            self.record(out);
        }
        let Some(part) = part else { return };
        if self.stored >= self.written {
            return apart(|| out.push(Output::Send { to: from, message: Message::Part(part) }));
        }
        // Rule 1: after a crash this member could use the same dot for another change. An earlier answer is durable sooner. One that
        // finds no room is asked for again.
        let mut bytes = List::new();
        if self.held.get(&from).is_none() && part.encode(&mut bytes).is_ok() {
            let _ = self.held.insert(from, (self.written, bytes));
        }
    }

    /// Notes that another member has changes that the log lacks. Returns whether that has lasted so long that the member may not reach the
    /// leader (rule 8).
    fn is_merge_overdue(
        &mut self,
        now: Instant,
        pause: Span,
        log: &Document<S::Place, S::Data>,
    ) -> bool {
        let progress = log.progress();
        let is_merging = |it: &Unmerged| log.is_receiving() && it.progress != progress;
        let earlier = self.unmerged.filter(|it| now < it.heard_at.after(pause) && !is_merging(it));
        let since = earlier.map_or(now, |it| it.since);
        self.unmerged = Some(Unmerged { since, heard_at: now, progress });
        self.applied >= self.applies_from && now >= since.after(self.config.after)
    }

    /// Removes what deleted counters have left of this member's shares. No other actor may.
    #[cfg_attr(not(feature = "alloc"), inline(never))]
    fn sweep<X: Outbox<Output<S::Place, S::Data>> + ?Sized>(
        &mut self,
        now: Instant,
        present: &Present<'_, S>,
        out: &mut X,
    ) {
        let is_current = present.leader.is_some() && self.applied >= self.applies_from;
        if !is_current || now < self.sweeps_at {
            return;
        }
        let log = present.state.document();
        // A member also has a copy while another one's changes wait, perhaps for this room.
        if self.document().is_some_and(|it| !log.seen().includes(it.seen())) {
            return;
        }
        let change = log.sweep(log.next(log.seen().successor_of(self.me), Stamp::ZERO));
        if change.as_ref().is_none_or(|it| it.removed() < PART) {
            self.sweeps_at = now.after(BETWEEN_SWEEPS);
        }
        if let Some(change) = change {
            // If the document refuses, the copy is dropped again.
            let _ = self.begin(present, out).state.document_mut().join(&change);
            self.record(out);
        }
    }

    /// Lets the leader ask for the next part, and gives it one of its own copy.
    #[cfg_attr(not(feature = "alloc"), inline(never))]
    fn merge<X: Outbox<Output<S::Place, S::Data>> + ?Sized>(
        &mut self,
        now: Instant,
        present: &Present<'_, S>,
        beside: &Beside<'_>,
        out: &mut X,
    ) {
        if beside.is_submitting {
            return self.merger.wait(now);
        }
        let log = present.state.document();
        if !self.leads {
            self.merger.resume(now, log);
        }
        let own = self.copy.as_ref().filter(|_| self.stored >= self.written);
        let own = own.map(|it| it.state.document());
        let Some(wanted) = self.merger.settle(now, log, (present.me, own), out) else { return };
        if self.stored < self.written || self.holds_back(now, present, beside, out) {
            return;
        }
        let bytes = self.config.exchange.bytes;
        if let Some(part) = &self.document().and_then(|it| it.missing(&wanted, bytes)) {
            let room = || self.gauge.room(now, present, beside);
            self.merger.take(now, log, present.me, part, room, out);
        }
    }

    /// Brings the copy up to date, and outputs what follows from that.
    #[cfg_attr(not(feature = "alloc"), inline(never))]
    fn settle<X: Outbox<Output<S::Place, S::Data>> + ?Sized>(
        &mut self,
        now: Instant,
        present: &Present<'_, S>,
        beside: &Beside<'_>,
        out: &mut X,
    ) {
        let log = present.state.document();
        if core::mem::take(&mut self.must_begin) && self.is_on {
            self.begin(present, out);
        }
        if let Some(copy) = &mut self.copy {
            copy.follow(log, out);
            if self.is_on && copy.applied != present.applied {
                apart(|| {
                    let mut state = present.state.clone();
                    core::mem::swap(state.document_mut(), copy.state.document_mut());
                    (copy.state, copy.applied) = (state, present.applied);
                });
            }
            copy.state.document_changed();
            if !present.leads {
                self.exchange.set_peers(present.others);
                let mut split = Split { out, has_joined: false, part: None };
                apart(|| self.exchange.ask(now, copy.state.document(), &mut split));
            }
        }
        if self.next_note().is_some_and(|at| at <= now) {
            self.note(now, out);
        }
        self.drop_merged_copy(now, present, out);
        if present.leads {
            self.merge(now, present, beside, out);
        }
        self.leads = present.leads;
        self.release_durable(out);
    }

    /// Outputs the parts and the answers whose records have become durable.
    #[cfg_attr(not(feature = "alloc"), inline(never))]
    fn release_durable<X: Outbox<Output<S::Place, S::Data>> + ?Sized>(&mut self, out: &mut X) {
        let durable = |held: &Held| held.iter().find(|it| it.1.0 <= self.stored).map(|it| *it.0);
        while let Some(to) = durable(&self.held) {
            if let Some(Ok(part)) = self.held.remove(&to).map(|it| decode_all(&it.1)) {
                out.push(Output::Send { to, message: Message::Part(part) });
            }
        }
        if self.has_unanswered {
            self.has_unanswered = false;
            for (client, answer) in self.answers.iter_mut().filter(|(_, it)| !it.was_given) {
                answer.was_given = answer.record <= self.stored;
                self.has_unanswered |= !answer.was_given;
                if answer.was_given {
                    out.push(Output::Answer { client: *client, sequence: answer.sequence });
                }
            }
        }
    }
}
