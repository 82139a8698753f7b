//! A step of a member: it passes the input to the rule that handles it, and advances the protocol.

use super::{Input, Known, Message, Output, Pbft, Reach, Verified, copies};
use crate::event::{Event, Ignored, Stopped, ViewLeft};
use crate::limits::{Limit, REQUESTS};
use crate::machine::{Machine, Outbox, Refused, check_outbox};
use crate::time::{Instant, Now};

impl Machine for Pbft {
    type Input<'a> = Input<'a>;
    type Output = Output;

    fn step<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        input: Input<'_>,
        out: &mut X,
    ) -> Result<(), Refused> {
        self.step_knowing(now, input, (None, None), out)
    }

    fn deadline(&self) -> Option<Instant> {
        if self.stopped.is_some() {
            return None;
        }
        let resend = self.pace.due().unwrap_or(Instant::ORIGIN);
        let request = self.requests.deadline(self.timeout()).filter(|_| self.is_active());
        // A host may repeat its request for a state with each tick.
        let fetch = self.is_fetching().then(|| self.now.after(self.config.resend));
        let others = [self.new_view_due, self.turn_ends, request, fetch, self.stamp_due()];
        Some(others.into_iter().flatten().fold(resend, Instant::min))
    }

    fn max_outputs(&self) -> usize {
        // For each position: two writes, two votes, one commit. Then: leaving and entering a view,
        // a checkpoint with its write and its effects, retransmitted votes, and a forwarded message
        // for each request.
        (self.config.slots as usize)
            .saturating_mul(5)
            .saturating_add(REQUESTS + copies::BURST * 2 + 24)
    }
}

impl Pbft {
    /// A step in which this member also learns since when it knows the requests of a payload, and what its steady clock allows.
    pub(crate) fn step_knowing<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        input: Input<'_>,
        (known, reach): (Option<Known>, Option<Reach>),
        out: &mut X,
    ) -> Result<(), Refused> {
        check_outbox(out, self.max_outputs())?;
        self.check(&input)?;
        self.reach = reach;
        self.note_time(now, out);
        let before = self.progress();
        match input {
            Input::Tick => self.tick(out),
            Input::Message { message, is_here } => self.receive(&message, is_here, out),
            Input::ViewChange { change, is_here } => {
                self.on_view_change(change.from(), change.message(), is_here, out);
            }
            Input::NewView(new_view) => self.on_new_view(new_view.from(), new_view.message(), out),
            Input::Stable(stable) => self.on_stable(stable),
            Input::Propose(value) => self.propose(value),
            Input::Request(request) => self.requests.watch(request, self.now),
            Input::Executed(requests) => self.requests.forget(requests),
            Input::Available(digest) => self.on_available(digest),
            Input::Checkpointed(checkpoint) => self.on_own_checkpoint(checkpoint),
            Input::Persisted(receipt) => self.disk.confirm(receipt),
            Input::PersistFailed => self.stop(Stopped::WriteFailed, out),
            Input::Suspect(slot) => self.suspect(slot, out),
        }
        if let Some(known) = known {
            self.note_known(known);
        }
        self.settle(out);
        self.plan_status(&before);
        Ok(())
    }

    /// Refuses an invalid input before anything changes.
    fn check(&self, input: &Input<'_>) -> Result<(), Refused> {
        let reason = match input {
            _ if self.stopped.is_some() => Refused::Stopped,
            Input::Propose(_) if !self.leads() => {
                let leader = Some(self.primary()).filter(|it| *it != self.config.me);
                Refused::NotLeader { leader }
            }
            Input::Propose(value) if value.is_null() || value.stamp <= self.stamped => {
                Refused::Meaningless
            }
            Input::Propose(_) if self.proposed >= self.window.high() => Refused::Full(Limit::Slots),
            Input::Request(request) if !self.requests.has_room_for(*request) => {
                Refused::Full(Limit::Watched)
            }
            Input::Checkpointed(it) if it.index > self.window.high() => Refused::Meaningless,
            _ => return Ok(()),
        };
        Err(reason)
    }

    /// Records the time. If this member was paused for longer than the timeout, it restarts its
    /// timers instead of blaming the primary. A late tick alone is no pause: if the host gave other
    /// inputs with the time since then, this member was running and did wait.
    fn note_time<X: Outbox<Output> + ?Sized>(&mut self, now: Now, out: &mut X) {
        let seen = self.now;
        self.now = seen.max(now.mono);
        self.wall = now.wall;
        if self.pace.yields(&self.config) {
            self.forget_old_queues();
        }
        let Some(due) = self.deadline().filter(|_| self.pace.due().is_some()) else {
            // In the first step: send the status at once, so that messages from before a restart
            // are retransmitted.
            self.pace.start(self.now, &self.config);
            return;
        };
        let late = self.now.since(due.max(seen));
        if late > self.config.timeout {
            out.event(Event::Overslept { late });
            self.pace.start(self.now, &self.config);
            self.requests.restart_timers(self.now);
            self.new_view_due = self.new_view_due.map(|_| self.now.after(self.timeout()));
        }
    }

    fn tick<X: Outbox<Output> + ?Sized>(&mut self, out: &mut X) {
        if self.new_view_due.is_some_and(|by| self.now >= by) {
            self.view_timed_out(out);
        } else if self.turn_ends.is_some_and(|at| self.now >= at) {
            self.leave_view(self.view.next(), ViewLeft::TurnOver, out);
        } else if self.is_active() {
            self.check_requests(out);
        }
        if self.pace.due().is_some_and(|at| self.now >= at) {
            self.retransmit(out);
        }
    }

    /// Handles a message that is not a view-change or new-view message.
    fn receive<X: Outbox<Output> + ?Sized>(
        &mut self,
        message: &Verified<Message>,
        is_here: bool,
        out: &mut X,
    ) {
        let from = message.from();
        let taken = match *message.message() {
            _ if !self.others().contains(from) => Err(Ignored::Stranger),
            Message::Vote(vote) => self.on_vote(from, vote, is_here, out),
            Message::Checkpoint(checkpoint) => self.on_checkpoint(from, checkpoint, out),
            Message::Status(status) => self.on_status(from, status, out),
        };
        if let Err(why) = taken {
            out.event(Event::Ignored { from, why });
        }
    }

    /// Advances the protocol as far as the state allows, and outputs what has not been sent or
    /// reported.
    fn settle<X: Outbox<Output> + ?Sized>(&mut self, out: &mut X) {
        if self.stopped.is_some() {
            return;
        }
        // Send the own checkpoint before counting it, since its signature may become part of a
        // certificate.
        self.send_checkpoint(out);
        self.count_checkpoints(out);
        self.join_later_view(out);
        self.advance_view_change(out);
        // Before the votes, since a member that has not entered the view ignores votes in it.
        self.send_view(out);
        if self.is_active() {
            self.vote(out);
            self.prepare(out);
        }
        self.commit(out);
    }
}
