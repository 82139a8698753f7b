//! A step of a member: it passes the input to the rule that handles it, and outputs what has changed.

use super::{Input, Message, Output, Raft, Role};
use crate::event::{Event, Ignored, SteppedDown, Stopped};
use crate::id::{EntryId, Members, Slot};
use crate::machine::{Machine, Outbox, Refused, check_outbox};
use crate::time::{Instant, Now};

impl Machine for Raft {
    type Input<'a> = Input;
    type Output = Output;

    #[inline]
    fn step<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        input: Input,
        out: &mut X,
    ) -> Result<(), Refused> {
        check_outbox(out, self.max_outputs())?;
        self.take_step(now, &input, out)
    }

    #[inline]
    fn deadline(&self) -> Option<Instant> {
        match (&self.role, self.election_timer) {
            _ if self.stopped.is_some() => None,
            (_, None) => Some(Instant::ORIGIN),
            _ if self.is_quiesced() => None,
            (Role::Leader(leading), Some(timer)) => Some(timer.min(leading.next_deadline())),
            (_, timer) => timer,
        }
    }

    #[inline]
    fn max_outputs(&self) -> usize {
        // A leader sends each follower two messages and the reply to its read. Besides, a step makes at most three writes (a
        // ballot and two runs), a reply, a message that asks the successor to campaign, and outputs about the role, the
        // commit index, a transfer, a snapshot and reads. With fewer than two followers, a follower's outputs are more.
        self.config.limits.members.saturating_mul(3).saturating_add(10)
    }
}

