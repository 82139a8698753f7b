//! Elections: pre-vote, campaign, vote, lead (dissertation 3.4, 6.2, 9.6).
//!
//! A member whose election timeout expires first becomes a pre-candidate: it asks the others whether they
//! would elect it, without raising its term. It campaigns only if a quorum agrees. A refusal carries the
//! current term of the member that refuses, and the pre-candidate adopts it. Otherwise a member with the
//! longest log and an old term would ask in vain forever.

use super::byzantine::Quorums;
use super::follower::Following;
use super::leadership::Leadership;
use super::{Configured, Message, Output, Raft, Role};
use crate::bounded::apart;
use crate::event::{Event, Ignored, SteppedDown};
use crate::id::{EntryId, Members, Slot, Term};
use crate::machine::Outbox;

/// For how many election timeouts a leader keeps its role while its disk confirms nothing.
pub(crate) const DISK_PATIENCE: u64 = 8;
/// How many ballots that were written too slowly double the election timeout.
const SLOW_BALLOTS: u8 = 3;

impl Raft {
    /// Adopts a higher term and becomes a follower without a known leader. A lower or equal term changes
    /// nothing.
    pub(super) fn adopt<X: Outbox<Output> + ?Sized>(
        &mut self,
        term: Term,
        out: &mut X,
    ) -> Option<Message> {
        if term > self.term {
            out.event(Event::TermAdopted { term });
            self.step_down(SteppedDown::HigherTerm, out);
            self.role = Role::Follower(Following::no_leader());
            self.set_ballot(term, None);
        }
        None
    }

    /// Sets the ballot (term and vote). Nothing else does so after the start.
    pub(super) fn set_ballot(&mut self, term: Term, vote: Option<Slot>) {
        (self.term, self.vote) = (term, vote);
        self.disk.ballot_changed();
    }

    /// Stops leading, if this member is the leader, and becomes a follower without a known leader.
    pub(super) fn step_down<X: Outbox<Output> + ?Sized>(&mut self, why: SteppedDown, out: &mut X) {
        let Role::Leader(leading) = &self.role else { return };
        if self.commit < leading.noop_index() {
            self.terms_without_commit = self.terms_without_commit.saturating_add(1);
        }
        out.event(Event::SteppedDown { term: self.term, why });
        self.role = Role::Follower(Following::no_leader());
        self.reset_election_timer();
    }

    /// Handles an expired election timeout of a member that is not the leader: it becomes a pre-candidate.
    ///
    /// It does not while its last ballot is being written, because a single voter could then elect itself
    /// twice. Nor does it if the log has no room for the no-op entry of a new term.
    pub(super) fn start_pre_vote<X: Outbox<Output> + ?Sized>(&mut self, out: &mut X) {
        // The disks of the others may be as slow, and they must write their votes too.
        let is_slow = matches!(self.role, Role::Candidate { .. }) && !self.disk.has_ballot();
        if is_slow && self.terms_without_commit < SLOW_BALLOTS {
            self.terms_without_commit = self.terms_without_commit.saturating_add(1);
        }
        self.reset_election_timer();
        if let Some(term) = self.term.next().filter(|_| self.may_campaign()) {
            out.event(Event::Canvassing { term });
            self.role =
                Role::PreCandidate { granted: Members::only(self.config.me), requested: false };
            return;
        }
        if self.leader().is_some() {
            // The group may have removed this member, so that its leader sends it nothing more. Reads that it
            // sent to that leader end here.
            self.role = Role::Follower(Following::no_leader());
        }
        // This member could not be elected. If it belongs to the group, it sends a pre-vote anyway, because a
        // quiesced leader answers that with a heartbeat.
        let (members, me) = (self.configuration().members(), self.config.me);
        let (to, asks) = (members.without(me), self.config.rests && members.contains(me));
        if let Some(term) = self.term.next().filter(|_| asks && !to.is_empty()) {
            let last = self.log.last();
            out.push(Output::Send { to, message: Message::PreVote { term, last } });
        }
    }

    /// Whether this member could be elected, judged by its configuration, its disk and its log.
    pub(super) fn may_campaign(&self) -> bool {
        let last = self.log.last().index;
        let has_room = |term| self.last_index_with_room(term, last, None) > last;
        self.is_electable() && self.disk.has_ballot() && self.term.next().is_some_and(has_room)
    }

