//! Messages of other members: Raft receives the header, and the replica keeps the entries and snapshot bytes that Raft accepts.
//!
//! Before that, the replica removes the entries whose timestamps it refuses: `acceptable_entries`.

use super::raft_outbox::Source;
use super::{Entry, Header, Output, Replica};
use crate::event::{Event, Ignored};
use crate::hlc::Stamp;
use crate::id::{EntryId, Index, Members, Slot, Term};
use crate::machine::{Outbox, Refused};
use crate::raft;
use crate::state_machine::StateMachine;
use crate::time::{Now, Span};

impl<S: StateMachine> Replica<S> {
    /// Takes the step for a message.
    #[inline(never)]
    pub(super) fn take_message<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        from: Slot,
        header: &Header,
        payload: (&[Entry<S::Command>], &[u8]),
        out: &mut X,
    ) -> Result<(), Refused> {
        self.receive(now, from, header, payload, out)?;
        self.finish(now, out);
        Ok(())
    }

    /// Passes a message to Raft, without the entries that this member refuses.
    #[cfg_attr(feature = "alloc", inline(always))]
    fn receive<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        from: Slot,
        header: &Header,
        (entries, chunk): (&[Entry<S::Command>], &[u8]),
        out: &mut X,
    ) -> Result<(), Refused> {
        let mut source = Source::Nothing;
        match header.message {
            // Raft itself replies to messages of former leaders.
            raft::Message::Append { term, prev, entries: of, count, commit, round }
                if (count > 0 || !entries.is_empty()) && term >= self.raft.term() =>
            {
                if count as usize != entries.len() {
                    out.event(Event::Ignored { from, why: Ignored::Malformed });
                    return Ok(());
                }
                source = Source::Entries(prev.index.next(), entries, Span::ZERO);
                let taken =
                    self.acceptable_entries(self.monotonic(now), term, prev, commit, entries, out);
                if taken < count {
                    let (entries, count) = (of, taken);
                    let part = raft::Message::Append { term, prev, entries, count, commit, round };
                    return self.receive_in_full(now, from, &part, (source, chunk), out);
                }
            }
            raft::Message::Configure { term, prev, committed, .. } if term >= self.raft.term() => {
                if entries.len() != 1 {
                    out.event(Event::Ignored { from, why: Ignored::Malformed });
                    return Ok(());
                }
                let commit = if committed { prev.index.next() } else { Index::ZERO };
                source = Source::Entries(prev.index.next(), entries, Span::ZERO);
                if self.acceptable_entries(self.monotonic(now), term, prev, commit, entries, out)
                    == 0
                {
                    let (entries, count, commit, round) = (prev.term, 0, Index::ZERO, 0);
                    let empty = raft::Message::Append { term, prev, entries, count, commit, round };
                    return self.receive_in_full(now, from, &empty, (source, chunk), out);
                }
            }
            raft::Message::Chunk { length, .. } if length as usize != chunk.len() => {
                out.event(Event::Ignored { from, why: Ignored::Malformed });
                return Ok(());
            }
            raft::Message::Conflict { term: Term::ZERO, .. } => {
                header.word().into_iter().for_each(|word| self.hear_time(now, from, word, out));
                return Ok(());
            }
            raft::Message::Matched { term, .. } | raft::Message::Conflict { term, .. }
                if term == self.raft.term() =>
            {
                let others = self.refused_by.without(from);
                self.refused_by = if header.early { others.with(from) } else { others };
            }
            raft::Message::PreVoteReply { .. } if !self.raft.has_liars() => {
                self.timestamps.note_program(from, header.bare);
            }
            raft::Message::VoteReply { .. } if !self.raft.has_liars() => {
                self.timestamps.note_vote(from);
                self.prepare_to_lead(now);
            }
            // The word leaves before the vote, because the first entry of the new leader sets the clocks of its followers.
            raft::Message::PreVote { last, .. } | raft::Message::Vote { last, .. }
                if last >= self.raft.log().last() && self.raft.is_other_member(from) =>
            {
                self.tell_time(now, Members::only(from), false, out);
            }
            _ => {}
        }
        if now.mono >= self.now {
            let (raft, mut raft_out) = self.raft_with_outbox(now, source, out);
            if raft.fast_path_message(now.mono, from, &header.message, &mut raft_out) {
                return Ok(());
            }
        }
        self.receive_in_full(now, from, &header.message, (source, chunk), out)
    }

    /// Passes any message to Raft, and keeps the snapshot chunk in it if Raft accepts that.
    #[inline(never)]
    fn receive_in_full<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        from: Slot,
        message: &raft::Message,
        (source, chunk): (Source<'_, S::Command>, &[u8]),
        out: &mut X,
    ) -> Result<(), Refused> {
        if let raft::Message::Received { .. } = message {
            self.renew_snapshot(from, out);
        }
        let input = raft::Input::Message { from, message: self.with_early_chunks(*message) };
        let (raft, mut raft_out) = self.raft_with_outbox(now, source, out);
        let before = raft.incoming();
        raft.take_slow_path(raft_out.now, input, &mut raft_out)?;
        self.match_log();
        self.ask_for_time(now, out);
        self.receive_chunk(now, before, message, chunk, out)
    }

    /// How many of a leader's entries this member accepts: those that fit, and whose timestamps are not too
    /// far ahead. Committed entries are accepted whatever their timestamp, unless the leader may lie
    /// about what is committed: one false timestamp would end every lease.
    fn acceptable_entries<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        term: Term,
        prev: EntryId,
        commit: Index,
        entries: &[Entry<S::Command>],
        out: &mut X,
    ) -> u32 {
        let most = self.raft.most_entries() as u64;
        let end = self.raft.log().start().index.plus(most);
        let mut last_stamp = self.window.get(prev.index).map_or(Stamp::ZERO, |entry| entry.stamp);
        let mut index = prev.index;
        let mut admitted = 0_u32;
        let commit = if self.raft.has_liars() { Index::ZERO } else { commit };
        let reached = self.timestamps.steady.read(now.mono);
        self.from_raft.refusing = None;
        for entry in entries {
            index = index.next();
            if index > end || entry.stamp <= last_stamp {
                break;
            }
            if index > commit
                && entry.stamp.time() > reached
                && !self.accepts_stamp(now, entry.stamp)
            {
                out.event(Event::StampTooEarly { index });
                self.timestamps.steady.questions.ask();
                self.from_raft.refusing = core::num::NonZeroU64::new(term.number());
                break;
            }
            last_stamp = entry.stamp;
            admitted = admitted.saturating_add(1);
        }
        admitted
    }
}
