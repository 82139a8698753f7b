//! Which stamps a member accepts, so that the primary cannot choose the time.
//!
//! A council that has a [steady clock](crate::steady) gives the protocol its [`Reach`]. The rest of this file is for groups that may have
//! programs up to version 0.1.2, and for [`Pbft`] alone. It relies on the wall clocks.
//!
//! Let `m` be [`max_offset`](super::Config::max_offset), by which the clocks of correct members differ at most. Every stamp is near
//! the clocks of the members that vote for it, but may be older if the state [ignores time](crate::StateMachine::IGNORES_TIME).
//! If the state [measures time](crate::StateMachine::MEASURES_TIME), two more rules hold:
//!
//! 1. **No stamp is more than `m` before its requests were sent**, by the clock of some correct member. See `Pbft::allows_stamp`.
//! 2. **No stamp is committed before the clock of some correct member has reached it.** See `Pbft::wait_for`.
//!
//! So if two stamps are `d` apart, at least `d - 2m` pass from the sending of the first request to the commit of the second. The
//! [guard time](crate::lease::Config::guard) of a lease covers the `2m`.

use super::Pbft;
use super::message::{Phase, is_quorum};
use crate::hlc::Stamp;
use crate::id::{Digest, Index};
use crate::time::{Instant, Span};

/// The most stamps that a position takes, from that of its proposal on.
pub(crate) const MOST_STAMPS: u64 = 2 * crate::limits::MOST.batch as u64;

/// Since when a member knows all requests of a payload. Their clients have sent them before.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Known {
    pub(crate) digest: Digest,
    pub(crate) since: Instant,
    /// Up to which stamp the payload needs no clock, because it begins no measurement. See `council/older.rs`.
    pub(crate) clockless_until: Option<Stamp>,
}

/// The stamps that a member with a steady clock may propose or prepare. One that may get such a clock with a position that it has not executed
/// yet is limited in its pipeline too.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(crate) struct Reach {
    /// What that clock shows, once the member goes by it.
    pub(crate) clock: Option<Stamp>,
    /// The first position that is not executed.
    pub(crate) next: Index,
    /// The highest stamp of any later position. A position before it may still clamp the clock, though not below this. Without this limit a
    /// primary could pipeline a grant that is dated back, and a successor that ends the lease.
    pub(crate) pipelined: Stamp,
    /// Whether other members may go by their wall clocks. Nothing clamps those, so a stamp must obey rule 1 too. Otherwise this member and a
    /// lying primary could vouch for a grant that is dated back.
    pub(crate) is_beside_wall_clocks: bool,
}

impl Reach {
    pub(crate) fn latest(&self, index: Index) -> Stamp {
        let clock = self.clock.unwrap_or(Stamp::MAX);
        if index <= self.next { clock } else { clock.min(self.pipelined) }
    }

    /// All stamps of the position count, or a primary could gain a millisecond with each position.
    pub(crate) fn allows(&self, index: Index, stamp: Stamp) -> bool {
        stamp.plus(MOST_STAMPS).millis() <= self.latest(index).millis()
    }
}

impl Pbft {
    fn steady_reach(&self) -> Option<Reach> {
        self.reach.filter(|it| it.clock.is_some())
    }

    /// Whether a clock is why this member has not voted for the next proposal, and not the pipeline.
    pub(super) fn doubts_stamp(&self, index: Index, stamp: Stamp) -> bool {
        match self.steady_reach() {
            Some(_) => self.waits_for_clock(),
            None => self.wall.is_some() && self.reach.is_none_or(|it| it.allows(index, stamp)),
        }
    }

    /// Whether this member has not voted for the next proposal, because its steady clock has not reached the stamp.
    pub(crate) fn waits_for_clock(&self) -> bool {
        let proposal = self.window.at(self.voted.next()).and_then(|it| it.proposal);
        self.is_active()
            && self.reach.zip(proposal).is_some_and(|(it, value)| !it.allows(it.next, value.stamp))
    }

    /// Applies the rules for a state that measures time. Proposals then need a [`Known`] with their payload.
    pub(crate) const fn measure_time(&mut self) {
        self.measures_time = true;
    }

    /// Accepts proposals however late they arrive, because the state never looks at stamps. Otherwise an overload would cause view changes.
    pub(crate) const fn ignore_time(&mut self) {
        self.ignores_time = true;
    }

