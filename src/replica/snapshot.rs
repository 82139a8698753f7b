//! Snapshots of a replica.
//!
//! A snapshot contains, in this order: the position of its last entry, the configuration there, the sessions,
//! the roster, and the bytes that the state machine writes. Equal replicas write equal bytes, so another
//! leader can finish a transfer that one leader began.

use super::raft_outbox::Source;
use super::{Header, Output, RecoverError, Replica, Sessions, Window};
use crate::bounded::{List, apart};
use crate::codec::{Codec, Count, Malformed, NoRoom, Sink, digest};
use crate::event::Event;
use crate::hlc::Stamp;
use crate::id::{EntryId, Slot};
use crate::limits;
use crate::machine::{Outbox, Refused};
use crate::membership::Roster;
use crate::raft::{self, Base, Configuration, Snapshot};
use crate::state_machine::{Position, StateMachine};
use crate::time::Now;
use crate::transfer::Gaps;

/// The largest size of a snapshot's first part: its position and configuration.
pub(super) const HEAD: usize = 64;

/// Reads the configuration at a snapshot's last entry from its first bytes.
pub(super) fn configuration_of(
    mut bytes: &[u8],
    boundary: EntryId,
) -> Result<Configuration, Malformed> {
    let entry = EntryId::decode(&mut bytes)?;
    Stamp::decode(&mut bytes)?;
    let configuration = Configuration::decode(&mut bytes)?;
    if entry == boundary { Ok(configuration) } else { Err(Malformed) }
}

/// A snapshot with its bytes, or with those received so far.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(crate) struct SnapshotBytes {
    snapshot: Snapshot,
    bytes: List<u8, { limits::LONGEST_SNAPSHOT }>,
    gaps: Gaps,
}

/// The snapshot at the log start. A hybrid member keeps it a little longer than its replica, and a copy of a large one would stall it.
#[cfg(feature = "alloc")]
pub(crate) type StoredSnapshot = crate::bounded::Shared<SnapshotBytes>;
#[cfg(not(feature = "alloc"))]
pub(super) type StoredSnapshot = SnapshotBytes;

impl SnapshotBytes {
    /// A snapshot without its bytes.
    pub(super) const fn empty(snapshot: Snapshot) -> Self {
        Self { snapshot, bytes: List::new(), gaps: Gaps::NONE }
    }

    /// The snapshot of these parts, unless it has more than `most` bytes.
    #[cfg(feature = "alloc")]
    pub(super) fn encoded<S: StateMachine>(
        parts: (Position, &Configuration, &Sessions<S::Response>, &Roster),
        state: &S,
        most: usize,
    ) -> Option<Self> {
        let mut bytes = List::new();
        encode(parts, state, &mut bytes).ok().filter(|()| bytes.len() <= most)?;
        let size = u32::try_from(bytes.len()).ok()?;
        Some(Self {
            snapshot: Snapshot { boundary: parts.0.entry, size, digest: digest(&bytes) },
            bytes,
            gaps: Gaps::NONE,
        })
    }

    /// Appends bytes, if there is room.
    pub(super) fn extend(&mut self, bytes: &[u8]) -> Result<(), NoRoom> {
        self.bytes.extend(bytes).map_err(|_| NoRoom)
    }

    /// A snapshot from its bytes alone.
    pub(crate) fn of(bytes: &[u8]) -> Option<Self> {
        let boundary = EntryId::decode(&mut &*bytes).ok()?;
        let size = u32::try_from(bytes.len()).ok()?;
        let mut held = Self::empty(Snapshot { boundary, size, digest: digest(bytes) });
        held.extend(bytes).is_ok().then_some(held)
    }

    pub(crate) const fn snapshot(&self) -> Snapshot {
        self.snapshot
    }

    pub(crate) fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// Whether these are only the bytes of a state machine, [before the first entry](Replica::keep_founding_state).
    pub(super) fn is_founding_state(&self) -> bool {
        self.snapshot.boundary == EntryId::ZERO
    }

    /// The snapshot with its configuration, for Raft.
    pub(super) fn base(&self) -> Result<Base, Malformed> {
        let configuration = configuration_of(&self.bytes, self.snapshot.boundary)?;
        Ok(Base { snapshot: self.snapshot, configuration })
    }

    /// The number of bytes before the first that is missing.
    fn received(&self) -> usize {
        self.gaps.reach(&self.bytes, 0)
    }

    fn is_complete(&self) -> bool {
        self.received() == self.snapshot.size as usize
    }

