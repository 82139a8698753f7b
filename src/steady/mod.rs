//! The steady clock, from which Raft, PBFT and the hybrid take their timestamps.
//!
//! **The rule: no timestamp is decided before the steady clock of a correct member has reached it.**
//!
//! A steady clock counts monotonic time, and is never stored. The *slack* is `max_offset`, and twice that among liars.
//!
//! 1. A start and an installed snapshot set the clock to exactly the last timestamp: [`SteadyClock::start`].
//! 2. Each entry clamps the clock between its timestamp and that timestamp plus the slack. The upper end grows by the time for which the
//!    member has known all commands of the entry: [`SteadyClock::clamp`].
//! 3. While the member's log measures nothing, the clock may rise to the wall clock: [`SteadyClock::reach`]. Otherwise the wall clock only
//!    slews it: [`SteadyClock::slew`].
//! 4. The clock may rise to the time in a [`Word`] of a correct member whose log contains this member's: [`contains`].
//!
//! # Why no lease ends early
//!
//! Take a grant with the timestamp `G`, whose request was sent `t` ago. *Every correct member that has the grant shows at most
//! `G + slack + t`, while the lease is live in its log.*
//!
//! - Point 2 makes that true when the member takes the grant, even if a liar has dated the grant back.
//! - Points 1 and 2 raise a clock only to a later timestamp, and point 4 only to another clock. Both are within the bound.
//! - Point 3 does not apply, because the lease is measured.
//!
//! So the slack never adds up. An entry that frees the lease needs the timestamp `G + duration + guard`, and the
//! [guard time](crate::lease::Config::guard) covers the slack. The argument uses no value of a wall clock. It assumes that the clock of the
//! holder loses no more than its [allowance](crate::lease::holder::Config::drift_parts) against the steady clocks.
//!
//! What a member does not know only makes leases longer. If too few members have stayed up, the time since the last entry does not count.
//!
//! | the rule is applied in | for |
//! |---|---|
//! | `replica/timestamps.rs` | Raft |
//! | `group/time.rs` | the hybrid |
//! | `council/time.rs` | PBFT |
//!
//! **Rejected designs**
//!
//! - *Rules about when to believe a wall clock.* A member cannot tell an outage from a step of its wall clock.
//! - *Counting from the last entry, without slack and words.* A lying primary pipelines a backdated grant and a rushed successor. And each
//!   restart of a quiet leader makes leases longer.
//! - *An entry that ends each lease after a timer.* It protects no other state that measures time.

mod questions;
mod words;

pub(crate) use questions::Questions;
pub(crate) use words::{Listener, Words};

use crate::hlc::Stamp;
use crate::id::EntryId;
use crate::time::{Instant, Now, Span, Wall};

/// A wall clock from the year 6429 on counts as none, so that timestamps never run out.
const LAST_WALL: Wall = Wall::from_micros((1 << 47) * 1_000);
/// No steady clock gets here.
const LAST_TIME: Wall = Wall::from_micros((3 << 46) * 1_000);

/// The clock gains at most one part in so many on the monotonic clock. That is a quarter of what a holder allows for by default.
const SLEW: u64 = 4_000;
/// A clock that is less than [`NEAR`] ahead loses one part in so many. `chrony` slews the monotonic clock together with the wall clock,
/// and what that gains must not add up over the changes of the leader.
const FAST_SLEW: u64 = 64;
const NEAR: Span = Span::secs(1);
/// In a shorter time the slew would be rounded away.
const BETWEEN_SLEWS: Span = Span::millis(128);

/// A clock that is further from the wall clocks is worth a short pause of the requests, and a report.
pub(crate) const FAR: Span = Span::secs(1);

/// A timestamp stands for its whole millisecond.
const ROUNDING: Span = Span::micros(999);

/// A time that goes on with this member's monotonic clock.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(crate) struct Reading {
    time: Wall,
    at: Instant,
}

impl Reading {
    /// A time that stands still at zero.
    pub(crate) const NONE: Self = Self::waiting(Wall::from_micros(0));

    pub(crate) const fn new(time: Wall, at: Instant) -> Self {
        Self { time, at }
    }

