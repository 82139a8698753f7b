//! How a member gets the certified log that it lacks.
//!
//! Any member may lie or be down, so the others take turns. Their entries count only when the digest of the member's own log is
//! that of an opening's end (C15). The group may begin more epochs meanwhile: the member first reaches the end that it set out for.
//!
//! - A turn has a fixed length, however slowly its member answers.
//! - If a turn has brought entries, the next member goes on after them. Once `f + 1` members have had a turn, one that is at least half as
//!   fast as the fastest of them keeps it.
//! - Loss can spoil the turn of a correct member, and a slow liar then seems fast. So after 1, 4, 16 and so on kept turns, the members are
//!   compared again. That begins with the attempt's first member, because each new source could spoil the attempt.
//! - If a later turn has brought no entries, the next member goes on too, because up to `f` members may be down.
//! - The member begins again if the first turn has brought no entries, or the digest is wrong. It also does if the last turns of `f + 1`
//!   members have brought none, because no correct member can continue entries with false terms.
//! - Each attempt begins with another member. When an attempt gives up entries after more than one turn, turns become twice as long as its
//!   first one. So in the end one correct member has the time to send everything.
//! - If the first member of an attempt answers only after its turn, its own shortest turn becomes twice as long. So a liar's turns double
//!   at most once for each attempt that it begins, as do those of a correct member that needs more time.
//!
//! If the log begins before all that the others still have, the member fetches a certified state. It asks for the state between two attempts.
//! It also asks whenever it repeats a request in an attempt that has brought no entries yet. Otherwise a liar that lengthens the turns
//! would make the requests for the state ever rarer.

use super::forged::is_too_new;
use super::outbox::GroupOutbox;
use super::point::{HashFunction, Point, digest_of};
use super::{Checkpoint, Command, Group, Output};
use crate::id::{EntryId, Index, Members, Slot, Term};
use crate::machine::{Outbox, Refused};
use crate::quorum;
use crate::raft::{Log, Raft};
use crate::replica::Entry;
use crate::state_machine::StateMachine;
use crate::time::{Instant, Now, Span};

/// Attempts with turns of up to so many election timeouts can be [excused](Fetching::excuse_attempt). Each doubles the turns, so at most five are.
const EXCUSED_TURN: u64 = 16;
/// The longest wait for entries, in election timeouts.
const LONGEST_WAIT: u64 = 4;
/// The shortest turn once a member has kept one.
const KEPT_TURN: u64 = 4;
/// By this factor grows the number of kept turns after which the members are compared again.
const REVIEW: u32 = 4;

/// A request for the entries up to the end of an opening.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "arbitrary", derive(arbitrary::Arbitrary))]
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
#[cfg_attr(feature = "arbitrary", derive(arbitrary::Arbitrary))]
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

crate::impl_codec!(struct Fetch { epoch, after });
crate::impl_codec!(struct Segment { epoch, after, term, count });

impl Segment {
    fn last(&self) -> Index {
        self.after.index.plus(u64::from(self.count))
    }
}

/// What a member is fetching, and whom it asks next.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Fetcher {
    fetching: Option<Fetching>,
    /// The next attempt to fetch entries begins with the member after this one.
    asked: Slot,
    /// The members that have reported the base, and that no attempt has begun with.
    holders: Members,
}

impl Fetcher {
    pub(super) const fn new(me: Slot) -> Self {
        Self { fetching: None, asked: me, holders: Members::NONE }
    }

    /// When to ask again. None unless the member is fetching.
    pub(super) fn retry_at(&self) -> Option<Instant> {
        self.fetching.map(|it| it.retry_at)
    }

    pub(super) const fn stop(&mut self) {
        self.fetching = None;
    }

    /// Stops if the member waits for a state, because another one is certified now.
    pub(super) fn stop_waiting_for_state(&mut self) {
        self.fetching.take_if(|it| it.waits_for_state());
    }

    /// Lets the next attempt begin with the member after this one.
    pub(super) const fn begin_after(&mut self, member: Slot) {
        self.asked = member;
    }

    /// Lets the first attempts begin with the members that have reported the base. Some may lie, so `turn` says which is the first.
    pub(super) fn prefer(&mut self, holders: Members, turn: usize) {
        if !self.is_fetching() {
            let last = turn.checked_rem(holders.len()).and_then(|it| holders.iter().nth(it));
            (self.holders, self.asked) = (holders, last.unwrap_or(self.asked));
        }
    }

