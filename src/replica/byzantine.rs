//! What [`group`](crate::group) tells a replica in a group whose members may lie: which epoch counts, which entries
//! are certified, and to which of them it must go back.

use super::raft_outbox::Source;
use super::{Entry, Evicted, FromRaft, Output, Replica, Sessions, SnapshotBytes};
use crate::codec::Malformed;
use crate::hlc::Stamp;
use crate::id::{EntryId, Index, Members, Slot, Term};
use crate::machine::{Outbox, Refused};
use crate::membership::Roster;
use crate::raft::{self, Snapshot};
use crate::state_machine::{Position, StateMachine};
use crate::time::{Instant, Now, Span};

impl<S: StateMachine> Replica<S> {
    /// The same replica in a group whose members may lie. It takes snapshots only when it is told to.
    pub(crate) fn expect_liars(&mut self) {
        self.raft.expect_liars();
        self.evicted = Some(Evicted::new());
        self.timestamps.ignore_marks();
        if S::MEASURES_TIME {
            // Higher timestamps are of entries that were replaced, perhaps by an opening that has stopped the time.
            self.clock.lower(self.last_stamp());
        }
    }

    pub(crate) fn take_contradiction(&mut self) -> bool {
        self.raft.take_contradiction()
    }

    #[inline]
    pub(crate) fn take_held(&mut self) -> Option<Index> {
        self.raft.take_held()
    }

    /// Leaves the next timestamp unused.
    pub(crate) fn skip_stamp(&mut self) {
        self.clock.raise(self.clock.last().plus(1));
    }

