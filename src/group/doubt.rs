//! What a member does that cannot tell an outage from a step of its wall clock (C24).
//!
//! Such a member is *in doubt*. It takes no part in Raft, and asks the others for the time. If `f + 1` of them agree, it takes their time.
//! If too few know the time, the charter lets the outage not count:
//!
//! 1. If the time of an opening would depend on reports that are in doubt, the opening *stops* the time. Every member is then in doubt.
//! 2. The members report their wall clocks. The next opening *resumes* the time, and names the wall clock at which it does.
//!
//! No correct member appends an entry between the two, so the time resumes at a timestamp that a correct member had reached before.

use super::decided::News;
use super::held_back::{HeldBack, Reason, Words};
use super::outbox::GroupOutbox;
use super::{Command, Group, HashFunction, Mode, Output};
use crate::hlc::Stamp;
use crate::id::{EntryId, Members, Slot};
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
    /// The last answer of each member: its epoch, and its time at an instant of this member.
    answers: Words,
}

/// Since when a member's wall clock has not been set, as far as this process has seen it.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) struct SteadyClock {
    since: Stamp,
    last: (Stamp, Instant),
}

impl Doubt {
    const fn new(now: Instant) -> Self {
        Self { since: now, ask_at: now, answers: Words::new() }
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

    /// The earliest and the latest of more than `liars` answers that differ by at most `max_offset`. None of them is before `epoch`.
    fn agreed(
        &self,
        now: Instant,
        epoch: u32,
        liars: usize,
        max_offset: Span,
    ) -> Option<(Stamp, Stamp)> {
        let valid = || self.answers.iter().map(|it| it.1).filter(|it| it.0 >= epoch);
        let times = || valid().map(|(_, time, at)| time.after(now.since(*at)));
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
    /// The member takes the time from `f + 1` others. If an opening comes first and its time would depend on members in doubt,
    /// the time since the last entry may not count, so leases last longer. This needs rules 7; with lower ones the member trusts its wall clock (C24).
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
        self.doubt_time(now);
        self
    }

    pub(crate) fn doubt_time(&mut self, now: Now) {
        self.watch_wall_clock(now);
        self.begin_doubt(now);
        self.may_ask = true;
    }

    /// The same member, whose host passes [`Output::HeldBack`] on. It then also asks for the time if it finds that it has skipped openings,
    /// and with them perhaps a step of the clocks. Without this it trusts its wall clock there, because no answer could come.
    #[must_use]
    pub const fn asking_for_time(mut self) -> Self {
        self.may_ask = true;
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
            self.doubt.get_or_insert(Doubt::new(now.mono));
        }
    }

