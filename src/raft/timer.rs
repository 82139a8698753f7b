//! The election timer, and what a member does as time passes.

use super::{Output, Raft, Role};
use crate::event::Event;
use crate::machine::Outbox;
use crate::time::{Instant, Now, Span};

impl Raft {
    /// Lets an expired timer count as just expired: the host has held the tick back, and was not suspended.
    pub(crate) fn excuse_delay(&mut self, now: Now) {
        self.election_timer = self.election_timer.map(|it| it.max(now.mono));
    }

    /// Replaces the election timeout, and moves the running timers by the difference. That is safe only without a read lease.
    pub(crate) fn set_election_timeout(&mut self, now: Instant, timeout: Span) {
        let before = core::mem::replace(&mut self.config.election_timeout, timeout);
        let Some(timer) = self.election_timer.filter(|_| timeout != before) else { return };
        self.promised_until = self.promised_until.after(timeout).before(before);
        let moved = timer.after(timeout).before(before);
        self.election_timer = Some(moved);
        if moved.since(self.now) > self.least_wait().times(2) {
            // The jitter was drawn for a longer timeout.
            self.reset_election_timer();
        }
        // A timer that moved into the past would look like a suspension.
        self.election_timer = self.election_timer.max(Some(timer.min(now)));
    }

    /// How long a member that does not lead waits for an election, without the jitter.
    #[inline]
    fn least_wait(&self) -> Span {
        self.config.election_timeout.times(1 << self.terms_without_commit.min(5))
    }

    /// Updates the time. If the timer is long overdue, this member was suspended, so it restarts the timer
    /// instead of suspecting the leader.
    pub(super) fn update_time<X: Outbox<Output> + ?Sized>(&mut self, now: Now, out: &mut X) {
        if now.mono < self.now {
            self.clock_went_back(self.now);
        }
        self.now = self.now.max(now.mono);
        let timeout = self.config.election_timeout;
        match self.election_timer {
            None => {
                // This member may have restarted just after it received a message from a leader. Then its
                // promise to that leader still holds.
                self.promised_until = self.now.after(timeout);
                self.reset_election_timer();
            }
            Some(_) if self.is_quiesced() => {}
            Some(timer) if self.now.since(timer) > timeout => {
                out.event(Event::Overslept { late: self.now.since(timer) });
                self.reset_election_timer();
            }
            Some(_) => {}
        }
    }

    /// Restarts the election timer. A random jitter makes it unlikely that two members campaign at the same
    /// time.
    #[cfg_attr(all(feature = "alloc", not(target_family = "wasm")), inline(always))]
    pub(super) fn reset_election_timer(&mut self) {
        let timeout = self.config.election_timeout;
        let wait = if self.leads() {
            timeout
        } else {
            let base = self.least_wait();
            let jitter = Span::micros(self.rng.below(base.as_micros()));
            base.plus(jitter)
        };
        self.election_timer = Some(self.now.after(wait));
    }

    pub(super) fn tick<X: Outbox<Output> + ?Sized>(&mut self, out: &mut X) {
        if self.is_quiesced() {
            return;
        }
        let has_expired = self.election_timer.is_some_and(|timer| self.now >= timer);
        if self.may_quiesce() {
            return self.quiesce(out);
        }
        match &mut self.role {
            Role::Leader(leading) => {
                leading.heartbeat_if_due(self.now, &self.config);
                if has_expired {
                    self.check_quorum(out);
                }
                self.end_transfer(out);
            }
            _ if has_expired => self.start_pre_vote(out),
            _ => {}
        }
    }
}
