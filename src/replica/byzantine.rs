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
use crate::steady::{Reading, SteadyClock};
use crate::time::{Instant, Now, Span};

impl<S: StateMachine> Replica<S> {
    /// The same replica in a group whose members may lie. It takes snapshots only when it is told to.
    pub(crate) fn expect_liars(&mut self) {
        self.raft.expect_liars();
        self.evicted = Some(Evicted::new());
        self.timestamps.steady = self.timestamps.steady.among_liars();
        self.timestamps.marks = false;
        // The host of a group cannot reach `freeze`.
        #[cfg(feature = "alloc")]
        {
            self.encoder = super::large::Encoder::Step;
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
    /// Different entries are replaced. `from` stands for the leader of the epoch's first term, which has none. This member has known all
    /// their commands for `age`.
    pub(crate) fn append_certified<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        from: Slot,
        prev: EntryId,
        (term, entries): (Term, &[Entry<S::Command>]),
        age: Span,
        out: &mut X,
    ) -> Result<(), Refused> {
        let Ok(count) = u32::try_from(entries.len()) else { return Ok(()) };
        let message = raft::Message::Append {
            term: self.raft.term(),
            prev,
            entries: term,
            count,
            commit: Index::ZERO,
            round: 0,
        };
        let source = Source::Entries(prev.index.next(), entries, age);
        self.step_raft(now, raft::Input::Message { from, message }, source, out)?;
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

    pub(crate) const fn steady_clock(&self) -> &SteadyClock {
        &self.timestamps.steady
    }

    pub(crate) const fn steady_clock_mut(&mut self) -> &mut SteadyClock {
        &mut self.timestamps.steady
    }

    /// Accepts the timestamps up to a time that a correct member has reached.
    pub(crate) const fn accept_stamps_until(&mut self, time: Reading) {
        self.timestamps.vouched = time;
    }

    /// Drops all entries after `last`, and goes back to the state of the snapshot at the log start, or to
    /// the state before the first entry. What is committed is applied again once it is certified.
    pub(crate) fn roll_back(&mut self, last: Index) -> Result<(), Malformed> {
        self.raft.roll_back(last);
        self.match_log();
        self.from_raft = FromRaft::default();
        (self.refused_by, self.evicted_in_step) = (Members::NONE, false);
        (self.last_own_entry, self.due_at) = (Index::ZERO, None);
        (self.due_retry_at, self.no_transfer_until) = (Instant::ORIGIN, Instant::ORIGIN);
        self.size.forget();
        let held = self.stored_snapshot.as_ref().ok_or(Malformed)?;
        if !held.is_founding_state() {
            return self.restore();
        }
        self.state.restore(held.bytes())?;
        self.sessions.replace(Sessions::new());
        self.roster = Roster::new();
        self.applied = Position { entry: EntryId::ZERO, stamp: Stamp::ZERO };
        #[cfg(feature = "alloc")]
        self.follow_restored_state();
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
    #[cfg_attr(not(feature = "alloc"), inline(never))]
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
        let held = self.stored_snapshot.as_ref().filter(|it| !it.is_founding_state())?;
        Some((held.snapshot(), held.bytes()))
    }

    /// The last entry up to `last` that fits one message of at most `bytes` with those from `first` on. The first always fits.
    pub(crate) fn last_that_fits(&self, first: Index, last: Index, bytes: u32) -> Index {
        let limits = &self.raft.config().limits;
        let mut last = last.min(first.plus(limits.batch as u64).previous());
        while last > first
            && self.window.weight(first, last) > u64::from(limits.batch_bytes.min(bytes))
        {
            last = first.plus(last.above(first) / 2);
        }
        last
    }

    /// The bytes of these entries.
    pub(crate) fn weight_of(&self, first: Index, last: Index) -> u64 {
        self.window.weight(first, last)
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
