//! A step of a member: it passes the input on, and then makes the replica follow the charter.

use super::forged::{is_forged, is_reserved_request};
use super::outbox::{Drain, GroupOutbox};
use super::{Charter, Command, Group, HashFunction, Input, Mode, Output};
use crate::event::{Event, Ignored};
use crate::id::Members;
use crate::machine::{Machine, Outbox, Refused, check_outbox};
use crate::replica;
use crate::state_machine::StateMachine;
use crate::time::{Instant, Now};

/// How many replica steps one step of the group takes at most.
const SUBSTEPS: usize = 8;

impl<S: StateMachine<Command: Command>, H: HashFunction> Machine for Group<S, H> {
    type Input<'a> = Input<'a, S::Command, H>;
    type Output = Output;

    fn step<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        input: Input<'_, S::Command, H>,
        out: &mut X,
    ) -> Result<(), Refused> {
        check_outbox(out, self.max_outputs())?;
        self.step_draining(now, &input, out, |_, _| ())
    }

    fn deadline(&self) -> Option<Instant> {
        if self.replica.raft().stopped().is_some() {
            return None;
        }
        self.schedule.deadline(self.replica.deadline())
    }

    fn max_outputs(&self) -> usize {
        let own = self.replica.raft().config().limits.members.saturating_add(7);
        self.replica.max_outputs().saturating_mul(SUBSTEPS).saturating_add(own)
    }
}

