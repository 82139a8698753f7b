//! The time that a leader puts on its entries, if the state machine measures how long something lasts.
//!
//! Such a state (a lease table) knows time only from the timestamps in the log. If a civil clock is set forward
//! and the timestamps follow, more time seems to have passed than really has, and leases end early. The
//! monotonic clock shows how much it was.
//!
//! **The rule:** a civil clock that gains more than `max_offset` on the monotonic clock from one step to the
//! next was set forward, and timestamps do not follow it, but gain at most one part in [`CATCH_UP`] on
//! monotonic time until they reach civil time or the state measures nothing.
//!
//! **The log tells every member.** A leader *marks* each timestamp that is not the time of its wall clock, by the highest bit of the
//! counter. It appends a no-op entry as soon as it begins to hold the time back. A member whose last entry is marked goes on from that
//! timestamp by its monotonic clock, also after a restart. The entry may be old, so leases last longer then, and never shorter.
//!
//! What follows from it:
//!
//! - *Civil clocks that are set forward,* one or all: leases last as long as before.
//! - *A clock that was behind and is set right:* its member has followed the timestamps of its leader, which
//!   agree with the new civil time.
//! - *Civil clocks that are set back, and set right later:* the second step counts as one forward.
//! - *A change of leaders:* every member knows the group's time from the entries that it has appended.
//! - *A step while no member leads:* a member that has noticed it says so with its vote. A candidate that has restarted since goes on
//!   from its last entry.
//! - *A step of a follower's clock alone:* the follower says so with each acknowledgement, and the leader marks its timestamps too.
//!   A quiesced follower wakes up for that. A new leader whose log ends with a mark goes on marking until every member has answered.
//! - *The end of the reason for a mark:* the leader appends an unmarked no-op entry, so that the next outage counts again.
//! - *A step that no member has seen, because all were down:* the host says [since when](Replica::trust_wall_clock_since) its wall clock
//!   was not set. A member whose log ends earlier goes on from its last entry, as after a mark.
//! - *A suspended machine:* the host's monotonic clock must count that time.
//! - *A leader without a civil clock:* it marks all its timestamps.
//!
//! Where members may lie, no mark counts. While the time is held back, a member follows no leader at all, only the openings of epochs and
//! the words of `f + 1` members (`group/time.rs`). Its host remembers how far the time is held back.

use super::raft_outbox::Source;
use super::{Output, Replica};
use crate::hlc::{self, Clock, Stamp};
use crate::id::{Index, Members, Slot};
use crate::machine::Outbox;
use crate::quorum::Vote;
use crate::raft;
use crate::state_machine::StateMachine;
use crate::time::{Instant, Now, Span, Wall};

/// Timestamps that are behind civil time gain at most one part in so many on monotonic time. Holders of leases
/// assume that their own clock loses one part in 1000 at most, which includes this.
const CATCH_UP: u64 = 4_000;

/// No delay explains a timestamp that is so far from the time: hosts replace a connection that was silent for half of this. It limits
/// the harm of a wall clock that is behind, and of a leader whose program marks no timestamps.
const LONGEST_DELAY: Span = Span::secs(10);

/// The group's time, as this member knows it.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Timestamps {
    max_offset: Span,
    known: Known,
    /// Whether this member marks timestamps, and believes the marks of others.
    has_marks: bool,
    /// Whether an entry has agreed with this member's time since it started.
    is_confirmed: bool,
    /// The followers of this leader that may hold the time back. They need a mark to remember that.
    held_back_by: Members,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
enum Known {
    /// The wall clock counts, whatever it says.
    Nothing,
    /// The last timestamp on the disk. The next step makes a time of it.
    Stored(Stamp),
    /// The group's time at an instant.
    At(Wall, Instant),
}

impl Timestamps {
    pub(super) const fn new(max_offset: Span, measures_time: bool) -> Self {
        let known = if measures_time { Known::Stored(Stamp::ZERO) } else { Known::Nothing };
        let (has_marks, held_back_by) = (measures_time, Members::NONE);
        Self { max_offset, known, has_marks, is_confirmed: false, held_back_by }
    }

    /// A liar could set the group's time back with a mark, and forward again once a lease is granted.
    pub(super) const fn ignore_marks(&mut self) {
        self.has_marks = false;
    }

