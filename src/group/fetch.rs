//! How a member gets the certified log that it lacks.
//!
//! It asks one member after another, because any may lie or be down. The first time it asks for what follows its last
//! known commit, and later for what follows its last certified entry: the commit may be a liar's word (C12). It believes
//! the entries when their digest is that of the opening's end. If its log begins before all that the others still have, it
//! fetches a certified state.

use super::forged::raises_above;
use super::outbox::GroupOutbox;
use super::point::{HashFunction, Point, digest_of};
use super::{Checkpoint, Command, Group, Output, Taken};
use crate::id::{EntryId, Index, Slot, Term};
use crate::machine::{Outbox, Refused};
use crate::replica::Entry;
use crate::state_machine::StateMachine;
use crate::time::{Instant, Now};

/// A request for the entries up to the end of an opening.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub struct Fetch {
    /// The epoch of the opening.
    pub epoch: u32,
    /// The entry before the first that is asked for.
    pub after: EntryId,
}

/// Which entries an answer to a [`Fetch`] contains. All are of one term.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub struct Segment {
    /// The epoch of the opening.
    pub epoch: u32,
    /// The entry before them.
    pub after: EntryId,
    /// Their term.
    pub term: Term,
    /// Their number.
    pub count: u32,
}

impl Segment {
    fn last(&self) -> Index {
        self.after.index.plus(u64::from(self.count))
    }
}

/// What a member is fetching.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) struct Fetching {
    /// The last entry that it has, or none if it needs a state.
    after: Option<EntryId>,
    /// The member that was asked for entries. Others could send false ones.
    from: Option<Slot>,
    pub(super) retry_at: Instant,
}

impl<S: StateMachine<Command: Command>, H: HashFunction> Group<S, H> {
    /// The entries to send with a segment.
    pub fn entries_of(
        &self,
        segment: &Segment,
    ) -> impl Iterator<Item = &Entry<S::Command>> + Clone {
        self.replica.entries(segment.after.index.next(), segment.last())
    }

    /// The state of a certified checkpoint, for a member that lacks it.
    #[must_use]
    pub fn state_at(&self, checkpoint: &Checkpoint) -> Option<&[u8]> {
        let stored = self.replica.stored_bytes();
        stored.filter(|it| it.0.boundary == checkpoint.at.entry).map(|it| it.1)
    }

    /// The certified point at which this member's log begins, if the charter still knows it.
    pub(super) fn log_start(&self) -> Option<Point> {
        let start = self.replica.raft().log().start();
        let mut known = self.checkpoints.iter().map(|it| it.at);
        if start == EntryId::ZERO {
            Some(Point::ORIGIN)
        } else {
            known.find(|it| it.entry == start)
        }
    }