    const fn is_fetching(&self) -> bool {
        self.fetching.is_some()
    }

    fn transfer(&self) -> Option<Transfer> {
        self.fetching?.transfer
    }

    /// What the member is fetching. It begins now if it was not fetching.
    fn fetching(&mut self, now: Now, timeout: Span, log: &Log) -> &mut Fetching {
        self.fetching.get_or_insert_with(|| {
            let opening = log.runs().iter().rfind(|it| it.term.is_certified());
            let held = opening.map_or(log.start(), |it| EntryId::new(it.term, it.last));
            Fetching {
                retry_at: now.mono,
                held,
                attempts: 0,
                turn: 1,
                timeout,
                lateness: Lateness::NONE,
                transfer: None,
            }
        })
    }

    /// Counts an attempt, and returns its transfer before the first turn. Each attempt begins with another of the `sources`.
    fn attempt(&mut self, now: Now, goal: Point, after: EntryId, sources: Members) -> Transfer {
        if let Some(fetching) = &mut self.fetching {
            fetching.attempts = fetching.attempts.saturating_add(1);
        }
        self.asked =
            next_of(if self.holders.is_empty() { sources } else { self.holders }, self.asked);
        self.holders = self.holders.without(self.asked);
        Transfer {
            goal,
            first: self.asked,
            from: self.asked,
            after,
            has_entries: false,
            is_continued: false,
            turn: Turn { began: now.mono, ends: now.mono, after: after.index },
            sources: 0,
            best_rate: 0,
            kept: 0,
            review_after: 1,
            silent: Members::NONE,
            has_seen_gap: false,
        }
    }
}

/// How many of a member's sources may be faulty.
fn faulty_among(sources: Members) -> usize {
    quorum::liars(sources.len().saturating_add(1))
}

/// The source whose turn follows that of `member`.
fn next_of(sources: Members, member: Slot) -> Slot {
    sources.iter().find(|it| *it > member).or(sources.iter().next()).unwrap_or(member)
}

/// How late the answers of each source come.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
struct Lateness {
    /// How often each source has answered after the first turn of an attempt, which brought nothing.
    doublings: [u8; Members::MOST],
    /// The sources that have had such a turn, and have not answered since. A liar can send any number of answers, and only the first counts.
    awaited: Members,
}

impl Lateness {
    const NONE: Self = Self { doublings: [0; Members::MOST], awaited: Members::NONE };

    /// The shortest turn of a source, in election timeouts.
    fn shortest_turn(&self, source: Slot) -> u64 {
        2_u64.saturating_pow(self.doublings.get(source.position()).map_or(0, |it| u32::from(*it)))
    }

    /// Takes an answer of this source, in its turn or after it.
    fn hear(&mut self, source: Slot, is_late: bool) {
        let counts = is_late && self.awaited.contains(source);
        self.awaited = self.awaited.without(source);
        if let Some(count) = self.doublings.get_mut(source.position()).filter(|_| counts) {
            *count = count.saturating_add(1);
        }
    }
}

/// What a member is fetching.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
struct Fetching {
    /// When to ask again.
    retry_at: Instant,
    /// The last entry of an opening in the log, before any member sent one. A restarted member does not know that it is certified.
    held: EntryId,
    /// How often the member has begun, apart from excused attempts.
    attempts: usize,
    /// The length of a turn, in election timeouts.
    turn: u64,
    /// The election timeout, which is the shortest wait.
    timeout: Span,
    lateness: Lateness,
    /// None while the member waits for a state.
    transfer: Option<Transfer>,
}

impl Fetching {
    const fn waits_for_state(&self) -> bool {
        self.transfer.is_none()
    }

    const fn wait_for_state(&mut self, now: Now, timeout: Span) {
        (self.retry_at, self.transfer) = (now.mono.after(timeout), None);
    }

    /// Waits for the answer to a request, but not beyond the end of the turn.
    fn wait_for_entries(&mut self, now: Now, transfer: Transfer) {
        let wait = self.timeout.times(self.lateness.shortest_turn(transfer.from).min(LONGEST_WAIT));
        self.retry_at = now.mono.after(wait).min(transfer.turn.ends);
        self.transfer = Some(transfer);
    }