    fn is_intact(&self) -> bool {
        self.is_complete() && digest(&self.bytes) == self.snapshot.digest
    }
}

impl<S: StateMachine> Replica<S> {
    /// The snapshot chunk to send with a message.
    #[must_use]
    pub fn chunk_of(&self, header: &Header) -> &[u8] {
        let raft::Message::Chunk { offset, length, digest, .. } = header.message else {
            return &[];
        };
        let held = self.stored_snapshot.as_ref().filter(|held| held.snapshot.digest == digest);
        let end = offset.saturating_add(length) as usize;
        held.and_then(|held| held.bytes.get(offset as usize..end)).unwrap_or(&[])
    }

    /// The bytes of a snapshot that the host must store.
    #[must_use]
    pub fn bytes_of(&self, snapshot: &Snapshot) -> &[u8] {
        let next = self.pending_snapshot.as_ref().filter(|next| next.snapshot == *snapshot);
        next.map_or(&[], |next| &next.bytes)
    }

    /// The same, also for the snapshot at the log start. `None` if the replica has dropped it.
    #[cfg(feature = "alloc")]
    pub(crate) fn whole_bytes_of(&self, snapshot: &Snapshot) -> Option<&[u8]> {
        let mut both = self.pending_bytes().into_iter().chain(self.stored_bytes());
        both.find(|it| it.0 == *snapshot).map(|it| it.1)
    }

    /// The snapshot at the log start, without a copy.
    #[cfg(feature = "alloc")]
    pub(crate) fn share_stored(&self) -> Option<StoredSnapshot> {
        self.stored_snapshot.clone().filter(|it| !it.is_founding_state())
    }

    /// Keeps the present state as the one before the first entry, until a snapshot takes its place. A member that a liar has misled goes back to it.
    #[cfg_attr(not(feature = "alloc"), inline(never))]
    pub(crate) fn keep_founding_state(&mut self) -> Result<(), NoRoom> {
        let mut held =
            SnapshotBytes::empty(Snapshot { boundary: EntryId::ZERO, size: 0, digest: 0 });
        self.state.snapshot(&mut held.bytes)?;
        if held.bytes.len() > limits::MOST.snapshot {
            return Err(NoRoom);
        }
        #[cfg(feature = "alloc")]
        let held = StoredSnapshot::new(held);
        self.stored_snapshot = Some(held);
        Ok(())
    }

    /// That state, or no bytes.
    pub(super) fn founding_state(&self) -> &[u8] {
        self.stored_snapshot
            .as_ref()
            .filter(|it| it.is_founding_state())
            .map_or(&[], |it| it.bytes())
    }

    /// Makes the pending snapshot the one at the log start.
    fn promote_snapshot(&mut self) {
        #[cfg(feature = "alloc")]
        {
            let former = self.stored_snapshot.take();
            let next = self.pending_snapshot.take();
            self.stored_snapshot = next.map(|it| crate::bounded::share_in_place_of(former, it));
        }
        #[cfg(not(feature = "alloc"))]
        {
            core::mem::swap(&mut self.stored_snapshot, &mut self.pending_snapshot);
            self.pending_snapshot = None;
        }
    }

    /// At least about so many bytes are in the snapshots and the entries. An entry weighs more than its encoding.
    #[cfg(feature = "alloc")]
    pub(crate) fn bytes_in_image(&self) -> u64 {
        let pending = self.pending_snapshot.as_ref().filter(|it| it.is_complete());
        let snapshots = self.stored_snapshot.as_deref().into_iter().chain(pending);
        snapshots
            .map(|it| it.snapshot.size.into())
            .fold(self.window.bytes() / 2, u64::saturating_add)
    }

    /// The snapshot that the host has been told to store, while the log does not begin there.
    pub(crate) fn pending_bytes(&self) -> Option<(Snapshot, &[u8])> {
        // Its digest was checked when its last byte came.
        let whole = self.pending_snapshot.as_ref().filter(|it| it.is_complete());
        whole.map(|it| (it.snapshot, &*it.bytes))
    }

