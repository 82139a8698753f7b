//! What differs in a group whose members may lie, where [`group`](crate::group) puts PBFT beside Raft.
//!
//! - One quorum of `n - f` members serves for votes, commits and reads, where `f` members may lie.
//! - A leader commits only whole proposals.
//! - The word of one leader stops no member: contradictions are recorded, and the group decides what holds.
//! - PBFT decides which epoch the members take part in, and which entries are committed whatever a leader says. It may appoint a leader.

use super::{Configuration, Raft, Role};
use crate::id::{EntryId, Index, Members, Slot, Term};
use crate::quorum::{self, Vote, majority};
use crate::time::Instant;

use super::follower::Following;

/// For how many openings the log always has room. A liar can make one epoch end before the members know that the log is long. The
/// next opening is a checkpoint, and the third certifies its state.
pub(crate) const RESERVED: usize = 4;

/// The quorums of a member: those of its configuration, or `n - f` voters where members may lie. A group whose
/// members may lie has no joint configurations.
#[derive(Clone, Copy)]
pub(super) struct Quorums<'a> {
    pub(super) configuration: &'a Configuration,
    pub(super) liars: Liars,
}

/// Whether members of the group may lie.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) enum Liars {
    /// Members only crash.
    None,
    /// Up to `f` members may send anything.
    Some {
        /// Whether a leader has contradicted a committed entry.
        contradicted: bool,
        /// Whether a quorum holds entries that this leader has left to the group to commit.
        holds_more: bool,
    },
}

impl Quorums<'_> {
    fn needed(&self) -> Option<(Members, usize)> {
        let voters = self.configuration.voters();
        let is_strict = self.liars != Liars::None;
        is_strict.then(|| (voters, quorum::correct(voters.len())))
    }

    /// The highest value that a quorum has reached. None without voters.
    pub(super) fn reached<T: Copy + Ord>(&self, value: impl Fn(Slot) -> T) -> Option<T> {
        match self.needed() {
            None => self.configuration.reached(value),
            Some((voters, needed)) => majority::reached_by(voters, needed, value),
        }
    }

    /// The highest index up to which a quorum holds the log.
    pub(super) fn committed(&self, acked: impl Fn(Slot) -> Option<Index>) -> Index {
        match self.needed() {
            None => self.configuration.committed(acked),
            Some(_) => {
                self.reached(|slot| acked(slot).unwrap_or(Index::ZERO)).unwrap_or(Index::ZERO)
            }
        }
    }

    /// Whether these members include a quorum.
    pub(super) fn are_in(&self, members: Members) -> bool {
        match self.needed() {
            None => self.configuration.has_quorum_in(members),
            Some((voters, needed)) => voters.shared(members).len() >= needed,
        }
    }

    /// The result of a vote so far.
    pub(super) fn vote(&self, says: impl Fn(Slot) -> Option<bool>) -> Vote {
        match self.needed() {
            None => self.configuration.vote(says),
            Some((voters, needed)) => majority::vote_by(voters, needed, says),
        }
    }
}

impl Raft {
    /// The same member in a group whose members may lie.
    pub(crate) const fn expect_liars(&mut self) {
        self.liars = Liars::Some { contradicted: false, holds_more: false };
    }

    /// From when on the leader counts as lost, unless it is heard again. An epoch without room gives Raft no ticks (C6), so Raft itself would
    /// never give up a leader that is cut off.
    #[inline]
    pub(crate) fn leader_expires_at(&self) -> Option<Instant> {
        if !self.has_liars() || self.is_quiesced() {
            return None;
        }
        // A follower that has just woken has heard nothing for long, and has renewed its promise.
        let timeout = self.config.election_timeout;
        Some(self.last_heard()?.after(timeout).max(self.promised_until).after(timeout.times(2)))
    }

    pub(crate) const fn has_liars(&self) -> bool {
        matches!(self.liars, Liars::Some { .. })
    }

