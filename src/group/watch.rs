//! What a member watches: whether the epoch should end although no critical command waits, and whether it does end.

use super::outbox::GroupOutbox;
use super::{Command, Group, HashFunction, Input, Mode, Output};
use crate::id::{Index, Term};
use crate::machine::Outbox;
use crate::replica;
use crate::state_machine::StateMachine;
use crate::time::{Instant, Now};

/// After how many election timeouts without a commit a member wishes the epoch to end.
const PATIENCE: u64 = 10;
/// After how many election timeouts without an opening a member suspects the council's primary: the first time, the second, and so on.
const SUSPICIONS: [u64; 4] = [20, 40, 80, 160];

/// Until when a member only passes inputs on to its replica. It looks at everything else again once the time has come, the
/// term has changed, or its log is longer.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) struct Steady {
    until: Instant,
    term: Term,
    last: Index,
    /// The number of runs in the log. A lying leader can add some without a new term.
    runs: usize,
}

impl<S: StateMachine<Command: Command>, H: HashFunction> Group<S, H> {
    /// Whether this input concerns only the replica.
    pub(super) fn is_steady(&self, now: Now, input: &Input<'_, S::Command, H>) -> bool {
        use replica::Input as In;
        let is_usual = matches!(
            input,
            Input::Replica(In::Message { .. } | In::Persisted(_) | In::Submit { .. })
        );
        let raft = self.replica.raft();
        is_usual
            && self.steady.as_ref().is_some_and(|it| {
                now.mono < it.until
                    && raft.term() == it.term
                    && raft.log().last().index < it.last
                    && raft.log().runs().len() == it.runs
            })
    }

    /// Records until when this member is steady, and when it must act by itself.
    pub(super) fn look_ahead(&mut self, now: Now) {
        let is_open = self.mode() == Mode::Open;
        let decree = self.next_decree();
        let (raft, is_leaving) = (self.replica.raft(), is_open && self.must_leave());
        let is_steady = is_open
            && !is_leaving
            && decree.is_none()
            && self.campaign_at.is_none()
            && !self.lacks_checkpoint()
            && self.has_room();
        self.steady = is_steady.then(|| Steady {
            until: now.mono.after(raft.config().heartbeat),
            term: raft.term(),
            last: self.part_of_log(2),
            runs: raft.log().runs().len(),
        });
        self.has_ticks = is_open && self.has_room();
        let closes_at = is_leaving.then(|| self.may_leave_at());
        let fetches_at = self.fetching.map(|it| it.retry_at);
        let decree_at = decree.map(|_| self.decree_at);
        let wishes_at = self.impatient_at().filter(|at| *at > self.now);
        let suspects_at = self.suspects.map(|it| it.0);
        self.wakes_at =
            [closes_at, fetches_at, decree_at, wishes_at, suspects_at, self.campaign_at]
                .into_iter()
                .flatten()
                .min();
    }

    /// Records whether Raft commits what waits. While the civil clock is behind the last timestamp, no other epoch would commit more.
    pub(super) fn watch_progress(&mut self, now: Now) {
        let is_set_back = self.replica.is_clock_set_back(now);
        let (commit, now) = (self.replica.raft().commit(), self.now);
        self.is_contradicted |= self.replica.take_contradiction();
        let stuck = self.stuck.filter(|it| it.0 == commit);
        self.stuck = (self.waits() && !is_set_back).then(|| stuck.unwrap_or((commit, now)));
    }

    /// PBFT promises only that `f + 1` members execute a request, and an opening needs the reports of all correct ones. Nothing else
    /// makes the council change its view when no request waits (C18).
    pub(super) fn watch_council<X: Outbox<Output> + ?Sized>(
        &mut self,
        out: &mut GroupOutbox<'_, X>,
    ) {
        let count = match self.suspects {
            _ if !(self.has_reported && self.is_closing) => return self.suspects = None,
            Some((at, _)) if self.now < at => return,
            Some((_, count)) => {
                out.out.push(Output::EndTurn);
                count.saturating_add(1)
            }
            None => 0,
        };
        let timeouts = SUSPICIONS.get(count).or(SUSPICIONS.last()).copied().unwrap_or(PATIENCE);
        let wait = self.replica.raft().config().election_timeout.times(timeouts);
        self.suspects = Some((self.now.after(wait), count));
    }

    /// Whether entries wait to be committed, or no leader is known.
    fn waits(&self) -> bool {
        let raft = self.replica.raft();
        self.mode() == Mode::Open
            && !self.has_wished
            && (raft.log().last().index > raft.commit() || raft.leader().is_none())
    }

    fn impatient_at(&self) -> Option<Instant> {
        let timeout = self.replica.raft().config().election_timeout;
        self.stuck.map(|it| it.1.after(timeout.times(PATIENCE)))
    }

    /// Whether this member wishes the epoch to end. If the state is too large, the next epoch cannot shorten the log. A long log is
    /// no reason then, and the room for openings is left to critical commands.
    pub(super) fn wishes_to_close(&self) -> bool {
        let is_too_large = self.too_large_at.is_some();
        if is_too_large && self.uses_log(1) {
            return false;
        }
        ((self.uses_log(2) || self.replica.is_heavy(1)) && !is_too_large)
            || self.is_contradicted
            || self.is_asked_to_close
            || self.is_state_wanted()
            || self.has_many_failed_leaders()
            || self.impatient_at().is_some_and(|at| self.now >= at)
    }

    /// Whether so many leaders in a row have committed nothing that the next one might leave more proposals than a report
    /// shows. Each has left one entry. The last leader that committed may have left half a window of proposals, and a command of its own.
    pub(super) fn has_many_failed_leaders(&self) -> bool {
        let runs = self.replica.raft().log().runs();
        let commit = self.replica.raft().commit();
        let failed = runs.iter().rev().take_while(|it| it.first == it.last && it.first > commit);
        failed.count() >= (self.window() / 2).saturating_sub(1).max(1)
    }
}