    /// Whether this member is a voter, or was one before a change that it does not know to be committed (4.2.2).
    ///
    /// The others may lack that change. They then need this member's vote, and it refuses them because its log is longer. So it must be able
    /// to lead. Its own vote does not count, and it steps down once the change is committed.
    fn is_electable(&self) -> bool {
        let me = self.config.me;
        let is_voter_in = |it: &Configured| {
            self.is_meant_by(it)
                && it.configuration.electorate().minus(it.configuration.witnesses()).contains(me)
        };
        let newest = self.log.configured();
        let is_leaving = newest.at > self.commit && !newest.configuration.electorate().contains(me);
        let before = self.log.configurations().rev().nth(1).filter(|_| is_leaving);
        is_voter_in(before.unwrap_or(newest))
    }

    /// Whether this member's slot in a configuration is its own, and not that of a former owner. Among liars the members are not in the log.
    pub(crate) fn is_meant_by(&self, configured: &Configured) -> bool {
        configured.at >= self.config.since || self.has_liars()
    }

    /// Becomes a candidate in the next term. `asked_to` is set if the leader requested it (leadership
    /// transfer).
    pub(super) fn campaign<X: Outbox<Output> + ?Sized>(&mut self, asked_to: bool, out: &mut X) {
        let Some(term) = self.term.next() else { return };
        out.event(Event::Campaigning { term });
        let granted = Members::only(self.config.me);
        self.role = Role::Candidate { granted, requested: false, asked_to };
        self.set_ballot(term, Some(self.config.me));
        self.reset_election_timer();
    }

    /// Whether these votes are enough in the candidate's configuration.
    fn has_won(&self, granted: Members) -> bool {
        Quorums { configuration: self.configuration(), liars: self.liars }.are_in(granted)
    }

    /// Moves this member on if it has enough votes: from pre-candidate to candidate, or from candidate to
    /// leader.
    pub(super) fn promote<X: Outbox<Output> + ?Sized>(&mut self, out: &mut X) {
        if let Role::PreCandidate { granted, .. } = &self.role
            && self.has_won(*granted)
        {
            self.campaign(false, out);
        }
        // The candidate's own vote counts once it is on disk. It asks for other votes only after that.
        if let Role::Candidate { granted, .. } = &self.role
            && self.has_won(*granted)
            && self.disk.has_ballot()
        {
            self.log.append(self.term, 1);
            let (noop, members) = (self.log.last(), self.log_receivers());
            out.event(Event::Elected { barrier: noop });
            apart(|| {
                self.role =
                    Role::Leader(Leadership::new(&self.config, self.now, members, noop.index));
            });
            self.reset_election_timer();
        }
    }

    /// Whether this member must refuse `candidate`, because it recently heard from another leader (leader
    /// stickiness, 6.2) or is the leader itself.
    fn is_promised(&self, candidate: Slot) -> bool {
        // The leader that this member follows may itself ask for votes, for example after a restart.
        self.leads() || (self.now < self.promised_until && self.leader() != Some(candidate))
    }

    /// Whether a log that ends in `last` is at least as up to date as this one (3.6.1). A candidate that lacks the entry which gave this
    /// member its slot takes it for the previous owner.
    fn is_up_to_date(&self, last: EntryId) -> bool {
        let mine = self.log.last();
        (last.term, last.index) >= (mine.term, mine.index)
            && (last.index >= self.config.since || self.has_liars())
    }

    /// Whether the group can do without this candidate, because it is no voter and this member could lead with the same log. It would cost a
    /// term, and step down at once. With a longer log it may be [needed](Self::is_electable), or be a voter by an entry that this member lacks.
    fn is_dispensable(&self, candidate: Slot, last: EntryId) -> bool {
        let is_voter = self.configuration().electorate().contains(candidate);
        !is_voter && last == self.log.last() && self.may_campaign()
    }

    pub(super) fn on_pre_vote(&self, from: Slot, proposed: Term, last: EntryId) -> Message {
        let is_wanted = self.is_up_to_date(last) && !self.is_dispensable(from, last);
        let granted = proposed > self.term && !self.is_promised(from) && is_wanted;
        Message::PreVoteReply { term: self.term, proposed, granted }
    }

    pub(super) fn on_pre_vote_reply<X: Outbox<Output> + ?Sized>(
        &mut self,
        from: Slot,
        term: Term,
        proposed: Term,
        yes: bool,
        out: &mut X,
    ) -> Option<Message> {
        if term > self.term {
            return self.adopt(term, out);
        }
        let asked_for = self.term.next();
        match &mut self.role {
            Role::PreCandidate { granted, .. } if yes && Some(proposed) == asked_for => {
                *granted = granted.with(from);
            }
            Role::PreCandidate { .. } if Some(proposed) == asked_for => {}
            _ => out.event(Event::Ignored { from, why: Ignored::Stale }),
        }
        None
    }

