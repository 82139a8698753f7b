//! How a member makes its log the certified one: it installs an opening, and goes back where it was misled.

use super::outbox::GroupOutbox;
use super::{Command, Group, HashFunction, Output, Point};
use crate::bounded::List;
use crate::event::Event;
use crate::id::{EntryId, Index, Term};
use crate::limits::MOST;
use crate::machine::{Outbox, Refused};
use crate::replica::Entry;
use crate::state_machine::StateMachine;
use crate::time::Now;

impl<S: StateMachine<Command: Command>, H: HashFunction> Group<S, H> {
    /// The points of this member's log, from the nearest known one that is not after this index.
    pub(super) fn points(&self, index: Index) -> impl Iterator<Item = Point> + '_ {
        let log = self.replica.raft().log();
        let known = [self.hashed, self.certified].into_iter().flatten();
        let mut next = known.filter(|it| it.entry.index <= index).max_by_key(|it| it.entry.index);
        let after = next.map_or(log.last().index, |it| it.entry.index);
        let mut entries = self.replica.entries(after.next(), log.last().index);
        core::iter::from_fn(move || {
            let point = next?;
            next = entries.next().and_then(|entry| {
                let term = log.term_at(point.entry.index.next())?;
                Some(point.then::<H, _>(term, entry))
            });
            Some(point)
        })
    }

    fn point_at(&self, index: Index) -> Option<Point> {
        let is_in_log = index <= self.replica.raft().log().last().index;
        self.points(index).take_while(|_| is_in_log).find(|it| it.entry.index == index)
    }

    /// Computes the digest of what is committed and durable, so that the end of an epoch costs the same however long the epoch was.
    pub(super) fn hash_log(&mut self) {
        let raft = self.replica.raft();
        self.hashed = self.point_at(raft.commit().min(raft.durable()));
    }

    /// Whether this member's own log has the point (C15).
    pub(super) fn has_point(&self, point: &Point) -> bool {
        self.point_at(point.entry.index).as_ref() == Some(point)
    }

    /// Continues the log from the opening's base with the opening's entries, or fetches what it lacks for that.
    pub(super) fn install<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        out: &mut GroupOutbox<'_, X>,
    ) -> Result<(), Refused> {
        let (base, end) = (self.opening.base, self.opening.end);
        self.replica.set_members(self.members);
        if self.certified.is_none() && !self.is_storing_state() {
            self.certified = self.log_start();
        }
        let Some(certified) = self.certified else {
            self.fetch_state(now, out);
            return Ok(());
        };
        if self.has_point(&end) {
            return self.certify(now, end, out);
        }
        if self.replica.raft().term().epoch() > self.opening.epoch {
            self.fetching = None;
            return Ok(()); // The council has not executed yet what this member has left that epoch for.
        }
        if !self.has_point(&base) {
            self.begin_fetching(now, certified, out);
            return Ok(());
        }
        let mut entries: List<Entry<S::Command>, { MOST.batch }> = List::new();
        self.opening.entries().for_each(|entry| drop(entries.push(entry)));
        self.continue_log(now, base.entry, (self.opening.term(), &entries), out)?;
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
        out: &mut GroupOutbox<'_, X>,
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
        self.replica.append_certified(now, self.sender(), prev, (term, entries), out)
    }

    /// Takes the log up to the end of an opening as committed. Raft alone would forget this in a restart, and a lying leader
    /// could then remove it (C7).
    pub(super) fn certify<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        end: Point,
        out: &mut GroupOutbox<'_, X>,
    ) -> Result<(), Refused> {
        (self.certified, self.fetching) = (Some(end), None);
        if end == self.opening.end {
            (self.opened_at, self.stuck, self.asked) = (now.mono, None, self.first_leader());
            if self.first_leader() == self.me() && self.opening.epoch > 0 {
                // Give the others the time to install the opening too: they ignore candidates until then.
                self.campaign_at = Some(now.mono.after(self.replica.raft().config().heartbeat));
            }
            out.event(Event::EpochOpened { epoch: self.opening.epoch });
        }
        self.replica.certify(now, end.entry, out)
    }

    /// As [`Replica::recall_commit`](crate::replica::Replica::recall_commit), if the member holds the opening of the entry's
    /// epoch. Before that, it would pass the state at that opening, which it must keep.
    #[doc(hidden)]
    pub fn recall_commit(&mut self, entry: EntryId) {
        if self.certified == Some(self.opening.end) && entry.term.epoch() == self.opening.epoch {
            self.steady = None;
            self.replica.recall_commit(entry);
        }
    }

    /// Drops the entries after `last`, because a liar has sent them. The certified log stays: all correct members may have been
    /// misled, and then no other has it (C12).
    fn go_back<X: Outbox<Output> + ?Sized>(&mut self, last: Index, out: &mut GroupOutbox<'_, X>) {
        out.event(Event::Misled { from: last.next() });
        self.roll_back(last, out);
    }

    /// Drops the entries after `last`, and goes back to the state at the log start.
    pub(super) fn roll_back<X: Outbox<Output> + ?Sized>(
        &mut self,
        last: Index,
        out: &mut GroupOutbox<'_, X>,
    ) {
        self.hashed = None;
        if self.replica.roll_back(last, &self.founded).is_err() {
            self.replica.stop_corrupt(out);
        }
    }
}
