//! What only groups below rules 8 need: time beside members with programs up to version 0.1.2.
//!
//! Such a member sends no [words](crate::steady::Word). It takes timestamps from its wall clock, and holds the time back after a step of
//! that clock. From rules 7 on, it answers the questions of a member that has rebooted.
//!
//! - This member asks such members in their own form, and takes their answers as words. Those hold for 10 s, whatever the logs.
//! - It answers their questions, and tells them while its time is behind its wall clock.
//! - They return to their wall clocks with an opening at which nothing is measured, and no later timestamp sets them back. So a member that
//!   has met one rises to its own wall clock while nothing is measured. Otherwise it would date the next grant back.
//! - For the same reason, a member that is behind its wall clock dates no grant while `f + 1` of them may be ahead of it. They could end the
//!   lease on their own. As leader it takes no request, and its report says that it is in doubt: [`Group::may_date_back`].
//! - Below rules 7, or if the host passes no questions on, nobody could answer. This member then believes its wall clock at its start, as
//!   those programs do, unless it is one [with a steady clock](Group::with_steady_clock). Late entries do not set it back either.

use super::outbox::GroupOutbox;
use super::{Command, Group, HashFunction, Output};
use crate::hlc::Stamp;
use crate::id::{EntryId, Members, Slot};
use crate::machine::{Machine, Outbox, Refused};
use crate::rules::RulesNumber;
use crate::state_machine::StateMachine;
use crate::steady::{self, Reading};
use crate::time::{Instant, Now, Span, Wall};
use crate::{quorum, replica};

/// Stands for [`HeldBack::by`] in the questions of a member that also sends words. Only older programs answer these.
const SENDS_WORDS: u64 = u64::MAX;

/// After so many election timeouts without a request, a leader that [may date back](Group::may_date_back) lets another member lead.
const LONGEST_DOUBT: u64 = 4;

/// How far the group's time is behind a member's wall clock, in the form of programs up to version 0.1.2. A group with rules 8 has no use for it.
///
/// ```
/// # use quorate::group::{Group, HashFunction, Input};
/// # use quorate::{Machine, id::Slot, lease::Custody, time::Now};
/// fn tell<H: HashFunction>(now: Now, from: Slot, sender: &Group<Custody, H>, receiver: &mut Group<Custody, H>) {
///     if let Some(word) = sender.held_back(now) {
///         let outputs = receiver.step_vec(now, Input::HeldBack { from, word });
///     }
/// }
/// ```
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "arbitrary", derive(arbitrary::Arbitrary))]
pub struct HeldBack {
    epoch: u32,
    /// The sender's wall clock, and how far its time is behind that, in milliseconds.
    wall: u64,
    by: u64,
    reason: Reason,
}

crate::impl_codec!(struct HeldBack { epoch, wall, by, reason });

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "arbitrary", derive(arbitrary::Arbitrary))]
enum Reason {
    /// The sender holds the time back.
    Notice,
    Question,
    /// Returns the `wall` of a question.
    Answer(u64),
}

crate::impl_codec!(enum Reason { 0 => Notice, 1 => Question, 2 => Answer(asked) });

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
pub(super) struct Older {
    /// Whether the host passes questions on.
    may_ask: bool,
    /// Whether the host has said that this member never believes its wall clock.
    is_steady: bool,
    /// Whether such a program has asked or answered since this start.
    are_present: bool,
    /// Whether the member knows the rules of its charter.
    knows_rules: bool,
    /// How far the time was behind the wall clock before this start. `None` once the start is over.
    held_back: Option<Span>,
    /// The last epoch in which a member has said that it holds the time back.
    notice_in: Option<u32>,
    /// The members that have sent a word since this start, and so have no such program.
    newer: Members,
    /// The older programs that were not ahead of this member when they answered, in this epoch and since its clock last fell.
    level: Members,
    /// What the clock would show if nothing had set it back since then.
    unclamped: Reading,
    /// The most by which this member may have said in this epoch that its time is behind.
    told_behind: Span,
    /// Since when this member may date back.
    doubts_since: Option<Instant>,
}

impl Older {
    pub(super) const AT_START: Self = Self {
        may_ask: false,
        is_steady: false,
        are_present: false,
        knows_rules: false,
        held_back: Some(Span::ZERO),
        notice_in: None,
        newer: Members::NONE,
        level: Members::NONE,
        unclamped: Reading::NONE,
        told_behind: Span::ZERO,
        doubts_since: None,
    };

    pub(super) const fn newer(&self) -> Members {
        self.newer
    }