impl Raft {
    /// Takes any step. [`step`](Machine::step) does the same, but takes the usual steps on a
    /// fast path. Outside of this crate only tests call this, to compare the two.
    ///
    /// # Errors
    /// As [`step`](Machine::step), except that the outbox is not checked.
    #[doc(hidden)]
    #[inline(never)]
    pub fn step_in_full<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        input: Input,
        out: &mut X,
    ) -> Result<(), Refused> {
        self.check(&input)?;
        self.update_time(now, out);
        if self.is_quiesced() {
            if self.take_late_answer(&input) || self.is_canvass_of_former_member(&input) {
                return Ok(());
            }
            self.unquiesce(&input);
        }
        match input {
            Input::Tick => self.tick(out),
            Input::Message { from, message } => {
                if let Some(reply) = self.receive(from, &message, out) {
                    out.push(Output::Send { to: Members::only(from), message: reply });
                }
            }
            Input::Propose { count } => self.log.append(self.term, u64::from(count)),
            Input::Read => self.read(out),
            Input::Persisted(receipt) => self.disk.confirm(receipt, self.now),
            Input::PersistFailed => self.stop(Stopped::WriteFailed, |event| out.event(event)),
            Input::Stored(snapshot) => self.stored(snapshot, out),
            Input::Discard => self.incoming = None,
            Input::Suspect(_) => {}
            Input::StepDown => self.step_down(SteppedDown::Asked, out),
            Input::Reconfigure(configuration) => self.reconfigure(configuration),
            Input::Transfer(to) => self.transfer(to),
        }
        self.settle(out);
        Ok(())
    }

    /// Refuses a request of the host that is not allowed now, before anything changes.
    #[cfg_attr(all(feature = "alloc", not(target_family = "wasm")), inline(always))]
    pub(crate) fn check(&self, input: &Input) -> Result<(), Refused> {
        let not_leader = || Err(Refused::NotLeader { leader: self.leader() });
        if self.stopped.is_some() {
            return Err(Refused::Stopped);
        }
        match input {
            Input::Propose { .. }
            | Input::StepDown
            | Input::Reconfigure(_)
            | Input::Transfer(_)
                if !self.leads() =>
            {
                not_leader()
            }
            Input::Read if self.leader().is_none() => not_leader(),
            Input::Stored(base) if !base.is_coherent(self.term) => Err(Refused::Meaningless),
            Input::Transfer(to) => self.check_transfer(*to),
            Input::Reconfigure(configuration) => self.check_change(configuration),
            Input::Propose { count } => self.check_proposal(*count),
            _ => Ok(()),
        }
    }

    /// Handles a message from another member. The returned reply makes no promise, so it can be sent at once.
    /// Everything else is sent by `settle`.
    fn receive<X: Outbox<Output> + ?Sized>(
        &mut self,
        from: Slot,
        message: &Message,
        out: &mut X,
    ) -> Option<Message> {
        if let Err(why) = self.validate(from, message) {
            out.event(Event::Ignored { from, why });
            return None;
        }
        match *message {
            Message::PreVote { term, last } => Some(self.on_pre_vote(from, term, last)),
            Message::PreVoteReply { term, proposed, granted } => {
                self.on_pre_vote_reply(from, term, proposed, granted, out)
            }
            Message::Vote { term, last, asked_to } => self.on_vote(from, term, last, asked_to, out),
            Message::Campaign { term, last } => self.on_campaign(from, term, last, out),
            Message::VoteReply { term, granted } => self.on_vote_reply(from, term, granted, out),
            Message::Append { .. } | Message::Configure { .. } => {
                self.on_append(from, message, out)
            }
            Message::Matched { term, matched, round } => {
                self.on_matched(from, term, matched, round, out)
            }
            Message::Conflict { term, rejected, hint, round } => {
                self.on_conflict(from, (term, round), rejected, hint, out)
            }
            Message::Chunk { .. } => self.on_chunk(from, message, out),
            Message::Received { term, digest, received, round } => {
                self.on_received(from, (term, round), digest, received, out)
            }
            Message::ReadIndex { term, life, number } => {
                self.on_read_index(from, term, (life, number), out)
            }
            Message::ReadIndexReply { term, life, number, index } => {
                self.on_read_index_reply(from, term, (life, number), index, out)
            }
            Message::Rest { term, last } => self.on_quiesce(from, term, last, out),
            Message::Stale { term } => self.adopt(term, out),
        }
    }

    /// Whether a slot can belong to another member.
    #[inline]
    pub(crate) fn is_other_member(&self, slot: Slot) -> bool {
        slot != self.config.me && slot.position() < self.config.limits.members
    }

    #[inline]
    fn validate(&self, from: Slot, message: &Message) -> Result<(), Ignored> {
        if !self.is_other_member(from) {
            Err(Ignored::Stranger)
        } else if message.term().epoch() != self.term.epoch() {
            Err(Ignored::WrongEpoch)
        } else if !message.is_coherent() {
            Err(Ignored::Malformed)
        } else {
            Ok(())
        }
    }

    /// Outputs every difference between the state and what the host was last told.
    fn settle<X: Outbox<Output> + ?Sized>(&mut self, out: &mut X) {
        if self.stopped.is_some() {
            return self.report_role(out);
        }
        loop {
            self.promote(out);
            if self.leads() {
                self.advance_commit();
                self.leave_joint();
            }
            // A write that is durable at once can elect this member, or commit entries.
            if !self.persist(out) {
                break;
            }
        }
        if self.leads() {
            self.send_entries(out);
            self.send_campaign(out);
            self.step_down_if_removed(out);
        } else {
            self.send_election_messages(out);
            self.send_ack(out);
        }
        self.report_role(out);
        if self.leads() {
            self.settle_leader_reads(out);
        } else {
            self.settle_follower_reads(out);
        }
        self.report_commit(out);
    }

    /// Reports the commit index, as far as the entries are on disk. The host may store what it applies. So this
    /// waits for the ballot, because the member must not keep what it learned in a term and forget the term.
    #[cfg_attr(feature = "alloc", inline(always))]
    pub(super) fn report_commit<X: Outbox<Output> + ?Sized>(&mut self, out: &mut X) {
        let committed = self.commit.min(self.disk.durable());
        if committed > self.reported.commit && self.disk.has_ballot() {
            self.reported.commit = committed;
            out.push(Output::Committed { index: committed });
        }
    }

    fn report_role<X: Outbox<Output> + ?Sized>(&mut self, out: &mut X) {
        let (term, leader) = (self.term, self.leader());
        if self.reported.leader == Some((term, leader)) {
            return;
        }
        self.reported.leader = Some((term, leader));
        out.push(match &self.role {
            Role::Leader(leading) => {
                Output::Leading { barrier: EntryId::new(term, leading.noop_index()) }
            }
            _ => Output::Following { term, leader },
        });
    }
}
