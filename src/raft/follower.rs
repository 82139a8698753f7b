//! A follower: it appends what its leader sends, and acknowledges it (dissertation 3.5).
//!
//! A follower truncates its log only where the leader's entry is a different one, and never at or below the
//! commit index. It acknowledges entries that match the leader's log *and* are on disk, and only once its
//! ballot is on disk too.

use super::byzantine::Liars;
use super::read::FollowerReads;
use super::{Configuration, Message, Output, Raft, Role};
use crate::event::{Event, Ignored, Stopped};
use crate::id::{EntryId, Index, Members, Slot, Term};
use crate::machine::Outbox;
use crate::time::Instant;

/// The state that only a follower has.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Following {
    leader: Option<Slot>,
    /// When the last message from the leader arrived.
    heard: Instant,
    /// This member voted in the current term and has not sent the reply yet.
    pub(super) vote_reply_pending: bool,
    /// The highest index up to which the log agrees with the leader's.
    matched: Index,
    /// The highest index that was acknowledged, or that will be together with entries now being written.
    acked: Index,
    /// The newest round received from the leader.
    round: u64,
    /// The leader expects an acknowledgement.
    ack_pending: bool,
    /// The reads of this follower.
    pub(super) reads: FollowerReads,
    /// The leader has quiesced the group, so this follower expects no heartbeats.
    pub(super) quiesced: bool,
}

impl Following {
    pub(super) const fn no_leader() -> Self {
        Self {
            leader: None,
            heard: Instant::ORIGIN,
            vote_reply_pending: false,
            matched: Index::ZERO,
            acked: Index::ZERO,
            round: 0,
            ack_pending: false,
            reads: FollowerReads::NONE,
            quiesced: false,
        }
    }

    /// Follows a leader whose log is known to agree with this one up to `matched`, and tells it so.
    pub(super) const fn appointed(leader: Slot, matched: Index, now: Instant) -> Self {
        Self { leader: Some(leader), heard: now, matched, ack_pending: true, ..Self::no_leader() }
    }

    pub(super) const fn leader(&self) -> Option<Slot> {
        self.leader
    }

    /// The highest index up to which the log agrees with the leader's.
    pub(super) const fn matched(&self) -> Index {
        self.matched
    }

    /// Whether this member follows `leader`, and nothing but its entries is in progress.
    #[inline]
    pub(super) fn only_follows(&self, leader: Option<Slot>) -> bool {
        self.leader.is_some()
            && leader.is_none_or(|leader| self.leader == Some(leader))
            && !self.vote_reply_pending
            && !self.quiesced
    }

    /// When the last message from the leader arrived. None without a leader.
    pub(super) fn heard(&self) -> Option<Instant> {
        self.leader.map(|_| self.heard)
    }

    /// Resets the points in time from which this follower waits to `now`.
    pub(super) const fn without_time(&mut self, now: Instant) {
        self.heard = now;
        self.reads.restart_waits(now);
    }

    /// Records the round of a message from the leader. A new round must be acknowledged.
    #[inline]
    pub(super) fn record_round(&mut self, round: u64) {
        if round > self.round {
            self.round = round;
            self.ack_pending = true;
            self.reads.request_again();
        }
    }

    /// Records that the log agrees with the leader's up to `index`.
    #[inline]
    pub(super) fn record_match(&mut self, index: Index) {
        self.matched = self.matched.max(index);
    }

    /// Acknowledges again, because the leader has sent entries that were already acknowledged.
    pub(super) const fn acknowledge_again(&mut self) {
        self.ack_pending = true;
    }
}

impl Raft {
    /// Follows the sender of a message that only a leader sends, for the message's term.
    ///
    /// `Err` holds the reply, if any, to a sender that is not the leader of the current term.
    pub(super) fn follow<X: Outbox<Output> + ?Sized>(
        &mut self,
        from: Slot,
        term: Term,
        round: u64,
        out: &mut X,
    ) -> Result<(), Option<Message>> {
        if term < self.term {
            // This tells a former leader that there is a newer term.
            return Err(Some(Message::Stale { term: self.term }));
        }
        self.adopt(term, out);
        let has_other = self.leader().is_some_and(|leader| leader != from);
        if self.leads() || has_other {
            out.event(Event::Ignored { from, why: Ignored::Impossible });
            return Err(None);
        }
        if !matches!(&self.role, Role::Follower(following) if following.leader.is_some()) {
            self.role = Role::Follower(Following { leader: Some(from), ..Following::no_leader() });
        }
        self.record_heard(round);
        Ok(())
    }

    /// Records that a message of the leader arrived. With it begins the promise to vote for no other candidate.
    #[cfg_attr(feature = "alloc", inline(always))]
    pub(super) fn record_heard(&mut self, round: u64) {
        self.promised_until = self.now.after(self.config.election_timeout);
        self.reset_election_timer();
        if let Role::Follower(following) = &mut self.role {
            following.heard = self.now;
            following.record_round(round);
        }
    }