impl<S: StateMachine<Command: Command>, H: HashFunction> Group<S, H> {
    /// A step with an outbox that has room for only [`UNDRAINED`](super::UNDRAINED) outputs. Without an allocator, the group lets `drain`
    /// empty it between the steps of the replica.
    #[inline(always)]
    pub(crate) fn step_draining<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        input: &Input<'_, S::Command, H>,
        out: &mut X,
        drain: Drain<Self, X>,
    ) -> Result<(), Refused> {
        if self.replica.raft().stopped().is_some() {
            return Err(Refused::Stopped);
        }
        let is_word = self.hear_word(now, input);
        let is_steady = !is_word && self.is_steady(now, input);
        if !is_steady {
            self.schedule.unsettle();
        }
        let mode = if is_steady { Mode::Open } else { self.mode() };
        let takes_part = mode == Mode::Open;
        let out = &mut GroupOutbox { out, drain, is_silent: !takes_part };
        match (input, mode) {
            _ if is_word => {}
            (Input::Charter(charter), _) => self.learn(charter),
            (&Input::Request { client, sequence }, _) => self.expect(client, sequence),
            (Input::Wish, _) => self.epoch.ask_to_close(),
            (&Input::Accused(members), _) => self.leaders.accuse(members),
            (&Input::Newcomer(node), _) => self.welcome(node),
            (&Input::Certify { epoch }, _) => self.want_state(epoch),
            (&Input::HeldBack { from, word }, _) => self.hear_older_program(now, from, word, out),
            (&Input::Fetch { from, request }, _) => self.hear_fetch(now, from, request, out),
            (&Input::Segment { from, segment, entries }, Mode::Behind) => {
                self.receive_segment(now, from, (segment, entries), out)?;
            }
            (Input::State(bytes), Mode::Behind) => self.receive_state(now, bytes, out),
            (Input::Tick | Input::Replica(replica::Input::Tick), _) if takes_part => {
                // After too many leaders that failed, one more would leave entries that no report can show (C6).
                if self.has_room() {
                    self.replica.step(now, replica::Input::Tick, out)?;
                }
            }
            // Not needed any more, or nothing to do: the rest of the step looks at the time.
            (
                Input::Critical
                | Input::Segment { .. }
                | Input::State(_)
                | Input::Tick
                | Input::Replica(replica::Input::Tick),
                _,
            ) => {}
            (Input::Replica(input), _) => self.step_replica(now, takes_part, input, out)?,
        }
        if let Some(held) = self.replica.take_held() {
            self.make_room(out);
            self.commit_proposals(now, held, out)?;
        }
        if is_steady {
            return Ok(());
        }
        self.watch_reads(now, input);
        let now = self.schedule.advance(now);
        self.settle(now, out)
    }

    /// Takes over what the charter says.
    #[inline(never)]
    fn learn(&mut self, charter: &Charter<S::Command, H>) {
        let had_reported = self.decided.has_reported();
        let news = self.decided.learn(charter, self.me());
        self.older.learn_rules();
        self.certified.set_blocks(charter.long_blocks());
        if news.has_opening {
            self.epoch.end();
            self.leaders.forgive();
            self.older.begin_epoch();
            let turn = (self.opening().epoch as usize).wrapping_add(self.me().position());
            let holders = charter.appointment().map_or(Members::NONE, |it| it.holders);
            self.fetcher.prefer(holders.without(self.me()), turn);
            let is_counted = had_reported || holders.contains(self.me());
            let known_since = self.decrees.knew_at(self.opening().commands.len(), is_counted);
            self.decrees.begin_epoch(known_since.filter(|_| news.has_no_gap));
            self.progress.trust_council();
        }
        self.decrees.recognize(charter, self.epoch.expected());
        if news.has_checkpoint {
            self.fetcher.stop_waiting_for_state();
        }
    }

    /// Passes an input to the replica. Only the disk is heard in all modes (C2).
    #[cfg_attr(feature = "alloc", inline(always))]
    fn step_replica<X: Outbox<replica::Output> + ?Sized>(
        &mut self,
        now: Now,
        takes_part: bool,
        input: &replica::Input<'_, S::Command>,
        out: &mut X,
    ) -> Result<(), Refused> {
        use replica::Input as In;
        match *input {
            In::Persisted(_) | In::PersistFailed => self.replica.take_step(now, input, out),
            In::Stored(snapshot) => {
                self.snapshots.confirm(snapshot);
                Ok(())
            }
            In::Message { from, ref header, entries, .. } => {
                let end = self.opening().end.entry.index;
                let known = self.decided.known(self.replica.state().group_version());
                if is_forged::<S>(header, entries, (end, known))
                    || self.refuses_withholder(from, &header.message)
                {
                    out.event(Event::Ignored { from, why: Ignored::Impossible });
                } else if !entries.is_empty() && !self.schedule.is_steady() && !self.has_room() {
                    out.event(Event::Ignored { from, why: Ignored::NoRoom });
                } else if takes_part {
                    self.replica.take_step(now, input, out)?;
                } else {
                    self.overhear(header.message.term());
                }
                Ok(())
            }
            In::Admit { .. } | In::Dismiss(_) | In::Reconfigure(_) => Err(Refused::Meaningless),
            In::Submit { requests }
                if requests.iter().any(|it| {
                    is_reserved_request::<S>(
                        it,
                        self.decided.known(self.replica.state().group_version()),
                    )
                }) =>
            {
                Err(Refused::Meaningless)
            }
            _ if !takes_part => Err(Refused::NotLeader { leader: None }),
            In::Submit { requests } => self.propose(now, (input, requests.len()), out),
            _ => self.replica.take_step(now, input, out),
        }
    }

    /// Makes the replica follow the charter, and outputs every difference that the host must know.
    #[inline(never)]
    fn settle<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        out: &mut GroupOutbox<'_, Self, X>,
    ) -> Result<(), Refused> {
        out.is_silent = !self.takes_part();
        if self.replica.raft().term().epoch() < self.opening().epoch {
            // First, so that this member proposes nothing more in the epoch before.
            self.make_room(out);
            self.replica.enter_epoch(now, self.opening().epoch, out)?;
        }
        self.compact(now, out)?;
        if !self.certified.ends_at(&self.opening().end) {
            match self.fetcher.retry_at() {
                None => self.install(now, out)?,
                Some(at) if at <= now.mono => self.fetch_again(now, out)?,
                Some(_) => {}
            }
        } else if !(self.needs_state_for_room() && self.mode() == Mode::Behind) {
            self.fetcher.stop();
        } else if self.fetcher.retry_at().is_none_or(|at| at <= now.mono) {
            self.fetch_state(now, out);
        }
        self.make_room(out);
        self.answer_early_fetches(now, out);
        self.take_checkpoint(now, out);
        self.certified.hash::<S, H>(&self.replica);
        self.watch_time(now, out);
        self.hand_over_in_doubt(now, out)?;
        self.appoint(now, out)?;
        self.watch_leader(now);
        self.watch_start(now);
        self.watch_interruption(now);
        self.close(now, out)?;
        self.campaign(now, out)?;
        self.watch_progress(now);
        self.watch_council(now, out);
        self.send_decree(now, out);
        self.look_ahead(now);
        Ok(())
    }
}