    /// Takes a snapshot, so that the log can be compacted. This happens when the log has reached half of its
    /// limit of entries, runs or configuration changes, and enough of these are applied; or when a follower's
    /// log is nearly full. It does not happen while another snapshot is being received or stored. While a follower
    /// catches up, it waits until seven eighths of the log are used, or until a batch or a change of
    /// members no longer fits. Without the latter, a follower whose disk hangs could stop the group, or its own removal.
    #[inline]
    pub(super) fn take_snapshot<X: Outbox<Output> + ?Sized>(&mut self, out: &mut X) {
        let (limits, log) = (&self.raft.config().limits, self.raft.log());
        // A nearly full log is at least half full, because `Raft::new` allows at most half as many runs as entries.
        if self.pending_snapshot.is_some()
            || self.window.len() >= self.raft.usual_entries() / 2
            || log.runs().len() >= limits.runs / 2
            || log.change_count() >= limits.configurations / 2
        {
            self.consider_snapshot(out);
        }
    }

    #[inline(never)]
    fn consider_snapshot<X: Outbox<Output> + ?Sized>(&mut self, out: &mut X) {
        // A snapshot that this member was receiving is useless once the log has passed it.
        let applied = self.applied.entry.index;
        self.pending_snapshot
            .take_if(|next| !next.is_complete() && next.snapshot.boundary.index <= applied);
        if !(self.should_compact() && self.may_take_snapshot()) {
            return;
        }
        let fits_change = self.raft.log().change_count() < self.raft.config().limits.configurations;
        if !fits_change || self.is_crowded() || self.raft.followers_before(applied).is_empty() {
            self.begin_snapshot(out);
        }
    }

    /// Whether the log is nearly full.
    pub(crate) fn is_crowded(&self) -> bool {
        let (limits, entries) = (&self.raft.config().limits, self.raft.usual_entries());
        self.window.len() >= entries.saturating_sub(entries / 8)
            || self.raft.room_for_proposals() < limits.batch as u64
    }

    /// A follower begins to receive the snapshot. If many entries follow that, the leader takes a new one. So most of the log is free for the
    /// entries that come during the transfer. It does so only once, because as many entries may come in each round trip.
    /// And not if the whole snapshot is under way, because the follower installs that anyway.
    pub(super) fn renew_snapshot<X: Outbox<Output> + ?Sized>(&mut self, to: Slot, out: &mut X) {
        let after = self.applied.entry.index.above(self.raft.log().start().index);
        let is_old = after > self.raft.usual_entries() as u64 / 8;
        let is_first = self.raft.begins_transfer(to) && !self.raft.has_sent(1);
        if is_old && is_first && self.may_take_snapshot() {
            self.begin_snapshot(out);
        }
    }

    /// Writes a snapshot, or asks the host for one.
    pub(super) fn begin_snapshot<X: Outbox<Output> + ?Sized>(&mut self, out: &mut X) {
        if self.is_snapshot_futile() {
            return;
        }
        #[cfg(feature = "alloc")]
        if self.leaves_snapshot_to_host() {
            return;
        }
        self.write_snapshot(out);
    }

    /// Where members may lie, only certified states count, and the group says when to take a snapshot. A member that joins may not
    /// know the configuration at its last applied entry yet, and a snapshot must contain it.
    pub(super) fn may_take_snapshot(&self) -> bool {
        self.pending_snapshot.is_none()
            && !self.raft.has_liars()
            && !self.raft.log().configuration_at(self.applied.entry.index).voters().is_empty()
    }

    /// Writes a snapshot of the present state, and outputs that it must be stored.
    pub(super) fn write_snapshot<X: Outbox<Output> + ?Sized>(
        &mut self,
        out: &mut X,
    ) -> Option<Snapshot> {
        let boundary = self.applied.entry;
        let longest = self.longest_snapshot();
        // Written in place: the stack of a board has no room for a snapshot.
        let named = Snapshot { boundary, size: 0, digest: 0 };
        let held = self.pending_snapshot.insert(SnapshotBytes::empty(named));
        let configuration = self.raft.log().configuration_at(boundary.index);
        let parts = (self.applied, configuration, &self.sessions, &self.roster);
        let written = encode(parts, &self.state, &mut held.bytes);
        let size = u32::try_from(held.bytes.len());
        let fits = held.bytes.len() <= longest;
        let (Ok(()), Ok(size), true) = (written, size, fits) else {
            self.pending_snapshot = None;
            self.note_snapshot(boundary.index, None, out);
            return None;
        };
        let snapshot = Snapshot { boundary, size, digest: digest(&held.bytes) };
        held.snapshot = snapshot;
        self.note_snapshot(boundary.index, Some(size), out);
        out.push(Output::Store { snapshot });
        Some(snapshot)
    }

    /// Whether the present state would fit a snapshot.
    pub(crate) fn fits_snapshot(&self) -> bool {
        self.snapshot_size().is_some_and(|it| it <= self.longest_snapshot())
    }

