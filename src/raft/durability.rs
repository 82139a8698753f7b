//! Durability: what must be on disk before the member may vote, acknowledge or commit.
//!
//! The machine outputs [`Write`]s, each with a [`Receipt`]. The host returns the newest receipt whose write,
//! and every write before it, are durable. There is no table of outstanding writes, because the receipt
//! itself says what it confirms. It contains
//!
//! - the **boot** number, so that a completion from before a restart confirms nothing;
//! - the number of **ballots** (term and vote) written, so that it confirms those up to it;
//! - the number of **truncations** and the last index written. Entries are confirmed only if the log has not
//!   been truncated since, because an index that is written again holds another entry.
//!
//! A write replaces everything at and after its first index, so a truncation needs no write of its own.

use super::{Base, Configuration, Log, Output, Raft};
use crate::event::Stopped;
use crate::id::{EntryId, Index, Slot, Term};
use crate::machine::Outbox;
use crate::time::Instant;

/// What a host must make durable, in order.
///
/// ```
/// # use quorate::{codec::{Codec, NoRoom}, lease::Table, raft::Write, replica::Replica};
/// fn append(log: &mut Vec<u8>, write: &Write, replica: &Replica<Table>) -> Result<(), NoRoom> {
///     write.encode(log)?;
///     let Some((first, last)) = write.entries() else { return Ok(()) };
///     replica.entries(first, last).try_for_each(|entry| entry.encode(log))
/// }
/// ```
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "arbitrary", derive(arbitrary::Arbitrary))]
pub enum Write {
    /// The term, and the vote given in it: the *ballot*.
    Ballot {
        /// The term.
        term: Term,
        /// The member that received this member's vote in the term.
        vote: Option<Slot>,
    },
    /// Entries of one term. They replace everything from `first` on.
    Append {
        /// The term of all entries.
        term: Term,
        /// The index of the first entry.
        first: Index,
        /// The index of the last entry.
        last: Index,
    },
    /// One entry that changes the configuration. It replaces everything from its index on.
    Configure {
        /// The entry.
        entry: EntryId,
        /// The configuration from this entry on.
        configuration: Configuration,
    },
    /// The whole state, written anew: this write, followed by the rest of [`Raft::image`]. No earlier write
    /// is needed any more.
    Rebase {
        /// The term.
        term: Term,
        /// The member that received this member's vote in the term.
        vote: Option<Slot>,
        /// The snapshot after which the log continues.
        base: Base,
    },
}

impl Write {
    /// The first and last index of the entries in this write.
    #[must_use]
    pub const fn entries(&self) -> Option<(Index, Index)> {
        match *self {
            Self::Append { first, last, .. } => Some((first, last)),
            Self::Configure { entry, .. } => Some((entry.index, entry.index)),
            Self::Ballot { .. } | Self::Rebase { .. } => None,
        }
    }
}

/// Identifies a write. The host does not look inside; it returns the newest one in
/// [`Input::Persisted`](super::Input::Persisted).
///
/// ```
/// # use quorate::{raft::Receipt, replica::Input};
/// /// One sync has made these writes durable.
/// fn synced(in_order: &[Receipt]) -> Option<Input<'static, u64>> {
///     in_order.last().copied().map(Input::Persisted)
/// }
/// ```
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "arbitrary", derive(arbitrary::Arbitrary))]
pub struct Receipt {
    boot: u64,
    ballot: u64,
    truncation: u64,
    last: Index,
}

#[cfg(feature = "alloc")]
impl Receipt {
    /// The last entry that the writes so far have, or that a snapshot covers.
    pub(crate) const fn last(&self) -> Index {
        self.last
    }
}

/// What was handed to the disk, and how much of it the disk has confirmed.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Disk {
    boot: u64,
    /// The number of ballots since the start: cast, written, and confirmed.
    ballots: u64,
    ballots_written: u64,
    ballots_durable: u64,
    /// How often the log was truncated since the start.
    truncations: u64,
    /// The last index written.
    written: Index,
    /// The last index confirmed.
    durable: Index,
    /// While a write is unconfirmed: when the disk last confirmed one, or when the disk was given a write
    /// after it had confirmed all.
    unconfirmed_since: Instant,
    base: BaseState,
}

/// How the log on disk relates to the durable snapshot.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
enum BaseState {
    /// It continues after the snapshot.
    Current,
    /// It begins before the snapshot's end, so the whole state must be written anew.
    Older,
    /// Likewise, and it holds another entry at the snapshot's last index. So the entries after that are
    /// invalid too.
    Conflicting,
}

