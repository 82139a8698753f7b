//! How near the state is to its limit. A state that fits no snapshot keeps the log from being compacted, and a full log takes no command,
//! not even one that would shrink the state. A *reserve* keeps a group from getting there:
//!
//! 1. A snapshot may be as long as the backend allows, so a group goes on compacting its log while its state is
//!    [too large](Replica::is_too_large). At least an eighth of that length is above the limit.
//! 2. Meanwhile the host of a leader takes only commands that do not grow the state.
//! 3. A replica measures its state when the entries since the last measurement may have brought it to the limit, at 1 KiB each. A board
//!    measures it after each entry.
//! 4. No command can remove the responses in sessions, so those have [an allowance](super::responses) of their own.
//! 5. Sessions open and nodes join while the state is too large. So a board also keeps the room for those that may still come.
//!
//! One command can still pass the whole reserve. A group of `Member`s with boards undoes such a command, once it has a ceiling. Any other state
//! then [overflows](Replica::overflows), and the rest of the log is kept for commands that shrink it. If the log fills up first, a program with
//! room for longer snapshots lets the group go on.
//!
//! **Rejected designs**
//!
//! - *Undoing commands in every group.* Every member would copy and encode its state for every command, which is cheap only for a small one.
//! - *A reserve of a few times the configured limit.* Many clients at once pass it, and each election then uses up some of the log.

use super::{Output, Replica};
use crate::event::Event;
use crate::id::Index;
use crate::limits::{IS_INLINE, LONGEST_SNAPSHOT};
use crate::machine::Outbox;
use crate::state_machine::StateMachine;
use crate::time::Instant;
use core::hash::{Hash, Hasher};
use core::num::NonZeroU32;

/// A state of fewer bytes is encoded within a step, as often as necessary.
pub(super) const SMALL: usize = 1 << 20;
/// A state that is too large is encoded again after one election timeout for each [`SMALL`] of it, and after so many at most.
const LONGEST_PAUSE: usize = 20;
/// By how many bytes an entry is assumed to grow the state at most.
const GROWTH: usize = 1 << 10;
/// The bytes of a session without its response.
pub(crate) const EMPTY_SESSION: usize = 25;
/// The most bytes of a member in the roster. The members of a hybrid group are not there.
pub(crate) const MEMBER_IN_ROSTER: usize = 49;
const NEVER: Index = Index::new(u64::MAX);

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Level {
    Low,
    /// At least four fifths of the limit are used.
    Large,
    TooLarge,
    /// The state fits no snapshot.
    Overflowing,
}

/// What a replica knows of the size of its state.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Size {
    /// The limit of the configuration, if the replica has a reserve above that.
    reserved: Option<NonZeroU32>,
    level: Level,
    /// Whether the host was last told that the state is too large.
    is_reported: bool,
    /// Whether commands wait until the group has a ceiling.
    awaits_ceiling: bool,
    /// By how many bytes commands could have made a snapshot longer.
    room: u32,
    /// The state is measured again when this entry is applied, but not before that time.
    next: Index,
    not_before: Instant,
}

/// Adds nothing, because recordings contain the hashes of replicas.
impl Hash for Size {
    fn hash<H: Hasher>(&self, _: &mut H) {}
}

impl Size {
    pub(super) const UNKNOWN: Self = Self {
        reserved: None,
        level: Level::Low,
        is_reported: false,
        awaits_ceiling: false,
        room: 0,
        next: NEVER,
        not_before: Instant::ORIGIN,
    };

    /// The state has gone back to an earlier entry.
    pub(super) fn forget(&mut self) {
        if self.next != NEVER {
            self.next = Index::ZERO;
        }
    }
}

impl<S: StateMachine> Replica<S> {
    /// The same replica, which goes on compacting its log while its state is [too large](Self::is_too_large). Its snapshots may have
    /// [`SNAPSHOT_RESERVE`](crate::limits::SNAPSHOT_RESERVE) times the highest limit of the backend, so the group still has room for the
    /// commands that shrink the state. Without an allocator, a state is too large from seven eighths of that limit on, less 25 bytes for each
    /// session and 49 for each member that may still come. Snapshots leave the oldest responses out when those take a quarter of the limit.
    /// Call this after recovery, for all members of a group.
    #[must_use]
    pub fn with_reserve(mut self) -> Self {
        self.keep_reserve();
        self
    }

    pub(crate) fn keep_reserve(&mut self) {
        let limit = self.configured_limit();
        self.size.reserved = u32::try_from(limit).ok().and_then(NonZeroU32::new);
        self.raft.allow_snapshots_of(LONGEST_SNAPSHOT);
        self.sessions.allow(limit / 4);
        let stored = self.raft.snapshot().map_or(0, |it| it.size as usize);
        self.take_size(self.applied.entry.index, Some(stored));
        self.size.not_before = Instant::ORIGIN;
    }

    fn configured_limit(&self) -> usize {
        self.size.reserved.map_or(self.raft.config().limits.snapshot, |it| it.get() as usize)
    }