    /// The bytes that a snapshot of the present state would have. `None` if it cannot be encoded.
    pub(crate) fn snapshot_size(&self) -> Option<usize> {
        let configuration = self.raft.log().configuration_at(self.applied.entry.index);
        let mut count = Count::default();
        self.write_state(configuration, &self.roster, &mut count).ok()?;
        Some(count.0)
    }

    fn should_compact(&self) -> bool {
        let (limits, log) = (&self.raft.config().limits, self.raft.log());
        let applied = self.applied.entry.index;
        let compactable = usize::try_from(applied.above(log.start().index)).unwrap_or(usize::MAX);
        let entries = self.raft.usual_entries();
        let is_long = || self.window.len() >= entries / 2 && compactable >= entries / 4;
        let has_many_runs = || {
            log.runs().len() >= limits.runs / 2
                && log.runs().first().is_some_and(|run| run.last <= applied)
        };
        // A leader keeps this much room free for later leaders. A follower whose log starts earlier must make
        // the same room, or it could not become the leader after it.
        let has_many_changes = || {
            log.change_count() >= limits.configurations / 2
                && log.configurations().skip(1).any(|change| change.at <= applied)
        };
        let is_full = || {
            !self.raft.leads()
                && self.window.len().saturating_add(limits.runs) > self.raft.most_entries()
        };
        compactable > 0 && (is_long() || has_many_runs() || has_many_changes() || is_full())
    }

    pub(super) fn write_state<K: Sink + ?Sized>(
        &self,
        configuration: &Configuration,
        roster: &Roster,
        sink: &mut K,
    ) -> Result<(), NoRoom> {
        encode((self.applied, configuration, &self.sessions, roster), &self.state, sink)
    }

    /// As [`resume`](Self::resume), but `read` writes the snapshot's bytes into the replica, in parts of any length. So a board
    /// needs no memory for a second copy.
    ///
    /// # Errors
    /// As [`resume`](Self::resume), and if `read` fails.
    pub fn resume_from(
        &mut self,
        snapshot: Snapshot,
        read: impl FnOnce(&mut dyn Sink) -> Result<(), NoRoom>,
    ) -> Result<(), RecoverError> {
        let held = apart(|| self.pending_snapshot.insert(SnapshotBytes::empty(snapshot)));
        read(&mut held.bytes).map_err(|NoRoom| RecoverError::Snapshot)?;
        let base = held.is_intact().then(|| held.base().ok()).flatten();
        self.raft.begin_after(base.ok_or(RecoverError::Snapshot)?);
        self.promote_snapshot();
        self.window = Window::new(snapshot.boundary.index);
        self.restore().map_err(|Malformed| RecoverError::Snapshot)
    }

    /// Replaces the state with that of the durable snapshot.
    pub(super) fn restore(&mut self) -> Result<(), Malformed> {
        let held = self.stored_snapshot.as_ref().ok_or(Malformed)?;
        let (Position { entry, stamp }, sessions, roster, state) =
            decode(&held.bytes, self.raft.config().limits.sessions)?;
        if entry != held.snapshot.boundary {
            return Err(Malformed);
        }
        self.state.restore(state)?;
        self.sessions.replace(sessions);
        self.roster = roster;
        self.applied = Position { entry, stamp };
        self.from_raft.committed = self.from_raft.committed.max(entry.index);
        self.take_stored_time();
        #[cfg(feature = "alloc")]
        self.follow_restored_state();
        Ok(())
    }

    /// Raft takes bytes only in their order. So a chunk that closes the first gap counts with all that have arrived before it.
    pub(super) fn with_early_chunks(&self, mut message: raft::Message) -> raft::Message {
        if let raft::Message::Chunk { digest, offset, length, .. } = &mut message
            && let Some(next) =
                self.pending_snapshot.as_ref().filter(|it| it.snapshot.digest == *digest)
            && let Some(raft::Incoming { received, .. }) = self.raft.incoming()
            && let end = offset.saturating_add(*length)
            && (*offset..end).contains(&received)
        {
            let reach = next.gaps.reach(&next.bytes, end as usize);
            *offset = received;
            *length = u32::try_from(reach).unwrap_or(end).saturating_sub(received);
        }
        message
    }

