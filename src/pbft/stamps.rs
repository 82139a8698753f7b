//! Which stamps a member accepts, so that the primary cannot choose the time.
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
}

impl Pbft {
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
    pub(super) fn note_known(&mut self, Known { digest, since }: Known) {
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
        let is_vouched_for =
            || instance.votes.of(Phase::Prepare).len() >= self.config.weak_quorum();
        let Some(now) = self.clock() else { return is_vouched_for() };
        let most = self.config.max_offset;
        let is_recent = self.ignores_time || now.since(stamp) <= most.plus(self.timeout());
        let is_near = stamp.since(now) <= most && is_recent;
        is_near && (!self.measures_time || instance.is_timely || is_vouched_for())
    }

    /// How long this member must still wait with its certificate for the stamps of a position, and so with its `Commit` vote. Each quorum has a correct
    /// member with a clock. A value that is committed has waited already.
    pub(super) fn wait_for(&self, index: Index, stamp: Stamp) -> Option<Span> {
        let now = self.clock().filter(|_| self.measures_time && index > self.committed)?;
        let last = stamp.plus(MOST_STAMPS);
        Some(last.since(now)).filter(|it| *it > Span::ZERO)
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
