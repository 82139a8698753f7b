//! Linearizable reads without a log entry (read index, dissertation 6.4).
//!
//! The leader numbers its rounds. A read waits for the next round to begin. The round is sent with every
//! message to a follower, and a follower replies at once to a new one. When a quorum has answered a round, no
//! newer leader can have committed anything before the round began. So a read that waited for this round, or
//! an earlier one, sees every write that was acknowledged before it, once the *current* commit index is
//! applied. There is no table of reads: a read is named after its round, and the leader assigns the names, so
//! a late reply cannot confirm a newer read.
//!
//! While the leader has a [read lease](super::lease), a read waits for no round.
//!
//! A follower requests a read index from its leader for all reads that it has accepted, with one request in
//! progress at a time. It repeats the request with every new round, so a lost message delays a read and does
//! not lose it. It gives up after an election timeout, because the leader may not receive its messages, or
//! the entries that the read index requires may never arrive. The numbers of its reads never repeat while it
//! runs, and the request contains its boot number. The first reply is enough; later ones are ignored.
//!
//! A leader does not know what is committed before an entry of its own term is. Until then it confirms no
//! read; the reads wait.

use super::byzantine::Quorums;
use super::{Message, Output, Raft, Role};
use crate::event::{Event, Ignored};
use crate::id::{Index, Members, Slot, Term};
use crate::machine::Outbox;
use crate::time::{Instant, Span};

/// The name of a read, and of all reads that are served together with it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Read {
    /// The term in which it was accepted.
    pub term: Term,
    /// On the leader: the round that the read waits for, or the newest round if it waits for none. On a
    /// follower: zero.
    pub round: u64,
    /// The number of the read among those that this member numbered itself since it started: reads on a
    /// follower, and reads with a lease. Otherwise zero.
    pub number: u64,
}

/// A follower's read index request that waits for a round.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) struct ReadRequest {
    life: u64,
    number: u64,
    round: u64,
}

/// The reads that a follower has accepted while it follows the same leader.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) struct FollowerReads {
    /// The newest read accepted; the newest for which a read index was requested; the newest that was served
    /// or given up.
    taken: u64,
    requested: u64,
    finished: u64,
    /// The read index that the leader replied with: it must be committed, and on this disk, before the reads
    /// up to the requested one are served.
    read_index: Option<Index>,
    /// The request or its reply may have been lost, so the request must be repeated.
    may_be_lost: bool,
    /// When the oldest waiting read was accepted.
    since: Instant,
}

impl FollowerReads {
    pub(super) const NONE: Self = Self {
        taken: 0,
        requested: 0,
        finished: 0,
        read_index: None,
        may_be_lost: false,
        since: Instant::ORIGIN,
    };

    /// Counts every wait from `now`.
    pub(super) const fn restart_waits(&mut self, now: Instant) {
        self.since = now;
    }

    /// Accepts another read.
    const fn take(&mut self, number: u64, now: Instant) {
        if !self.are_waiting() {
            self.since = now;
        }
        self.taken = number;
    }

    /// Records that the reads up to this number were served or given up.
    const fn finish(&mut self, number: u64, now: Instant) {
        (self.finished, self.since, self.read_index) = (number, now, None);
    }

    /// Whether a read is waiting.
    pub(super) const fn are_waiting(&self) -> bool {
        self.taken > self.finished
    }

    /// The newest read, if the oldest waiting one has waited for `timeout`.
    fn timed_out(&self, now: Instant, timeout: Span) -> Option<u64> {
        (self.are_waiting() && now.since(self.since) >= timeout).then_some(self.taken)
    }

    /// A new round has arrived, so an unanswered request may have been lost.
    pub(super) const fn request_again(&mut self) {
        self.may_be_lost = self.are_waiting();
    }

    /// Repeats an unanswered request without a new round, if the oldest read has waited so long.
    pub(super) fn request_again_after(&mut self, now: Instant, wait: Span) {
        self.may_be_lost |= self.timed_out(now, wait).is_some();
    }

    /// The request to send now: the current one again, or a new one. Reads accepted since do not join the
    /// current request, because it would then wait for a later round each time.
    fn next_request(&mut self) -> Option<u64> {
        let is_under_way = self.requested > self.finished;
        let may_be_lost = self.may_be_lost && self.read_index.is_none();
        let is_due = if is_under_way { may_be_lost } else { self.are_waiting() };
        self.requested = if is_under_way { self.requested } else { self.taken };
        self.may_be_lost = false;
        is_due.then_some(self.requested)
    }
}

impl Raft {
    /// Accepts a read. `check` has already ensured that there is a leader.
    pub(super) fn read<X: Outbox<Output> + ?Sized>(&mut self, out: &mut X) {
        let (term, index, at_once) = (self.term, self.commit, self.may_serve() && self.has_lease());
        let next = self.last_read.saturating_add(1);
        let (round, number) = match &mut self.role {
            Role::Leader(leading) if at_once => (leading.read_at_once(self.now), next),
            Role::Leader(leading) => (leading.read_in_round(), 0),
            Role::Follower(following) => {
                following.reads.take(next, self.now);
                (0, next)
            }
            Role::PreCandidate { .. } | Role::Candidate { .. } => return,
        };
        self.last_read = self.last_read.max(number);
        let read = Read { term, round, number };
        out.push(Output::Reading { read });
        if at_once {
            out.push(Output::Readable { read, index });
        }
    }