    /// Whether this timestamp is the group's time, whatever the wall clock says.
    #[inline]
    pub(super) const fn is_told_by(&self, stamp: Stamp) -> bool {
        self.has_marks && stamp.is_marked()
    }

    /// Whether this member holds the time back, and others believe it.
    pub(super) fn has_to_tell(&self, now: Now) -> bool {
        self.has_marks && self.is_held_back(now)
    }

    /// Takes a follower's word on whether it holds the time back.
    #[inline]
    pub(super) const fn hear(&mut self, follower: Slot, holds_back: bool) {
        let others = self.held_back_by.without(follower);
        self.held_back_by =
            if holds_back && self.has_marks { others.with(follower) } else { others };
    }

    /// Whether the next timestamp needs a mark. `steady` is its [time](Self::steady).
    #[inline]
    pub(super) fn needs_mark(&self, now: Now, steady: Now) -> bool {
        let is_own_time = now.wall.is_none() || steady.wall != now.wall;
        self.has_marks && (is_own_time || !self.held_back_by.is_empty())
    }

    /// Makes the timestamps of so many entries, and returns the first.
    #[inline]
    pub(super) fn make(
        &self,
        clock: &mut Clock,
        now: Now,
        count: u64,
    ) -> Result<Stamp, hlc::Error> {
        let steady = self.steady(now);
        if self.needs_mark(now, steady) {
            return clock.marked_stamps(steady, count);
        }
        clock.stamps(steady, count)
    }

    /// The time for the next timestamp: civil time, unless that has gained too much on monotonic time.
    pub(super) fn steady(&self, now: Now) -> Now {
        let latest = self.time(now).map(|time| later(time, self.max_offset));
        let is_ahead = now.wall.zip(latest).is_some_and(|(wall, latest)| wall > latest);
        if is_ahead { Now { wall: self.time(now), ..now } } else { now }
    }

    /// Follows the civil clock while that agrees with monotonic time. To be called in every step.
    pub(super) fn follow(&mut self, now: Now) {
        let Some(time) = self.time(now).or(now.wall) else { return };
        if let Some(wall) = now.wall.filter(|it| self.agree(*it, time)) {
            self.known = Known::At(wall, now.mono);
        } else if matches!(self.known, Known::Stored(_)) {
            self.known = Known::At(time, now.mono);
        }
    }

    fn agree(&self, one: Wall, other: Wall) -> bool {
        one.as_micros().abs_diff(other.as_micros()) <= self.max_offset.as_micros()
    }

    /// Takes the time from an entry that was appended. An entry that its leader has not committed yet is new,
    /// so it also tells if the group's time is far behind.
    pub(super) fn appended(&mut self, now: Now, stamp: Stamp, is_new: bool) {
        self.used(now, stamp);
        // A wall clock that appears later then counts as one that was set forward.
        let Some(time) = self.time(now).or(now.wall) else { return self.go_on_from(now, stamp) };
        let named = wall_of(stamp);
        self.is_confirmed |= self.agree(named, time);
        let is_far_behind = is_new && later(named, LONGEST_DELAY) < time;
        if named > time || is_far_behind {
            self.go_on_from(now, stamp);
        } else if !matches!(self.known, Known::At(..)) {
            self.known = Known::At(time, now.mono);
        }
    }

    /// Takes this timestamp as the present time.
    pub(super) const fn go_on_from(&mut self, now: Now, stamp: Stamp) {
        self.known = Known::At(wall_of(stamp), now.mono);
    }

    /// Takes the timestamp with which the log ends, after a replay or a snapshot.
    fn stored(&mut self, stamp: Stamp) {
        match &mut self.known {
            Known::At(..) | Known::Nothing if !self.has_marks => {}
            Known::At(time, _) if !stamp.is_marked() => *time = wall_of(stamp).max(*time),
            known => *known = Known::Stored(stamp),
        }
    }

    /// Whether timestamps do not follow the civil clock.
    pub(super) fn is_held_back(&self, now: Now) -> bool {
        self.steady(now).wall != now.wall
    }

    /// Takes a timestamp that is in use. If the civil clock was set back, the group's time goes back with it. Otherwise the time would
    /// jump when the clock is set right, and end what was granted meanwhile.
    pub(super) fn used(&mut self, now: Now, stamp: Stamp) {
        let (Some(wall), Some(time)) = (now.wall, self.time(now)) else { return };
        if later(wall, self.max_offset) < time {
            self.known = Known::At(wall.max(wall_of(stamp)), now.mono);
        }
    }

