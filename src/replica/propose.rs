//! What a leader appends: the requests of clients, and entries of its own.

use super::raft_outbox::Source;
use super::{Body, Output, Replica, Request};
use crate::id::EntryId;
use crate::limits::Limit;
use crate::machine::{Outbox, Refused};
use crate::raft;
use crate::state_machine::StateMachine;
use crate::time::{Instant, Now, Span};

impl<S: StateMachine> Replica<S> {
    /// Takes the step for requests of clients.
    #[inline(never)]
    pub(super) fn take_requests<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        requests: &[Request<S::Command>],
        out: &mut X,
    ) -> Result<(), Refused> {
        let count = u32::try_from(requests.len()).map_err(|_| Refused::Full(Limit::Batch))?;
        let propose = raft::Input::Propose { count };
        self.raft.check(&propose)?;
        self.check_weight(requests)?;
        if self.must_drain_log(self.monotonic(now)) {
            return Err(Refused::Full(Limit::Entries));
        }
        let stamp = self.stamps(now, u64::from(count)).map_err(Refused::Clock)?;
        let index = self.raft.log().last().index.next();
        let source = Source::Requests(stamp, index, requests);
        let (raft, mut raft_out) = self.raft_with_outbox(now, source, out);
        if !raft.try_fast_path(raft_out.now, &propose, &mut raft_out) {
            raft.take_slow_path(raft_out.now, propose, &mut raft_out)?;
        }
        self.match_log();
        let first = EntryId::new(self.raft.term(), index);
        out.push(Output::Submitted { first, count });
        self.finish(now, out);
        self.ask_for_time(now, out);
        Ok(())
    }

    /// Refuses requests that are too large for a message, or that would exceed the limit of uncommitted bytes
    /// (backpressure). If everything is committed, it accepts a batch of any size, because a large batch
    /// would otherwise be refused forever.
    fn check_weight(&self, requests: &[Request<S::Command>]) -> Result<(), Refused> {
        let limits = &self.raft.config().limits;
        let mut all = 0_u64;
        for request in requests {
            let Request::Command { command, .. } = request else { continue };
            let weight = S::weight(command);
            if weight > u64::from(limits.batch_bytes) {
                return Err(Refused::Full(Limit::BatchBytes));
            }
            all = all.saturating_add(weight);
        }
        if all > 0 && self.has_no_bytes_left() {
            return Err(Refused::Full(Limit::Entries));
        }
        let (committed, last) = (self.raft.commit(), self.raft.log().last().index);
        let waiting = if committed < last { self.window.weight(committed.next(), last) } else { 0 };
        if waiting > 0 && waiting.saturating_add(all) > u64::from(limits.uncommitted_bytes) {
            return Err(Refused::Full(Limit::UncommittedBytes));
        }
        Ok(())
    }

    /// Proposes what this leader has to propose itself: the next step of the roster, or else a due command.
    #[inline(never)]
    pub(super) fn propose_own<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        out: &mut X,
    ) -> Result<(), Refused> {
        let now = self.monotonic(now);
        let has_changed = self.take_roster_step(now, out)?;
        let is_due = self.next_due(now).is_some_and(|at| at <= now.mono);
        let Some((_, command)) = self.state.due().filter(|_| is_due) else { return Ok(()) };
        // If the command cannot be proposed now, it is tried again a heartbeat later.
        self.due_retry_at = now.mono.after(self.raft.config().heartbeat);
        if has_changed || self.spares_log() || self.awaits_ceiling() {
            Ok(())
        } else {
            self.propose(now, &Body::Due(command), out)
        }
    }

    /// Proposes an entry of the leader's own, if that is possible now.
    pub(super) fn propose<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        body: &Body<S::Command>,
        out: &mut X,
    ) -> Result<(), Refused> {
        let propose = raft::Input::Propose { count: 1 };
        if self.raft.check(&propose).is_ok()
            && let Ok(stamp) = self.stamps(now, 1)
        {
            self.step_raft(now, propose, Source::Own(stamp, body), out)?;
            self.last_own_entry = self.raft.log().last().index;
        }
        Ok(())
    }

    /// When the state machine next has a command due. None unless this member is the leader, its own last
    /// proposal is applied, and the state has room.
    #[cfg_attr(feature = "alloc", inline(always))]
    pub(super) fn next_due(&self, now: Now) -> Option<Instant> {
        if !self.raft.leads() || self.applied.entry.index < self.last_own_entry {
            return None;
        }
        let (stamp, _) = self.state.due().filter(|_| !self.state.waits_for_room())?;
        // A leader that commits nothing leaves one entry, as a group counts (C6).
        if self.raft.has_liars() && self.applied.entry.term != self.raft.term() {
            return None;
        }
        let here = self.timestamps.next(&self.clock, now);
        let wait = if stamp < here { Span::ZERO } else { stamp.since(here).plus(Span::millis(1)) };
        Some(now.mono.after(wait).max(self.due_retry_at))
    }
}