impl Disk {
    pub(super) const fn new(boot: u64, last: Index) -> Self {
        Self {
            boot,
            ballots: 0,
            ballots_written: 0,
            ballots_durable: 0,
            truncations: 0,
            written: last,
            durable: last,
            unconfirmed_since: Instant::ORIGIN,
            base: BaseState::Older,
        }
    }

    /// The highest index up to which entries are on disk.
    pub(super) const fn durable(&self) -> Index {
        self.durable
    }

    /// Whether the current term and vote are on disk.
    pub(super) const fn has_ballot(&self) -> bool {
        self.ballots_durable == self.ballots
    }

    /// Whether the ballot, and the whole log up to `last`, are on disk.
    pub(super) fn has_all(&self, last: Index) -> bool {
        self.has_ballot() && self.durable >= last
    }

    /// Records that the term or the vote has changed.
    pub(super) const fn ballot_changed(&mut self) {
        self.ballots = self.ballots.saturating_add(1);
    }

    /// Records that the log was truncated from `from` on.
    pub(super) fn truncate_from(&mut self, from: Index) {
        self.truncations = self.truncations.saturating_add(1);
        self.written = self.written.min(from.previous());
        self.durable = self.durable.min(from.previous());
    }

    /// Records that a durable snapshot covers the log up to `boundary`.
    pub(super) fn snapshot_stored(&mut self, boundary: Index) {
        self.written = self.written.max(boundary);
        self.durable = self.durable.max(boundary);
        self.base = BaseState::Older;
    }

    /// Since when the disk has confirmed nothing although a write is outstanding. `now` if none is.
    #[inline]
    pub(super) fn unconfirmed_since(&self, now: Instant) -> Instant {
        if self.is_idle() { now } else { self.unconfirmed_since }
    }

    /// Counts the wait for the disk from `now`.
    pub(super) const fn restart_waits(&mut self, now: Instant) {
        self.unconfirmed_since = now;
    }

    #[inline]
    fn is_idle(&self) -> bool {
        self.ballots_durable == self.ballots_written && self.durable == self.written
    }

    /// The host reports that a write, and every write before it, are durable.
    #[inline]
    pub(super) fn confirm(&mut self, receipt: Receipt, now: Instant) {
        if receipt.boot != self.boot {
            return;
        }
        self.unconfirmed_since = now;
        let ballot = receipt.ballot.min(self.ballots_written);
        self.ballots_durable = self.ballots_durable.max(ballot);
        if receipt.truncation == self.truncations {
            self.durable = self.durable.max(receipt.last.min(self.written));
        }
    }

    const fn receipt(&self) -> Receipt {
        Receipt {
            boot: self.boot,
            ballot: self.ballots_written,
            truncation: self.truncations,
            last: self.written,
        }
    }
}

/// The next write for a log from the index `first` on: entries of one term without a configuration change, or
/// one configuration change.
fn write_at(log: &Log, first: Index) -> Option<Write> {
    let run = log.run_at(first)?;
    let term = run.term;
    let change = log.next_change(first).filter(|change| change.at <= run.last);
    Some(match change {
        Some(change) if change.at == first => {
            let entry = EntryId::new(term, first);
            Write::Configure { entry, configuration: change.configuration }
        }
        Some(change) => Write::Append { term, first, last: change.at.previous() },
        None => Write::Append { term, first, last: run.last },
    })
}

impl Raft {
    /// Whether everything that must be on disk has been written.
    #[inline]
    pub(super) fn is_written(&self) -> bool {
        let disk = &self.disk;
        disk.ballots_written == disk.ballots
            && disk.written == self.log.last().index
            && (disk.base == BaseState::Current || self.snapshot.is_none())
    }

    /// Outputs everything that must be on disk and was not written yet. Returns whether there was anything that
    /// is durable already.
    pub(super) fn persist<X: Outbox<Output> + ?Sized>(&mut self, out: &mut X) -> bool {
        let mut is_durable = false;
        while !self.is_written() {
            let Some(write) = self.next_write() else { break };
            is_durable = self.output_write(write, out);
        }
        is_durable
    }

    /// The next write. A ballot is written before the entries of its term.
    fn next_write(&self) -> Option<Write> {
        let (disk, term, vote) = (&self.disk, self.term, self.vote);
        if let Some(snapshot) = self.snapshot.filter(|_| disk.base != BaseState::Current) {
            // Entries appended in this step are not part of the rebase. They follow in an append, because
            // that is where the replica attaches their payloads.
            let configuration = *self.log.configuration_at(snapshot.boundary.index);
            Some(Write::Rebase { term, vote, base: Base { snapshot, configuration } })
        } else if disk.ballots_written < disk.ballots {
            Some(Write::Ballot { term, vote })
        } else {
            write_at(&self.log, disk.written.next())
        }
    }