    const fn waiting(time: Wall) -> Self {
        Self { time, at: Instant::from_micros(u64::MAX) }
    }

    #[inline]
    pub(crate) const fn read(self, now: Instant) -> Wall {
        self.time.after(now.since(self.at))
    }
}

/// What a member tells others about its time.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(crate) struct Word {
    /// The last entry of its log.
    pub(crate) last: EntryId,
    /// A time to which its steady clock has risen, or may rise.
    pub(crate) time: Wall,
    pub(crate) wall: Option<Wall>,
    /// Whether it wants the words of the receivers.
    pub(crate) is_question: bool,
}

/// Whether a log that ends with `theirs` certainly contains one that ends with `own`. The clock of any other log may lack the clamp of a grant.
pub(crate) fn contains(theirs: EntryId, own: EntryId) -> bool {
    if theirs.term == own.term {
        theirs.index >= own.index
    } else {
        own.term.is_certified() && theirs.term > own.term
    }
}

/// The wall clock, unless it is beyond all dates.
#[inline]
pub(crate) fn wall_of(now: Now) -> Option<Wall> {
    now.wall.filter(|it| *it < LAST_WALL)
}

/// A member's steady clock.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(crate) struct SteadyClock {
    reading: Reading,
    max_offset: Span,
    /// How far the clock may be ahead of the timestamp of a new entry.
    slack: Span,
    /// The milliseconds that clamps have taken from the clock, and that nothing has given back.
    lost: u32,
    pub(crate) questions: Questions,
}

impl SteadyClock {
    pub(crate) const fn new(max_offset: Span, last: Stamp) -> Self {
        let reading = Reading::waiting(last.time());
        Self { reading, max_offset, slack: max_offset, lost: 0, questions: Questions::AT_START }
    }

    /// The same clock in a group whose members may lie. There others check each timestamp, so it needs more room below the clock.
    pub(crate) const fn among_liars(self) -> Self {
        Self { slack: self.max_offset.times(2), ..self }
    }

    pub(crate) const fn max_offset(&self) -> Span {
        self.max_offset
    }

    pub(crate) const fn slack(&self) -> Span {
        self.slack
    }

    /// How far the clock usually is ahead of the wall clock, and of the timestamps.
    #[inline]
    pub(crate) const fn headroom(&self) -> Span {
        self.slack.divided(2)
    }

    /// A smaller difference between two clocks is not worth a word.
    #[inline]
    const fn tolerance(&self) -> Span {
        self.max_offset.divided(2)
    }

    #[inline]
    pub(crate) const fn read(&self, now: Instant) -> Wall {
        self.reading.read(now)
    }

    /// Point 1. The clock runs from the next step on. With any more, each restart would take that much from a lease.
    pub(crate) const fn start(&mut self, last: Stamp) {
        self.reading = Reading::waiting(last.time());
        self.lost = 0;
        self.questions = Questions::AT_START;
    }

    /// Point 2, for entries from `first` to `last` whose commands this member has known for `age`. Without the upper end, a member that is
    /// ahead of its leader would end that leader's grants early.
    #[inline]
    pub(crate) fn clamp(&mut self, now: Now, first: Stamp, last: Stamp, age: Span) {
        let is_within = |time: Wall| last.time() <= time && time.since(first.time()) <= self.slack;
        if !self.read_if_slewed(now.mono).is_some_and(is_within) {
            self.clamp_in_full(now, first, last, age);
        }
    }

    #[inline(never)]
    fn clamp_in_full(&mut self, now: Now, first: Stamp, last: Stamp, age: Span) {
        self.slew(now);
        let time = self.read(now.mono);
        let highest = first.time().after(self.slack.plus(ROUNDING).plus(age));
        let clamped = time.min(highest).max(last.time());
        if clamped != time {
            self.move_by_entry(now.mono, time, clamped);
        }
    }

    /// An entry that moves the clock far may be an old one, so the member asks for the time.
    fn move_by_entry(&mut self, now: Instant, from: Wall, to: Wall) {
        if from.distance(to) > self.max_offset {
            self.questions.ask_if_measuring();
        }
        self.lost = self.lost.saturating_add(millis_of(from.since(to)));
        self.forgive(to.since(from));
        self.reading = Reading::new(to, now);
    }

