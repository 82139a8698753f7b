//! The fast path through the usual steps.
//!
//! While a leader is undisputed, nearly every step is one of four: the leader appends entries, a follower appends
//! what follows its last entry, a write becomes durable, or the leader receives an acknowledgement. If nothing
//! else is in progress, most parts of [`Raft::step_in_full`] find nothing to do in such a step.
//! The functions of this file recognise these steps and call only the other parts, in the same order. For any other step they
//! return false, and have changed nothing.
//!
//! So no rule of the protocol is here: each stays in the function that both paths call. A law (`tests/laws`) takes
//! both paths for every generated input, and compares the states, the outputs and the events.

use super::{Input, Message, Output, Raft, Receipt, Role, Write};
use crate::id::{EntryId, Index, Slot, Term};
use crate::machine::{Outbox, Refused};
use crate::time::{Instant, Now};

impl Raft {
    /// Takes a step into an outbox that was checked.
    #[cfg_attr(all(feature = "alloc", not(target_family = "wasm")), inline(always))]
    pub(crate) fn take_step<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        input: &Input,
        out: &mut X,
    ) -> Result<(), Refused> {
        if self.try_fast_path(now, input, out) {
            Ok(())
        } else {
            self.step_in_full(now, *input, out)
        }
    }

    /// Takes a step on the fast path, if that is possible.
    #[cfg_attr(all(feature = "alloc", not(target_family = "wasm")), inline(always))]
    pub(crate) fn try_fast_path<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        input: &Input,
        out: &mut X,
    ) -> bool {
        match input {
            Input::Message { from, message } => {
                self.fast_path_message(now.mono, *from, message, out)
            }
            Input::Propose { count } => self.fast_path_proposal(now.mono, *count, out),
            Input::Persisted(receipt) => self.fast_path_receipt(now.mono, receipt, out),
            _ => false,
        }
    }

    /// The slow path, [`step_in_full`](Self::step_in_full), for replicas. Their outbox has another type for each state machine
    /// and each host, so it is a trait object here, and the protocol is compiled once.
    #[cfg(feature = "alloc")]
    #[inline(never)]
    pub(crate) fn take_slow_path(
        &mut self,
        now: Now,
        input: Input,
        out: &mut dyn Outbox<Output>,
    ) -> Result<(), Refused> {
        self.step_in_full(now, input, out)
    }

    /// A board has one type of outbox. The proof that it cannot panic needs every call to be known.
    #[cfg(not(feature = "alloc"))]
    pub(crate) fn take_slow_path(
        &mut self,
        now: Now,
        input: Input,
        out: &mut impl Outbox<Output>,
    ) -> Result<(), Refused> {
        self.step_in_full(now, input, out)
    }

    /// Takes a message on the fast path, if that is possible. Such a step removes no entries and changes no snapshot.
    #[cfg_attr(all(feature = "alloc", not(target_family = "wasm")), inline(always))]
    pub(crate) fn fast_path_message<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Instant,
        from: Slot,
        message: &Message,
        out: &mut X,
    ) -> bool {
        match *message {
            Message::Append { term, prev, entries, count, commit, round }
                if self.is_undisturbed(now) && self.is_next(from, (term, entries), prev, count) =>
            {
                self.now = now;
                self.record_heard(round);
                if count > 0 {
                    self.log.append(term, u64::from(count));
                }
                let last = self.log.last().index;
                self.record_agreement((prev.index, last), last, commit);
                if count > 0 {
                    self.write_after(prev.index, out);
                }
                self.settle_follower(out);
            }
            Message::Matched { term, matched, round }
                if self.is_undisturbed(now)
                    && term == self.term
                    && self.only_leads()
                    && self.is_other_member(from) =>
            {
                self.now = now;
                self.on_matched(from, term, matched, round, out);
                self.settle_leader(out);
            }
            _ => return false,
        }
        true
    }

    #[cfg_attr(feature = "alloc", inline(always))]
    fn fast_path_proposal<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Instant,
        count: u32,
        out: &mut X,
    ) -> bool {
        if !(self.is_undisturbed(now) && self.only_leads() && self.check_proposal(count).is_ok()) {
            return false;
        }
        self.now = now;
        let before = self.log.last().index;
        self.log.append(self.term, u64::from(count));
        self.write_after(before, out);
        self.settle_leader(out);
        true
    }

    #[cfg_attr(feature = "alloc", inline(always))]
    fn fast_path_receipt<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Instant,
        receipt: &Receipt,
        out: &mut X,
    ) -> bool {
        if !(self.is_undisturbed(now) && (self.only_leads() || self.only_follows(None))) {
            return false;
        }
        self.now = now;
        self.disk.confirm(*receipt, now);
        if self.leads() {
            self.settle_leader(out);
        } else {
            self.settle_follower(out);
        }
        true
    }

    /// Whether the member runs, time passes as usual, and everything was written, the ballot durably.
    #[cfg_attr(feature = "alloc", inline(always))]
    fn is_undisturbed(&self, now: Instant) -> bool {
        self.stopped.is_none()
            && now >= self.now
            && self.election_timer.is_some_and(|timer| now <= timer)
            && self.disk.has_ballot()
            && self.is_written()
    }

    /// Whether this member leads, and nothing but entries and rounds is in progress.
    #[inline]
    fn only_leads(&self) -> bool {
        let newest = self.log.configured();
        newest.at <= self.commit
            && !newest.configuration.is_joint()
            && matches!(&self.role, Role::Leader(leading) if leading.only_replicates())
    }

    /// Whether this member follows `leader`, or any leader, and nothing but its entries is in progress.
    #[inline]
    fn only_follows(&self, leader: Option<Slot>) -> bool {
        matches!(&self.role, Role::Follower(following) if following.only_follows(leader))
    }

    /// Whether a message of the leader continues this log, which ends with an entry of the same term, and the log
    /// has room for all its entries.
    #[cfg_attr(feature = "alloc", inline(always))]
    fn is_next(
        &self,
        from: Slot,
        (term, entries): (Term, Term),
        prev: EntryId,
        count: u32,
    ) -> bool {
        let room = || self.last_index_with_room(term, prev.index, None).above(prev.index);
        (term, entries, prev.term) == (self.term, self.term, self.term)
            && prev == self.log.last()
            && prev.index > Index::ZERO
            && self.only_follows(Some(from))
            && (count == 0 || u64::from(count) <= room())
    }

    /// Writes the entries after `before`, which are of this term. Everything before them was written.
    #[cfg_attr(feature = "alloc", inline(always))]
    fn write_after<X: Outbox<Output> + ?Sized>(&mut self, before: Index, out: &mut X) {
        let (term, first, last) = (self.term, before.next(), self.log.last().index);
        self.output_write(Write::Append { term, first, last }, out);
    }

    #[cfg_attr(all(feature = "alloc", not(target_family = "wasm")), inline(always))]
    fn settle_leader<X: Outbox<Output> + ?Sized>(&mut self, out: &mut X) {
        self.advance_commit();
        self.send_entries(out);
        self.settle_leader_reads(out);
        self.report_commit(out);
    }

    #[cfg_attr(all(feature = "alloc", not(target_family = "wasm")), inline(always))]
    fn settle_follower<X: Outbox<Output> + ?Sized>(&mut self, out: &mut X) {
        self.send_ack(out);
        self.settle_follower_reads(out);
        self.report_commit(out);
    }
}
