//! How Raft keeps the rule of the [steady clock](crate::steady): the leader takes its timestamps from that clock.
//!
//! - A member sends a [word](super::words) to each candidate, so a leader that has restarted goes on with the time of its voters.
//! - A follower asks its leader after a start, and after old entries, while the state measures something.
//! - While nothing is measured, the leader rises to what the wall clocks of a quorum have reached. So one wrong wall clock moves no
//!   timestamp. A follower whose wall clock is far ahead says so, because the leader's may be the wrong one.
//!   A leader that is far behind them takes no request until its log is applied, because any entry could begin a measurement.
//!
//! Where members may lie, `group/time.rs` exchanges the words.
//!
//! # Beside programs up to version 0.1.2
//!
//! These send no words, and take timestamps from their wall clocks. No rules number can tell whether a group has such a member.
//!
//! - A follower refuses an uncommitted entry that is ahead of both its clocks, until its leader has sent a word. A leader steps down if
//!   the members that refuse its entries and send no words leave it no quorum.
//! - Such a voter counts as agreeing with the leader's wall clock, because it checks that itself. A newer one sets [`Header::bare`](super::Header::bare)
//!   in its reply to the pre-vote, in case its words are lost.
//! - A leader *marks* its timestamps, by the highest bit of the counter. Version 0.1.2 then goes on from them, and not from its wall clock.

use super::raft_outbox::Source;
use super::{Output, Replica};
use crate::bounded::Map;
use crate::hlc::{self, Clock, Stamp};
use crate::id::{Index, Members, Slot};
use crate::limits::MOST;
use crate::machine::Outbox;
use crate::quorum::Vote;
use crate::raft;
use crate::state_machine::StateMachine;
use crate::steady::{self, FAR, Reading, SteadyClock};
use crate::time::{Instant, Now, Span, Wall};

/// For so many election timeouts the wall clock in a word counts. It may have been corrected since.
const FRESH: u64 = 8;

/// Above this there is room for the timestamps of any batch.
const LAST_STAMP: Stamp = Stamp::at_millis((1 << 48) - (1 << 20));

/// The group's time, as this member knows it.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Timestamps {
    pub(super) steady: SteadyClock,
    /// The time that the leader has told, or among liars `f + 1` members.
    pub(super) vouched: Reading,
    /// Whether this member marks its timestamps. Among liars no program believes a mark.
    pub(super) marks: bool,
    /// The members that send words.
    speakers: Members,
    /// The members that have answered a request for a vote.
    voters: Members,
    /// The wall clocks in recent words, and when the first of them came.
    walls: Map<Slot, Option<Reading>, { MOST.members }>,
    walls_at: Instant,
}

impl Timestamps {
    pub(super) const fn new(max_offset: Span, measures_time: bool) -> Self {
        Self {
            steady: SteadyClock::new(max_offset, Stamp::ZERO),
            vouched: Reading::NONE,
            marks: measures_time,
            speakers: Members::NONE,
            voters: Members::NONE,
            walls: Map::new(),
            walls_at: Instant::ORIGIN,
        }
    }

    /// The next timestamp without a mark. `clock` has the last one.
    #[inline]
    pub(super) fn next(&self, clock: &Clock, now: Now) -> Stamp {
        clock.last().plus(1).max(Stamp::at(self.steady.stamping_time(now)))
    }

    /// Rises to a wall clock. The log must measure nothing.
    fn rise_to_wall(&mut self, now: Instant, wall: Wall) {
        self.steady.rise(now, self.steady.reach(Now::both(now, wall), true));
    }

    /// Notes whether a member sends words.
    pub(super) const fn note_program(&mut self, from: Slot, sends_words: bool) {
        let others = self.speakers.without(from);
        self.speakers = if sends_words { others.with(from) } else { others };
    }

    pub(super) const fn note_vote(&mut self, from: Slot) {
        self.voters = self.voters.with(from);
    }
}