    /// Point 3: the time to which the clock may rise. `is_idle` says that the whole log is applied, and measures nothing.
    pub(crate) fn reach(&self, now: Now, is_idle: bool) -> Wall {
        let by_wall = wall_of(now).filter(|_| is_idle).map(|it| it.after(self.headroom()));
        self.read(now.mono).max(by_wall.unwrap_or_default())
    }

    /// Raises the clock to a time that point 3 or 4 allows. Returns whether it has risen far.
    pub(crate) fn rise(&mut self, now: Instant, to: Wall) -> bool {
        let to = to.min(LAST_TIME);
        let by = to.since(self.read(now));
        if by > Span::ZERO {
            self.reading = Reading::new(to, now);
            self.forgive(by);
        }
        by > self.tolerance()
    }

    /// Sets the clock back, which is always safe.
    fn fall(&mut self, now: Instant, to: Wall) {
        if to < self.read(now) {
            self.reading = Reading::new(to, now);
        }
    }

    /// Lets the clock run, and brings it a little nearer to the wall clock.
    #[inline]
    pub(crate) fn slew(&mut self, now: Now) {
        if self.read_if_slewed(now.mono).is_none() {
            self.slew_now(now);
        }
    }

    /// The time, if the clock runs and no slew is due.
    #[inline]
    fn read_if_slewed(&self, now: Instant) -> Option<Wall> {
        let Reading { time, at } = self.reading;
        (now >= at && now.since(at) < BETWEEN_SLEWS).then(|| time.after(now.since(at)))
    }

    #[inline(never)]
    fn slew_now(&mut self, now: Now) {
        let passed = now.mono.since(self.reading.at);
        let time = self.read(now.mono);
        let aim = wall_of(now).map_or(time, |it| it.after(self.headroom()));
        let loss = passed.divided(if time.since(aim) < NEAR { FAST_SLEW } else { SLEW });
        let slewed = aim.max(time.before(loss)).min(time.after(passed.divided(SLEW)));
        self.reading = Reading::new(slewed, now.mono);
    }

    /// The time of the next timestamp. It is the wall clock if that is near, and never above the steady clock.
    #[inline]
    pub(crate) fn stamping_time(&self, now: Now) -> Wall {
        let latest = self.read(now.mono).before(self.room_for_checks());
        let earliest = latest.before(self.max_offset);
        // A wall clock that is far behind counts as none, because a lower timestamp costs the others time on a slow network.
        let wall = now.wall.filter(|it| earliest.since(*it) <= FAR);
        wall.map_or(latest, |it| it.min(latest).max(earliest))
    }

    /// The wall clock, if it is the time of the next timestamp and no slew is due. That is the usual case, and quick to see.
    #[inline]
    pub(crate) fn usual_time(&self, now: Now) -> Option<Wall> {
        let latest = self.read_if_slewed(now.mono)?.before(self.room_for_checks());
        now.wall.filter(|it| *it <= latest && latest.since(*it) <= self.max_offset)
    }

    /// How far timestamps stay below the clock at least, so that others accept them.
    #[inline]
    pub(crate) const fn room_for_checks(&self) -> Span {
        self.slack.minus(self.max_offset).divided(2)
    }

    /// Whether this member has no wall clock that is near enough to keep the steady clocks together.
    pub(crate) fn is_far_from_wall(&self, now: Now) -> bool {
        now.wall.is_none_or(|it| it.distance(self.stamping_time(now)) > self.max_offset.times(2))
    }

    fn forgive(&mut self, time: Span) {
        self.lost = self.lost.saturating_sub(millis_of(time));
    }

    /// What the clock has lost since it was this one is no leader's fault.
    pub(crate) fn forgive_since(&mut self, before: &Self) {
        self.lost = self.lost.min(before.lost);
    }
}

fn millis_of(span: Span) -> u32 {
    span.as_millis().try_into().unwrap_or(u32::MAX)
}