    pub(super) const fn note_word(&mut self, from: Slot) {
        self.newer = self.newer.with(from);
    }

    /// An opening may have moved the time of older programs forward.
    pub(super) const fn begin_epoch(&mut self) {
        self.level = Members::NONE;
        self.told_behind = Span::ZERO;
    }

    /// The member may have gone back to such a program.
    const fn meet(&mut self, member: Slot) {
        self.are_present = true;
        self.newer = self.newer.without(member);
        self.level = self.level.without(member);
    }

    pub(super) const fn learn_rules(&mut self) {
        self.knows_rules = true;
    }
}

impl<S: StateMachine<Command: Command>, H: HashFunction> Group<S, H> {
    /// The same member, whose host passes [`Output::HeldBack`] on. With rules 7 it then needs no wall clock to know the time after a start.
    /// With rules 8 no member does.
    #[must_use]
    pub const fn asking_for_time(mut self) -> Self {
        self.ask_for_time();
        self
    }

    /// The same member, which believes no wall clock under any rules. Without this, a group gets that with rules 8, and one silent founder can
    /// keep it from those. Call this for all members of a group that this version of the library has begun.
    ///
    /// ```
    /// # use quorate::{group::{ConfigError, Group, HashFunction}, lease::Custody, replica::Replica};
    /// fn member<H: HashFunction>(replica: Replica<Custody>) -> Result<Group<Custody, H>, ConfigError> {
    ///     Ok(Group::new(replica)?.with_steady_clock())
    /// }
    /// ```
    #[must_use]
    pub const fn with_steady_clock(mut self) -> Self {
        self.older.is_steady = true;
        self
    }

    pub(crate) const fn ask_for_time(&mut self) {
        self.older.may_ask = true;
    }

    /// The same as [`asking_for_time`](Self::asking_for_time).
    #[deprecated(note = "use `asking_for_time`")]
    #[doc(hidden)]
    #[must_use]
    pub const fn with_time_in_doubt(self, _: Now) -> Self {
        self.asking_for_time()
    }

    /// The same member, whose time was [so far](crate::replica::Replica::held_back) behind its wall clock before a restart. This counts
    /// only below rules 7, and below rules 8 unless the member [asks for the time](Self::asking_for_time).
    #[must_use]
    pub const fn with_time_held_back(mut self, _: Now, by: Span) -> Self {
        self.older.held_back = Some(by);
        self
    }

    /// What this member tells older programs while the group's time is behind its wall clock. A host sends it to each member that it hears:
    /// at once in a new epoch, and otherwise every 100 ms. It is `None` from rules 8 on.
    #[must_use]
    pub fn held_back(&self, now: Now) -> Option<HeldBack> {
        let most = self.replica.steady_clock().max_offset().as_millis();
        self.older_word(now, Reason::Notice).filter(|it| it.by > most && !self.is_time_in_doubt())
    }

    fn may_have_older_programs(&self) -> bool {
        self.decided.rules() < RulesNumber::EIGHTH
    }

    fn older_word(&self, now: Now, reason: Reason) -> Option<HeldBack> {
        let wall = now.wall.filter(|_| self.may_have_older_programs())?.as_millis();
        let by = self.replica.held_back(now).as_millis();
        Some(HeldBack { epoch: self.opening().epoch, wall, by, reason })
    }

    pub(super) fn ask_older_programs<X: Outbox<Output> + ?Sized>(
        &self,
        to: Members,
        out: &mut GroupOutbox<'_, Self, X>,
    ) {
        if self.older.may_ask && self.may_have_older_programs() {
            let epoch = self.opening().epoch;
            let word = HeldBack { epoch, wall: 0, by: SENDS_WORDS, reason: Reason::Question };
            out.out.push(Output::HeldBack { to, word });
        }
    }

