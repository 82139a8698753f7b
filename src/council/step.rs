//! A step of a council member: it passes the input to the protocol, and keeps the payloads that this needs.

use super::outbox::ProtocolOutbox;
use super::{Council, Input, Output, Request};
use crate::id::{Digest, Slot};
use crate::machine::{Machine, Outbox, Refused, check_outbox};
use crate::pbft::{self, Known, Message, Phase, Verified, Vote};
use crate::state_machine::StateMachine;
use crate::time::{Instant, Now};

impl<S: StateMachine> Machine for Council<S> {
    type Input<'a> = Input<'a, S::Command>;
    type Output = Output;

    fn step<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        input: Input<'_, S::Command>,
        out: &mut X,
    ) -> Result<(), Refused> {
        check_outbox(out, self.max_outputs())?;
        if self.pbft.stopped().is_some() {
            return Err(Refused::Stopped);
        }
        let wall = now.wall;
        let now = self.stamping_time(now);
        match input {
            // While committed positions wait to be executed, the protocol is given the time but no
            // tick, so that it does not blame the primary for this member's own backlog.
            Input::Tick if self.has_more => self.step_pbft(now, pbft::Input::Executed(&[]), out)?,
            Input::Tick => self.step_pbft(now, pbft::Input::Tick, out)?,
            Input::Message { message, payload } => self.on_message(now, message, payload, out)?,
            Input::ViewChange { change, is_here } => {
                self.step_pbft(now, pbft::Input::ViewChange { change, is_here }, out)?;
            }
            Input::NewView(it) => self.step_pbft(now, pbft::Input::NewView(it), out)?,
            Input::Stable(it) => self.step_pbft(now, pbft::Input::Stable(it), out)?,
            Input::Request { digest, request } => self.request(now, digest, request, out)?,
            Input::Propose { digest, requests } => self.propose(now, digest, requests, out)?,
            Input::Payload { digest, requests } => self.on_payload(now, digest, requests, out)?,
            Input::Stored(it) => self.step_pbft(now, pbft::Input::Checkpointed(it), out)?,
            Input::Restore { checkpoint, bytes } => self.restore(now, checkpoint, bytes, out)?,
            Input::Persisted(it) => self.step_pbft(now, pbft::Input::Persisted(it), out)?,
            Input::PersistFailed => self.step_pbft(now, pbft::Input::PersistFailed, out)?,
            Input::Suspect(it) => self.step_pbft(now, pbft::Input::Suspect(it), out)?,
        }
        self.now = now.mono;
        self.execute(now, out);
        self.watch_time(Now { wall, ..now }, out);
        Ok(())
    }

    fn deadline(&self) -> Option<Instant> {
        // A member that has stopped has no deadline.
        let deadline = self.pbft.deadline()?;
        Some(if self.has_more {
            Instant::ORIGIN
        } else {
            self.word_due().map_or(deadline, |it| it.min(deadline))
        })
    }

    fn max_outputs(&self) -> usize {
        // The outputs of the up to three protocol steps in one council step, and the answers to the
        // requests of one position.
        let answers = crate::limits::MOST.batch;
        self.pbft.max_outputs().saturating_mul(3).saturating_add(answers).saturating_add(4)
    }
}

impl<S: StateMachine> Council<S> {
    /// Steps the protocol, and handles the outputs that are meant for the council.
    pub(super) fn step_pbft<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        input: pbft::Input<'_>,
        out: &mut X,
    ) -> Result<(), Refused> {
        let known = self.known(now.mono, &input);
        let reach = self.reach(now.mono);
        let from = self.base();
        let Self { pbft, committed, diverged_at, .. } = self;
        let most = pbft.config().slots as usize;
        let mut outbox =
            ProtocolOutbox { out, committed, diverged_at, from, most, has_advanced: false };
        pbft.step_knowing(now, input, (known, reach), &mut outbox)?;
        if outbox.has_advanced {
            self.forget_payloads();
        }
        Ok(())
    }

    /// Discards the payloads that neither the protocol nor a committed value needs.
    pub(super) fn forget_payloads(&mut self) {
        let is_committed = |digest| self.committed.values().any(|it| it.digest == digest);
        self.payloads.keep_only(|it| self.pbft.works_on(it) || is_committed(it));
    }

    /// If an input brings a proposal and its payload together: since when this member knows the requests that would be executed.
    fn known(&self, now: Instant, input: &pbft::Input<'_>) -> Option<Known> {
        let digest = match input {
            _ if !S::MEASURES_TIME && !self.lacks_rule() => return None,
            pbft::Input::Propose(value) if self.lacks_rule() => value.digest,
            pbft::Input::Available(digest) => *digest,
            pbft::Input::Message { message, .. } => match message.message() {
                Message::Vote(vote) if self.is_proposal(message.from(), vote) => vote.value.digest,
                _ => return None,
            },
            _ => return None,
        };
        let batch = self.payloads.get(digest)?;
        let since = self.known_since(now, batch);
        Some(Known { digest, since, clockless_until: self.clockless_stamp(batch) })
    }

    /// Whether a vote is a proposal that the protocol may accept.
    fn is_proposal(&self, from: Slot, vote: &Vote) -> bool {
        vote.phase == Phase::Prepare
            && vote.view == self.pbft.view()
            && from == self.pbft.primary()
            && self.pbft.is_in_window(vote.index)
    }

    fn on_message<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        message: Verified<Message>,
        payload: Option<&[Request<S::Command>]>,
        out: &mut X,
    ) -> Result<(), Refused> {
        if self.hear_word(now.mono, message.from(), message.message()) {
            return Ok(());
        }
        let Message::Vote(vote) = *message.message() else {
            return self.step_pbft(now, pbft::Input::Message { message, is_here: false }, out);
        };
        let digest = vote.value.digest;
        let is_proposal = self.is_proposal(message.from(), &vote);
        let is_here = match payload.filter(|_| is_proposal) {
            Some(requests) => self.keep_payload(digest, requests),
            None => self.payloads.get(digest).is_some(),
        };
        let taken = self.step_pbft(now, pbft::Input::Message { message, is_here }, out);
        if is_proposal && !self.pbft.works_on(digest) {
            // The proposal was rejected. Its payload must not take up space.
            self.payloads.forget(digest);
        } else if is_proposal && payload.is_some() && is_here {
            // The payload may have been missing until now, for example of a value that the new-view
            // message determines.
            return self.step_pbft(now, pbft::Input::Available(digest), out);
        }
        taken
    }

    /// Handles a payload that was requested. Any other payload is dropped.
    fn on_payload<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        digest: Digest,
        requests: &[Request<S::Command>],
        out: &mut X,
    ) -> Result<(), Refused> {
        let is_next = self.next().is_some_and(|(_, value)| value.digest == digest);
        if (is_next || self.pbft.works_on(digest)) && self.keep_payload(digest, requests) {
            return self.step_pbft(now, pbft::Input::Available(digest), out);
        }
        Ok(())
    }
}
