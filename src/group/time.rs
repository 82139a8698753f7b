//! How the hybrid keeps the rule of the [steady clock](crate::steady).
//!
//! - A follower accepts an entry only if its clock has reached the timestamp, or `f + 1` words of its epoch have. So a lying leader
//!   ends no lease early. While nothing is measured, the follower's wall clock counts too.
//! - An opening takes its time from the members' reports, and not from the council's primary: `Charter::time`.
//! - Normal entries and openings both clamp the clock.
//! - If the members are far behind their wall clocks and measure nothing, the leader takes no request until they have risen. They can do
//!   that only when their logs are applied.
//! - Late entries set a clock back too. While nothing is measured, a member returns by itself to a wall clock at which its clock has been.
//!   Words would be as late as the entries, and would keep up the overload that has delayed those.
//! - A leader can make leases longer by timestamps that are behind. A member that loses time in this way wishes for another leader. It
//!   follows the former one again only if an opening appoints it, if a quorum follows it anyway, or once nothing is measured.
//!
//! A member asks the others for the time after a start, after an entry that it has refused, after one that has moved its clock while something is
//! measured, and while its wall clock is far from the group's time. It also speaks after a slow opening. Otherwise it sends no words.

use super::outbox::GroupOutbox;
use super::{Command, Group, HashFunction, Input, Output};
use crate::hlc::Stamp;
use crate::machine::Outbox;
use crate::quorum;
use crate::replica::{self, Header};
use crate::state_machine::StateMachine;
use crate::steady::{Listener, Reading, SteadyClock};
use crate::time::{Instant, Now, Span, Wall};

impl<S: StateMachine<Command: Command>, H: HashFunction> Group<S, H> {
    /// Whether this member has started, and the others have not told it the time yet. Its time may be behind the group's.
    #[must_use]
    pub const fn is_time_in_doubt(&self) -> bool {
        !self.replica.steady_clock().questions.is_told()
    }

    fn listener(&self) -> Listener {
        Listener {
            me: self.me(),
            members: self.decided.members(),
            last: self.replica.raft().log().last(),
            is_measuring: self.replica.is_measuring(),
            is_idle: self.replica.is_idle(),
            pause: self.replica.raft().config().heartbeat,
        }
    }

    /// Keeps the word in this input. Returns whether it was one.
    #[inline]
    pub(super) fn hear_word(&mut self, now: Now, input: &Input<'_, S::Command, H>) -> bool {
        let Input::Replica(replica::Input::Message { from, header, .. }) = input else {
            return false;
        };
        let Some(word) = header.word() else {
            if self.is_time_in_doubt() {
                // The earlier questions may have come before the sender could hear them.
                self.replica.steady_clock_mut().questions.ask();
            }
            return false;
        };
        if self.decided.members().without(self.me()).contains(*from) {
            self.older.note_word(*from);
            self.words.hear(now.mono.max(self.schedule.now()), *from, word);
        }
        true
    }

    /// Whether this member does not report yet, because a time that is behind would make leases longer.
    pub(super) fn awaits_words(&self) -> bool {
        self.replica.steady_clock().questions.is_awaited()
    }

    /// An opening that has taken longer than the slack may set back the clocks of members that were late. These would refuse the leader's
    /// entries for a round trip, so the others speak without a question. `clock` is this member's from before the opening.
    pub(super) fn speak_after_slow_opening(&mut self, now: Now, clock: &SteadyClock) {
        let age = clock.read(now.mono).since(self.opening().stamp.time());
        if age > clock.slack() && self.replica.is_measuring() {
            self.words.owe();
        }
    }

    /// The time that this member reports for the next opening.
    pub(super) fn report_time(&self, now: Now) -> Stamp {
        Stamp::at(self.replica.steady_clock().stamping_time(now))
    }

    /// Lets the clock follow the words, and sends this member's word if one is due.
    pub(super) fn watch_time<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        out: &mut GroupOutbox<'_, Self, X>,
    ) {
        let own = self.listener();
        self.words.forget_before(now.mono, own.last.term.epoch());
        self.replica.accept_stamps_until(self.words.vouched(now.mono, &own));
        let follows_wall = self.follow_wall_as_older_programs(now);
        let raft = self.replica.raft();
        let leads = raft.leads();
        let gives_stamps = raft.leads_or_campaigns();
        let may_ask = !raft.is_quiesced() && !follows_wall;
        let last = self.replica.clock().last();

        let clock = self.replica.steady_clock_mut();
        self.words.follow(now, clock, &own);
        if gives_stamps {
            // Answers that are under way may raise members that are far behind. On a slow network some always are under way, and the
            // followers would refuse every entry of a leader that is a little ahead.
            let most = (!self.words.are_settled(now.mono, &own)).then(|| clock.slack());
            let before = clock.read(now.mono);
            self.words.fall_back(now.mono, clock, &own, last, most);
            if clock.read(now.mono) < before {
                self.at_wall = Reading::NONE;
            }
        }
        self.keep_up_with_older_programs(now);
        let may_date_back = self.may_date_back();
        let returns_alone = self.return_after_late_entries(now, &own);
        let clock = self.replica.steady_clock_mut();
        let differs = clock.is_far_from_wall(now);
        clock.questions.ask_while(now.mono, differs && may_ask && !returns_alone);
        let needs_words =
            !own.is_measuring && !returns_alone && self.words.are_behind(now, clock, &own);
        self.drains_log = needs_words || (returns_alone && differs);
        if (needs_words || may_date_back) && leads {
            clock.questions.ask();
        }
        let is_withheld = self.words.is_time_withheld(now.mono, clock, &own);
        let word = self.words.speak(now, clock, &own);

        if !own.is_measuring {
            self.leaders.forgive_time();
        }
        if is_withheld {
            let liars = quorum::liars(own.members.len());
            self.leaders.blame_for_time(self.replica.raft().leader(), liars);
            self.epoch.ask_to_close();
        }
        if let Some(word) = word.filter(|_| own.members.contains(own.me)) {
            let to = own.members.without(own.me);
            out.out
                .push(Output::Replica(replica::Output::Send { to, header: Header::of_word(word) }));
            if word.is_question {
                self.ask_older_programs(to, out);
            }
        }
    }

    /// Takes clamps back, as far as point 3 allows. Returns whether the clock is behind only by clamps, and nothing is measured.
    fn return_after_late_entries(&mut self, now: Now, own: &Listener) -> bool {
        let clock = self.replica.steady_clock_mut();
        let aim = now.wall.map(|it| it.after(clock.headroom()));
        let is_within = |span: Span, time: Wall| aim.is_some_and(|it| it.distance(time) <= span);
        let time = clock.read(now.mono);
        if is_within(clock.headroom(), time) {
            self.at_wall = Reading::new(time, now.mono);
        }
        let unclamped = self.at_wall.read(now.mono);
        let has_fallen = unclamped > time && clock.is_far_from_wall(now);
        let may_return = has_fallen && !own.is_measuring && is_within(clock.slack(), unclamped);
        if may_return {
            clock.rise(now.mono, unclamped.min(clock.reach(now, own.is_idle)));
        }
        may_return
    }

    /// When this member has a word to send.
    pub(super) fn word_due(&self) -> Option<Instant> {
        self.words.deadline(self.replica.steady_clock(), self.replica.raft().config().heartbeat)
    }
}