    /// Keeps a chunk of the snapshot that Raft is receiving. When the snapshot is complete, checks it.
    #[inline(never)]
    pub(super) fn receive_chunk<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        before: Option<raft::Incoming>,
        message: &raft::Message,
        chunk: &[u8],
        out: &mut X,
    ) -> Result<(), Refused> {
        if let Some(before) = before.filter(|_| self.raft.incoming().is_none()) {
            // Raft does not need it any more.
            self.pending_snapshot.take_if(|next| next.snapshot == before.snapshot);
        }
        let raft::Message::Chunk { term, boundary, digest, size, offset, .. } = *message else {
            return Ok(());
        };
        let snapshot = Snapshot { boundary, size, digest };
        let is_meant = |it: &raft::Incoming| it.snapshot == snapshot && term == self.raft.term();
        let Some(incoming) = self.raft.incoming().filter(is_meant) else { return Ok(()) };
        let has_grown = before != Some(incoming);
        let is_early =
            offset > incoming.received && chunk.len() <= size.saturating_sub(offset) as usize;
        if has_grown && self.pending_snapshot.as_ref().is_none_or(|it| it.snapshot != snapshot) {
            self.pending_snapshot = Some(SnapshotBytes::empty(snapshot));
        }
        let next = self.pending_snapshot.as_mut().filter(|it| it.snapshot == snapshot);
        let Some(next) = next.filter(|_| has_grown || is_early) else { return Ok(()) };
        next.gaps.put(&mut next.bytes, offset as usize, chunk);
        let is_complete = incoming.received == size;
        if next.received() != incoming.received as usize || (is_complete && !next.is_intact()) {
            self.pending_snapshot = None;
            return self.step_raft(now, raft::Input::Discard, Source::Nothing, out);
        }
        if is_complete {
            out.push(Output::Store { snapshot });
        }
        Ok(())
    }

    /// Handles the report that a snapshot is durable: the log now starts after it. If the snapshot is ahead
    /// of the state, it replaces the state.
    #[inline(never)]
    pub(super) fn stored<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        snapshot: Snapshot,
        out: &mut X,
    ) -> Result<(), Refused> {
        // Another snapshot may have replaced it in the meantime, or the same one may be arriving once more.
        let is_meant = |next: &&SnapshotBytes| next.snapshot == snapshot && next.is_complete();
        let Some(held) = self.pending_snapshot.as_ref().filter(is_meant) else { return Ok(()) };
        let Ok(base) = held.base() else {
            self.pending_snapshot = None;
            self.stop(out);
            return Ok(());
        };
        if self.is_crowded() || self.is_heavy() {
            let behind = self.raft.followers_before(snapshot.boundary.index);
            behind.iter().for_each(|member| out.event(Event::TooSlow { member }));
        }
        let stepped = self.step_raft(now, raft::Input::Stored(base), Source::Nothing, out);
        let is_start = stepped.is_ok() && self.raft.log().start() == snapshot.boundary;
        if is_start {
            self.promote_snapshot();
            #[cfg(feature = "alloc")]
            self.follow_stored_snapshot();
        }
        self.pending_snapshot = None;
        if is_start && self.applied.entry.index < snapshot.boundary.index {
            if self.restore().is_err() {
                self.stop(out);
                return Ok(());
            }
            self.note_snapshot(snapshot.boundary.index, Some(snapshot.size), out);
            out.push(Output::Applied { index: snapshot.boundary.index });
        }
        stepped
    }
}

/// The parts of a snapshot. The last one is the state machine's.
type Parts<'a, R> = (Position, Sessions<R>, Roster, &'a [u8]);

/// Reads the parts of a snapshot with at most so many sessions.
pub(super) fn decode<R: Codec>(mut bytes: &[u8], most: usize) -> Result<Parts<'_, R>, Malformed> {
    let at = Position { entry: EntryId::decode(&mut bytes)?, stamp: Stamp::decode(&mut bytes)? };
    Configuration::decode(&mut bytes)?;
    let sessions = Sessions::decode(&mut bytes, most)?;
    let roster = Roster::decode(&mut bytes)?;
    Ok((at, sessions, roster, bytes))
}

/// Writes the parts of a snapshot, in their order.
pub(super) fn encode<S: StateMachine, R: Codec, K: Sink + ?Sized>(
    (at, configuration, sessions, roster): (Position, &Configuration, &Sessions<R>, &Roster),
    state: &S,
    sink: &mut K,
) -> Result<(), NoRoom> {
    at.entry.encode(sink)?;
    at.stamp.encode(sink)?;
    configuration.encode(sink)?;
    sessions.encode(sink)?;
    roster.encode(sink)?;
    state.snapshot(sink)
}
