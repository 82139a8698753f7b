//! How a member makes its log the certified one: it installs an opening, and goes back where it was misled.

use super::digests::LongBlocks;
use super::outbox::GroupOutbox;
use super::{Command, Group, HashFunction, Output, Point};
use crate::bounded::List;
use crate::event::Event;
use crate::id::{EntryId, Index, Term};
use crate::limits::MOST;
use crate::machine::{Outbox, Refused};
use crate::replica::{Entry, Replica};
use crate::state_machine::StateMachine;
use crate::time::{Now, Span};

/// The points of a member's log whose digests it knows. The digests of later ones follow from them.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct CertifiedLog {
    /// The last point that is known to be certified.
    end: Option<Point>,
    /// A late end of a block that is committed. The entries up to `seen` were looked at for it.
    hashed: Option<Point>,
    seen: Index,
    blocks: LongBlocks,
}

impl CertifiedLog {
    pub(super) const UNKNOWN: Self =
        Self { end: None, hashed: None, seen: Index::ZERO, blocks: LongBlocks::NONE };

    pub(super) const fn end(&self) -> Option<Point> {
        self.end
    }

    #[inline]
    pub(super) fn ends_at(&self, point: &Point) -> bool {
        self.end.as_ref() == Some(point)
    }

    /// Takes the log as certified up to this point, or none of it.
    pub(super) const fn set_end(&mut self, end: Option<Point>) {
        self.end = end;
    }

    /// Forgets all points.
    pub(super) const fn forget(&mut self) {
        self.end = None;
        self.forget_hash();
    }

    /// Takes over from the charter which epochs have long blocks.
    pub(super) fn set_blocks(&mut self, blocks: LongBlocks) {
        let is_new = core::mem::replace(&mut self.blocks, blocks) != blocks;
        if is_new && self.hashed.is_some_and(|it| blocks.reach(it.entry.term)) {
            self.forget_hash();
        }
    }

    /// The nearest known end of a block that is not after this index.
    fn known_before(&self, index: Index) -> Option<Point> {
        let known = [self.hashed, self.end].into_iter().flatten();
        known.filter(|it| it.entry.index <= index).max_by_key(|it| it.entry.index)
    }

    /// The points of the replica's log at these indexes, which must rise.
    pub(super) fn points<S: StateMachine<Command: Command>, H: HashFunction>(
        &self,
        replica: &Replica<S>,
        indexes: impl Iterator<Item = Index>,
    ) -> impl Iterator<Item = Point> {
        let mut start = None;
        indexes.map_while(move |index| {
            let is_in_log = index <= replica.raft().log().last().index;
            let mut point = start.or_else(|| self.known_before(index)).filter(|_| is_in_log)?;
            while point.entry.index < index {
                let reached = self.blocks.advance::<S, H>(replica, &point, index)?;
                point = reached.point;
                if reached.ends_block {
                    start = Some(point);
                }
            }
            Some(point)
        })
    }

    pub(super) fn point_at<S: StateMachine<Command: Command>, H: HashFunction>(
        &self,
        replica: &Replica<S>,
        index: Index,
    ) -> Option<Point> {
        self.points::<S, H>(replica, core::iter::once(index)).next()
    }

    /// Hashes the blocks that are committed and durable, so that the end of an epoch costs the same however long the epoch was.
    pub(super) fn hash<S: StateMachine<Command: Command>, H: HashFunction>(
        &mut self,
        replica: &Replica<S>,
    ) {
        let last = replica.raft().commit().min(replica.raft().durable());
        if core::mem::replace(&mut self.seen, last) != last || self.hashed.is_none() {
            self.hashed = self.known_before(last);
            while let Some(start) = &self.hashed
                && self.blocks.seems_whole(replica, start, last)
                && let Some(reached) = self.blocks.advance::<S, H>(replica, start, last)
                && reached.ends_block
            {
                self.hashed = Some(reached.point);
            }
        }
    }

    /// Forgets the digest of what was only committed, because these entries may be replaced.
    const fn forget_hash(&mut self) {
        self.hashed = None;
    }
}

impl<S: StateMachine<Command: Command>, H: HashFunction> Group<S, H> {
    /// Whether this member's own log has the point (C15).
    pub(super) fn has_point(&self, point: &Point) -> bool {
        self.certified.point_at::<S, H>(&self.replica, point.entry.index).as_ref() == Some(point)
    }

