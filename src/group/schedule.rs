//! When a member must act by itself, and until when it only passes inputs on to its replica.
//!
//! Members measure how long an epoch takes to end. While critical commands wait, they stay in the next one for this time:
//!
//! | the epoch | lasts |
//! |---|---|
//! | has normal commands or reads, or its leader has committed nothing yet | three times as long; as long while 511 critical commands wait |
//! | has none | as long, and at most 100 ms |
//! | begins with an election, as all do below rules 7 | 100 ms; no time while 511 critical commands wait |
//! | is *kept* for normal commands, as one of `2n + 1` is | also until a leader has committed an entry, and then twice as long as that took; with an election at least half of the election timeout, and 100 ms |
//!
//! Members do not wait for a commit in a new group, if the log is full, or if too many others have left the epoch. No member waits longer than 1 s or ten
//! election timeouts, whichever is less. So a lying leader delays a critical command by at most 2 s in this way. Each liar can also cost a member that
//! lacks entries one election timeout. If a round trip between members takes longer than the election timeout, Raft keeps no leader: raise the timeout.

use super::room::Fill;
use super::{Command, Group, HashFunction, Input, Mode};
use crate::id::{Index, Term};
use crate::raft::Raft;
use crate::replica;
use crate::state_machine::StateMachine;
use crate::time::{Instant, Now};

/// Until when a member only passes inputs on to its replica. It looks at everything else again once the time has come, the
/// term has changed, or its log is longer.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
struct Steady {
    until: Instant,
    term: Term,
    last: Index,
    /// The number of runs in the log. A lying leader can add some without a new term.
    runs: usize,
}

/// What a member has planned at the end of its last full step. Its time never goes back.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Schedule {
    now: Instant,
    steady: Option<Steady>,
    /// When this member itself has something to do.
    wakes_at: Option<Instant>,
    /// Whether its replica takes part in Raft.
    has_ticks: bool,
}

impl Schedule {
    pub(super) const EMPTY: Self =
        Self { now: Instant::ORIGIN, steady: None, wakes_at: None, has_ticks: false };

    /// The time of the last full step.
    pub(super) const fn now(&self) -> Instant {
        self.now
    }

    /// Begins a full step, and returns its time.
    #[inline]
    pub(super) fn advance(&mut self, now: Now) -> Now {
        self.now = self.now.max(now.mono);
        Now { mono: self.now, ..now }
    }

    /// Makes the next step a full one.
    #[inline]
    pub(super) const fn unsettle(&mut self) {
        self.steady = None;
    }

    /// Whether the present step only passes its input on.
    #[inline]
    pub(super) const fn is_steady(&self) -> bool {
        self.steady.is_some()
    }

    #[inline]
    fn stays_steady(&self, now: Instant, raft: &Raft) -> bool {
        self.steady.as_ref().is_some_and(|it| {
            now < it.until
                && raft.term() == it.term
                && raft.log().last().index < it.last
                && raft.log().runs().len() == it.runs
        })
    }

    /// The deadline of a member whose replica has this one.
    #[inline]
    pub(super) fn deadline(&self, of_replica: Option<Instant>) -> Option<Instant> {
        of_replica.filter(|_| self.has_ticks).into_iter().chain(self.wakes_at).min()
    }
}

impl<S: StateMachine<Command: Command>, H: HashFunction> Group<S, H> {
    /// Whether this input concerns only the replica.
    pub(super) fn is_steady(&self, now: Now, input: &Input<'_, S::Command, H>) -> bool {
        use replica::Input as In;
        let is_usual = matches!(
            input,
            Input::Replica(In::Message { .. } | In::Persisted(_) | In::Submit { .. })
        );
        is_usual && self.schedule.stays_steady(now.mono, self.replica.raft())
    }

    /// Records until when this member is steady, and when it must act by itself.
    pub(super) fn look_ahead(&mut self, now: Now) {
        let is_open = self.mode() == Mode::Open;
        let decree = self.next_decree();
        let (raft, is_leaving) = (self.replica.raft(), is_open && self.must_leave());
        let has_ticks = self.takes_part() && self.has_room();
        let is_steady = has_ticks
            && !is_leaving
            && !self.awaits_first_commit()
            && !self.is_between_epochs()
            && decree.is_none()
            && self.epoch.campaign_at().is_none()
            && !self.lacks_checkpoint();
        let steady = is_steady.then(|| Steady {
            until: now.mono.after(raft.config().heartbeat),
            term: raft.term(),
            last: self.part_of_log(Fill::TooLong),
            runs: raft.log().runs().len(),
        });
        let timers = [
            is_leaving.then(|| self.may_leave_at()),
            self.fetcher.retry_at(),
            decree.map(|_| self.decrees.repeat_at()),
            self.progress.impatient_at(self.election_timeout()).filter(|at| *at > now.mono),
            self.joins_wish_at().filter(|at| *at > now.mono),
            self.progress.suspects_at(),
            self.epoch.campaign_at(),
            self.interruption.deadline(),
            self.word_due(),
            self.snapshots.host_deadline(),
        ];
        let wakes_at = timers.into_iter().flatten().min();
        self.schedule = Schedule { steady, wakes_at, has_ticks, ..self.schedule };
    }
}