    pub(super) fn on_vote<X: Outbox<Output> + ?Sized>(
        &mut self,
        from: Slot,
        term: Term,
        last: EntryId,
        asked_to: bool,
        out: &mut X,
    ) -> Option<Message> {
        if term >= self.term && self.is_promised(from) && !asked_to {
            out.event(Event::Ignored { from, why: Ignored::Promised });
            return Some(Message::VoteReply { term: self.term, granted: false });
        }
        self.adopt(term, out);
        let free = self.vote.is_none_or(|vote| vote == from);
        if term < self.term || !free || !self.is_up_to_date(last) {
            return Some(Message::VoteReply { term: self.term, granted: false });
        }
        if self.vote.is_none() {
            self.set_ballot(term, Some(from));
            self.reset_election_timer();
        }
        // A granted vote is a promise, so `send_election_messages` replies once the ballot is on disk.
        if !matches!(self.role, Role::Follower(_)) {
            self.role = Role::Follower(Following::no_leader());
        }
        if let Role::Follower(following) = &mut self.role {
            following.vote_reply_pending = true;
        }
        None
    }

    pub(super) fn on_vote_reply<X: Outbox<Output> + ?Sized>(
        &mut self,
        from: Slot,
        term: Term,
        yes: bool,
        out: &mut X,
    ) -> Option<Message> {
        if term > self.term {
            return self.adopt(term, out);
        }
        match &mut self.role {
            Role::Candidate { granted, requested: true, .. } if term == self.term => {
                if yes {
                    *granted = granted.with(from);
                }
            }
            _ => out.event(Event::Ignored { from, why: Ignored::Stale }),
        }
        None
    }

    /// Sends pre-votes, vote requests and granted votes, each once its conditions hold.
    pub(super) fn send_election_messages<X: Outbox<Output> + ?Sized>(&mut self, out: &mut X) {
        if let Role::Leader(_) | Role::Follower(Following { vote_reply_pending: false, .. }) =
            &self.role
        {
            return;
        }
        let (last, on_disk) = (self.log.last(), self.disk.has_ballot());
        let electorate = self.log.configured().configuration.electorate();
        let to = electorate.without(self.config.me);
        let is_alone = to.is_empty();
        match &mut self.role {
            Role::PreCandidate { requested, .. } if !*requested => {
                *requested = true;
                if let Some(term) = self.term.next().filter(|_| !is_alone) {
                    out.push(Output::Send { to, message: Message::PreVote { term, last } });
                }
            }
            Role::Candidate { requested, asked_to, .. } if !*requested && on_disk && !is_alone => {
                *requested = true;
                let message = Message::Vote { term: self.term, last, asked_to: *asked_to };
                out.push(Output::Send { to, message });
            }
            Role::Follower(following) if following.vote_reply_pending && on_disk => {
                following.vote_reply_pending = false;
                if let Some(candidate) = self.vote {
                    let message = Message::VoteReply { term: self.term, granted: true };
                    out.push(Output::Send { to: Members::only(candidate), message });
                }
            }
            _ => {}
        }
    }

    /// Handles an expired timer of the leader (etcd's check quorum, 6.2): it steps down unless a quorum has
    /// answered within an election timeout, and its own disk has confirmed a write within [`DISK_PATIENCE`]
    /// of them. A leader that cannot receive or cannot write must not keep its role. Its disk gets longer,
    /// because a successor's may be as slow.
    pub(super) fn check_quorum<X: Outbox<Output> + ?Sized>(&mut self, out: &mut X) {
        let Role::Leader(leading) = &self.role else { return };
        let configuration = &self.log.configured().configuration;
        let quorums = Quorums { configuration, liars: self.liars };
        let quorum = leading.quorum_heard(quorums, self.config.me, self.now);
        let quorum_until = quorum.after(self.config.election_timeout);
        let disk_until = self
            .disk
            .unconfirmed_since(self.now)
            .after(self.config.election_timeout.times(DISK_PATIENCE));
        let until = quorum_until.min(disk_until);
        if until > self.now {
            self.election_timer = Some(until);
        } else if disk_until < quorum_until {
            self.step_down(SteppedDown::DiskSilent, out);
        } else {
            self.step_down(SteppedDown::QuorumSilent, out);
        }
    }
}
