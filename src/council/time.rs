//! How PBFT keeps the rule of the [steady clock](crate::steady).
//!
//! - A member proposes or prepares only timestamps within its [`Reach`].
//! - Executing a position clamps the clock.
//! - A member leaves the view of a primary whose timestamps make leases longer.
//!
//! Programs up to version 0.1.2 check timestamps against their wall clocks, and could not follow a time that is behind those. So the rule applies
//! from rules 8 on. `older.rs` and `pbft/stamps.rs` have what holds until then.
//!
//! A word travels as a [`Status`] of the highest view, which no member reaches. So each host that passes a status on passes words on too.
//!
//! If the state [ignores time](StateMachine::IGNORES_TIME), there are no words. From rules 7 on, or if the host says so, the primary then only counts timestamps up.

use super::older::WallClock;
use super::{Council, Output, Request};
use crate::hlc::Stamp;
use crate::id::{EntryId, Index, Members, Slot, Term, View};
use crate::machine::Outbox;
use crate::pbft::{self, MOST_STAMPS, Message, Reach, Status};
use crate::rules::RulesNumber;
use crate::state_machine::StateMachine;
use crate::steady::{self, Listener, SteadyClock, Word, Words};
use crate::time::{Instant, Now, Span, Wall};

const VIEW_OF_WORDS: View = View::new(u64::MAX);

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Time {
    pub(super) steady: SteadyClock,
    words: Words,
    wall: WallClock,
    /// The highest timestamp of an executed position. A position that only repeats requests has one, but gives it to no command.
    pub(super) ordered: Stamp,
    /// Whether the host has said that all members have the rule.
    is_chosen: bool,
}

impl Time {
    #[inline(always)]
    pub(super) const fn new(max_offset: Span, last: Stamp) -> Self {
        let steady = SteadyClock::new(max_offset, last).among_liars();
        Self {
            steady,
            words: Words::new(),
            wall: WallClock::UNSEEN,
            ordered: last,
            is_chosen: false,
        }
    }
}

/// All members execute the same positions, so one term stands for all.
const fn log_ending_at(executed: Index) -> EntryId {
    EntryId::new(Term::new(1), executed)
}

const fn status_of(word: Word) -> Status {
    Status {
        view: VIEW_OF_WORDS,
        is_active: word.is_question,
        changes: Members::NONE,
        stable: Index::new(word.time.as_micros()),
        committed: word.last.index,
        prepared: word.last.index,
    }
}

impl<S: StateMachine> Council<S> {
    /// The same member, whose timestamps depend on no wall clock: no step of those clocks ends a lease early or stops the group. A state with a
    /// [rules number](StateMachine::rules_number) gets that with rules 8. For any other, and for a group that begins with lower rules, call this for all members,
    /// once none has version 0.1.2 of this library or an earlier one.
    ///
    /// ```
    /// # use quorate::{council::{Config, Council}, lease::Table, pbft::ConfigError};
    /// fn member(config: Config, table: Table) -> Result<Council<Table>, ConfigError> {
    ///     Ok(Council::new(config, table)?.with_steady_clock())
    /// }
    /// ```
    #[must_use]
    pub const fn with_steady_clock(mut self) -> Self {
        self.time.is_chosen = true;
        self
    }

    /// The group's time at present, as this member knows it. It is the wall clock while the wall clocks are right.
    #[must_use]
    pub fn time(&self, now: Now) -> Stamp {
        self.stamping_time(now).wall.map_or(Stamp::ZERO, Stamp::at).max(self.at.stamp)
    }

    #[inline]
    fn is_steady(&self) -> bool {
        !S::IGNORES_TIME
            && (self.time.is_chosen || self.machine.rules_number() >= Some(RulesNumber::EIGHTH))
    }

    /// A group of this version goes from rules 1 to rules 8 at once. So any number between them shows that a member has had an older program.
    fn has_rules_of_older_programs(&self) -> bool {
        let older = RulesNumber::SECOND..RulesNumber::EIGHTH;
        self.machine.rules_number().is_some_and(|it| older.contains(&it))
    }

    /// Whether the steady clock must follow the log, because the rule applies or may come to.
    pub(super) fn keeps_steady_clock(&self) -> bool {
        !S::IGNORES_TIME && (self.time.is_chosen || self.machine.rules_number().is_some())
    }

    /// Whether the group can still get the rule by its rules number.
    pub(super) fn lacks_rule(&self) -> bool {
        self.keeps_steady_clock() && !self.is_steady()
    }

    /// Whether the state measures how long something lasts.
    pub(super) fn is_measuring(&self) -> bool {
        S::MEASURES_TIME && self.machine.due().is_some()
    }

    /// Whether the primary takes no timestamp from a clock.
    pub(super) fn counts_stamps_up(&self) -> bool {
        S::IGNORES_TIME
            && (self.time.is_chosen || self.machine.rules_number() >= Some(RulesNumber::SEVENTH))
    }

    /// The time by which timestamps are made and checked.
    ///
    /// Timestamps must rise, so a wall clock that is set back would stop the council. If the state ignores time, the clock therefore counts as at
    /// most half of `max_offset` behind the last timestamp. Those of earlier views that were never committed do not count, because other
    /// members do not know them.
    pub(super) fn stamping_time(&self, now: Now) -> Now {
        let now = Now { mono: self.now.max(now.mono), ..now };
        let now = if self.lacks_rule() { Now { wall: steady::wall_of(now), ..now } } else { now };
        let wall = if self.is_steady() {
            Some(self.time.steady.stamping_time(now))
        } else if S::IGNORES_TIME && (now.wall.is_some() || self.counts_stamps_up()) {
            let last = self.pbft.stamped().max(self.at.stamp).time();
            let lowest = last.before(self.pbft.config().max_offset.divided(2));
            steady::wall_of(now).max(Some(lowest))
        } else if self.lacks_rule() && self.is_measuring() {
            self.time.wall.read(now, self.pbft.config().max_offset)
        } else {
            now.wall
        };
        Now { wall, ..now }
    }

