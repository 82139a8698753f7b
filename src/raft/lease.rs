//! The read lease: the time in which a leader answers reads without messages (dissertation 6.4.1).
//!
//! A follower that answers a round has promised to vote for no other candidate for an election timeout after
//! it received the round (6.2). It keeps that promise after a restart too. So when a quorum has answered, no
//! other leader can be elected until an election timeout after the round was *sent*, minus the possible clock
//! drift. Until then, nothing is committed that this leader does not know of. The leader times one round at a
//! time, so two instants are all that it stores.
//!
//! **The lease ends when**
//! - the leader steps down;
//! - a leadership transfer is in progress, or the member that was asked to campaign could still do so: its
//!   voters ignore the promise;
//! - the configuration is joint;
//! - the host's clock goes back. Then earlier times mean nothing, and no round is timed until the clock has
//!   reached its former value again;
//! - no round is answered any more. A leader whose disk hangs steps down, and so loses the lease too.

use super::{Raft, Role};
use crate::id::{Index, Members, Slot};
use crate::time::{Instant, Span};

/// The state of the leader's read lease.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Lease {
    /// The round that is being timed, or zero, and when it began.
    timed: u64,
    began: Instant,
    /// When the newest timed round that a quorum has answered began.
    since: Option<Instant>,
    /// The time at which the clock went back. No round is timed until the clock has passed it.
    clock_is_past: Instant,
    /// The members that were asked to campaign, and the highest log end at which one was asked. A member that
    /// has acknowledged more entries will ignore the request.
    successors: Members,
    successors_up_to: Index,
}

impl Lease {
    pub(super) const fn none() -> Self {
        Self {
            timed: 0,
            began: Instant::ORIGIN,
            since: None,
            clock_is_past: Instant::ORIGIN,
            successors: Members::NONE,
            successors_up_to: Index::ZERO,
        }
    }

    /// Records that a round begins. It is timed unless another one still is.
    pub(super) fn round_began(&mut self, round: u64, now: Instant) {
        if self.timed == 0 && now > self.clock_is_past {
            (self.timed, self.began) = (round, now);
        }
    }

    /// Whether a round is being timed.
    pub(super) const fn is_timing(&self) -> bool {
        self.timed > 0
    }

    /// Records that a quorum has answered a round.
    pub(super) fn confirmed(&mut self, round: u64) {
        if self.is_timing() && self.timed <= round {
            (self.timed, self.since) = (0, Some(self.began));
        }
    }

    /// The clock went back from `now`.
    pub(super) const fn clock_went_back(&mut self, now: Instant) {
        self.end();
        self.clock_is_past = now;
    }

    /// Ends the lease and stops timing.
    pub(super) const fn end(&mut self) {
        (self.timed, self.since, self.clock_is_past) = (0, None, Instant::ORIGIN);
        self.began = Instant::ORIGIN;
    }

    /// Records that a member was asked to campaign. Its log ends at `last`, as the leader's does.
    pub(super) fn campaign_requested(&mut self, successor: Slot, last: Index) {
        self.successors = self.successors.with(successor);
        self.successors_up_to = self.successors_up_to.max(last);
    }

    /// Records that a member has acknowledged the log up to `matched`.
    #[inline]
    pub(super) fn acknowledged(&mut self, slot: Slot, matched: Index) {
        if matched > self.successors_up_to {
            self.successors = self.successors.without(slot);
        }
    }

    fn covers(&self, now: Instant, length: Span) -> bool {
        let is_young = |since: Instant| now < since.after(length);
        self.successors.is_empty() && self.since.is_some_and(is_young)
    }
}

impl Raft {
    /// The host's clock went back from `here`.
    pub(crate) const fn clock_went_back(&mut self, here: Instant) {
        if let (Role::Leader(leading), Some(_)) = (&mut self.role, self.config.clock_drift) {
            leading.lease.clock_went_back(here);
        }
    }

    /// Whether this member is the leader and holds a read lease: no other leader can be elected now, if the
    /// clocks drift no more than configured.
    #[must_use]
    pub fn has_lease(&self) -> bool {
        self.config.clock_drift.is_some_and(|drift| self.has_lease_at(self.now, drift))
    }

    /// The index up to which a state must be applied to answer a read now, if this member leads and has a lease with this drift. For a
    /// host that chooses for each read whether it trusts the clocks: it leaves [`clock_drift`](super::Config::clock_drift) unset, and
    /// calls this. The host must read `now` after the read has arrived, from a clock that never goes back. The election timeout of no
    /// member may be shorter than this one's.
    #[must_use]
    pub fn lease_index(&self, now: Instant, drift: u32) -> Option<Index> {
        (now >= self.now && self.may_serve() && self.has_lease_at(now, drift))
            .then_some(self.commit)
    }

    fn has_lease_at(&self, now: Instant, drift: u32) -> bool {
        let Role::Leader(leading) = &self.role else { return false };
        let timeout = self.config.election_timeout;
        let slack = timeout.times(u64::from(drift)).divided(1_000_000).plus(Span::micros(1));
        leading.transfer.is_none()
            && !self.configuration().is_joint()
            && leading.lease.covers(now, timeout.minus(slack))
    }
}
