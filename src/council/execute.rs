//! Executes committed positions in order.

use super::session::term_of;
use super::{Answer, Council, Output, Request, STAMPS, Work};
use crate::bounded::List;
use crate::hlc::Stamp;
use crate::id::{Digest, EntryId, Index};
use crate::machine::Outbox;
use crate::pbft::{self, Value};
use crate::state_machine::{Position, StateMachine};
use crate::time::{Instant, Now};

impl<S: StateMachine> Council<S> {
    /// The next position to execute and its value, if it is committed.
    pub(super) fn next(&self) -> Option<(Index, Value)> {
        let index = self.executed.next();
        let value = self.backlog.get(index).map(|it| &it.value).or(self.committed.get(&index));
        value.map(|value| (index, *value))
    }

    /// Executes committed positions in order, one in each step. So the host can take a snapshot,
    /// and answer reads, from the state after exactly that position.
    #[cfg_attr(not(feature = "alloc"), inline(never))]
    pub(super) fn execute<X: Outbox<Output> + ?Sized>(&mut self, now: Now, out: &mut X) {
        self.has_more = false;
        self.backlog.continue_from(self.base());
        let stable = self.pbft.stable();
        let low = stable.checkpoint.index;
        if self.diverged_at.is_some_and(|at| at <= low) || !self.can_continue_from(self.executed) {
            // Keep waiting for a state that is already being fetched, as long as this member can
            // continue from it. A newer one may take just as long.
            if !self.fetching.is_some_and(|it| self.can_continue_from(it.checkpoint.index)) {
                self.fetching = Some(stable);
                out.push(Output::Fetch(stable));
            }
            return;
        }
        if !self.is_sound() {
            return;
        }
        self.fetching = None;
        if self.has_ended() {
            return;
        }
        let Some((index, value)) = self.next() else { return };
        if self.execute_one(now, index, value, out) {
            let interval = u64::from(self.pbft.config().interval);
            // Members never fetch the state of a checkpoint before the stable one.
            if index >= low && index.number().checked_rem(interval) == Some(0) {
                out.push(Output::Snapshot { index, stamp: self.at.stamp });
            }
            self.has_more = self.next().is_some();
        }
    }

    /// Whether this member can continue from the state at a position. Below the stable checkpoint
    /// this requires the next payload after the backlog to be available here, since the other members may have
    /// deleted it.
    fn can_continue_from(&self, state: Index) -> bool {
        let from = self.backlog.reach(state);
        let is_here = |it: &Value| it.is_null() || self.payloads.get(it.digest).is_some();
        from >= self.pbft.stable().checkpoint.index
            || self.committed.get(&from.next()).is_some_and(is_here)
    }

    /// Executes a position if its payload is available, and returns whether it did.
    fn execute_one<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        index: Index,
        value: Value,
        out: &mut X,
    ) -> bool {
        // The stamps of a primary may overlap earlier ones. The stamps of commands rise all the
        // same.
        let term = term_of(self.epoch);
        let next_position = |at: Position, stamp: Stamp| Position {
            entry: EntryId::new(term, at.entry.index.next()),
            stamp: stamp.max(at.stamp.plus(1)),
        };
        let before = self.at.stamp;
        let was_measuring = self.is_measuring();
        let mut known_since = now.mono;
        if !value.is_null() {
            let earlier = self.backlog.get(index).map(|it| &it.batch);
            let Some(batch) = earlier.or(self.payloads.get(value.digest)) else {
                if self.payload_requested < index {
                    self.payload_requested = index;
                    out.push(Output::Payload { index, digest: value.digest });
                }
                return false;
            };
            if self.is_raise(batch) {
                // It may have an old timestamp, and grants nothing. So it must not set the clock back.
                known_since = Instant::ORIGIN;
            } else if self.keeps_steady_clock() {
                known_since = self.known_since(now.mono, batch);
            }
            for (request, nth) in batch.iter().zip(0_u64..) {
                let Request { client, sequence, ref work } = *request;
                // A member that an earlier request of the batch has replaced must not speak for its successor.
                let is_replaced = self.has_ended() && self.machine.has_new_owner(client);
                if is_replaced || !self.answers.is_new(client, sequence) {
                    continue;
                }
                let stamp = value.stamp.plus(STAMPS.saturating_mul(nth));
                if let Some((_, command)) = self.machine.due().filter(|(due, _)| *due <= stamp) {
                    self.at = next_position(self.at, stamp);
                    self.machine.apply(self.at, &command);
                }
                self.at = next_position(self.at, stamp);
                let response = match work {
                    Work::Command(command) => {
                        let further = S::entries_taken_by(command).saturating_sub(1);
                        self.at.entry.index = self.at.entry.index.plus(further);
                        Some(self.machine.apply_request((client, sequence), self.at, command))
                    }
                    Work::Read => None,
                };
                if self.machine.has_failed() {
                    return false;
                }
                self.answers.remember(client, Answer { sequence, at: self.at, response });
                out.push(Output::Reply { client });
            }
        }
        self.executed = index;
        self.time.ordered = self.time.ordered.max(value.stamp);
        if self.has_ended() {
            self.answers.forget(|it| self.machine.has_new_owner(it));
        }
        if self.clock.observe(now, self.at.stamp).is_err() {
            self.clock.raise(self.at.stamp); // The stamp is committed, so it counts.
        }
        if self.keeps_steady_clock() && self.at.stamp > before {
            let steady = &mut self.time.steady;
            let unclamped = *steady;
            let age = now.mono.since(known_since);
            // `now` has the time of the stamps in place of the wall clock.
            steady.clamp(Now { wall: None, ..now }, value.stamp.max(before), self.at.stamp, age);
            // The positions that a view carries over have the timestamps of earlier primaries. A member that executed them late would
            // otherwise leave the view alone, and commit nothing until the next one.
            if !was_measuring || index <= self.pbft.opened() {
                steady.forgive_since(&unclamped);
            }
        }
        self.finish_requests(now, value, out);
        true
    }

    /// Removes executed requests from the pool and stops their timers.
    fn finish_requests<X: Outbox<Output> + ?Sized>(&mut self, now: Now, value: Value, out: &mut X) {
        let mut done: List<Digest, { crate::limits::MOST.batch }> = List::new();
        let earlier = self.backlog.get(self.executed).map(|it| &it.batch);
        if let Some(batch) = earlier.or(self.payloads.get(value.digest)) {
            for request in batch.iter() {
                if let Some(digest) = self.pool.forget(request.client, request.sequence) {
                    // The list has room for a whole batch.
                    let _ = done.push(digest);
                } else if let Some(heir) = self.pool.take_heir(request.client) {
                    // The primary has served the older request, and may never have received this one.
                    self.pbft.renew_timer(heir);
                }
            }
        }
        if !done.is_empty() {
            // The protocol refuses this only after it has stopped, and then has no timers.
            let _ = self.step_pbft(now, pbft::Input::Executed(&done), out);
        }
    }
}
