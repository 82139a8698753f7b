//! Words among members that may lie. One of `f + 1` words is a correct member's, so a time counts once so many have reached it.
//!
//! A member sends each word to all others, so that their clocks rise together. It speaks when it has a question, when another member has
//! asked, and when words have raised its clock. A member whose log measures nothing names its wall clock. It does not rise to that alone, so
//! one wrong wall clock moves no timestamp.

use super::questions::RARELY;
use super::{FAR, Reading, SteadyClock, Word, contains, wall_of};
use crate::bounded::Map;
use crate::hlc::Stamp;
use crate::id::{EntryId, Members, Slot, Term};
use crate::limits::MOST;
use crate::quorum;
use crate::time::{Instant, Now, Span, Wall};

/// For how long a word moves the clock. An older one would undo the slew.
const FRESH: Span = Span::secs(2);
/// A member sends at most so many words within the pause between two questions.
const WORDS_IN_A_PAUSE: u64 = 4;
/// A leader is to be replaced if its timestamps have cost the clock so many milliseconds, beside one part in [`FORGIVEN`] of the time.
const MOST_LOST: u32 = 1_000;
const FORGIVEN: u64 = 10;

/// What a member knows of itself.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Listener {
    pub(crate) me: Slot,
    pub(crate) members: Members,
    pub(crate) last: EntryId,
    /// Whether its state measures something.
    pub(crate) is_measuring: bool,
    /// Whether its whole log is applied, and measures nothing.
    pub(crate) is_idle: bool,
    /// The time between its first two questions.
    pub(crate) pause: Span,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
struct Heard {
    last: EntryId,
    time: Reading,
    /// Whether that time was far behind the sender's wall clock.
    is_behind: bool,
    /// Whether the sender is an older program, whose time does not depend on its log.
    is_older: bool,
}

impl Heard {
    /// Whether this is the answer of an older program, and no further question would be due yet.
    fn holds_for_any_log(&self, now: Instant) -> bool {
        self.is_older && now.since(self.time.at) <= RARELY
    }

    fn counts_for(&self, now: Instant, own: EntryId) -> bool {
        self.holds_for_any_log(now) || (self.is_fresh(now) && contains(self.last, own))
    }

    fn is_fresh(&self, now: Instant) -> bool {
        now.since(self.time.at) <= FRESH
    }
}

/// The last word of each other member.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(crate) struct Words {
    heard: Map<Slot, Heard, { MOST.members }>,
    /// The members that have spoken since this one asked.
    answered: Members,
    /// Whether this member has something to say, and when it may.
    owes: bool,
    may_speak_at: Instant,
    /// Until when the clock's losses are forgiven.
    forgiven_until: Instant,
}

impl Words {
    pub(crate) const fn new() -> Self {
        Self {
            heard: Map::new(),
            answered: Members::NONE,
            owes: false,
            may_speak_at: Instant::ORIGIN,
            forgiven_until: Instant::ORIGIN,
        }
    }

    /// Keeps the word of another member.
    pub(crate) fn hear(&mut self, now: Instant, from: Slot, word: Word) {
        let is_behind = word.wall.is_some_and(|it| it.since(word.time) > FAR);
        let time = Reading::new(word.time, now);
        self.keep(from, Heard { last: word.last, time, is_behind, is_older: false });
        self.owes |= word.is_question;
    }

    /// Keeps the answer of an older program. `last` is the end of this member's log.
    pub(crate) fn hear_older(&mut self, from: Slot, last: EntryId, time: Reading) {
        self.keep(from, Heard { last, time, is_behind: false, is_older: true });
    }

    fn keep(&mut self, from: Slot, heard: Heard) {
        // There is room for each slot that a member can have.
        let _ = self.heard.insert(from, heard);
        self.answered = self.answered.with(from);
    }

    /// Lets this member speak, although nobody has asked.
    pub(crate) const fn owe(&mut self) {
        self.owes = true;
    }

    /// Forgets the words of logs that lack the opening of this epoch.
    pub(crate) fn forget_before(&mut self, now: Instant, epoch: u32) {
        self.heard.retain(|_, it| it.last.term.epoch() >= epoch || it.holds_for_any_log(now));
    }

    /// The members that have said that their logs end in this term.
    pub(crate) fn with_entries_of(&self, term: Term) -> Members {
        let has_entries = |it: &Heard| !it.is_older && it.last.term == term;
        self.heard.iter().filter(|it| has_entries(it.1)).map(|it| *it.0).collect()
    }

    /// The highest time that `f + 1` members have reached. This member is at `own_time`.
    fn reached(
        &self,
        now: Instant,
        own: &Listener,
        own_time: Wall,
        counts: impl Fn(&Heard) -> bool,
    ) -> Option<Wall> {
        let times = || {
            let counted =
                self.heard.iter().filter(|it| own.members.contains(*it.0) && counts(it.1));
            counted.map(|it| it.1.time.read(now)).chain([own_time])
        };
        let liars = quorum::liars(own.members.len());
        times().filter(|time| times().filter(|it| it >= time).count() > liars).max()
    }