    pub(super) fn begin_fetching<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        certified: Point,
        out: &mut GroupOutbox<'_, X>,
    ) {
        let raft = self.replica.raft();
        let commit =
            raft.log().term_at(raft.commit()).map(|term| EntryId::new(term, raft.commit()));
        let after = commit.filter(|it| it.index > certified.entry.index).unwrap_or(certified.entry);
        self.ask(now, after, out);
    }

    fn ask<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        after: EntryId,
        out: &mut GroupOutbox<'_, X>,
    ) {
        // Most members have the certified state and no longer the entries before it. But those that restarted may have
        // lost the state and still have the entries. So both are tried in turn.
        if after.index < self.checkpoints[0].at.entry.index && self.attempts.is_multiple_of(2) {
            return self.fetch_state(now, out);
        }
        let (config, me) = (self.replica.raft().config(), self.me());
        // A removed member may be the only correct one that has the newest entries.
        let others = self.members.and(self.former).without(me);
        let nth = self.opening.epoch.wrapping_add(self.attempts) as usize;
        let nth = nth.checked_rem(others.len()).unwrap_or(0);
        let retry_at = now.mono.after(config.election_timeout);
        let from = others.iter().nth(nth);
        self.fetching = Some(Fetching { after: Some(after), from, retry_at });
        if let Some(to) = from {
            let request = Fetch { epoch: self.opening.epoch, after };
            out.out.push(Output::Fetch { to, request });
        }
    }

    /// The last member did not help: asks the next one, from the last certified entry on.
    pub(super) fn fetch_again<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        out: &mut GroupOutbox<'_, X>,
    ) -> Result<(), Refused> {
        let Some(Fetching { after, .. }) = self.fetching.take() else { return Ok(()) };
        self.attempts = self.attempts.wrapping_add(1);
        match self.certified.filter(|_| after.is_some()) {
            Some(certified) => self.ask(now, certified.entry, out),
            None => return self.install(now, out),
        }
        Ok(())
    }

    /// Whether there is a certified state that is newer than the beginning of this member's log.
    fn lacks_state(&self) -> bool {
        self.checkpoints[0].at.entry.index > self.replica.raft().log().start().index
    }

    /// Fetches the newest certified state, if it is newer than what this member has. Otherwise waits for the council to
    /// catch up.
    pub(super) fn fetch_state<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        out: &mut GroupOutbox<'_, X>,
    ) {
        let timeout = self.replica.raft().config().election_timeout;
        let retry_at = now.mono.after(timeout);
        self.fetching = Some(Fetching { after: None, from: None, retry_at });
        if self.lacks_state() {
            out.out.push(Output::State(self.checkpoints[0]));
        }
    }

    /// Answers a request with the next entries of one term.
    pub(super) fn send_segment<X: Outbox<Output> + ?Sized>(
        &self,
        to: Slot,
        request: Fetch,
        out: &mut GroupOutbox<'_, X>,
    ) {
        let Fetch { epoch, after } = request;
        let (log, end) = (self.replica.raft().log(), self.opening.end.entry.index);
        let holds = epoch == self.opening.epoch && self.certified == Some(self.opening.end);
        if !holds || !log.contains(after) || after.index >= end {
            return;
        }
        let Some(run) = log.run_at(after.index.next()) else { return };
        let last = self.replica.last_that_fits(after.index.next(), run.last.min(end));
        let Ok(count) = u32::try_from(last.above(after.index)) else { return };
        let segment = Segment { epoch, after, term: run.term, count };
        out.out.push(Output::Segment { to, segment });
    }

    pub(super) fn receive_segment<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        from: Slot,
        (segment, entries): (Segment, &[Entry<S::Command>]),
        out: &mut GroupOutbox<'_, X>,
    ) -> Result<(), Refused> {
        let end = self.opening.end;
        let (Some(certified), Some(fetching)) = (self.certified, self.fetching) else {
            return Ok(());
        };
        let is_wanted = fetching.after == Some(segment.after)
            && fetching.from == Some(from)
            && segment.epoch == self.opening.epoch
            && self.replica.raft().term().epoch() == segment.epoch
            && segment.count as usize == entries.len()
            && !entries.is_empty()
            && segment.last() <= end.entry.index
            && !entries.iter().any(|it| raises_above::<S>(it, self.rules))
            // Timestamps rise along the log. A higher one would stop this member's clock.
            && entries.iter().all(|it| it.stamp <= end.stamp);
        if !is_wanted {
            return Ok(());
        }
        let is_last = segment.last() == end.entry.index;
        if is_last {
            let before = self.points(certified).find(|it| it.entry == segment.after);
            let fold = |at: Point| {
                entries.iter().fold(at, |at, entry| at.then::<H, _>(segment.term, entry))
            };
            if before.map(fold) != Some(end) {
                // The sender lies, or an earlier leader did: two entries of one term and index can differ then.
                self.go_back(certified, out);
                return self.fetch_again(now, out);
            }
        }
        let (sender, content) = (self.sender(), (segment.term, entries));
        self.replica.append_certified(now, sender, segment.after, content, out)?;
        let last = EntryId::new(segment.term, segment.last());
        if self.replica.take_contradiction() {
            self.go_back(certified, out);
            self.fetch_again(now, out)
        } else if !self.replica.raft().log().contains(last) {
            // The log has no room, or the sender lies. In that case the next member is asked after a while.
            if self.lacks_state() {
                self.fetch_state(now, out);
            }
            Ok(())
        } else if is_last {
            self.certify(now, out)
        } else {
            self.ask(now, last, out);
            Ok(())
        }
    }

    pub(super) fn receive_state<X: Outbox<Output> + ?Sized>(
        &mut self,
        bytes: &[u8],
        out: &mut GroupOutbox<'_, X>,
    ) {
        let checkpoint = self.checkpoints[0];
        let is_wanted = self.fetching.is_some_and(|it| it.after.is_none()) && self.lacks_state();
        if !is_wanted || digest_of::<H>(bytes) != checkpoint.state {
            return;
        }
        // What this member has committed may contradict the state.
        let start = self.replica.raft().log().start().index;
        if self.replica.roll_back(start, &self.founded).is_err() {
            return self.replica.stop_corrupt(out);
        }
        self.certified = None;
        if let Some(snapshot) = self.replica.receive_certified(bytes, out) {
            let state = checkpoint.state;
            self.taken = Some(Taken { snapshot, state, is_stored: false });
        }
    }
}
