//! The driver's part in a node without a quorum, for every state machine: reads from the old state, which say its age.
//!
//! What is committed is not in the log. So a node saves from time to time which entry it has applied, with the addresses of the
//! members. If it finds no quorum after a restart, it applies its log up to that entry.

use super::age::{Age, Freshness};
use super::{Core, Driver, Io};
use crate::service::Service;
use crate::storage::store::{self, Task};
use crate::wire::degraded::{accepts, age_in, answered};
use crate::wire::protocol::Request;
use quorate::__private::wiring::lacks_leader;
use quorate::id::{EntryId, Index};
use quorate::replica::Input;
use quorate::time::{Instant, Now, Span};

/// The last applied entry is saved when none was appended or applied for `REST`, but not more often than `SELDOM`, and at least as
/// often as `OFTEN`. Writes of the log wait for it.
const REST: Span = Span::millis(100);
const SELDOM: Span = Span::millis(500);
const OFTEN: Span = Span::secs(5);
/// For how long after a founder has connected the first election is awaited. Founders first wait for those that are silent.
const FOUNDING: Span = Span::secs(10);

/// What a driver knows about its node's quorum.
#[derive(Debug)]
pub(super) struct QuorumWatch {
    /// For how long the node must know of no leader.
    pub(super) after: Span,
    /// Whether it saves the last applied entry.
    pub(super) saves: bool,
    pub(super) age: Age,
    /// When another member last connected.
    pub(super) met_at: Option<Instant>,
    /// Since when it knows of no leader.
    lost_at: Option<Instant>,
    /// What it knew about its state when it last had no quorum.
    last: Option<Freshness>,
    /// The last applied entry on the disk, and when this run has saved it.
    saved: (EntryId, Option<Instant>),
    /// The last applied entry and the last one in the log, and when either has changed.
    ends: [Index; 2],
    changed_at: Instant,
}

impl QuorumWatch {
    /// `saved` is the last applied entry on the disk.
    pub(super) fn new(saved: EntryId) -> Self {
        Self {
            after: quorate::group::degraded::Config::new().after,
            saves: false,
            age: Age::default(),
            met_at: None,
            lost_at: None,
            last: None,
            saved: (saved, None),
            ends: [Index::ZERO; 2],
            changed_at: Instant::ORIGIN,
        }
    }
}

impl<S: Service, M: Core<S>> Driver<S, M> {
    /// Saves from time to time which entry was applied last.
    pub(crate) const fn saving_commits(mut self) -> Self {
        self.alone.saves = true;
        self
    }

    /// Whether the node knows that it has no quorum.
    pub(super) fn is_alone(&self, now: Now) -> bool {
        let after = || self.core.degraded_after().unwrap_or(self.alone.after);
        self.alone.lost_at.is_some_and(|at| now.mono.since(at) >= after())
            && lacks_leader(self.core.replica().raft(), now.mono)
    }

    /// Before a turn: without a quorum, returns to the state from before the restart.
    pub(super) fn recall(&mut self, now: Now, io: &mut impl Io) {
        if !self.is_alone(now) {
            return;
        }
        let saved =
            std::cmp::max_by_key(self.alone.saved.0, self.core.known_commit(), |it| it.index);
        let raft = self.core.replica().raft();
        if saved.index > raft.commit() && raft.log().contains(saved) {
            self.observer.recall_commit(saved);
            self.core.recall_commit(saved);
            // Only a replica that has stopped refuses this.
            let _ = self.feed(now, Input::Tick, io);
        }
        self.alone.last = Some(self.alone.age.known(self.core.replica()));
    }

    /// After a turn: notes whether there is a quorum, and saves the last applied entry when that is due.
    pub(super) fn follow_quorum(&mut self, now: Instant, io: &mut impl Io) {
        let (replica, alone) = (self.core.replica(), &mut self.alone);
        alone.age.follow(now, replica);
        alone.lost_at = lacks_leader(replica.raft(), now).then(|| alone.lost_at.unwrap_or(now));
        let applied = replica.applied().entry;
        if !alone.saves || applied.index <= alone.saved.0.index {
            return;
        }
        let ends = [applied.index, replica.raft().log().last().index];
        if std::mem::replace(&mut alone.ends, ends) != ends {
            alone.changed_at = now;
        }
        let pause = if now.since(alone.changed_at) >= REST { SELDOM } else { OFTEN };
        if self.leaving.is_some() || alone.saved.1.is_none_or(|at| now.since(at) >= pause) {
            alone.saved = (applied, Some(now));
            self.save_hints(io);
        }
    }

    /// Saves the addresses of the members and the last applied entry.
    pub(super) fn save_hints(&self, io: &mut impl Io) {
        io.disk(Task::Members(store::bytes_of_hints(&self.book, self.alone.saved.0)));
    }

    /// Whether the group has no entry yet, and its founders are still arriving.
    fn is_being_founded(&self, now: Now) -> bool {
        self.core.replica().raft().log().last() == EntryId::ZERO
            && self.alone.met_at.is_some_and(|at| now.mono.since(at) < FOUNDING)
    }

    /// Lets the machine take a request, or else answers it if it accepts that and the node has no quorum. Returns every other request.
    #[inline]
    pub(super) fn answer_alone(
        &mut self,
        now: Now,
        connection: u64,
        request: Request<S::Command, S::Query>,
        io: &mut impl Io,
    ) -> Option<Request<S::Command, S::Query>> {
        match accepts(request.number) {
            true if self.is_being_founded(now) => Some(request),
            true if self.is_alone(now) => {
                let age = self.age(now);
                self.member(io).answer_alone((now, age), connection, request)
            }
            _ => self.core.take(now, connection, request),
        }
    }

    /// The number of a reply of the machine, with the age that the driver knows if the reply has one.
    pub(super) fn with_age(&self, now: Now, number: u64) -> u64 {
        if age_in(number).is_some() { answered(number, self.age(now)) } else { number }
    }

    /// How old the state is at most from which the node answers, or last answered, without a quorum.
    fn age(&self, now: Now) -> Span {
        let known = self.alone.last.unwrap_or_else(|| self.alone.age.known(self.core.replica()));
        let lost = self.alone.lost_at.map_or(Span::ZERO, |at| now.mono.since(at));
        known.age(now).max(lost)
    }
}
