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
//! What follows from it:
//!
//! - *Civil clocks that are set forward,* one or all: leases last as long as before.
//! - *A clock that was behind and is set right:* its member has followed the timestamps of its leader, which
//!   agree with the new civil time.
//! - *Civil clocks that are set back, and set right later:* the second step counts as one forward.
//! - *A change of leaders:* every member knows the group's time from the entries that it has appended.
//! - *A restart:* the monotonic clock begins anew and contradicts nothing, so civil time counts until an entry
//!   is appended.
//! - *A suspended machine:* the host's monotonic clock must count that time.
//! - *A leader without a civil clock,* or with one that is far behind: its new entries name a time long past. A
//!   member that leads after it goes on from that time. Where members may lie, no member follows such entries.
//!
//! Where members may lie, a restarted member cannot learn from a leader that the time is held back, so its host remembers
//! that. While the time is held back, a member follows no leader at all, only the openings of epochs.

use super::raft_outbox::Source;
use super::{Output, Replica};
use crate::hlc::Stamp;
use crate::id::{Index, Members};
use crate::machine::Outbox;
use crate::quorum::Vote;
use crate::raft;
use crate::state_machine::StateMachine;
use crate::time::{Instant, Now, Span, Wall};

/// Timestamps that are behind civil time gain at most one part in so many on monotonic time. Holders of leases
/// assume that their own clock loses one part in 1000 at most, which includes this.
const CATCH_UP: u64 = 4_000;

/// A new entry that names a time so far in the past was not delayed on the way: its leader counts another time.
/// Hosts replace a connection that was silent for half of this.
const APART: Span = Span::secs(10);

/// The group's time, as this member knows it from the entries that it has appended since it started.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Timestamps {
    max_offset: Span,
    /// The group's time at an instant.
    known: Option<(Wall, Instant)>,
}

impl Timestamps {
    pub(super) const fn new(max_offset: Span) -> Self {
        Self { max_offset, known: None }
    }

    /// The time for the next timestamp: civil time, unless that has gained too much on monotonic time.
    pub(super) fn steady(&self, now: Now) -> Now {
        let latest = self.time(now).map(|time| later(time, self.max_offset));
        let is_ahead = now.wall.zip(latest).is_some_and(|(wall, latest)| wall > latest);
        if is_ahead { Now { wall: self.time(now), ..now } } else { now }
    }

    /// Follows the civil clock while that agrees with monotonic time. To be called in every step.
    pub(super) fn follow(&mut self, now: Now) {
        let (Some(wall), Some(time)) = (now.wall, self.time(now)) else { return };
        if wall <= later(time, self.max_offset) && time <= later(wall, self.max_offset) {
            self.known = Some((wall, now.mono));
        }
    }

    /// Takes the time from an entry that was appended. An entry that its leader has not committed yet is new,
    /// so it also tells if the group's time is far behind.
    pub(super) fn appended(&mut self, now: Now, stamp: Stamp, is_new: bool) {
        self.used(now, stamp);
        let Some(time) = self.time(now).or(now.wall) else { return };
        let named = wall_of(stamp);
        let is_far_behind = is_new && later(named, APART) < time;
        if named > time || is_far_behind {
            self.known = Some((named, now.mono));
        } else if self.known.is_none() {
            self.known = Some((time, now.mono));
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
            self.known = Some((wall.max(wall_of(stamp)), now.mono));
        }
    }

    /// Takes a time that a correct member has reached.
    pub(super) fn reached(&mut self, now: Now, stamp: Stamp) {
        if self.time(now).is_some_and(|time| wall_of(stamp) > time) {
            self.known = Some((wall_of(stamp), now.mono));
        }
    }

    /// Goes on so far behind civil time, unless the log shows that the group is much further: then the clock was set back since.
    pub(super) fn hold_back(&mut self, now: Now, by: Span, last: Stamp) {
        let time =
            now.wall.map(|it| Wall::from_micros(it.as_micros().saturating_sub(by.as_micros())));
        let time = time.filter(|it| by > Span::ZERO && later(*it, APART) >= wall_of(last));
        self.known = time.map(|it| (it, now.mono));
    }

    /// Forgets the group's time, because nothing is being measured: the next timestamp is civil time.
    pub(super) const fn release(&mut self) {
        self.known = None;
    }

    fn time(&self, now: Now) -> Option<Wall> {
        let (wall, at) = self.known?;
        let passed = now.mono.since(at);
        Some(later(wall, passed.plus(passed.divided(CATCH_UP))))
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

    /// The time as the replica uses it: it never goes back. If the host's clock does, Raft is told, because
    /// of the rounds that it has timed.
    pub(super) fn monotonic(&self, now: Now) -> Now {
        Now { mono: now.mono.max(self.now), wall: now.wall }
    }

    /// The time that the next timestamp is made from.
    pub(super) fn stamping_time(&self, now: Now) -> Now {
        self.timestamps.steady(self.monotonic(now))
    }

    /// Lets timestamps follow the civil clock. If nothing is measured, the leader may go to civil time at once. Where members may
    /// lie, only an opening does that.
    pub(super) fn follow_civil_time(&mut self, now: Now) {
        if self.raft.leads() && !self.raft.has_liars() && self.measures_nothing() {
            self.timestamps.release();
        }
        self.timestamps.follow(now);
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