    /// Continues the log from the opening's base with the opening's entries, or fetches what it lacks for that.
    pub(super) fn install<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        out: &mut GroupOutbox<'_, Self, X>,
    ) -> Result<(), Refused> {
        let (base, end) = (self.opening().base, self.opening().end);
        self.replica.set_members(self.decided.members());
        if self.certified.end().is_none() && !self.is_storing_state() {
            self.certified.set_end(self.log_start());
        }
        let Some(certified) = self.certified.end() else {
            self.fetch_state(now, out);
            return Ok(());
        };
        if self.has_point(&end) {
            return self.certify(now, end, out);
        }
        if self.replica.raft().term().epoch() > self.opening().epoch {
            self.fetcher.stop();
            return Ok(()); // The council has not executed yet what this member has left that epoch for.
        }
        if !self.has_point(&base) {
            self.begin_fetching(now, certified, out);
            return Ok(());
        }
        let mut entries: List<Entry<S::Command>, { MOST.batch }> = List::new();
        self.opening().entries().for_each(|entry| drop(entries.push(entry)));
        self.continue_log(now, base.entry, (self.opening().term(), &entries), out)?;
        if self.has_point(&end) {
            return self.certify(now, end, out);
        }
        // The log has no room. A newer state makes room.
        self.fetch_state(now, out);
        Ok(())
    }

    /// Lets these entries follow `prev`, as far as the log has room. Raft alone would keep a committed entry, and a false payload
    /// under the right term and index.
    pub(super) fn continue_log<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        prev: EntryId,
        (term, entries): (Term, &[Entry<S::Command>]),
        out: &mut GroupOutbox<'_, Self, X>,
    ) -> Result<(), Refused> {
        let raft = self.replica.raft();
        let has_term = |index: Index| raft.log().term_at(index) == Some(term);
        let mut first = prev.index.next();
        for (own, entry) in self.replica.entries(first, raft.log().last().index).zip(entries) {
            if has_term(first) && own == entry {
                first = first.next();
            } else {
                break;
            }
        }
        let differs = first <= prev.index.plus(entries.len() as u64);
        if differs && (first <= raft.commit() || has_term(first)) {
            self.go_back(first.previous(), out);
        }
        let sender = self.decided.sender(self.me());
        let is_opening = term == self.opening().term();
        let age = if is_opening { self.decrees.age_of_opening(now.mono) } else { Span::ZERO };
        let before = *self.replica.steady_clock();
        self.make_room(out);
        self.replica.append_certified(now, sender, prev, (term, entries), age, out)?;
        self.replica.steady_clock_mut().forgive_since(&before);
        if is_opening {
            self.speak_after_slow_opening(now, &before);
        }
        Ok(())
    }

    /// Takes the log up to the end of an opening as committed. Raft alone would forget this in a restart, and a lying leader
    /// could then remove it (C7).
    pub(super) fn certify<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        end: Point,
        out: &mut GroupOutbox<'_, Self, X>,
    ) -> Result<(), Refused> {
        self.certified.set_end(Some(end));
        self.fetcher.stop();
        if end == self.opening().end {
            let first = self.decided.first_leader(self.me());
            let leads_first =
                first == self.me() && self.opening().epoch > 0 && self.decided.leader().is_none();
            // Give the others the time to install the opening too: they ignore candidates until then. A third of the
            // epoch for normal commands must remain.
            let config = self.replica.raft().config();
            let latest = super::decided::kept_epoch(config.election_timeout).times(2).divided(3);
            self.epoch.open(now.mono, leads_first.then_some(config.heartbeat.min(latest)));
            if self.opening().epoch == 0 || self.replica.raft().term() > self.opening().term() {
                self.epoch.await_no_commit();
            }
            self.progress.trust_raft();
            self.fetcher.begin_after(first);
            out.event(Event::EpochOpened { epoch: self.opening().epoch });
        }
        self.make_room(out);
        self.replica.certify(now, end.entry, out)
    }

    /// Sets whether a leader [defers commits](crate::replica::Replica::deferring_commits).
    pub const fn defer_commits(&mut self, defers: bool) {
        self.replica.defer_commits(defers);
    }

    /// As [`Replica::recall_commit`](crate::replica::Replica::recall_commit), if the member holds the opening of the entry's
    /// epoch. Before that, it would pass the state at that opening, which it must keep.
    #[doc(hidden)]
    pub fn recall_commit(&mut self, entry: EntryId) {
        if self.certified.ends_at(&self.opening().end) && entry.term.epoch() == self.opening().epoch
        {
            self.schedule.unsettle();
            self.replica.recall_commit(entry);
        }
    }

    /// Drops the entries after `last`, because a liar has sent them. The certified log stays: all correct members may have been
    /// misled, and then no other has it (C12).
    fn go_back<X: Outbox<Output> + ?Sized>(
        &mut self,
        last: Index,
        out: &mut GroupOutbox<'_, Self, X>,
    ) {
        out.event(Event::Misled { from: last.next() });
        self.roll_back(last, out);
    }

    /// Drops the entries after `last`, and goes back to the state at the log start.
    pub(super) fn roll_back<X: Outbox<Output> + ?Sized>(
        &mut self,
        last: Index,
        out: &mut GroupOutbox<'_, Self, X>,
    ) {
        // A write that waits may name the entries that are dropped. Without them, its record would make the files unreadable.
        self.make_room(out);
        self.certified.forget_hash();
        if self.replica.roll_back(last).is_err() {
            self.replica.stop(out);
        }
    }
}