    /// The transfer with a turn that begins now.
    fn with_new_turn(&self, now: Now, transfer: Transfer) -> Transfer {
        let usual = if transfer.kept == 0 { self.turn } else { self.turn.max(KEPT_TURN) };
        let timeouts = usual.max(self.lateness.shortest_turn(transfer.from));
        let ends = now.mono.after(self.timeout.times(timeouts));
        let turn = Turn { began: now.mono, ends, after: transfer.after.index };
        Transfer { turn, is_continued: transfer.has_entries, ..transfer }
    }

    /// Turns have no bound: a liar may spoil every attempt in which one correct member does not send everything. A whole turn passes before
    /// each doubling, so turns grow only in proportion to the time that the fetch has taken.
    fn lengthen_turns(&mut self) {
        let shortest = self.transfer.map_or(1, |it| self.lateness.shortest_turn(it.first));
        self.turn = self.turn.max(shortest).saturating_mul(2);
    }

    /// Does not count an attempt that has brought entries until turns brought none. Behind a narrow link the first turns are too short,
    /// and the member would otherwise fetch again all that it has of the epoch. The bound is needed, because a lying leader may have filled
    /// the log, so that no source can complete an attempt that trusts its commit.
    const fn excuse_attempt(&mut self) {
        if self.turn <= EXCUSED_TURN {
            self.attempts = self.attempts.saturating_sub(1);
        }
    }

    /// The entry after which an attempt begins. The commit may be a liar's word, and so may the entries that a member was fetching
    /// before a restart. So the first counted attempt trusts both, one with each member trusts the entries, and all later ones neither.
    fn last_likely_entry(
        &self,
        raft: &Raft,
        (certified, goal): (Point, Point),
        sources: Members,
    ) -> EntryId {
        let (log, commit) = (raft.log(), raft.commit());
        let commit = log.term_at(commit).map(|term| EntryId::new(term, commit));
        let likely = [
            commit.filter(|_| self.attempts == 0),
            Some(self.held).filter(|_| self.attempts <= sources.len()),
        ];
        let is_useful = |it: &EntryId| log.contains(*it) && it.index < goal.entry.index;
        let later =
            |one: EntryId, other: EntryId| if other.index > one.index { other } else { one };
        likely.into_iter().flatten().filter(is_useful).fold(certified.entry, later)
    }
}

/// One attempt to fetch the entries up to the end of an opening.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
struct Transfer {
    goal: Point,
    /// The member that had the first turn, and the one whose turn it is.
    first: Slot,
    from: Slot,
    /// The last entry that the member has, and whether any was sent to it.
    after: EntryId,
    has_entries: bool,
    /// Whether an earlier turn has brought entries.
    is_continued: bool,
    turn: Turn,
    /// How many members have had a turn before this one, and about how many entries the fastest has sent in a thousand seconds.
    sources: usize,
    best_rate: u64,
    /// How many turns have been kept, and after how many the members are compared again.
    kept: u32,
    review_after: u32,
    /// The members whose last turn has brought no entries.
    silent: Members,
    /// Whether the member has asked again for the entries after its last one, because later ones have come.
    has_seen_gap: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
struct Turn {
    began: Instant,
    ends: Instant,
    /// The last entry that the member had when the turn began.
    after: Index,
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

    /// The last entry that this member has fetched, if it is the turn of this source.
    pub(crate) fn fetched_from(&self, source: Slot) -> Option<Index> {
        self.fetcher.transfer().filter(|it| it.from == source).map(|it| it.after.index)
    }

    /// The certified point at which this member's log begins, if the charter still knows it.
    pub(super) fn log_start(&self) -> Option<Point> {
        self.decided.point_of_state(self.replica.raft().log().start())
    }

    fn fetching(&mut self, now: Now) -> &mut Fetching {
        self.fetcher.fetching(now, self.election_timeout(), self.replica.raft().log())
    }