    /// The timestamps that this member may approve, if the rule applies or may come to. After a restart, a member has the rules of its last
    /// checkpoint until it has executed its log again.
    pub(super) fn reach(&self, now: Instant) -> Option<Reach> {
        let steady = &self.time.steady;
        let may_become_steady = S::MEASURES_TIME && self.machine.rules_number().is_some();
        (self.is_steady() || may_become_steady).then(|| Reach {
            clock: self.is_steady().then(|| Stamp::at(steady.read(now))),
            next: self.executed.next(),
            pipelined: self.at.stamp.after(steady.slack()),
            is_beside_wall_clocks: S::MEASURES_TIME && self.has_rules_of_older_programs(),
        })
    }

    /// The lowest timestamp of the next proposal. Members reject one that a command of an earlier position has.
    pub(super) fn lowest_stamp(&self) -> Stamp {
        let not_executed = self.pbft.proposed().above(self.executed);
        self.pbft
            .stamped()
            .max(self.at.stamp)
            .plus(MOST_STAMPS.saturating_mul(not_executed))
            .plus(1)
    }

    /// Whether a primary has a timestamp for a proposal. It waits for the answers to its question, because a time that is behind would make
    /// leases longer. For the same reason it waits for the position before, if the timestamp could not be the present time otherwise.
    pub(super) fn has_stamp(&self) -> bool {
        let Some(reach) = self.reach(self.now) else { return true };
        let steady = &self.time.steady;
        let present = match reach.clock {
            Some(_) if steady.questions.is_awaited() => return false,
            Some(_) => steady.stamping_time(Now { mono: self.now, wall: None }),
            None => self.time.wall.expected(self.now).unwrap_or_default().after(self.pbft.lead()),
        };
        reach.allows(self.pbft.proposed().next(), Stamp::at(present).max(self.lowest_stamp()))
    }

    /// Since when this member knows the requests of a batch that would be executed.
    pub(super) fn known_since(&self, now: Instant, batch: &[Request<S::Command>]) -> Instant {
        let new = batch.iter().filter(|it| self.answers.is_new(it.client, it.sequence));
        new.map(|it| self.pool.since(it).unwrap_or(now)).max().unwrap_or(Instant::ORIGIN)
    }

    /// Keeps the word in this message. Returns whether it was one.
    pub(super) fn hear_word(&mut self, now: Instant, from: Slot, message: &Message) -> bool {
        let Message::Status(status @ Status { view: VIEW_OF_WORDS, .. }) = *message else {
            return false;
        };
        let config = self.pbft.config();
        if !S::IGNORES_TIME && config.members.without(config.me).contains(from) {
            let last = log_ending_at(status.committed);
            let time = Wall::from_micros(status.stable.number());
            self.time.words.hear(
                now,
                from,
                Word { last, time, wall: None, is_question: status.is_active },
            );
        }
        true
    }

    /// Lets the clock follow the words, and sends this member's word if one is due. `now` has the wall clock itself.
    #[inline]
    pub(super) fn watch_time<X: Outbox<Output> + ?Sized>(&mut self, now: Now, out: &mut X) {
        if self.is_steady() {
            self.exchange_words(now, out);
        } else if S::MEASURES_TIME {
            self.time.wall.note(now, self.stamping_time(now).wall);
        }
    }

    #[inline(never)]
    fn exchange_words<X: Outbox<Output> + ?Sized>(&mut self, now: Now, out: &mut X) {
        if self.pbft.stopped().is_some() {
            return;
        }
        let config = self.pbft.config();
        let is_measuring = self.is_measuring();
        let own = Listener {
            me: config.me,
            members: config.members,
            last: log_ending_at(self.executed),
            is_measuring,
            is_idle: !is_measuring,
            pause: config.resend,
        };
        let has_requests = self.pool.len() > 0;
        let Time { steady, words, .. } = &mut self.time;
        words.follow(now, steady, &own);
        // An idle group is silent.
        if has_requests {
            steady.questions.ask_while(now.mono, steady.is_far_from_wall(now));
        }
        if self.pbft.waits_for_clock() {
            steady.questions.ask();
        }
        if self.pbft.leads() && has_requests && !steady.questions.is_awaited() {
            let last = self.pbft.stamped().max(self.at.stamp);
            words.fall_back(now.mono, steady, &own, last, None);
        }
        if words.is_time_withheld(now.mono, steady, &own) {
            self.pbft.end_turn();
        }
        let to = own.members.without(own.me);
        if let Some(word) = words.speak(now, steady, &own).filter(|_| !to.is_empty()) {
            out.push(Output::Pbft(pbft::Output::Send {
                to,
                message: Message::Status(status_of(word)),
            }));
        }
    }

    /// When this member has a word to send.
    pub(super) fn word_due(&self) -> Option<Instant> {
        let Time { steady, words, .. } = &self.time;
        if self.is_steady() { words.deadline(steady, self.pbft.config().resend) } else { None }
    }
}
