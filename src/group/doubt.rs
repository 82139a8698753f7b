//! What a member does that cannot tell an outage from a step of its wall clock (C24).
//!
//! Such a member is *in doubt*. It takes no part in Raft, and asks the others for the time. If `f + 1` of them agree, it takes their time.
//! Otherwise more than `f` members are in doubt, and the charter lets the outage not count:
//!
//! 1. If `f + 1` reports are in doubt, the opening *stops* the group's time at its last entry. Every member is then in doubt.
//! 2. The members report their wall clocks. The next opening *resumes* the time, and names the wall clock at which it does.
//!
//! No correct member appends an entry between the two, so the time resumes at a timestamp that a correct member had reached before.

use super::held_back::{HeldBack, Reason};
use super::outbox::GroupOutbox;
use super::{Command, Group, HashFunction, Mode, Output};
use crate::bounded::Map;
use crate::hlc::Stamp;
use crate::id::{EntryId, Members, Slot};
use crate::limits::MOST;
use crate::machine::Outbox;
use crate::quorum;
use crate::rules::RulesNumber;
use crate::state_machine::StateMachine;
use crate::time::{Instant, Now, Span};

/// A member's doubt about the group's time.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Doubt {
    since: Instant,
    ask_at: Instant,
    /// The time of each member that has answered, at an instant of this member.
    answers: Map<Slot, (Stamp, Instant), { MOST.members }>,
    /// The last epoch in which the time stood still, and this member's clocks when it learned that.
    stop: Option<(u32, Stamp, Instant)>,
}

impl Doubt {
    const fn new(now: Instant) -> Self {
        Self { since: now, ask_at: now, answers: Map::new(), stop: None }
    }

    pub(super) const fn ask_at(&self) -> Instant {
        self.ask_at
    }

    /// Whether to ask now. Questions become rarer, from one in `shortest` to one in `longest`.
    fn take_question(&mut self, now: Instant, (shortest, longest): (Span, Span)) -> bool {
        let is_due = now >= self.ask_at;
        if is_due {
            self.ask_at = now.after(now.since(self.since).divided(2).min(longest).max(shortest));
        }
        is_due
    }

    /// The earliest and the latest of more than `liars` answers that differ by at most `max_offset`.
    fn agreed(&self, now: Instant, liars: usize, max_offset: Span) -> Option<(Stamp, Stamp)> {
        let times = || self.answers.iter().map(|(_, (time, at))| time.after(now.since(*at)));
        let near =
            |first: Stamp| times().filter(move |it| first <= *it && *it <= first.after(max_offset));
        let first = times().find(|it| near(*it).count() > liars)?;
        Some((first, near(first).max()?))
    }
}

impl<S: StateMachine<Command: Command>, H: HashFunction> Group<S, H> {
    /// The same member, whose wall clock may have been set while it was down. Call this after a reboot, if the member is new, and if it
    /// [was in doubt](Self::is_time_in_doubt) when it stopped. The host must pass [`Output::HeldBack`] on.
    ///
    /// The member takes the time from `f + 1` others. If more than `f` members are in doubt together, the time since the last entry
    /// does not count, so leases last longer. This needs rules 7; with lower ones the member trusts its wall clock (C24).
    ///
    /// ```
    /// # use quorate::group::{Group, HashFunction};
    /// # use quorate::{lease::Custody, time::Now};
    /// fn after_reboot<H: HashFunction>(member: Group<Custody, H>, now: Now) -> Group<Custody, H> {
    ///     member.with_time_in_doubt(now)
    /// }
    /// ```
    #[must_use]
    pub fn with_time_in_doubt(mut self, now: Now) -> Self {
        self.begin_doubt(now);
        self
    }

    /// Whether this member waits to be told the group's time. A host stores a change of this before it performs the outputs of the step.
    #[must_use]
    pub const fn is_time_in_doubt(&self) -> bool {
        self.doubt.is_some()
    }

    /// A member without a wall clock takes the time from entries in any case.
    fn begin_doubt(&mut self, now: Now) {
        if S::MEASURES_TIME && now.wall.is_some() {
            self.doubt.get_or_insert(Doubt::new(now.mono)).answers.clear();
        }
    }

    /// Whether this member takes part in Raft.
    pub(super) fn takes_part(&self) -> bool {
        self.doubt.is_none() && self.mode() == Mode::Open
    }

    /// Whether this member neither wishes nor reports yet, because the others usually answer within an election timeout.
    pub(super) fn awaits_answers(&self) -> bool {
        let waits = |it: &Doubt| {
            self.schedule.now() < it.since.after(self.election_timeout())
                || self.decided.rules() < RulesNumber::SEVENTH
        };
        self.doubt.as_ref().is_some_and(waits) && !self.decided.pause().is_stopped
    }

