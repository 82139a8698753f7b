//! A step of a replica: it passes the input to Raft, and then acts on what Raft has output.

use super::raft_outbox::{RaftOutbox, Source};
use super::{Input, Output, Replica};
use crate::event::Stopped;
use crate::machine::{Machine, Outbox, Refused, check_outbox};
use crate::membership::roster;
use crate::raft::{self, Raft, Receipt};
use crate::state_machine::StateMachine;
use crate::time::{Instant, Now};

impl<S: StateMachine> Machine for Replica<S> {
    type Input<'a> = Input<'a, S::Command>;
    type Output = Output;

    #[cfg_attr(feature = "alloc", inline(always))]
    fn step<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        input: Input<'_, S::Command>,
        out: &mut X,
    ) -> Result<(), Refused> {
        check_outbox(out, self.max_outputs())?;
        if self.raft.stopped().is_some() {
            return Err(Refused::Stopped);
        }
        self.take_step(now, &input, out)
    }

    fn deadline(&self) -> Option<Instant> {
        match (self.raft.deadline(), self.due_at) {
            (of_raft, Some(due_at)) if self.raft.stopped().is_none() => {
                Some(of_raft.map_or(due_at, |at| at.min(due_at)))
            }
            (of_raft, _) => of_raft,
        }
    }

    fn max_outputs(&self) -> usize {
        // Raft steps for the input. It steps again if the leader proposes an entry of its own or changes the configuration: that
        // makes two more messages to each follower, and up to four other outputs. Reads are not answered again. If the leader
        // steps down after that, it reports its role. Then: requests submitted; and snapshot stored, entries applied and reads
        // served, each for at most two reasons.
        let followers = self.raft.config().limits.members.saturating_sub(1);
        self.raft.max_outputs().saturating_add(followers.saturating_mul(2)).saturating_add(12)
    }
}