    /// Begins an attempt to fetch what follows the certified log.
    pub(super) fn begin_fetching<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        certified: Point,
        out: &mut GroupOutbox<'_, Self, X>,
    ) {
        let is_first = !self.fetcher.is_fetching();
        let fetching = *self.fetching(now);
        let (goal, sources) = (self.opening().end, self.decided.sources(self.me()));
        let after = fetching.last_likely_entry(self.replica.raft(), (certified, goal), sources);
        // Most members have the certified state and no longer the entries before it. But those that restarted may have
        // lost the state and still have the entries. So both are tried in turn.
        if after.index < self.checkpoint().at.entry.index
            && (is_first || !fetching.waits_for_state())
        {
            return self.fetch_state(now, out);
        }
        let transfer = self.fetcher.attempt(now, goal, after, sources);
        self.begin_turn(now, transfer, out);
    }

    fn begin_turn<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        transfer: Transfer,
        out: &mut GroupOutbox<'_, Self, X>,
    ) {
        let transfer = self.fetching(now).with_new_turn(now, transfer);
        self.ask(now, transfer, out);
    }

    /// A turn has brought entries. Each change of the source wastes what is under way, and the next one begins slowly.
    fn end_turn<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        it: Transfer,
        out: &mut GroupOutbox<'_, Self, X>,
    ) {
        let sources = self.decided.sources(self.me());
        let entries = it.after.index.above(it.turn.after);
        let micros = now.mono.since(it.turn.began).as_micros();
        let rate = Span::secs(entries.saturating_mul(1_000)).divided(micros).as_micros();
        if it.sources < faulty_among(sources) || rate < it.best_rate / 2 {
            let next = Transfer {
                from: next_of(sources, it.from),
                sources: it.sources.saturating_add(1),
                best_rate: rate.max(it.best_rate.saturating_sub(it.best_rate / 8)),
                ..it
            };
            return self.begin_turn(now, next, out);
        }
        if it.kept >= it.review_after {
            let review_after = it.review_after.saturating_mul(REVIEW);
            let review = Transfer { from: it.first, sources: 0, review_after, ..it };
            return self.begin_turn(now, review, out);
        }
        // Another request now would tell the source of a loss. The turn has time for some later ones.
        let kept = it.kept.saturating_add(1);
        let best_rate = rate.max(it.best_rate);
        let fetching = self.fetching(now);
        let transfer = fetching.with_new_turn(now, Transfer { best_rate, kept, ..it });
        fetching.wait_for_entries(now, transfer);
    }

    /// A turn has brought no entries.
    fn end_silent_turn<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        it: Transfer,
        out: &mut GroupOutbox<'_, Self, X>,
    ) -> Result<(), Refused> {
        if !it.has_entries {
            let lateness = &mut self.fetching(now).lateness;
            lateness.awaited = lateness.awaited.with(it.from);
            return self.begin_again(now, false, out);
        }
        let sources = self.decided.sources(self.me());
        let silent = it.silent.with(it.from);
        if silent.len() > faulty_among(sources) {
            self.fetching(now).excuse_attempt();
            return self.begin_again(now, true, out);
        }
        self.begin_turn(now, Transfer { from: next_of(sources, it.from), silent, ..it }, out);
        Ok(())
    }

    fn ask<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        transfer: Transfer,
        out: &mut GroupOutbox<'_, Self, X>,
    ) {
        self.fetching(now).wait_for_entries(now, transfer);
        let request = Fetch { epoch: self.opening().epoch, after: transfer.after };
        out.out.push(Output::Fetch { to: transfer.from, request });
    }

    /// No answer has come in time, or the turn is over.
    pub(super) fn fetch_again<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        out: &mut GroupOutbox<'_, Self, X>,
    ) -> Result<(), Refused> {
        match self.fetcher.transfer() {
            Some(it) if now.mono < it.turn.ends => {
                self.ask(now, it, out);
                if !it.has_entries && it.after.index < self.checkpoint().at.entry.index {
                    self.ask_for_state(out);
                }
            }
            Some(it) if it.after.index > it.turn.after => self.end_turn(now, it, out),
            Some(it) => return self.end_silent_turn(now, it, out),
            None => return self.install(now, out),
        }
        Ok(())
    }

    fn begin_again<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        was_turn_short: bool,
        out: &mut GroupOutbox<'_, Self, X>,
    ) -> Result<(), Refused> {
        if was_turn_short {
            self.fetching(now).lengthen_turns();
        }
        self.install(now, out)
    }

    /// Whether there is a certified state that is newer than the beginning of this member's log.
    pub(super) fn lacks_state(&self) -> bool {
        self.checkpoint().at.entry.index > self.replica.raft().log().start().index
    }

    /// Whether the newest certified state is on its way to this member's disk.
    pub(super) fn is_storing_state(&self) -> bool {
        self.snapshots.holds(self.checkpoint())
            || self.snapshots.is_encoded_at(&self.checkpoint().at)
    }

    /// Fetches the newest certified state, if it is newer than what this member has. Otherwise waits for the disk, or for the council
    /// to catch up.
    pub(super) fn fetch_state<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        out: &mut GroupOutbox<'_, Self, X>,
    ) {
        let timeout = self.election_timeout();
        self.fetching(now).wait_for_state(now, timeout);
        self.ask_for_state(out);
    }

    fn ask_for_state<X: Outbox<Output> + ?Sized>(&self, out: &mut GroupOutbox<'_, Self, X>) {
        if self.lacks_state() && !self.is_storing_state() {
            out.out.push(Output::State(*self.checkpoint()));
        }
    }

    pub(super) fn receive_segment<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        from: Slot,
        (segment, entries): (Segment, &[Entry<S::Command>]),
        out: &mut GroupOutbox<'_, Self, X>,
    ) -> Result<(), Refused> {
        let Some(fetching) = &mut self.fetcher.fetching else { return Ok(()) };
        fetching.lateness.hear(from, fetching.transfer.is_none_or(|it| it.from != from));
        let Some(transfer) = fetching.transfer else { return Ok(()) };
        if from == transfer.from && segment.after.index > transfer.after.index {
            if !transfer.has_seen_gap {
                self.ask(now, Transfer { has_seen_gap: true, ..transfer }, out);
            }
            return Ok(());
        }
        let goal = transfer.goal;
        let is_wanted = from == transfer.from
            && segment.after == transfer.after
            && segment.count as usize == entries.len()
            && !entries.is_empty()
            && segment.last() <= goal.entry.index
            && (segment.after.term..=goal.entry.term).contains(&segment.term)
            && !entries.iter().any(|it| is_too_new::<S>(it, self.decided.known(self.replica.state().group_version())))
            // A timestamp far ahead would move this member's clock. A liar can make timestamps fall along the log.
            && entries.iter().all(|it| it.stamp <= goal.stamp || self.replica.has_reached(now.mono, it.stamp));
        if !is_wanted {
            return Ok(());
        }
        self.continue_log(now, segment.after, (segment.term, entries), out)?;
        let after = EntryId::new(segment.term, segment.last());
        if !self.replica.raft().log().contains(after) {
            // The log has no room, or the sender lies. In that case its turn passes.
            if self.lacks_state() {
                self.fetch_state(now, out);
            }
        } else if self.decided.leader().is_some()
            && after == self.opening().base.entry
            && self.has_point(&self.opening().base)
        {
            // The member has the opening's own entries, and the leader waits.
            return self.install(now, out);
        } else if after.index < goal.entry.index {
            let silent = transfer.silent.without(from);
            self.ask(
                now,
                Transfer { after, silent, has_entries: true, has_seen_gap: false, ..transfer },
                out,
            );
        } else if self.has_point(&goal) {
            return self.certify(now, goal, out);
        } else {
            // A sender has lied, or an earlier leader did: two entries of one term and index can differ then.
            // If one turn was enough for all entries, a longer one would only serve a slow liar.
            return self.begin_again(now, transfer.is_continued, out);
        }
        Ok(())
    }

    #[cfg_attr(not(feature = "alloc"), inline(never))]
    pub(super) fn receive_state<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        bytes: &[u8],
        out: &mut GroupOutbox<'_, Self, X>,
    ) {
        let checkpoint = *self.checkpoint();
        let is_wanted =
            self.fetcher.is_fetching() && self.lacks_state() && !self.is_storing_state();
        if !is_wanted || digest_of::<H>(bytes) != checkpoint.state {
            return;
        }
        // What this member has committed may contradict the state. Its log stays: it may have acknowledged entries after the state.
        self.roll_back(self.replica.raft().log().last().index, out);
        self.certified.set_end(None);
        if let Some(snapshot) = self.replica.receive_certified(bytes, out) {
            self.snapshots.hold(snapshot, checkpoint.state);
        }
        self.fetch_state(now, out);
    }
}