    /// Follows what the charter says about the time. `has_resumed` says whether it names another resumption than before.
    pub(super) fn follow_pause(&mut self, now: Now, has_resumed: bool) {
        let (pause, epoch) = (self.decided.pause(), self.opening().epoch);
        let last = self.replica.raft().log().last();
        let is_founder = epoch == 0 && last == EntryId::ZERO;
        if self.decided.rules() < RulesNumber::SEVENTH || is_founder {
            // A charter that is older than the log may have lower rules than the group.
            self.doubt.take_if(|_| last.term.epoch() <= epoch);
        } else if pause.is_stopped {
            self.note_stop(now, epoch);
        } else if let Some(time) = self.resumed_time(now) {
            self.end_doubt(now, time);
        } else if has_resumed && last.term.epoch() < pause.resumed_in {
            self.begin_doubt(now);
        }
    }

    fn note_stop(&mut self, now: Now, epoch: u32) {
        self.begin_doubt(now);
        if let Some((doubt, wall)) = self.doubt.as_mut().zip(wall_stamp(now)) {
            doubt.stop = doubt.stop.filter(|it| it.0 == epoch).or(Some((epoch, wall, now.mono)));
        }
    }

    /// The time, if the present opening has resumed it. The wall clock tells how long ago that was, unless it may have been set
    /// since the reports: this member has not seen the stop by then, or has seen a step afterwards.
    fn resumed_time(&self, now: Now) -> Option<Stamp> {
        let (epoch, then, at) = self.doubt.as_ref()?.stop?;
        let (pause, opening, wall) = (self.decided.pause(), self.opening(), wall_stamp(now)?);
        let (max_offset, expected) = (self.replica.max_offset(), then.after(now.mono.since(at)));
        let is_next = epoch.checked_add(1) == Some(opening.epoch);
        let is_steady = wall.since(expected).max(expected.since(wall)) <= max_offset;
        (is_next && is_steady && then.since(pause.resumed_at) <= max_offset)
            .then(|| opening.stamp.after(wall.since(pause.resumed_at)))
    }

    fn end_doubt(&mut self, now: Now, time: Stamp) {
        self.doubt = None;
        self.words.clear();
        self.replica.follow_members(now, time);
        self.decrees.lower_time(time);
    }

    /// Tells a member in doubt how far the group's time is behind its wall clock, or behind this one if the two agree.
    pub(super) fn answer_doubt<X: Outbox<Output> + ?Sized>(
        &self,
        now: Now,
        (from, question): (Slot, HeldBack),
        out: &mut GroupOutbox<'_, X>,
    ) {
        let Some(word) = self.word(now, Reason::Answer).filter(|_| self.doubt.is_none()) else {
            return;
        };
        let ahead = question.wall.saturating_sub(word.wall);
        let ahead = if Span::millis(ahead) > self.replica.max_offset() { ahead } else { 0 };
        let (wall, by) = (word.wall.saturating_add(ahead), word.by.saturating_add(ahead));
        if self.decided.sources(self.me()).contains(from) {
            out.out.push(Output::HeldBack {
                to: Members::only(from),
                word: HeldBack { wall, by, ..word },
            });
        }
    }

    /// Keeps an answer, unless an opening has moved the time since.
    pub(super) fn hear_answer(&mut self, now: Now, from: Slot, word: HeldBack) {
        let is_valid = word.epoch >= self.decided.time_moved_in()
            && self.decided.members().without(self.me()).contains(from);
        let Some((doubt, wall)) = self.doubt.as_mut().zip(now.wall).filter(|_| is_valid) else {
            return;
        };
        let time = wall.as_millis().max(word.wall).saturating_sub(word.by).min(wall.as_millis());
        // There is room for each slot that a member can have.
        let _ = doubt.answers.insert(from, (Stamp::at_millis(time), now.mono));
    }

    /// Takes the time on which `f + 1` members agree, or asks for it.
    pub(super) fn watch_doubt<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        out: &mut GroupOutbox<'_, X>,
    ) {
        let Some(doubt) = &self.doubt else { return };
        let members = self.decided.members();
        let agreed =
            doubt.agreed(now.mono, quorum::liars(members.len()), self.replica.max_offset());
        let question =
            self.word(now, Reason::Question).filter(|_| !self.decided.pause().is_stopped);
        if let Some(((first, last), own)) = agreed.zip(question.map(HeldBack::time)) {
            return self.end_doubt(now, own.max(first).min(last));
        }
        let pauses = (self.replica.raft().config().heartbeat, self.election_timeout());
        if self.doubt.as_mut().is_some_and(|it| it.take_question(now.mono, pauses))
            && let Some(word) = question.filter(|_| members.contains(self.me()))
        {
            out.out.push(Output::HeldBack { to: members.without(self.me()), word });
        }
    }
}

pub(super) fn wall_stamp(now: Now) -> Option<Stamp> {
    now.wall.map(|it| Stamp::at_millis(it.as_millis()))
}