    pub(super) fn hear_older_program<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        from: Slot,
        word: HeldBack,
        out: &mut GroupOutbox<'_, Self, X>,
    ) {
        if !self.may_have_older_programs() || !self.decided.sources(self.me()).contains(from) {
            return;
        }
        let last = self.replica.raft().log().last();
        match word.reason {
            Reason::Notice => self.older.notice_in = Some(self.opening().epoch),
            Reason::Question if word.by == SENDS_WORDS => {}
            Reason::Question => {
                self.older.meet(from);
                // The founders of a new group tell each other their wall clocks.
                let answer = match self.older_word(now, Reason::Answer(word.wall)) {
                    Some(it) if last == EntryId::ZERO && it.epoch == 0 => {
                        Some(HeldBack { by: 0, ..it })
                    }
                    answer => answer.filter(|_| !self.is_time_in_doubt()),
                };
                if let Some(word) = answer {
                    out.out.push(Output::HeldBack { to: Members::only(from), word });
                }
            }
            Reason::Answer(_) if word.epoch >= last.term.epoch() => {
                self.older.meet(from);
                let behind = self.replica.held_back(now).minus(Span::millis(word.by));
                if word.epoch >= self.opening().epoch
                    && behind <= self.replica.steady_clock().slack()
                {
                    self.older.level = self.older.level.with(from);
                }
                let time = Stamp::at_millis(word.wall.saturating_sub(word.by)).time();
                // A program that holds the time back follows later timestamps. If this member's were above that program's time, each
                // opening would move both forward. No timestamp moves a wall clock.
                let clock = self.replica.steady_clock();
                let room = if word.by == 0 { clock.headroom() } else { clock.room_for_checks() };
                let time = time.after(room);
                let time = Reading::new(time, now.mono.max(self.schedule.now()));
                self.words.hear_older(from, last, time);
            }
            Reason::Answer(_) => self.older.meet(from),
        }
    }

    /// Whether this member relies on its wall clock, because no older program could tell it the time.
    fn is_alone(&self) -> bool {
        let Older { may_ask, knows_rules, is_steady, .. } = self.older;
        let first_with_answers = if may_ask { RulesNumber::SEVENTH } else { RulesNumber::EIGHTH };
        self.decided.rules() < first_with_answers && !is_steady && (knows_rules || !may_ask)
    }

    /// Whether these members and this one are `n - f`, so that the others can decide no timestamp by themselves.
    fn are_most(&self, others: Members) -> bool {
        let members = self.decided.members();
        others.with(self.me()).shared(members).len() >= quorum::correct(members.len())
    }

    /// Believes the wall clock if this member is alone: at the start, and while nothing is measured. Returns whether it does.
    pub(super) fn follow_wall_as_older_programs(&mut self, now: Now) -> bool {
        let is_alone = self.is_alone();
        let knows_rules = self.older.knows_rules;
        // A charter that is older than the log may have lower rules than the group.
        let is_current = self.replica.raft().log().last().term.epoch() <= self.opening().epoch;
        let at_start = self.older.held_back.take_if(|_| knows_rules && is_current);
        let held_back = if self.replica.is_idle() { Some(Span::ZERO) } else { at_start };
        let Some((wall, by)) = steady::wall_of(now).zip(held_back).filter(|_| is_alone) else {
            return is_alone && !self.replica.is_measuring();
        };
        let clock = self.replica.steady_clock_mut();
        clock.rise(now.mono, wall.before(by).after(clock.headroom()));
        if !clock.questions.is_told() {
            clock.questions.end();
        }
        true
    }

    /// Keeps the clock from falling behind those of older programs, or notes that it may have.
    pub(super) fn keep_up_with_older_programs(&mut self, now: Now) {
        if !S::MEASURES_TIME || !self.may_have_older_programs() {
            self.older.doubts_since = None;
            return;
        }
        self.older.newer = self.older.newer.shared(self.decided.members());
        let may_be_outvoted = !self.are_most(self.older.newer);
        let undoes_clamps = may_be_outvoted && self.is_alone();
        let is_idle = self.replica.is_idle();
        let clock = self.replica.steady_clock_mut();
        if self.older.are_present {
            clock.rise(now.mono, clock.reach(now, is_idle));
        }
        let unclamped = self.older.unclamped.read(now.mono);
        let has_fallen = unclamped.since(clock.read(now.mono)) > clock.max_offset();
        if has_fallen && undoes_clamps {
            clock.rise(now.mono, unclamped.min(clock.reach(now, true)));
        }
        if has_fallen {
            self.older.level = Members::NONE;
        }
        if has_fallen || clock.read(now.mono) > unclamped {
            self.older.unclamped = Reading::new(clock.read(now.mono), now.mono);
        }
        self.take_back_notices(now);
        let is_behind = self.replica.held_back(now) > self.replica.steady_clock().slack();
        let doubts =
            is_behind && !self.is_alone() && !self.are_most(self.older.newer.and(self.older.level));
        if doubts && !self.may_date_back() {
            self.replica.steady_clock_mut().questions.ask();
        }
        self.older.doubts_since = doubts.then(|| self.older.doubts_since.unwrap_or(now.mono));
    }

    /// Older programs believe a notice for the whole epoch. It can set a leader back behind its own timestamps, and that leader then takes no
    /// request. So a member whose time has risen since a notice wishes the epoch to end.
    fn take_back_notices(&mut self, now: Now) {
        let behind = self.replica.held_back(now);
        let risen = self.older.told_behind.minus(behind);
        if self.older.are_present && risen > self.replica.steady_clock().slack() {
            self.epoch.ask_to_close();
        }
        if !self.is_time_in_doubt() {
            self.older.told_behind = self.older.told_behind.max(behind);
        }
    }

    /// Whether a grant with this member's timestamp could end early, because `f + 1` older programs may be ahead of it.
    pub(super) const fn may_date_back(&self) -> bool {
        self.older.doubts_since.is_some()
    }

    /// Below rules 7 no older program answers, so only another leader helps.
    pub(super) fn hand_over_in_doubt<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        out: &mut GroupOutbox<'_, Self, X>,
    ) -> Result<(), Refused> {
        let patience = self.election_timeout().times(LONGEST_DOUBT);
        let is_over = self.older.doubts_since.is_some_and(|it| now.mono.since(it) >= patience);
        if is_over && self.replica.raft().leads() {
            self.older.doubts_since = Some(now.mono);
            self.make_room(out);
            self.replica.step(now, replica::Input::StepDown, out)?;
        }
        Ok(())
    }

    /// Whether this member's report lets older programs return to their wall clocks. They do so only if all reports say that.
    pub(super) fn reports_idle(&self) -> bool {
        self.older.notice_in == Some(self.opening().epoch)
            && self.decided.rules() >= RulesNumber::THIRD
            && self.may_have_older_programs()
            && self.replica.is_idle()
    }

    /// While older programs have [stopped the time](super::charter::Pause), a report names the wall clock at which it resumes.
    pub(super) fn resuming_wall(&self, now: Now) -> Option<Wall> {
        now.wall.filter(|_| self.decided.pause().is_stopped)
    }
}