impl<S: StateMachine> Replica<S> {
    /// The group's time at present, as this member knows it: the time of the next timestamp if it were the leader. It is the wall
    /// clock while the wall clocks are right. After an outage it is behind them until no lease is held.
    ///
    /// ```
    /// # use quorate::{lease::{Lease, Table}, replica::Replica, time::{Now, Span}};
    /// fn time_left(replica: &Replica<Table>, lease: &Lease, now: Now) -> Span {
    ///     lease.expires_at.since(replica.time(now))
    /// }
    /// ```
    #[must_use]
    pub fn time(&self, now: Now) -> Stamp {
        Stamp::at(self.stamping_time(now)).max(self.clock.last())
    }

    /// How far the [group's time](Self::time) is behind this member's wall clock. Zero if timestamps follow that clock.
    #[must_use]
    pub fn held_back(&self, now: Now) -> Span {
        now.wall.unwrap_or_default().since(self.stamping_time(now))
    }

    /// How far the wall clock is from the group's time, if this member knows that. A follower does only while it asks for the time.
    pub(crate) fn wall_clock_error(&self, now: Now) -> Option<Span> {
        let questions = self.timestamps.steady.questions;
        let is_asking = self.raft.has_liars() || self.is_measuring();
        let knows = self.leads_and_is_current() || (is_asking && !questions.is_open());
        Some(now.wall.filter(|_| knows)?.distance(self.stamping_time(now)))
    }

    fn stamping_time(&self, now: Now) -> Wall {
        let now = self.monotonic(now);
        let mut steady = self.timestamps.steady;
        steady.slew(now);
        steady.stamping_time(now)
    }

    /// The date of a change without a quorum. It is compared with the timestamps of the log, so it is the group's time. A member that has not
    /// been told that time may be behind it, and so may one whose leader can rise to the wall clock.
    pub(crate) fn date_of_change(&self, now: Now) -> Wall {
        let is_told = self.timestamps.steady.questions.is_told() || self.raft.leads();
        let wall = steady::wall_of(now).filter(|_| !(is_told && self.is_measuring()));
        self.stamping_time(now).max(wall.unwrap_or_default())
    }

    /// Has no effect. No member counts an outage by its wall clock.
    #[deprecated(note = "has no effect, because no member counts an outage by its wall clock")]
    #[doc(hidden)]
    pub const fn trust_wall_clock_since(&mut self, _: Now, _: Wall) {}

    /// The time as the replica uses it: it never goes back. If the host's clock does, Raft is told, because
    /// of the rounds that it has timed.
    pub(super) fn monotonic(&self, now: Now) -> Now {
        Now { mono: now.mono.max(self.now), wall: now.wall }
    }

    /// Makes the timestamps of so many entries, and returns the first.
    #[inline]
    pub(super) fn stamps(&mut self, now: Now, count: u64) -> Result<Stamp, hlc::Error> {
        let now = self.monotonic(now);
        if self.clock.last() >= LAST_STAMP {
            return Err(hlc::Error::Exhausted);
        }
        let time = self.timestamps.steady.usual_time(now).unwrap_or_else(|| self.unusual_time(now));
        let next = self.clock.last().plus(1).max(Stamp::at(time));
        Ok(if S::MEASURES_TIME && self.timestamps.marks { next.first_marked(count) } else { next })
    }

    #[inline(never)]
    fn unusual_time(&mut self, now: Now) -> Wall {
        self.follow_wall(now);
        self.timestamps.steady.stamping_time(now)
    }

    /// The timestamp with which the log ends.
    pub(super) fn last_stamp(&self) -> Stamp {
        let last = self.window.get(self.raft.log().last().index);
        last.map_or(Stamp::ZERO, |it| it.stamp).max(self.applied.stamp)
    }