    /// Returns since when the wall clock has not been set. Each full step looks.
    fn watch_wall_clock(&mut self, now: Now) -> Option<Stamp> {
        let wall = wall_stamp(now).filter(|_| S::MEASURES_TIME)?;
        let is_steady = |it: &SteadyClock| {
            let expected = it.last.0.after(now.mono.since(it.last.1));
            wall.since(expected).max(expected.since(wall)) <= self.replica.max_offset()
        };
        let since = self.wall_clock.filter(is_steady).map_or(wall, |it| it.since);
        self.wall_clock = Some(SteadyClock { since, last: (wall, now.mono) });
        Some(since)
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

    /// Follows what the charter says about the time.
    pub(super) fn follow_time(&mut self, now: Now, news: &News) {
        let (pause, epoch) = (self.decided.pause(), self.opening().epoch);
        let last = self.replica.raft().log().last();
        // A restarted member that has the opening may hold the time back for a later reason, and so may one that was told since.
        let known = last.term.epoch().max(self.told_in);
        let has_returned = news.has_returned && known < self.decided.returned_in();
        let has_resumed = news.has_resumed && known < pause.resumed_in;
        if has_returned {
            self.replica.return_to_civil_time();
        }
        // A member that has skipped openings may have missed a step of the clocks too.
        let is_late = self.may_ask && news.has_gap && (has_returned || last == EntryId::ZERO);
        if self.decided.rules() < RulesNumber::SEVENTH {
            // A charter that is older than the log may have lower rules than the group.
            self.doubt.take_if(|_| last.term.epoch() <= epoch);
        } else if let Some(time) = self.resumed_time(now).filter(|_| has_resumed) {
            self.end_doubt(now, time, epoch);
        } else if has_resumed && !self.may_ask && !pause.is_stopped {
            // No answer could come, so the member trusts its wall clock. An earlier time in its reports would let a liar end a lease early.
            let wall = wall_stamp(now).unwrap_or(Stamp::ZERO);
            let is_civil = self.decided.returned_in() > pause.resumed_in;
            let time = if is_civil {
                wall
            } else {
                pause.resumed_from.after(wall.since(pause.resumed_at))
            };
            self.end_doubt(now, time.max(self.opening().stamp), epoch);
        } else if pause.is_stopped || has_resumed || is_late {
            self.begin_doubt(now);
        }
    }

    /// The time, if the present opening has resumed it. The wall clock tells how long ago that was, unless it may have been set since.
    fn resumed_time(&mut self, now: Now) -> Option<Stamp> {
        let (pause, steady_since) = (self.decided.pause(), self.watch_wall_clock(now)?);
        let is_steady = steady_since.since(pause.resumed_at) <= self.replica.max_offset();
        let passed = wall_stamp(now)?.since(pause.resumed_at);
        let opening = self.opening();
        (is_steady && opening.epoch == pause.resumed_in).then(|| opening.stamp.after(passed))
    }

    /// Takes the time of this epoch.
    fn end_doubt(&mut self, now: Now, time: Stamp, epoch: u32) {
        (self.doubt, self.told_in) = (None, epoch);
        self.words.clear();
        self.replica.follow_members(now, time);
        self.decrees.lower_time(time);
    }

    /// Tells a member in doubt the time. The founders of a new group tell it to each other, because none of them knows more.
    pub(super) fn answer_doubt<X: Outbox<Output> + ?Sized>(
        &self,
        now: Now,
        (from, question): (Slot, HeldBack),
        out: &mut GroupOutbox<'_, X>,
    ) {
        let is_blank =
            self.opening().epoch == 0 && self.replica.raft().log().last() == EntryId::ZERO;
        let may_answer =
            (self.doubt.is_none() || is_blank) && self.decided.sources(self.me()).contains(from);
        if let Some(word) = self.word(now, Reason::Answer(question.wall)).filter(|_| may_answer) {
            out.out.push(Output::HeldBack { to: Members::only(from), word });
        }
    }

    /// Keeps the answer to a question that this member has sent at `asked`, unless its wall clock was set since.
    ///
    /// If the two wall clocks agree, this member holds the time back as far as the sender, so no delay or skew adds up over many reboots.
    /// Otherwise it takes the sender's time.
    pub(super) fn hear_answer(&mut self, now: Now, from: Slot, word: HeldBack, asked: u64) {
        let asked = Stamp::at_millis(asked);
        let is_valid = self.watch_wall_clock(now).is_some_and(|since| since <= asked)
            && self.decided.members().without(self.me()).contains(from);
        let max_offset = self.replica.max_offset();
        let Some((doubt, wall)) = self.doubt.as_mut().zip(wall_stamp(now)).filter(|_| is_valid)
        else {
            return;
        };
        let theirs = Stamp::at_millis(word.wall);
        let clocks_agree = asked.since(theirs).max(theirs.since(wall)) <= max_offset;
        let own = HeldBack { wall: wall.millis(), ..word };
        let time = if clocks_agree { own.time() } else { word.time().min(wall) };
        // There is room for each slot that a member can have.
        let _ = doubt.answers.insert(from, (word.epoch, time, now.mono));
    }

    /// Takes the time on which `f + 1` members agree, or asks for it.
    pub(super) fn watch_doubt<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        out: &mut GroupOutbox<'_, X>,
    ) {
        self.watch_wall_clock(now);
        let Some(doubt) = &self.doubt else { return };
        let (members, moved_in) = (self.decided.members(), self.decided.time_moved_in());
        let liars = quorum::liars(members.len());
        let agreed = doubt.agreed(now.mono, moved_in, liars, self.replica.max_offset());
        let question =
            self.word(now, Reason::Question).filter(|_| !self.decided.pause().is_stopped);
        if let Some(((first, last), own)) = agreed.zip(question.map(HeldBack::time)) {
            // The latest answer may be a liar's, who could otherwise move the time forward with each reboot.
            let time = if own <= last { own.max(first) } else { first };
            return self.end_doubt(now, time, moved_in);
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