    /// The limit of the state in bytes. Without an allocator, a [reserve](Self::with_reserve) may take its last eighth.
    #[must_use]
    pub fn state_limit(&self) -> usize {
        self.configured_limit().max(self.state.raised_limit() as usize)
    }

    /// The most bytes of a snapshot.
    pub(crate) fn longest_snapshot(&self) -> usize {
        self.raft.config().limits.snapshot
    }

    /// The limit, or less if that would leave no reserve.
    fn most_without_reserve(&self) -> usize {
        self.state_limit().min(self.most_for_commands().saturating_sub(self.least_reserve()))
    }

    /// The most bytes of a snapshot, without those for the sessions and members that may still come.
    fn most_for_commands(&self) -> usize {
        let limits = &self.raft.config().limits;
        if !IS_INLINE || self.size.reserved.is_none() {
            return limits.snapshot;
        }
        let sessions =
            limits.sessions.saturating_sub(self.sessions.len()).saturating_mul(EMPTY_SESSION);
        let slots = if self.raft.has_liars() { 0 } else { limits.members };
        let members = slots.saturating_sub(self.roster.len()).saturating_mul(MEMBER_IN_ROSTER);
        limits.snapshot.saturating_sub(sessions).saturating_sub(members)
    }

    /// Whether a snapshot has room for so many bytes more.
    pub(crate) fn has_room_for(&self, bytes: usize) -> bool {
        bytes <= self.size.room as usize
    }

    /// The bytes of a snapshot that are above the limit in any case.
    pub(crate) fn least_reserve(&self) -> usize {
        if self.size.reserved.is_some() { self.longest_snapshot() / 8 } else { 0 }
    }

    /// Whether the state was larger than [its limit](crate::limits::Limits::snapshot) when it was last encoded. The host of a leader
    /// should then take only commands that make the state smaller. Without a [reserve](Self::with_reserve) the log fills up meanwhile.
    #[must_use]
    #[inline]
    pub fn is_too_large(&self) -> bool {
        self.size.level >= Level::TooLarge
    }

    /// Whether the state fitted no snapshot when it was last encoded.
    pub(crate) fn overflows(&self) -> bool {
        self.size.level == Level::Overflowing
    }

    /// Whether the state overflows, or would with the sessions and members that may still come.
    pub(crate) fn is_full(&self) -> bool {
        self.is_too_large() && !self.has_room_for(1)
    }

    /// Whether a snapshot without responses has room for so many bytes more, and for the sessions and members that may still come.
    pub(crate) fn fits_without_responses(&self, more: usize) -> bool {
        let most = self.most_for_commands().saturating_add(self.sessions.bytes_of_responses());
        !self.is_too_large()
            || self.snapshot_size().is_some_and(|it| it.saturating_add(more) <= most)
    }

    /// Whether no client has had a command applied. A full table of sessions may have evicted such a client.
    pub(crate) fn is_unused(&self) -> bool {
        !self.sessions.has_commands() && self.sessions.len() < self.raft.config().limits.sessions
    }

    /// Whether commands wait until the group has a ceiling. The replica holds back only those that are due, and its member the others.
    #[inline]
    pub(crate) const fn awaits_ceiling(&self) -> bool {
        IS_INLINE && self.size.awaits_ceiling
    }

    pub(crate) const fn await_ceiling(&mut self, awaits: bool) {
        self.size.awaits_ceiling = awaits;
    }

    /// Whether the rest of the log is kept for commands that shrink the state.
    pub(super) fn spares_log(&self) -> bool {
        self.overflows() && self.size.reserved.is_some() && self.is_in_last_quarter_of_log()
    }

    /// On a board, the entries that are kept for elections can be half of the log. No command can use them, so they count as used.
    fn is_in_last_quarter_of_log(&self) -> bool {
        let quarter = self.raft.usual_entries() / 4;
        if IS_INLINE {
            self.raft.room_for_proposals() <= quarter as u64
        } else {
            self.window.len() >= quarter.saturating_mul(3)
        }
    }

    /// Whether changes of the members wait until the state fits a snapshot. On a board, one change can take all the entries that are
    /// [spared](Self::spares_log). No command could shrink the state then, so the group would stand still.
    pub(super) fn postpones_roster(&self) -> bool {
        IS_INLINE && self.spares_log()
    }

    /// How many more commands the log may take, if each of them and each unapplied entry adds `each` bytes to the state. If all entries are
    /// applied, that is at least one. It is zero while half a log of entries from earlier leaders is not applied.
    pub(crate) fn room_for_commands(&self, each: usize) -> usize {
        let unapplied = self.raft.log().last().index.above(self.applied.entry.index);
        let unapplied = usize::try_from(unapplied).unwrap_or(usize::MAX);
        let is_far_behind = self.applied.entry.term != self.raft.term()
            && unapplied >= self.raft.config().limits.entries / 2;
        let all = (self.size.room as usize).checked_div(each).unwrap_or(0).max(1);
        if is_far_behind { 0 } else { all.saturating_sub(unapplied) }
    }

    /// Whether an attempt at a snapshot would only repeat one that has failed.
    pub(super) fn is_snapshot_futile(&self) -> bool {
        self.overflows()
            && (self.applied.entry.index < self.size.next || self.now < self.size.not_before)
    }