    pub(super) fn on_append<X: Outbox<Output> + ?Sized>(
        &mut self,
        from: Slot,
        message: &Message,
        out: &mut X,
    ) -> Option<Message> {
        let (term, prev, entries, count, commit, round) = match *message {
            Message::Append { term, prev, entries, count, commit, round } => {
                (term, prev, entries, count, commit, round)
            }
            Message::Configure { term, prev, of, committed, .. } => {
                let commit = if committed { prev.index.next() } else { Index::ZERO };
                (term, prev, of, 1, commit, 0)
            }
            _ => return None,
        };
        let configuration = match message {
            Message::Configure { configuration, .. } => Some(configuration),
            _ => None,
        };
        if let Err(answer) = self.follow(from, term, round, out) {
            return answer;
        }
        let (start, last) = (self.log.start(), prev.index.plus(u64::from(count)));
        let lowest = EntryId::new(entries, prev.index.next().max(start.index));
        if self.contradicts_commit(prev)
            || (lowest.index <= last && self.contradicts_commit(lowest))
        {
            return self.stop_on_conflict(from, out);
        }
        // Entries before the log start are committed, so they are the same in every log.
        if prev.index >= start.index && !self.log.contains(prev) {
            let (hint, round) = (self.log.could_match(prev), self.round_for_reply());
            return Some(Message::Conflict { term, rejected: prev.index, hint, round });
        }
        let first = prev.index.max(start.index).next();
        let agreed = match self.log.first_mismatch(first, last, entries) {
            Some(from_here) => self.accept(from, (from_here, last), entries, configuration, out),
            None => last,
        };
        self.record_agreement((prev.index, last), agreed, commit);
        None
    }

    /// Records that the log agrees with the leader's up to `agreed`, and is committed up to `commit` there. The
    /// leader has sent the entries after `before` and up to `last`.
    #[cfg_attr(feature = "alloc", inline(always))]
    pub(super) fn record_agreement(
        &mut self,
        (before, last): (Index, Index),
        agreed: Index,
        commit: Index,
    ) {
        self.commit_to(commit.min(agreed));
        let (durable, start) = (self.disk.durable(), self.log.start().index);
        let Role::Follower(following) = &mut self.role else { return };
        if agreed > durable {
            // The entries already on disk are acknowledged together with those being written.
            following.acked = following.acked.max(durable.min(before));
        }
        // If the log had no room for some entries, the acknowledgement waits for the next round. Otherwise the
        // leader would send them, and this member reply, as fast as the network allows.
        if last > before && agreed == last && agreed <= following.acked {
            following.acknowledge_again();
        }
        // The snapshot covers only committed entries, so the leader's log has them too.
        following.record_match(agreed.max(start));
    }

    /// Appends the entries from `first` to `last`, replacing different ones. Returns the highest index up to
    /// which this log then agrees with the leader's.
    fn accept<X: Outbox<Output> + ?Sized>(
        &mut self,
        from: Slot,
        (first, last): (Index, Index),
        term: Term,
        configuration: Option<&Configuration>,
        out: &mut X,
    ) -> Index {
        let before = first.previous();
        if self.contradicts_commit(EntryId::new(term, first)) {
            self.stop_on_conflict(from, out);
            return before;
        }
        let follows = self.log.term_at(before).is_some_and(|before| before <= term);
        let last = last.min(self.last_index_with_room(term, before, configuration));
        if !follows || last == before {
            let why = if follows { Ignored::NoRoom } else { Ignored::Malformed };
            // A leader that sends entries is not sending a snapshot. An unfinished one from an earlier leader
            // must not keep this member from taking a snapshot of its own to make room.
            self.incoming = None;
            out.event(Event::Ignored { from, why });
            return before;
        }
        if first <= self.log.last().index {
            out.event(Event::Truncated { from: first });
            self.log.truncate_from(first);
            self.disk.truncate_from(first);
        }
        self.log.append(term, last.above(before));
        if let Some(configuration) = configuration {
            self.log.configure(*configuration);
        }
        last
    }

    /// Handles a leader's entry that contradicts a committed one. If members only crash, more of them have failed
    /// than Raft tolerates, and this member stops.
    pub(super) fn stop_on_conflict<X: Outbox<Output> + ?Sized>(
        &mut self,
        from: Slot,
        out: &mut X,
    ) -> Option<Message> {
        out.event(Event::Ignored { from, why: Ignored::Impossible });
        match &mut self.liars {
            Liars::Some { contradicted, .. } => *contradicted = true,
            Liars::None => self.stop(Stopped::CommittedConflict, |event| out.event(event)),
        }
        None
    }

    /// The leader's round, for a reply that replaces the acknowledgement.
    pub(super) fn round_for_reply(&mut self) -> u64 {
        let Role::Follower(following) = &mut self.role else { return 0 };
        following.ack_pending = false;
        following.round
    }

    /// Acknowledges what matches the leader's log and is on disk. This waits for the ballot too: a member
    /// that forgot its term could let an older leader replace entries that it had acknowledged.
    #[cfg_attr(all(feature = "alloc", not(target_family = "wasm")), inline(always))]
    pub(super) fn send_ack<X: Outbox<Output> + ?Sized>(&mut self, out: &mut X) {
        let (term, durable, on_disk) = (self.term, self.disk.durable(), self.disk.has_ballot());
        let Role::Follower(following) = &mut self.role else { return };
        let Some(leader) = following.leader else { return };
        let matched = following.matched.min(durable);
        if on_disk && (following.ack_pending || matched > following.acked) {
            following.ack_pending = false;
            following.acked = following.acked.max(matched);
            let message = Message::Matched { term, matched, round: following.round };
            out.push(Output::Send { to: Members::only(leader), message });
        }
    }
}