    /// Takes the time from what was replayed or restored.
    pub(super) fn take_stored_time(&mut self) {
        let last = self.last_stamp();
        self.clock.set_last(last);
        self.timestamps.steady.start(last);
    }

    /// Whether this member's clock has reached a timestamp, or another member has vouched for that.
    pub(crate) fn has_reached(&self, now: Instant, stamp: Stamp) -> bool {
        let Timestamps { steady, vouched, .. } = &self.timestamps;
        stamp.time() <= steady.read(now).max(vouched.read(now))
    }

    /// Whether this member accepts the timestamp of a leader's entry that is not known to be committed.
    ///
    /// Among liars the check protects what the openings have begun to measure. The member has applied those. So while its state measures
    /// nothing, its wall clock suffices, and late entries cost no words.
    #[inline(never)]
    pub(super) fn accepts_stamp(&self, now: Now, stamp: Stamp) -> bool {
        let max_offset = self.timestamps.steady.max_offset();
        let is_near_wall = |wall: Wall| stamp.time() <= wall.after(max_offset);
        if self.raft.has_liars() {
            self.has_reached(now.mono, stamp)
                || (!self.is_measuring() && steady::wall_of(now).is_some_and(is_near_wall))
        } else {
            now.wall.is_none_or(is_near_wall) || self.has_reached(now.mono.after(max_offset), stamp)
        }
    }

    /// Slews the steady clock. That of a leader rises to the wall clocks if it may.
    #[inline]
    pub(super) fn follow_wall(&mut self, now: Now) {
        self.timestamps.steady.slew(now);
        let has_reason = self.is_behind_wall(now) || !self.timestamps.walls.is_empty();
        if has_reason && self.raft.leads() {
            self.catch_up_with_walls(now);
        } else if has_reason && self.must_tell_wall(now) {
            self.timestamps.steady.questions.ask_while(now.mono, true);
        }
    }

    /// Whether the group could rise far to this follower's wall clock. A leader whose own is behind does not know that.
    pub(super) fn must_tell_wall(&self, now: Now) -> bool {
        let time = self.timestamps.steady.read(now.mono);
        !self.raft.has_liars()
            && !self.is_measuring()
            && steady::wall_of(now).is_some_and(|it| it.since(time) > FAR)
    }

    /// Whether another member has just named a wall clock that is far ahead.
    pub(super) fn has_heard_far_wall(&self, now: Instant) -> bool {
        let time = self.timestamps.steady.read(now);
        self.are_walls_fresh(now)
            && self.timestamps.walls.values().flatten().any(|it| it.read(now).since(time) > FAR)
    }

    #[inline]
    pub(super) fn is_behind_wall(&self, now: Now) -> bool {
        now.wall.is_some_and(|it| it > self.timestamps.steady.read(now.mono))
    }

    /// Lets a member rise that may be elected in this step, so that its first entry has the time of the wall clocks.
    #[cold]
    pub(super) fn prepare_to_lead(&mut self, now: Now) {
        let now = self.monotonic(now);
        let is_alone = self.raft.configuration().voters().len() == 1;
        let may_rise = (self.raft.leads_or_campaigns() || is_alone)
            && !self.raft.has_liars()
            && self.is_idle();
        if let Some(wall) = self.wall_of_quorum(now).filter(|_| may_rise) {
            self.timestamps.rise_to_wall(now.mono, wall);
        }
    }

    #[inline(never)]
    fn catch_up_with_walls(&mut self, now: Now) {
        if self.raft.has_liars() || self.is_measuring() {
            self.timestamps.walls = Map::new();
            return;
        }
        let wall = self.wall_of_quorum(now);
        if let Some(wall) = wall.filter(|_| self.is_idle()) {
            self.timestamps.rise_to_wall(now.mono, wall);
        }
        let is_behind = self.is_behind_wall(now) || self.has_heard_far_wall(now.mono);
        if !is_behind && wall <= Some(self.timestamps.steady.read(now.mono)) {
            self.timestamps.walls = Map::new();
        }
        self.timestamps.steady.questions.ask_while(now.mono, is_behind);
    }