    /// Measures the state if that is due.
    #[inline]
    pub(super) fn watch_size<X: Outbox<Output> + ?Sized>(&mut self, out: &mut X) {
        if self.applied.entry.index >= self.size.next {
            self.measure(out);
        }
    }

    /// A large state is measured by a snapshot, which the host may encode on another thread. While a follower receives the
    /// former one, its bytes are only counted. A new snapshot would end that transfer, and a follower whose disk hangs never ends it.
    #[cold]
    fn measure<X: Outbox<Output> + ?Sized>(&mut self, out: &mut X) {
        let at = self.size.not_before;
        let is_large = self.is_too_large() && self.state_limit() >= SMALL;
        if self.now < at {
            self.due_at = Some(self.due_at.map_or(at, |it| it.min(at)));
        } else if !is_large || self.raft.has_liars() || self.raft.has_sent(1) {
            self.count_bytes(out);
        } else if self.may_take_snapshot() {
            self.begin_snapshot(out);
        }
    }

    fn count_bytes<X: Outbox<Output> + ?Sized>(&mut self, out: &mut X) {
        let stored = self.raft.snapshot().filter(|it| it.size as usize > self.state_limit());
        #[cfg(feature = "alloc")]
        if stored.is_none() && !self.is_too_large() && self.leaves_count_to_host() {
            return;
        }
        let size = self.count_in_step(out);
        if stored.is_none() || self.is_too_large() {
            return;
        }
        // A follower with an older program takes no byte of a snapshot above the limit. So that is replaced, once no other is receiving it.
        if self.raft.has_sent(1) {
            self.size.next = self.applied.entry.index;
            self.size.not_before = self.after_pause(size.unwrap_or(0).max(SMALL));
        } else if self.may_take_snapshot() {
            self.begin_snapshot(out);
        }
    }

    /// Measures the present state, and returns its size if it fits a snapshot.
    pub(super) fn count_in_step<X: Outbox<Output> + ?Sized>(
        &mut self,
        out: &mut X,
    ) -> Option<usize> {
        let size = self.snapshot_size().filter(|it| *it <= self.longest_snapshot());
        self.note_count(self.applied.entry.index, size, out);
        size
    }

    /// Takes the size that a snapshot after this entry would have. `None` if the state would fit none.
    pub(super) fn note_count<X: Outbox<Output> + ?Sized>(
        &mut self,
        at: Index,
        size: Option<usize>,
        out: &mut X,
    ) {
        let before = self.size.level;
        self.take_size(at, size);
        if self.size.level != before || self.size.is_reported != self.is_too_large() {
            self.report_size(size, out);
        }
    }

    /// When a state of so many bytes may be encoded again.
    fn after_pause(&self, bytes: usize) -> Instant {
        let timeouts = (bytes / SMALL).min(LONGEST_PAUSE) as u64;
        self.now.after(self.raft.config().election_timeout.times(timeouts))
    }

    /// Takes the size of a snapshot after this entry. `None` if the state has fitted none.
    pub(super) fn note_snapshot<X: Outbox<Output> + ?Sized>(
        &mut self,
        at: Index,
        size: Option<u32>,
        out: &mut X,
    ) {
        let size = size.map(|it| it as usize);
        self.take_size(at, size);
        self.report_size(size, out);
    }

    /// Sets the level, and plans the next measurement.
    fn take_size(&mut self, at: Index, size: Option<usize>) {
        let limit = self.most_without_reserve();
        self.size.level = match size {
            None => Level::Overflowing,
            Some(it) if it > limit || self.state.waits_for_room() => Level::TooLarge,
            Some(it) if it >= (limit / 5).saturating_mul(4) => Level::Large,
            Some(_) => Level::Low,
        };
        let bytes = size.unwrap_or_else(|| self.longest_snapshot());
        let room = self.most_for_commands().saturating_sub(bytes);
        self.size.room = room.try_into().unwrap_or(u32::MAX);
        if self.is_too_large() {
            self.size.next = at.next();
            self.size.not_before = self.after_pause(size.unwrap_or(limit));
        } else {
            // Near the limit the measurements cost each entry 4 KiB at most.
            let unseen = if IS_INLINE { 0 } else { limit.saturating_sub(bytes).max(bytes / 4) };
            let entries = (unseen / GROWTH).max(1) as u64;
            self.size.next = self.size.reserved.map_or(NEVER, |_| at.plus(entries));
            self.size.not_before = Instant::ORIGIN;
        }
    }

    fn report_size<X: Outbox<Output> + ?Sized>(&mut self, size: Option<usize>, out: &mut X) {
        let limit = u32::try_from(self.most_without_reserve()).unwrap_or(u32::MAX);
        if self.size.is_reported != self.is_too_large() {
            self.size.is_reported = self.is_too_large();
            out.event(if self.is_too_large() {
                Event::StateTooLarge { limit }
            } else {
                Event::StateFits
            });
        }
        if self.size.level == Level::Large {
            let bytes = size.and_then(|it| it.try_into().ok()).unwrap_or(limit);
            out.event(Event::StateLarge { bytes, limit });
        }
    }
}
