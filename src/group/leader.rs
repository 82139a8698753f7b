//! How a leader stays across epochs (C25).
//!
//! Each report says whether its member wants to keep the leader, and the opening appoints one. A member that holds the opening then acts as
//! if it had voted for that leader in the next term. This is as safe as an election:
//!
//! - PBFT decides one opening, so all members cast the same vote, and none campaigns in that term.
//! - The leader holds the opening (C2), so its log has everything that was committed.
//! - The leader stores its ballot before it sends an entry. After a restart it has that term already, and is not appointed again.
//!
//! With rules 7 the leader stays across epochs, and each opening appoints it without an election. Another member takes over if the
//! leader is proved to lie, or has committed nothing for an election timeout. Any other leader hands over with the first opening after a minute,
//! because it may be ignoring some clients. Only after a change of the members does an epoch begin with an election.

use super::outbox::GroupOutbox;
use super::{Command, Group, HashFunction, Mode, Output};
use crate::id::{Members, Slot};
use crate::machine::{Outbox, Refused};
use crate::quorum::Vote;
use crate::raft::Message;
use crate::rules::RulesNumber;
use crate::state_machine::StateMachine;
use crate::time::{Instant, Now, Span};

/// After this time a leader hands over with the next opening, because it may be ignoring some clients.
const LONGEST_TENURE: Span = Span::secs(60);

/// The last leader that a member has known.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
struct Tenure {
    leader: Slot,
    since: Instant,
    /// Since when the member has waited for a commit in a term of that leader.
    awaited_since: Option<Instant>,
    /// Whether it should go on, as of the last step in an open epoch.
    may_stay: bool,
}

/// What a member thinks of the leaders.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Leaders {
    tenure: Option<Tenure>,
    accused: Members,
    /// Those that have stopped committing in this epoch, or have contradicted a committed entry.
    blamed: Members,
    /// Up to `f` that have withheld time from what is measured now.
    withholders: Members,
}

impl Leaders {
    pub(super) const NONE: Self = Self {
        tenure: None,
        accused: Members::NONE,
        blamed: Members::NONE,
        withholders: Members::NONE,
    };

    /// The leader that should go on, and the members that should not lead.
    pub(super) fn nomination(&self) -> (Option<Slot>, Members) {
        let spent = self.tenure.iter().filter(|it| !it.may_stay).map(|it| it.leader).collect();
        let unfit = self.accused.and(self.blamed).and(self.withholders).and(spent);
        (self.tenure.map(|it| it.leader).filter(|it| !unfit.contains(*it)), unfit)
    }

    pub(super) const fn accuse(&mut self, all: Members) {
        self.accused = all;
    }

    pub(super) fn blame(&mut self, leader: Option<Slot>) {
        self.blamed = self.blamed.and(leader.into_iter().collect());
    }

    /// Timestamps have made leases longer. If no leader is known, the last one may have raised the term to hide. `liars` is `f`.
    pub(super) fn blame_for_time(&mut self, leader: Option<Slot>, liars: usize) {
        let leader = leader.or(self.tenure.map(|it| it.leader));
        let last: Members = leader.into_iter().collect();
        let all = self.withholders.and(last);
        self.withholders = if all.len() <= liars { all } else { last };
        self.blame(leader);
    }

    /// Nothing is measured any more.
    pub(super) const fn forgive_time(&mut self) {
        self.withholders = Members::NONE;
    }

    /// The charter has begun another epoch.
    pub(super) const fn forgive(&mut self) {
        self.blamed = Members::NONE;
    }

    fn follow(&mut self, now: Instant, leader: Slot, has_committed: bool, timeout: Span) {
        let before = self.tenure.filter(|it| it.leader == leader);
        let since = before.map_or(now, |it| it.since);
        let awaited_since =
            (!has_committed).then(|| before.and_then(|it| it.awaited_since).unwrap_or(now));
        let may_stay = now.since(since) < LONGEST_TENURE
            && awaited_since.is_none_or(|it| now.since(it) < timeout);
        self.tenure = Some(Tenure { leader, since, awaited_since, may_stay });
    }
}

impl<S: StateMachine<Command: Command>, H: HashFunction> Group<S, H> {
    /// Whether the leader is proved to lie, and the next opening would appoint another.
    pub(super) fn follows_a_liar(&self) -> bool {
        let leader = self.leaders.tenure.map(|it| it.leader);
        leader == self.replica.raft().leader()
            && leader.is_some_and(|it| self.leaders.accused.contains(it))
    }

    /// Whether a member that has withheld time sends entries without being appointed. Followers cannot check an election, so a liar could
    /// set their clocks back in each epoch. A refusal is of no use once a quorum of the others has entries of that term. It would then only
    /// leave this member behind, perhaps beside a correct leader that it has blamed alone. So it asks for their words.
    pub(super) fn refuses_withholder(&mut self, from: Slot, message: &Message) -> bool {
        let is_back = self.leaders.withholders.contains(from)
            && self.decided.leader() != Some(from)
            && matches!(message, Message::Append { .. });
        if !is_back {
            return false;
        }
        let followers = self.words.with_entries_of(message.term());
        let refuses = self.replica.raft().vote_of(|it| Some(followers.contains(it))) != Vote::Won;
        if refuses {
            self.replica.steady_clock_mut().questions.ask();
        }
        refuses
    }

    /// Notes whether the leader works. Each opening restarts the election timer, so under many critical commands only this finds a dead leader.
    pub(super) fn watch_leader(&mut self, now: Now) {
        let raft = self.replica.raft();
        let has_leaders = self.mode() == Mode::Open && !raft.term().is_certified();
        if !has_leaders || self.decided.rules() < RulesNumber::SEVENTH {
            return;
        }
        let has_committed = raft.log().term_at(raft.commit()) == Some(raft.term());
        // The wait goes on across openings, and no leader can commit while an epoch ends. On a slow network that is half of the time.
        let timeout = self.election_timeout();
        let patience = timeout.plus(self.epoch.closing().min(timeout).times(3));
        match raft.leader() {
            Some(it) => self.leaders.follow(now.mono, it, has_committed, patience),
            None => self.leaders.tenure.iter_mut().for_each(|it| it.may_stay = false),
        }
    }

    /// Enters the term of the appointed leader, before this member hears any message of the epoch.
    pub(super) fn appoint<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        out: &mut GroupOutbox<'_, Self, X>,
    ) -> Result<(), Refused> {
        let is_first = self.replica.raft().term() == self.opening().term();
        let Some(leader) = self.decided.leader().filter(|_| is_first && self.takes_part()) else {
            return Ok(());
        };
        out.is_silent = false;
        self.make_room(out);
        self.replica.appoint(now, leader, self.opening().end.entry, out)
    }
}