#[cfg(test)]
#[cfg(feature = "alloc")]
mod tests {
    use super::{HeldBack, Reason};
    use crate::codec::Count;
    use crate::group::{Charter, Group, HashFunction, Input};
    use crate::id::{Digest, Members, Slot};
    use crate::lease::{self, Table};
    use crate::machine::Machine;
    use crate::replica::{self, Replica};
    use crate::rules::RulesNumber;
    use crate::time::{Instant, Now, Span, Wall};
    use crate::{hlc, raft};

    const WALL_MILLIS: u64 = 1_800_000_000_000;
    const NOW: Now = Now::both(Instant::ORIGIN, Wall::from_micros(WALL_MILLIS * 1_000));

    #[derive(Clone, PartialEq, Eq, Hash, Debug)]
    struct NoHash;

    impl HashFunction for NoHash {
        type Hasher = Count;

        fn finish(_: Count) -> Digest {
            Digest::NULL
        }
    }

    fn idle_member(rules: RulesNumber) -> Group<Table, NoHash> {
        let members = Members::first(4);
        let raft = raft::Config::lan(Slot::new(0), members, 1);
        let charter = Charter::with_rules(members, &raft.limits, rules);
        let table = Table::new(lease::Config::default(), raft.limits);
        let roster = crate::membership::roster::Config::default();
        let config = replica::Config { raft, clock: hlc::Config::default(), roster };
        let replica = Replica::new(config, table).unwrap();
        let mut member = Group::new(replica).unwrap().asking_for_time();
        member.step_vec(NOW, Input::Charter(&charter)).unwrap();
        member
    }

    fn hear_two_that_are_behind(member: &mut Group<Table, NoHash>) {
        let word = HeldBack { epoch: 0, wall: WALL_MILLIS, by: 5_000, reason: Reason::Answer(0) };
        for from in [Slot::new(1), Slot::new(2)] {
            member.step_vec(NOW, Input::HeldBack { from, word }).unwrap();
        }
    }

    /// The older programs may return to their wall clocks with any opening, and do not say so.
    #[test]
    fn an_idle_member_beside_older_programs_is_not_behind_its_wall_clock() {
        let mut member = idle_member(RulesNumber::SEVENTH);
        assert!(member.replica().held_back(NOW) > Span::secs(5));
        hear_two_that_are_behind(&mut member);
        assert_eq!(member.replica().held_back(NOW), Span::ZERO);
    }

    #[test]
    fn with_rules_8_no_answer_makes_a_member_believe_its_wall_clock() {
        let mut member = idle_member(RulesNumber::EIGHTH);
        hear_two_that_are_behind(&mut member);
        assert!(member.replica().held_back(NOW) > Span::secs(5));
    }
}