    /// Leaves the terms of all epochs before this one.
    pub(crate) fn enter_epoch<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        epoch: u32,
        out: &mut X,
    ) -> Result<(), Refused> {
        self.raft.enter_epoch(epoch);
        self.proceed(now, out)
    }

    /// Replaces the members. PBFT has decided them, so they are not in the log.
    pub(crate) fn set_members(&mut self, members: Members) {
        self.raft.set_members(members);
    }

    /// Takes an entry of the log as committed, because PBFT has decided it, or because a quorum holds it.
    pub(crate) fn certify<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        entry: EntryId,
        out: &mut X,
    ) -> Result<(), Refused> {
        self.raft.certify(entry);
        self.proceed(now, out)
    }

    /// Appends entries that PBFT has decided, or that another member has sent as such, whatever their timestamps.
    /// Different entries are replaced. `from` stands for the leader of the epoch's first term, which has none.
    pub(crate) fn append_certified<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        from: Slot,
        prev: EntryId,
        (term, entries): (Term, &[Entry<S::Command>]),
        out: &mut X,
    ) -> Result<(), Refused> {
        let Ok(count) = u32::try_from(entries.len()) else { return Ok(()) };
        let last = prev.index.plus(u64::from(count));
        let message = raft::Message::Append {
            term: self.raft.term(),
            prev,
            entries: term,
            count,
            commit: Index::ZERO,
            round: 0,
        };
        let source = Source::Entries(prev.index.next(), entries, last);
        self.step_raft(now, raft::Input::Message { from, message }, source, out)?;
        if self.raft.log().last() == EntryId::new(term, last)
            && !self.accepts_stamp(now, self.clock.last())
            && let Some(entry) = entries.last()
        {
            // Later timestamps are of entries that were replaced, for example those from a time when this clock was ahead.
            self.clock.lower(entry.stamp);
        }
        self.finish(now, out);
        Ok(())
    }

    /// Asks the others to elect this replica. `from` stands for the leader, as in
    /// [`append_certified`](Self::append_certified).
    pub(crate) fn campaign<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        from: Slot,
        out: &mut X,
    ) -> Result<(), Refused> {
        let message =
            raft::Message::Campaign { term: self.raft.term(), last: self.raft.log().last() };
        self.step_raft(now, raft::Input::Message { from, message }, Source::Nothing, out)?;
        self.finish(now, out);
        Ok(())
    }

    /// Enters the next term, whose leader PBFT has decided. The log of that leader has the entry `end`.
    pub(crate) fn appoint<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        leader: Slot,
        end: EntryId,
        out: &mut X,
    ) -> Result<(), Refused> {
        self.raft.appoint(self.monotonic(now).mono, leader, end);
        self.proceed(now, out)
    }

    /// The time that this replica reports for the next opening.
    pub(crate) fn report_time(&mut self, now: Now) -> Stamp {
        // Not the clock's next timestamp, which a liar's entry has moved.
        let held = self.stamping_time(now).wall.filter(|_| self.distrusts_timestamps(now));
        // Nor its last one, which may be from a time when this clock was ahead.
        let wall = now.wall.map_or(self.clock.last(), |it| Stamp::at_millis(it.as_millis()));
        let civil = || self.clock.clone().stamp(now).unwrap_or(wall.max(self.applied.stamp));
        let time = held.map_or_else(civil, |it| Stamp::at_millis(it.as_millis()));
        self.timestamps.used(self.monotonic(now), time);
        time
    }

    /// Whether the group's time is held back among liars. Entries are then checked against it and do not move it, because a liar
    /// could end every lease with a timestamp of civil time.
    #[inline]
    pub(super) fn distrusts_timestamps(&self, now: Now) -> bool {
        S::MEASURES_TIME && self.raft.has_liars() && self.timestamps.is_held_back(now)
    }

    /// Whether a timestamp that no opening has certified is not too far ahead.
    #[inline]
    pub(crate) fn accepts_stamp(&self, now: Now, stamp: Stamp) -> bool {
        let now = if self.distrusts_timestamps(now) { self.timestamps.steady(now) } else { now };
        self.clock.check(now, stamp).is_ok()
    }

    /// Whether the civil clock is so far behind the last timestamp that this member refuses all new entries.
    pub(crate) fn is_clock_set_back(&self, now: Now) -> bool {
        self.clock.check(now, self.clock.last()).is_err()
    }

    /// Takes the time that the reports have decided.
    pub(crate) fn follow_reports(&mut self, now: Now, time: Stamp) {
        self.timestamps.reached(self.monotonic(now), time);
    }

    /// Takes the time that a correct member has told.
    pub(crate) fn follow_members(&mut self, now: Now, time: Stamp) {
        self.timestamps.go_on_from(self.monotonic(now), time);
    }

    /// Lets the group's time be civil time.
    pub(crate) const fn return_to_civil_time(&mut self) {
        self.timestamps.release();
    }

    /// Keeps the group's time so far behind the civil clock, as it was before a restart.
    pub(crate) fn hold_back(&mut self, now: Now, by: Span) {
        if S::MEASURES_TIME {
            self.timestamps.hold_back(self.monotonic(now), by, self.clock.last());
        }
    }

    /// Drops all entries after `last`, and goes back to the state of the snapshot at the log start, or to
    /// `founded`, the state before the first entry. What is committed is applied again once it is certified.
    pub(crate) fn roll_back(&mut self, last: Index, founded: &[u8]) -> Result<(), Malformed> {
        self.raft.roll_back(last);
        self.match_log();
        self.from_raft = FromRaft::default();
        (self.refused_by, self.evicted_in_step) = (Members::NONE, false);
        (self.last_own_entry, self.due_at) = (Index::ZERO, None);
        (self.due_retry_at, self.no_transfer_until) = (Instant::ORIGIN, Instant::ORIGIN);
        self.size.forget();
        if self.stored_snapshot.is_some() {
            return self.restore();
        }
        self.state.restore(founded)?;
        self.sessions.replace(Sessions::new());
        self.roster = Roster::new();
        self.applied = Position { entry: EntryId::ZERO, stamp: Stamp::ZERO };
        Ok(())
    }

    /// Takes a snapshot of the present state, and outputs that it must be stored. An earlier one that the host has
    /// not confirmed is dropped.
    pub(crate) fn take_checkpoint<X: Outbox<Output> + ?Sized>(
        &mut self,
        out: &mut X,
    ) -> Option<Snapshot> {
        self.pending_snapshot = None;
        self.write_snapshot(out)
    }

    /// Receives a snapshot whose bytes are certified, and outputs that it must be stored.
    pub(crate) fn receive_certified<X: Outbox<Output> + ?Sized>(
        &mut self,
        bytes: &[u8],
        out: &mut X,
    ) -> Option<Snapshot> {
        let held = SnapshotBytes::of(bytes)?;
        let snapshot = held.snapshot();
        self.pending_snapshot = Some(held);
        out.push(Output::Store { snapshot });
        Some(snapshot)
    }

    /// Takes over a snapshot that is on the disk and not at the log start, if it is intact.
    pub(crate) fn hold_snapshot(&mut self, bytes: &[u8]) -> Option<Snapshot> {
        self.pending_snapshot = SnapshotBytes::of(bytes);
        self.pending_snapshot.as_ref().map(SnapshotBytes::snapshot)
    }

    /// The bytes of the snapshot at the log start, for members that lack it.
    pub(crate) fn stored_bytes(&self) -> Option<(Snapshot, &[u8])> {
        self.stored_snapshot.as_ref().map(|held| (held.snapshot(), held.bytes()))
    }

    /// The last entry up to `last` that fits one message with those from `first` on. The first always fits.
    pub(crate) fn last_that_fits(&self, first: Index, last: Index) -> Index {
        let limits = &self.raft.config().limits;
        let mut last = last.min(first.plus(limits.batch as u64).previous());
        while last > first && self.window.weight(first, last) > u64::from(limits.batch_bytes) {
            last = first.plus(last.above(first) / 2);
        }
        last
    }

    /// Outputs what follows from a change of Raft's state.
    fn proceed<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        out: &mut X,
    ) -> Result<(), Refused> {
        let me = self.raft.config().me;
        self.step_raft(now, raft::Input::Suspect(me), Source::Nothing, out)?;
        self.finish(now, out);
        Ok(())
    }
}