    /// Takes a time that a correct member has reached.
    pub(super) fn reached(&mut self, now: Now, stamp: Stamp) {
        if self.time(now).is_some_and(|time| wall_of(stamp) > time) {
            self.go_on_from(now, stamp);
        }
    }

    /// Goes on so far behind civil time, unless the log shows that the group is much further: then the clock was set back since.
    pub(super) fn hold_back(&mut self, now: Now, by: Span, last: Stamp) {
        let time =
            now.wall.map(|it| Wall::from_micros(it.as_micros().saturating_sub(by.as_micros())));
        let time = time.filter(|it| by > Span::ZERO && later(*it, LONGEST_DELAY) >= wall_of(last));
        self.known = time.map_or(Known::Stored(last), |it| Known::At(it, now.mono));
        // The clock may be set before the first step.
        self.follow(now);
    }

    /// Forgets the group's time, because nothing is being measured: the next timestamp is civil time.
    pub(super) const fn release(&mut self) {
        self.known = Known::Nothing;
    }

    fn time(&self, now: Now) -> Option<Wall> {
        match self.known {
            Known::Nothing => None,
            Known::Stored(stamp) if self.is_told_by(stamp) => Some(wall_of(stamp)),
            Known::Stored(stamp) => now.wall.map(|it| it.max(wall_of(stamp))),
            Known::At(wall, at) => {
                let passed = now.mono.since(at);
                Some(later(wall, passed.plus(passed.divided(CATCH_UP))))
            }
        }
    }
}

impl<S: StateMachine> Replica<S> {
    /// How far this member's timestamps would be behind its civil clock, because that was set forward while
    /// the state measures time ([`StateMachine::MEASURES_TIME`]). Zero if they follow the civil clock.
    #[must_use]
    pub fn held_back(&self, now: Now) -> Span {
        let micros = |now: Now| now.wall.map_or(0, Wall::as_micros);
        let now = self.monotonic(now);
        Span::micros(micros(now).saturating_sub(micros(self.timestamps.steady(now))))
    }

    /// Says that the wall clock may have been set before `since`, and was not set from then until `now`. Call this after the last
    /// [`replay`](Self::replay) and before the first step. A host that cannot tell passes the present time.
    ///
    /// If the log ends earlier, this member counts no time since its last entry, until a leader tells it the group's time. So an outage
    /// of the whole group makes leases last longer. Without this call the wall clock says how long the outage was, and a clock that was
    /// set forward meanwhile ends leases early.
    ///
    /// ```
    /// # use quorate::{lease::Table, replica::Replica, time::Now};
    /// fn after_replay(replica: &mut Replica<Table>, now: Now) {
    ///     replica.trust_wall_clock_since(now, now.wall.unwrap_or_default());
    /// }
    /// ```
    pub fn trust_wall_clock_since(&mut self, now: Now, since: Wall) {
        match self.timestamps.known {
            _ if !self.timestamps.has_marks => {}
            Known::Stored(Stamp::ZERO) | Known::At(..) | Known::Nothing => {}
            Known::Stored(last) if wall_of(last) < since => {
                self.clock.go_on_from(now, last);
                self.timestamps.go_on_from(now, last);
            }
            // The clock may be set before the first step.
            Known::Stored(_) => self.timestamps.follow(now),
        }
    }

    /// The time as the replica uses it: it never goes back. If the host's clock does, Raft is told, because
    /// of the rounds that it has timed.
    pub(super) fn monotonic(&self, now: Now) -> Now {
        Now { mono: now.mono.max(self.now), wall: now.wall }
    }

    /// The time that the next timestamp is made from.
    pub(super) fn stamping_time(&self, now: Now) -> Now {
        self.timestamps.steady(self.monotonic(now))
    }

    /// How far the wall clocks of the members may differ.
    pub(crate) const fn max_offset(&self) -> Span {
        self.timestamps.max_offset
    }

    /// Makes the timestamps of so many entries, and returns the first.
    #[inline]
    pub(super) fn stamps(&mut self, now: Now, count: u64) -> Result<Stamp, hlc::Error> {
        let now = self.monotonic(now);
        if S::MEASURES_TIME {
            self.timestamps.make(&mut self.clock, now, count)
        } else {
            self.clock.stamps(now, count)
        }
    }