    /// Whether this leader knows what is committed: an entry of its own term is.
    pub(super) fn may_serve(&self) -> bool {
        matches!(&self.role, Role::Leader(leading) if leading.noop_index() <= self.commit)
    }

    /// On the leader: reports the reads that may be served, and replies to followers' requests.
    #[inline]
    pub(super) fn settle_leader_reads<X: Outbox<Output> + ?Sized>(&mut self, out: &mut X) {
        if matches!(&self.role, Role::Leader(leading) if leading.awaits_round()) {
            self.confirm_reads(out);
        }
    }

    #[inline(never)]
    fn confirm_reads<X: Outbox<Output> + ?Sized>(&mut self, out: &mut X) {
        let (me, term, index) = (self.config.me, self.term, self.commit);
        let may_serve = self.may_serve();
        let configuration = &self.log.configured().configuration;
        let quorums = Quorums { configuration, liars: self.liars };
        let Role::Leader(leading) = &mut self.role else { return };
        let confirmed = leading.round_confirmed(quorums, me);
        leading.lease.confirmed(confirmed);
        if !may_serve {
            return;
        }
        if let Some(round) = leading.confirmed_reads(confirmed) {
            out.push(Output::Readable { read: Read { term, round, number: 0 }, index });
        }
        for slot in leading.read_requesters.iter() {
            let Some(peer) = leading.peers.get_mut(slot.position()) else { continue };
            let Some(request) = peer.read_request.take_if(|request| request.round <= confirmed)
            else {
                continue;
            };
            leading.read_requesters = leading.read_requesters.without(slot);
            let ReadRequest { life, number, .. } = request;
            let message = Message::ReadIndexReply { term, life, number, index };
            out.push(Output::Send { to: Members::only(slot), message });
        }
    }

    /// On a follower: reports the reads that may be served or have timed out, and requests a read index for
    /// the others.
    #[inline]
    pub(super) fn settle_follower_reads<X: Outbox<Output> + ?Sized>(&mut self, out: &mut X) {
        if matches!(&self.role, Role::Follower(following) if following.reads.are_waiting()) {
            self.advance_follower_reads(out);
        }
    }

    #[inline(never)]
    fn advance_follower_reads<X: Outbox<Output> + ?Sized>(&mut self, out: &mut X) {
        let (term, life, timeout) = (self.term, self.config.boot, self.config.election_timeout);
        let committed = self.commit.min(self.disk.durable());
        let Role::Follower(following) = &mut self.role else { return };
        let Some(leader) = following.leader() else {
            return;
        };
        let read_index = following.reads.read_index;
        if let Some(index) = read_index.filter(|read_index| *read_index <= committed) {
            let number = following.reads.requested;
            following.reads.finish(number, self.now);
            out.push(Output::Readable { read: Read { term, round: 0, number }, index });
        }
        if let Some(number) = following.reads.timed_out(self.now, timeout) {
            following.reads.finish(number, self.now);
            out.push(Output::Unreadable { read: Read { term, round: 0, number } });
        }
        if let Some(number) = following.reads.next_request() {
            let message = Message::ReadIndex { term, life, number };
            out.push(Output::Send { to: Members::only(leader), message });
        }
    }

    /// Handles a follower's read index request.
    pub(super) fn on_read_index<X: Outbox<Output> + ?Sized>(
        &mut self,
        from: Slot,
        term: Term,
        (life, number): (u64, u64),
        out: &mut X,
    ) -> Option<Message> {
        if term < self.term {
            return Some(Message::Stale { term: self.term });
        }
        self.adopt(term, out);
        let at_once = self.may_serve() && self.has_lease();
        let (index, receivers) = (self.commit, self.log_receivers());
        let Role::Leader(leading) = &mut self.role else {
            out.event(Event::Ignored { from, why: Ignored::Stale });
            return None;
        };
        if at_once {
            return Some(Message::ReadIndexReply { term, life, number, index });
        }
        if !receivers.contains(from) {
            out.event(Event::Ignored { from, why: Ignored::Stranger });
            return None;
        }
        let next = leading.round.saturating_add(1);
        let peer = leading.peers.get_mut(from.position())?;
        if peer.read_request.is_none_or(|request| (request.life, request.number) != (life, number))
        {
            peer.read_request = Some(ReadRequest { life, number, round: next });
            leading.read_requesters = leading.read_requesters.with(from);
            leading.request_round();
        }
        None
    }

    /// Handles the leader's reply to a read index request.
    pub(super) fn on_read_index_reply<X: Outbox<Output> + ?Sized>(
        &mut self,
        from: Slot,
        term: Term,
        (life, number): (u64, u64),
        index: Index,
        out: &mut X,
    ) -> Option<Message> {
        if term > self.term {
            return self.adopt(term, out);
        }
        let mine = self.config.boot;
        let mut committed = Index::ZERO;
        match &mut self.role {
            Role::Follower(following)
                if term == self.term
                    && following.leader() == Some(from)
                    && life == mine
                    && following.reads.finished < number
                    && number == following.reads.requested =>
            {
                following.reads.read_index.get_or_insert(index);
                committed = index.min(following.matched());
            }
            _ => out.event(Event::Ignored { from, why: Ignored::Stale }),
        }
        // The read index is the leader's commit index, which a leader that defers commits may not have sent yet.
        if !self.has_liars() {
            self.commit_to(committed);
        }
        None
    }
}