    /// Outputs the next write. Returns whether it is durable already.
    #[cfg_attr(all(feature = "alloc", not(target_family = "wasm")), inline(always))]
    pub(super) fn output_write<X: Outbox<Output> + ?Sized>(
        &mut self,
        write: Write,
        out: &mut X,
    ) -> bool {
        let disk = &mut self.disk;
        disk.unconfirmed_since = disk.unconfirmed_since(self.now);
        match write {
            Write::Append { last, .. } => disk.written = last,
            Write::Configure { entry, .. } => disk.written = entry.index,
            Write::Ballot { .. } => disk.ballots_written = disk.ballots,
            Write::Rebase { .. } => {
                disk.ballots_written = disk.ballots;
                disk.base = BaseState::Current;
            }
        }
        let receipt = disk.receipt();
        out.push(Output::Persist { receipt, write });
        let is_durable = out.writes_are_durable();
        if is_durable {
            self.disk.confirm(receipt, self.now);
        }
        is_durable
    }

    /// The whole state as a series of writes: what a [`Write::Rebase`] replaces the old writes with.
    pub fn image(&self) -> impl Iterator<Item = Write> {
        let (term, vote) = (self.term, self.vote);
        let head = match self.snapshot {
            Some(snapshot) => {
                let configuration = *self.log.configuration_at(snapshot.boundary.index);
                Write::Rebase { term, vote, base: Base { snapshot, configuration } }
            }
            None => Write::Ballot { term, vote },
        };
        let mut next = self.log.start().index.next();
        let writes = core::iter::from_fn(move || {
            let write = write_at(&self.log, next)?;
            next = write.entries()?.1.next();
            Some(write)
        });
        core::iter::once(head).chain(writes)
    }

    /// Restores a write from before the restart. Call this for each, in the order of writing, before the
    /// first step.
    ///
    /// Writes that are older than the snapshot given to [`Raft::recover`] are recognised: entries that the
    /// snapshot covers are skipped, and entries that contradict it are dropped.
    pub fn replay(&mut self, write: &Write) {
        match *write {
            Write::Ballot { term, vote } => (self.term, self.vote) = (term, vote),
            Write::Append { term, first, last } => self.replay_append(term, first, last, None),
            Write::Configure { entry: EntryId { term, index }, configuration } => {
                self.replay_append(term, index, index, Some(configuration));
            }
            Write::Rebase { term, vote, base: Base { snapshot, configuration } } => {
                (self.term, self.vote) = (term, vote);
                if snapshot.boundary.index > self.log.start().index {
                    self.snapshot = Some(snapshot);
                    self.log.reset(snapshot.boundary, configuration);
                    (self.commit, self.reported.commit) =
                        (snapshot.boundary.index, snapshot.boundary.index);
                }
                self.log.truncate_from(self.log.start().index.next());
                let is_newest = snapshot.boundary == self.log.start();
                self.disk.base = if is_newest { BaseState::Current } else { BaseState::Older };
            }
        }
        let last = self.log.last().index;
        (self.disk.written, self.disk.durable) = (last, last);
    }

    fn replay_append(
        &mut self,
        term: Term,
        first: Index,
        last: Index,
        configuration: Option<Configuration>,
    ) {
        let start = self.log.start();
        if first <= start.index {
            let contradicts = start.index <= last && term != start.term;
            self.disk.base = if contradicts { BaseState::Conflicting } else { BaseState::Older };
        }
        self.log.truncate_from(first.max(start.index.next()));
        if last <= start.index || self.disk.base == BaseState::Conflicting {
            return;
        }
        let before = self.log.last();
        let goes_on = first <= before.index.next() && first <= last && before.term <= term;
        if goes_on && self.has_room_for(before.index, term, configuration.as_ref()) {
            self.log.append(term, last.above(before.index));
            if let Some(configuration) = configuration {
                self.log.configure(configuration);
            }
        } else {
            // The write does not fit the log before it. Without it, the member would forget entries that it
            // has acknowledged.
            self.stop(Stopped::Corrupt, |_| {});
        }
    }

    /// Whether the log has room for another run, if the entry begins one, and for another configuration, if
    /// the entry is one.
    #[cfg_attr(feature = "alloc", inline(always))]
    pub(super) fn has_room_for(
        &self,
        before: Index,
        term: Term,
        configuration: Option<&Configuration>,
    ) -> bool {
        let limits = &self.config.limits;
        let is_full = || self.log.changes_up_to(before) >= limits.configurations;
        self.log.runs_with(before, term) <= limits.runs && !(configuration.is_some() && is_full())
    }
}