impl<S: StateMachine> Replica<S> {
    /// Takes a step of a replica that has not stopped, into an outbox that was checked. The commonest inputs have functions of
    /// their own. Where the host's input is known, the compiler removes this choice and the copy of the input.
    #[cfg_attr(all(feature = "alloc", not(target_family = "wasm")), inline(always))]
    pub(crate) fn take_step<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        input: &Input<'_, S::Command>,
        out: &mut X,
    ) -> Result<(), Refused> {
        match *input {
            Input::Message { from, ref header, entries, chunk } => {
                self.take_message(now, from, header, (entries, chunk), out)
            }
            Input::Persisted(ref receipt) => self.take_receipt(now, receipt, out),
            Input::Submit { requests } => self.take_requests(now, requests, out),
            _ => self.take_other(now, input, out),
        }
    }

    /// Takes the step for a durable write.
    #[inline(never)]
    fn take_receipt<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        receipt: &Receipt,
        out: &mut X,
    ) -> Result<(), Refused> {
        let (raft, mut raft_out) = self.raft_with_outbox(now, Source::Nothing, out);
        if !raft.try_fast_path(raft_out.now, &raft::Input::Persisted(*receipt), &mut raft_out) {
            raft.take_slow_path(raft_out.now, raft::Input::Persisted(*receipt), &mut raft_out)?;
        }
        self.match_log();
        self.finish(now, out);
        Ok(())
    }

    #[inline(never)]
    fn take_other<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        input: &Input<'_, S::Command>,
        out: &mut X,
    ) -> Result<(), Refused> {
        match *input {
            // `take_step` passes these to their own functions.
            Input::Message { .. } | Input::Persisted(_) | Input::Submit { .. } => {}
            Input::Tick => self.tick(now, out)?,
            Input::Read => self.step_raft(now, raft::Input::Read, Source::Nothing, out)?,
            Input::PersistFailed => {
                self.step_raft(now, raft::Input::PersistFailed, Source::Nothing, out)?;
            }
            Input::Stored(snapshot) => {
                self.stored(now, snapshot, out)?;
                // Only a snapshot makes room in a full log. Under load the clients fill it again before the
                // next heartbeat, so the leader's own entries go first.
                self.due_retry_at = Instant::ORIGIN;
                self.propose_own(now, out)?;
            }
            Input::Suspect(slot) => {
                self.step_raft(now, raft::Input::Suspect(slot), Source::Nothing, out)?;
            }
            Input::StepDown => self.step_raft(now, raft::Input::StepDown, Source::Nothing, out)?,
            Input::Transfer(to) => {
                self.step_raft(now, raft::Input::Transfer(to), Source::Nothing, out)?;
            }
            Input::Admit { life, address, founder, replaces } => {
                self.admit_member(now, (life, address), founder, replaces, out)?;
            }
            Input::Dismiss(life) => {
                self.propose_roster_change(now, roster::Command::Dismiss(life), out)?;
            }
            Input::Reconfigure(to) => {
                self.step_raft(now, raft::Input::Reconfigure(to), Source::Nothing, out)?;
            }
        }
        self.finish(now, out);
        Ok(())
    }

    #[inline(never)]
    fn tick<X: Outbox<Output> + ?Sized>(&mut self, now: Now, out: &mut X) -> Result<(), Refused> {
        if self.raft.leader().is_none() {
            self.prepare_to_lead(now);
        }
        self.step_raft(now, raft::Input::Tick, Source::Nothing, out)?;
        self.follow_wall(self.monotonic(now));
        self.ask_for_time(now, out);
        self.propose_own(now, out)
    }

    /// Lets Raft take a step, and adapts the window to its log.
    pub(super) fn step_raft<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        input: raft::Input,
        source: Source<'_, S::Command>,
        out: &mut X,
    ) -> Result<(), Refused> {
        if now.mono < self.now {
            self.raft.check(&input)?; // A refusal must not end the read lease.
        }
        let (raft, mut out) = self.raft_with_outbox(now, source, out);
        if let raft::Input::Reconfigure(next) = &input {
            out.witnesses = out.witnesses.and(next.witnesses());
        }
        raft.take_slow_path(out.now, input, &mut out)?;
        self.match_log();
        Ok(())
    }

    /// Prepares a step of Raft. The caller must call `match_log` after any step that may remove entries or move the log start.
    #[cfg_attr(feature = "alloc", inline(always))]
    pub(super) fn raft_with_outbox<'a, X: ?Sized>(
        &'a mut self,
        now: Now,
        source: Source<'a, S::Command>,
        out: &'a mut X,
    ) -> (&'a mut Raft, RaftOutbox<'a, S, X>) {
        let forward = self.monotonic(now);
        if now.mono < forward.mono {
            self.raft.clock_went_back(forward.mono);
        }
        let out = RaftOutbox {
            window: &mut self.window,
            clock: &mut self.clock,
            timestamps: &mut self.timestamps,
            from_raft: &mut self.from_raft,
            source,
            witnesses: self.raft.configuration().witnesses(),
            now: forward,
            out,
        };
        (&mut self.raft, out)
    }

    #[inline]
    pub(super) fn match_log(&mut self) {
        self.window.match_log(self.raft.log().start().index, self.raft.log().last().index);
    }

    /// Ends a step.
    #[cfg_attr(all(feature = "alloc", not(target_family = "wasm")), inline(always))]
    pub(super) fn finish<X: Outbox<Output> + ?Sized>(&mut self, now: Now, out: &mut X) {
        let now = self.monotonic(now);
        self.now = now.mono;
        self.settle(now, out);
    }

    /// Acts on Raft's latest outputs, and outputs every difference between the state and what the host was
    /// last told.
    #[cfg_attr(all(feature = "alloc", not(target_family = "wasm")), inline(always))]
    fn settle<X: Outbox<Output> + ?Sized>(&mut self, now: Now, out: &mut X) {
        let before = self.applied.entry.index;
        self.apply(out);
        if self.raft.stopped().is_some() {
            return;
        }
        self.step_down_if_refused(now, out);
        #[cfg(feature = "alloc")]
        self.window.free_some();
        self.take_snapshot(out);
        if before < self.applied.entry.index {
            self.shorten_heavy_log(before, out);
        }
        self.report_reads(out);
        if S::MEASURES_TIME {
            self.follow_wall(now);
        }
        self.due_at = self.next_due(now);
        self.watch_size(out);
        if S::MEASURES_TIME {
            self.ask_for_time(now, out);
        }
    }

    /// Stops for good, and reports it to clients whose requests or reads wait. (If Raft itself stops, it does
    /// the same.)
    pub(crate) fn stop<X: Outbox<Output> + ?Sized>(&mut self, out: &mut X) {
        self.raft.stop(Stopped::Corrupt, |event| out.event(event));
        out.push(Output::Following { leader: None });
    }
}