    /// A time that a correct member has reached, whatever its log.
    pub(crate) fn vouched(&self, now: Instant, own: &Listener) -> Reading {
        let time = self.reached(now, own, Wall::default(), |_| true);
        time.map_or(Reading::NONE, |it| Reading::new(it, now))
    }

    /// Lets the clock follow the words, and ends the question once `n - f` members have spoken.
    pub(crate) fn follow(&mut self, now: Now, clock: &mut SteadyClock, own: &Listener) {
        clock.slew(now);
        if !own.is_measuring {
            clock.questions.drop_needless();
        }
        let counts = |it: &Heard| it.counts_for(now.mono, own.last);
        if let Some(time) = self.reached(now.mono, own, clock.reach(now, own.is_idle), counts) {
            self.owes |= clock.rise(now.mono, time);
        }
        if clock.questions.is_sent() && is_enough(self.answered, own) {
            clock.questions.end();
        }
    }

    /// Sets the clock of a member that is about to give timestamps back to what the others accept, unless that is further than `most`. `last` is the
    /// last timestamp.
    pub(crate) fn fall_back(
        &self,
        now: Instant,
        clock: &mut SteadyClock,
        own: &Listener,
        last: Stamp,
        most: Option<Span>,
    ) {
        let fresh = self.heard.iter().filter(|it| it.1.is_fresh(now)).map(|it| *it.0).collect();
        let reached = self.reached(now, own, clock.read(now), |it| it.is_fresh(now));
        if let Some(time) = reached.filter(|_| is_enough(fresh, own)) {
            let lowest = last.time().after(clock.headroom());
            let to = time.after(clock.tolerance()).max(lowest);
            if most.is_none_or(|it| clock.read(now).since(to) <= it) {
                clock.fall(now, to);
            }
        }
    }

    /// Whether this member and enough others to be `n - f` are far behind their wall clocks.
    pub(crate) fn are_behind(&self, now: Now, clock: &SteadyClock, own: &Listener) -> bool {
        let is_behind = |it: &Heard| it.is_behind && now.mono.since(it.time.at) <= RARELY;
        let others = || self.heard.iter().filter(|it| is_behind(it.1)).map(|it| *it.0).collect();
        wall_of(now).is_some_and(|it| it.since(clock.read(now.mono)) > FAR)
            && is_enough(others(), own)
    }

    /// Whether the answers to the last question of any member have had the time to arrive.
    pub(crate) fn are_settled(&self, now: Instant, own: &Listener) -> bool {
        self.heard.values().all(|it| now.since(it.time.at) >= own.pause)
    }

    /// Whether the leader lets too little time pass for something that is measured. That is known once words have given back what old entries
    /// took. The count then begins anew.
    pub(crate) fn is_time_withheld(
        &mut self,
        now: Instant,
        clock: &mut SteadyClock,
        own: &Listener,
    ) -> bool {
        let is_withheld =
            own.is_measuring && !clock.questions.is_awaited() && clock.lost > MOST_LOST;
        if is_withheld || !own.is_measuring {
            clock.lost = 0;
        }
        let forgiven = now.since(self.forgiven_until).divided(FORGIVEN);
        if clock.lost == 0 || forgiven.as_millis() > 0 {
            clock.forgive(forgiven);
            self.forgiven_until = now;
        }
        is_withheld
    }

    /// The word to send to all others now, if there is one.
    pub(crate) fn speak(
        &mut self,
        now: Now,
        clock: &mut SteadyClock,
        own: &Listener,
    ) -> Option<Word> {
        if now.mono < self.may_speak_at {
            return None;
        }
        if clock.questions.is_open() && !clock.questions.is_sent() {
            self.answered = Members::NONE;
        }
        let is_question = clock.questions.take(now.mono, own.pause);
        if !(core::mem::take(&mut self.owes) || is_question) {
            return None;
        }
        self.may_speak_at = now.mono.after(own.pause.divided(WORDS_IN_A_PAUSE));
        let time = clock.reach(now, own.is_idle);
        Some(Word { last: own.last, time, wall: wall_of(now), is_question })
    }

    /// When this member has a word to send.
    pub(crate) fn deadline(&self, clock: &SteadyClock, pause: Span) -> Option<Instant> {
        let due = if self.owes { Some(Instant::ORIGIN) } else { clock.questions.deadline(pause) };
        due.map(|at| at.max(self.may_speak_at))
    }
}

/// Whether these members and this one are `n - f`.
fn is_enough(others: Members, own: &Listener) -> bool {
    others.with(own.me).shared(own.members).len() >= quorum::correct(own.members.len())
}