    fn are_walls_fresh(&self, now: Instant) -> bool {
        now.since(self.timestamps.walls_at) <= self.raft.config().election_timeout.times(FRESH)
    }

    /// Keeps the wall clock of another member for a while.
    pub(super) fn note_wall(&mut self, now: Instant, from: Slot, wall: Option<Wall>) {
        let begins_anew = self.timestamps.walls.is_empty() || !self.are_walls_fresh(now);
        let it = &mut self.timestamps;
        if begins_anew {
            it.walls.clear();
            it.walls_at = now;
        }
        // There is room for each slot that a member can have.
        let _ = it.walls.insert(from, wall.map(|wall| Reading::new(wall, now)));
    }

    /// What the wall clocks of a quorum have reached. That is this member's own if it is near, because words take time.
    #[inline(never)]
    pub(super) fn wall_of_quorum(&self, now: Now) -> Option<Wall> {
        let Timestamps { speakers, voters, walls, .. } = &self.timestamps;
        let older = voters.minus(*speakers);
        let own = steady::wall_of(now);
        let all = || {
            let heard = walls.iter().filter(|_| self.are_walls_fresh(now.mono));
            let heard = heard.map(|(slot, wall)| (*slot, wall.map(|it| it.read(now.mono))));
            heard.chain([(self.raft.config().me, own)])
        };
        // Members that name no wall clock agree with this member's. They must not help another one to a quorum.
        let clockless = all().filter(|it| it.1.is_none()).map(|it| it.0).collect();
        let silent = older.and(self.raft.configuration().witnesses()).and(clockless);
        let is_reached = |time: &Wall| {
            let reached: Members = all().filter(|it| it.1 >= Some(*time)).map(|it| it.0).collect();
            let agreeing =
                if own.is_none_or(|it| it >= *time) { reached.and(silent) } else { reached };
            self.raft.vote_of(|slot| Some(agreeing.contains(slot))) == Vote::Won
        };
        let highest = all().filter_map(|it| it.1).filter(is_reached).max()?;
        Some(own.filter(|it| it.distance(highest) <= FAR).unwrap_or(highest))
    }

    /// Whether this leader would rise far if its log were applied. Under load that happens only if it takes no request.
    #[inline]
    pub(super) fn must_drain_log(&self, now: Now) -> bool {
        let is_far = |wall: Wall| wall.since(self.timestamps.steady.read(now.mono)) > FAR;
        S::MEASURES_TIME
            && !self.timestamps.walls.is_empty()
            && !self.is_measuring()
            && !self.is_idle()
            && self.wall_of_quorum(now).is_some_and(is_far)
    }

    /// Whether the applied state measures how long something lasts.
    #[inline]
    pub(crate) fn is_measuring(&self) -> bool {
        S::MEASURES_TIME && self.state.due().is_some()
    }

    /// Whether the state measures nothing, and no entry that waits could change that.
    pub(crate) fn is_idle(&self) -> bool {
        let is_applied = self.applied.entry.index == self.raft.log().last().index;
        !S::MEASURES_TIME || (is_applied && !self.is_measuring())
    }

    /// Steps down if so many followers refuse this leader's timestamps that the others are no quorum. A follower that has sent a word
    /// accepts them once it has the answer.
    #[cfg_attr(feature = "alloc", inline(always))]
    pub(super) fn step_down_if_refused<X: Outbox<Output> + ?Sized>(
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
        let refusing = self.refused_by.minus(self.timestamps.speakers);
        if self.raft.vote_of(|slot| Some(!refusing.contains(slot))) == Vote::Lost {
            self.refused_by = Members::NONE;
            // This member is the leader, so the request is not refused.
            let _ = self.step_raft(now, raft::Input::StepDown, Source::Nothing, out);
        }
    }
}
