//! What a member watches: whether the epoch should end although no critical command waits, and whether it does end.

use super::outbox::GroupOutbox;
use super::room::Fill;
use super::{Command, Group, HashFunction, Mode, Output};
use crate::id::Index;
use crate::machine::Outbox;
use crate::state_machine::StateMachine;
use crate::time::{Instant, Now, Span};

/// After how many election timeouts without a commit a member wishes the epoch to end.
pub(super) const PATIENCE: u64 = 10;
/// After how many election timeouts without an opening a member suspects the council's primary: the first time, the second, and so on.
const SUSPICIONS: [u64; 4] = [20, 40, 80, 160];

/// How long a member has waited for Raft to commit, and for the council to open the next epoch.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Progress {
    /// If entries wait: the commit, and since when it has not changed.
    stuck: Option<(Index, Instant)>,
    /// If this member has reported: when it suspects the council's primary, and how often it has.
    suspects: Option<(Instant, usize)>,
}

impl Progress {
    pub(super) const UNWATCHED: Self = Self { stuck: None, suspects: None };

    /// Entries wait behind this commit. The time counts anew if the commit has changed.
    fn wait_for_raft(&mut self, now: Instant, commit: Index) {
        self.stuck = self.stuck.filter(|it| it.0 == commit).or(Some((commit, now)));
    }

    /// Ends the wait for a commit.
    pub(super) const fn trust_raft(&mut self) {
        self.stuck = None;
    }

    /// When this member has waited too long for a commit.
    pub(super) fn impatient_at(&self, election_timeout: Span) -> Option<Instant> {
        self.stuck.map(|it| it.1.after(election_timeout.times(PATIENCE)))
    }

    /// An opening is due. Returns whether a wait for it has just run out; the next one has then begun.
    fn wait_for_council(&mut self, now: Instant, election_timeout: Span) -> bool {
        let count = match self.suspects {
            Some((at, _)) if now < at => return false,
            Some((_, count)) => count.saturating_add(1),
            None => 0,
        };
        let timeouts = SUSPICIONS.get(count).or(SUSPICIONS.last()).copied().unwrap_or(PATIENCE);
        self.suspects = Some((now.after(election_timeout.times(timeouts)), count));
        count > 0
    }

    /// Ends the wait for an opening.
    pub(super) const fn trust_council(&mut self) {
        self.suspects = None;
    }

    /// When this member has waited too long for an opening.
    pub(super) fn suspects_at(&self) -> Option<Instant> {
        self.suspects.map(|it| it.0)
    }
}

impl<S: StateMachine<Command: Command>, H: HashFunction> Group<S, H> {
    /// Records whether Raft commits what waits.
    pub(super) fn watch_progress(&mut self, now: Now) {
        let is_contradicted = self.replica.take_contradiction();
        if is_contradicted {
            self.epoch.ask_to_close();
        }
        if self.waits() {
            self.progress.wait_for_raft(now.mono, self.replica.raft().commit());
        } else {
            self.progress.trust_raft();
        }
        let impatient_at = self.progress.impatient_at(self.election_timeout());
        if is_contradicted || impatient_at.is_some_and(|at| now.mono >= at) {
            self.leaders.blame(self.replica.raft().leader());
        }
    }

    /// PBFT promises only that `f + 1` members execute a request, and an opening needs the reports of all correct ones. Nothing else
    /// makes the council change its view when no request waits (C18).
    pub(super) fn watch_council<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        out: &mut GroupOutbox<'_, Self, X>,
    ) {
        if !(self.decided.has_reported() && self.decided.is_closing()) {
            self.progress.trust_council();
        } else if self.progress.wait_for_council(now.mono, self.election_timeout()) {
            out.out.push(Output::EndTurn);
        }
    }

    /// Whether entries wait to be committed, or no leader is known.
    fn waits(&self) -> bool {
        let raft = self.replica.raft();
        self.mode() == Mode::Open
            && !self.decided.has_wished()
            && (raft.log().last().index > raft.commit() || raft.leader().is_none())
    }

    /// Whether the log is full and cannot be shortened, so that only critical commands may use the room for openings.
    pub(super) fn saves_openings(&self) -> bool {
        self.snapshots.is_state_too_large() && self.uses_log(Fill::Full)
    }

    /// Whether this member wishes the epoch to end. If the state is too large, the next epoch cannot shorten the log. A long log is
    /// no reason then, and the room for openings is left to critical commands.
    ///
    /// Nor is it a reason while the member stores a large state. Each member leaves once it has stored its own, and the others would
    /// replace a leader that is the first. This way `f + 1` members leave together, and the rest is no quorum.
    pub(super) fn wishes_to_close(&self) -> bool {
        if self.saves_openings() {
            return false;
        }
        let is_too_large = self.snapshots.is_state_too_large();
        let impatient_at = self.progress.impatient_at(self.election_timeout());
        let is_long = self.has_reached(Fill::TooLong) || self.is_shortening();
        (is_long && !is_too_large && !self.is_storing_large_state())
            || self.epoch.is_asked_to_close()
            || self.is_state_wanted()
            || self.follows_a_liar()
            || self.has_many_failed_leaders()
            || impatient_at.is_some_and(|at| self.schedule.now() >= at)
            || self.joins_wish_at().is_some_and(|at| self.schedule.now() >= at)
    }
}