    /// How far the primary dates its proposals ahead. If a request has outlasted a view and two views have failed, the network may be
    /// too slow for rule 1. Then only a stamp that is ahead arrives in time.
    pub(crate) fn lead(&self) -> Span {
        let is_needed = self.measures_time
            && self.failed_views >= 2
            && self.requests.longest_wait(self.now) >= self.config.timeout.times(2);
        if is_needed { self.timeout().divided(4) } else { Span::ZERO }
    }

    /// Marks the proposals of this payload whose stamps are at most `max_offset` before it became known.
    pub(super) fn note_known(&mut self, Known { digest, since, clockless_until }: Known) {
        if let Some(most) = clockless_until {
            for instance in self.window.proposals_of(digest) {
                instance.is_clockless |= instance.proposal.is_some_and(|it| it.stamp <= most);
            }
        }
        let Some(wall) = self.wall else { return };
        let then = Span::micros(wall.as_micros()).minus(self.now.since(since));
        let least = Stamp::at_millis(then.minus(self.config.max_offset).as_millis());
        for instance in self.window.proposals_of(digest) {
            instance.is_timely |= instance.proposal.is_some_and(|it| it.stamp >= least);
        }
    }

    /// Whether a new proposal may have this stamp: it must be above all stamps before it, and near this member's clock.
    ///
    /// A member without a clock relies on the votes of `f + 1` others, and so does one that has learned of a request too late to
    /// check rule 1. One of these is correct, and the first correct member that voted has either checked the stamp, or has read it
    /// from its clock as primary.
    pub(super) fn allows_stamp(&self, index: Index, stamp: Stamp) -> bool {
        if self.primary() == self.config.me {
            return true;
        }
        let Some(instance) = self.window.at(index).filter(|_| stamp > self.stamped) else {
            return false;
        };
        if instance.is_clockless {
            return true;
        }
        let is_vouched_for =
            || instance.votes.of(Phase::Prepare).len() >= self.config.weak_quorum();
        let Some(now) = self.clock() else { return is_vouched_for() };
        let most = self.config.max_offset;
        let is_recent = self.ignores_time || now.since(stamp) <= most.plus(self.timeout());
        if let Some(reach) = self.steady_reach() {
            let is_timely = instance.is_timely || !reach.is_beside_wall_clocks;
            return (reach.allows(index, stamp) && is_recent && is_timely) || is_vouched_for();
        }
        let is_in_reach = self.reach.is_none_or(|it| it.allows(index, stamp));
        let is_near = stamp.since(now) <= most && is_recent && is_in_reach;
        is_near && (!self.measures_time || instance.is_timely || is_vouched_for())
    }

    /// How long this member must still wait with its certificate for the stamps of a position, and so with its `Commit` vote. Each quorum has a correct
    /// member with a clock. A value that is committed has waited already.
    pub(super) fn wait_for(&self, index: Index, stamp: Stamp) -> Option<Span> {
        let waits = self.measures_time && self.steady_reach().is_none() && index > self.committed;
        let needs_clock = || self.window.at(index).is_none_or(|it| !it.is_clockless);
        let now = self.clock().filter(|_| waits && needs_clock())?;
        let last = stamp.plus(MOST_STAMPS);
        // A correct member has found a carried stamp near its clock. If it is far ahead now, a wall clock was set. This member may have rules 8
        // without knowing it, and learns that only if it goes on.
        let is_set = |wait: Span| {
            self.reach.is_some() && index <= self.opened && wait > self.config.max_offset.times(4)
        };
        Some(last.since(now)).filter(|it| *it > Span::ZERO && !is_set(*it))
    }

    /// When the next certificate has waited long enough.
    pub(super) fn stamp_due(&self) -> Option<Instant> {
        if !self.measures_time || !self.is_active() || self.prepared >= self.voted {
            return None;
        }
        let index = self.prepared.next();
        let instance = self.window.at(index)?;
        let is_prepared = is_quorum(instance.votes.of(Phase::Prepare), self.config.members);
        let stamp = instance.proposal.filter(|_| is_prepared)?.stamp;
        self.wait_for(index, stamp).map(|it| self.now.after(it))
    }

    /// The civil clock of this member.
    fn clock(&self) -> Option<Stamp> {
        self.wall.map(|it| Stamp::at_millis(it.as_millis()))
    }
}