    /// For how many openings entries of this term must leave room. No leader has the first term of an epoch, so older entries that
    /// arrive in it are fetched ones.
    pub(super) fn openings_reserved(&self, term: Term) -> usize {
        if term.is_certified() || term.max(self.term).is_certified() { 0 } else { RESERVED }
    }

    /// Whether the longest opening of this epoch could follow the last entry.
    pub(crate) fn has_room_for_opening(&self, epoch: u32) -> bool {
        let last = self.log.last().index;
        let end = self.last_index_with_room(Term::of_epoch(epoch), last, None);
        end.above(last) >= self.config.limits.batch as u64
    }

    /// The quorums of the configuration in use.
    pub(crate) fn vote_of(&self, says: impl Fn(Slot) -> Option<bool>) -> Vote {
        Quorums { configuration: self.configuration(), liars: self.liars }.vote(says)
    }

    /// Whether a leader has contradicted a committed entry since this was last asked.
    pub(crate) fn take_contradiction(&mut self) -> bool {
        match &mut self.liars {
            Liars::Some { contradicted, .. } => core::mem::take(contradicted),
            Liars::None => false,
        }
    }

    /// The index up to which a quorum holds the log, if it has risen above the commit and is not the last one. It may be in the middle of a
    /// proposal, which only the entries show.
    #[inline]
    pub(crate) fn take_held(&mut self) -> Option<Index> {
        let Liars::Some { holds_more: holds_more @ true, .. } = &mut self.liars else {
            return None;
        };
        *holds_more = false;
        self.held()
    }

    /// Whether the term and the vote are on disk.
    pub(crate) const fn has_durable_ballot(&self) -> bool {
        self.disk.has_ballot()
    }

    /// Leaves all terms of earlier epochs for good. From now on this member ignores messages of these terms.
    pub(crate) fn enter_epoch(&mut self, epoch: u32) {
        if epoch > self.term.epoch() {
            self.role = Role::Follower(Following::no_leader());
            self.terms_without_commit = 0;
            self.set_ballot(Term::of_epoch(epoch), None);
        }
    }

    /// Enters the next term as if all members had voted for this leader, whose log has the entry `end`. The leader begins once its ballot is on disk.
    ///
    /// A follower acknowledges `end` unasked, because it has dropped the leader's first message if that came before the opening.
    pub(crate) fn appoint(&mut self, now: Instant, leader: Slot, end: EntryId) {
        let Some(term) = self.term.next() else { return };
        self.now = self.now.max(now);
        self.role = if leader != self.config.me {
            Role::Follower(Following::appointed(leader, end.index, self.now))
        } else if self.may_campaign() {
            let granted = self.configuration().voters();
            Role::Candidate { granted, requested: true, asked_to: false }
        } else {
            Role::Follower(Following::no_leader())
        };
        self.set_ballot(term, Some(leader));
        self.reset_election_timer();
    }

    /// Replaces the members. Call it only for a member that follows no leader.
    pub(crate) fn set_members(&mut self, members: Members) {
        if self.configuration().voters() != members {
            self.log.set_configuration(Configuration::of(members));
        }
    }

    /// Takes an entry as committed because PBFT has decided it.
    pub(crate) fn certify(&mut self, entry: EntryId) {
        if self.log.contains(entry) {
            self.commit_to(entry.index);
        }
    }

    /// Drops all entries after `last`, and forgets which of the others are committed. The ballot stays. A restart
    /// would do the same: what is committed is not on disk.
    pub(crate) fn roll_back(&mut self, last: Index) {
        let start = self.log.start().index;
        let first = last.max(start).next();
        if first <= self.log.last().index {
            self.log.truncate_from(first);
            self.disk.truncate_from(first);
        }
        self.role = Role::Follower(Following::no_leader());
        (self.commit, self.reported.commit) = (start, start);
        self.incoming = None;
    }
}