    /// The timestamp with which the log ends.
    pub(super) fn last_stamp(&self) -> Stamp {
        let last = self.window.get(self.raft.log().last().index);
        last.map_or(Stamp::ZERO, |it| it.stamp).max(self.applied.stamp)
    }

    /// Takes the time from what was replayed or restored.
    pub(super) fn take_stored_time(&mut self) {
        if S::MEASURES_TIME {
            let last = self.last_stamp();
            self.timestamps.stored(last);
            if self.timestamps.is_told_by(last) {
                // Higher timestamps are of entries that were replaced.
                self.clock.lower(last);
            }
        }
    }

    /// Whether a leader must append an entry, because the last one is marked and need not be, or the other way round. `next` is the next
    /// timestamp without a mark, which keeps that of the last one within a millisecond.
    #[inline]
    pub(super) fn is_mark_outdated(&self, now: Now, steady: Now, next: Stamp) -> bool {
        let is_marked = self.timestamps.is_told_by(self.clock.last());
        if self.timestamps.needs_mark(now, steady) {
            !is_marked && now.wall.is_some()
        } else {
            is_marked && !next.is_marked()
        }
    }

    /// Whether this member holds the time back for something that is measured, and its log does not say so yet.
    pub(crate) fn lacks_mark(&self, now: Now) -> bool {
        S::MEASURES_TIME
            && self.timestamps.has_to_tell(self.monotonic(now))
            && !self.clock.last().is_marked()
            && self.state.due().is_some()
    }

    /// Keeps only members among those that ask for marks. A follower's log does not say who has asked, so if it ends with a mark, all count.
    #[inline]
    pub(super) fn review_who_holds_back(&mut self) {
        let it = &mut self.timestamps;
        let others = || self.raft.configuration().members().without(self.raft.config().me);
        if !self.raft.leads() {
            it.held_back_by =
                if it.is_told_by(self.clock.last()) { others() } else { Members::NONE };
        } else if !it.held_back_by.is_empty() {
            it.held_back_by = it.held_back_by.shared(others());
        }
    }

    /// A voter holds the time back. This candidate may have been down when the clocks were set, unless an entry has confirmed its time.
    pub(super) fn doubt_wall_clock(&mut self, now: Now) {
        let (now, last, it) = (self.monotonic(now), self.last_stamp(), &self.timestamps);
        if it.has_marks && !it.is_confirmed && !last.is_marked() && !self.measures_nothing() {
            self.clock.go_on_from(now, last);
            self.timestamps.go_on_from(now, last);
        }
    }

    /// Lets timestamps follow the civil clock. If nothing is measured, the leader may go to civil time at once. Where members may
    /// lie, only an opening does that.
    pub(super) fn follow_civil_time(&mut self, now: Now) {
        if self.raft.leads() && !self.raft.has_liars() && self.measures_nothing() {
            self.timestamps.release();
        } else {
            self.timestamps.follow(now);
        }
    }

    /// Whether the state measures no time, and no entry that waits could change that.
    pub(crate) fn measures_nothing(&self) -> bool {
        self.applied.entry.index == self.raft.log().last().index && self.state.due().is_none()
    }

    /// Steps down if so many followers refuse this leader's timestamps that the others are no quorum. Then
    /// this member's clock is wrong.
    #[cfg_attr(feature = "alloc", inline(always))]
    pub(super) fn step_down_if_clock_is_wrong<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        out: &mut X,
    ) {
        if !self.raft.leads() {
            (self.refused_by, self.last_own_entry) = (Members::NONE, Index::ZERO);
            return;
        }
        if self.refused_by.is_empty() {
            return;
        }
        let takes_them = |slot| Some(!self.refused_by.contains(slot));
        if self.raft.vote_of(takes_them) == Vote::Lost {
            self.refused_by = Members::NONE;
            // This member is the leader, so the request is not refused.
            let _ = self.step_raft(now, raft::Input::StepDown, Source::Nothing, out);
        }
    }
}

const fn wall_of(stamp: Stamp) -> Wall {
    Wall::from_micros(stamp.millis().saturating_mul(1_000))
}

const fn later(wall: Wall, span: Span) -> Wall {
    Wall::from_micros(wall.as_micros().saturating_add(span.as_micros()))
}
