//! The side of the member that lacks a state, where any source may lie.
//!
//! Only the whole state has a digest. So each source writes a copy of its own, and no liar can spoil another's. All sources race for a small
//! part of the state. Then only the one that would finish first is asked, for as long as it keeps half of that speed. Otherwise they race again.
//! A board may have room for only one copy. Its sources then take [turns](super::turns).

use super::Gaps;
use super::turns::{Copying, Turns};
use crate::bounded::{List, Map};
use crate::id::{Index, Members, Slot};
use crate::limits::MOST;
use crate::pace::Retry;
use crate::time::{Instant, Span};

/// All sources together send about one part in so many of the state during a race.
const RACE: usize = 16;
/// The longest time between two reviews, in timeouts.
const LONGEST_WAIT: u64 = 4;
/// A chunk counts as lost when so many later ones have come.
const OVERTAKING: u8 = 2;

/// A part of a state, as a source has sent it.
#[derive(Clone, Copy, Debug)]
pub struct Chunk<'a> {
    /// The source.
    pub from: Slot,
    /// The index of the state.
    pub of: Index,
    /// The length of the whole state.
    pub length: usize,
    /// The number of bytes before these.
    pub offset: usize,
    /// The bytes.
    pub bytes: &'a [u8],
}

/// What follows from a chunk.
#[derive(PartialEq, Eq, Debug)]
#[allow(clippy::large_enum_variant, reason = "without an allocator, a state must be inline")]
pub enum Next<const N: usize> {
    /// Ask the source for what follows so many bytes.
    Ask(usize),
    /// The source's copy is whole. Its digest is not checked yet.
    Whole(List<u8, N>),
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
struct Copy<const N: usize> {
    bytes: List<u8, N>,
    gaps: Gaps,
    length: usize,
    /// How many chunks have come beyond a gap since it last grew.
    early: u8,
    /// What it had when the race began, and at the last review.
    at_start: usize,
    at_review: usize,
}

impl<const N: usize> Copy<N> {
    fn received(&self) -> usize {
        self.gaps.reach(&self.bytes, 0)
    }

    /// For how many more races of this length it would need, in thousandths.
    fn races_left(&self) -> Option<u64> {
        let left = self.length.saturating_sub(self.received()) as u64;
        left.saturating_mul(1_000).checked_div(self.received().saturating_sub(self.at_start) as u64)
    }
}

/// Whom the member asks.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default)]
enum Asked {
    #[default]
    Nobody,
    All {
        since: Instant,
    },
    /// It has sent so many bytes a second in the race.
    One {
        source: Slot,
        rate: u64,
    },
}

/// The copies of the state that a member lacks. Each has at most `N` bytes. There is room for one of each source, or for only one.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Copies<const N: usize, const ROOM: usize = { MOST.members }> {
    of: Option<Index>,
    sources: Members,
    by_source: Map<Slot, Copy<N>, ROOM>,
    /// The sources whose copy was whole, and did not do. They are asked again when no other one sends anything.
    spent: Members,
    asked: Asked,
    reviewed_at: Instant,
    /// A source takes a repeated request for a loss. So the reviews become rarer while a round trip outlasts them.
    retry: Option<Retry>,
    turns: Turns,
}

impl<const N: usize, const ROOM: usize> Default for Copies<N, ROOM> {
    #[inline(always)] // Otherwise the room for the copies passes through a board's stack.
    fn default() -> Self {
        Self {
            of: None,
            sources: Members::NONE,
            by_source: Map::new(),
            spent: Members::NONE,
            asked: Asked::Nobody,
            reviewed_at: Instant::ORIGIN,
            retry: None,
            turns: Turns::default(),
        }
    }
}

fn rate_of(bytes: usize, time: Span) -> u64 {
    Span::secs(bytes as u64).divided(time.as_micros()).as_micros()
}

impl<const N: usize, const ROOM: usize> Copies<N, ROOM> {
    const TAKES_TURNS: bool = ROOM == 1;

    /// Takes chunks of the state at this index only, or of none.
    pub fn want(&mut self, state: Option<Index>) {
        if self.of != state {
            self.of = state;
            self.by_source.clear();
            self.spent = Members::NONE;
            self.asked = Asked::Nobody;
            self.retry = None;
            if state.is_none() {
                self.turns = Turns::default();
            }
        }
    }

    /// The state that is wanted.
    #[must_use]
    pub const fn wanted(&self) -> Option<Index> {
        self.of
    }

    /// Whether a source has been sending the state since before the last review, and has not finished.
    #[must_use]
    pub fn is_under_way(&self) -> bool {
        self.by_source.values().any(|it| it.at_review > it.at_start && it.received() > it.at_review)
    }

    /// The number of bytes that this source has sent without a gap.
    #[must_use]
    pub fn received(&self, source: Slot) -> usize {
        self.by_source.get(&source).map_or(0, Copy::received)
    }

    /// Returns the sources to ask for what follows their [copy](Self::received). Call this about once in each `timeout` while the state is
    /// wanted. An earlier call asks nobody again.
    pub fn review(&mut self, now: Instant, timeout: Span, sources: Members) -> Members {
        let time = now.since(self.reviewed_at);
        let retry = self.retry.get_or_insert(Retry::between(timeout, timeout.times(LONGEST_WAIT)));
        if time < retry.wait() && self.asked != Asked::Nobody {
            return Members::NONE;
        }
        if Self::TAKES_TURNS {
            return self.review_turn(now, timeout, sources);
        }
        let gain = |source| {
            self.by_source.get(&source).map_or(0, |it| it.received().saturating_sub(it.at_review))
        };
        let still: Members = sources.iter().filter(|it| gain(*it) == 0).collect();
        let is_idle = still == sources && self.asked != Asked::Nobody;
        let to_ask = match self.asked {
            Asked::One { source, rate } if rate_of(gain(source), time) > rate / 2 => Members::NONE,
            Asked::All { .. } if still != sources => still,
            Asked::All { .. } => {
                self.spent = Members::NONE;
                still
            }
            Asked::One { source, .. } => {
                self.begin_race(now);
                still.and(sources.without(source))
            }
            Asked::Nobody => {
                self.begin_race(now);
                sources
            }
        };
        self.by_source.iter_mut().for_each(|(_, it)| it.at_review = it.received());
        self.reviewed_at = now;
        self.sources = sources;
        if is_idle {
            self.retry.iter_mut().for_each(|it| it.repeat(now));
        }
        to_ask.minus(self.spent)
    }

    /// Returns the source whose turn it is.
    fn review_turn(&mut self, now: Instant, timeout: Span, sources: Members) -> Members {
        let copying = match self.by_source.values().next() {
            _ if !self.spent.is_empty() => Copying::Spent,
            None => Copying::NotBegun,
            Some(it) if it.received() > it.at_review => Copying::Grows,
            Some(_) => Copying::Stands,
        };
        let timeouts = now.since(self.reviewed_at).divided(timeout.as_micros()).as_micros();
        if self.turns.review(sources, copying, timeouts.try_into().unwrap_or(u32::MAX)) {
            self.by_source.clear();
            self.spent = Members::NONE;
        }
        self.by_source.values_mut().for_each(|it| it.at_review = it.received());
        self.reviewed_at = now;
        let Some(source) = self.turns.source() else { return Members::NONE };
        self.asked = Asked::One { source, rate: 0 };
        Members::only(source)
    }

    fn begin_race(&mut self, now: Instant) {
        self.by_source.iter_mut().for_each(|(_, it)| it.at_start = it.received());
        self.asked = Asked::All { since: now };
    }

    /// Takes a chunk, also from a source that is no longer asked.
    pub fn take(&mut self, now: Instant, chunk: Chunk<'_>) -> Option<Next<N>> {
        let Chunk { from, of, length, offset, bytes } = chunk;
        let fits = length <= N && offset.saturating_add(bytes.len()) <= length;
        let has_turn = !Self::TAKES_TURNS || self.turns.source() == Some(from);
        if self.of != Some(of) || !fits || !has_turn || self.spent.contains(from) {
            return None;
        }
        let new = Copy {
            bytes: List::new(),
            gaps: Gaps::NONE,
            length,
            early: 0,
            at_start: 0,
            at_review: 0,
        };
        let copy = self.by_source.or_insert(from, new).filter(|it| it.length == length)?;
        let before = copy.received();
        copy.gaps.put(&mut copy.bytes, offset, bytes);
        let received = copy.received();
        copy.early =
            if received > before { 0 } else { copy.early.saturating_add((offset > before).into()) };
        let has_news = received > before || (offset > before && copy.early == OVERTAKING);
        if received == length {
            self.spent = self.spent.with(from);
            self.asked = Asked::Nobody;
            return self.by_source.remove(&from).map(|it| Next::Whole(it.bytes));
        }
        let race = length.checked_div(RACE.saturating_mul(self.sources.len())).unwrap_or(0);
        if let Asked::All { since } = self.asked
            && received.saturating_sub(copy.at_start) > race
        {
            self.end_race(now, since);
        }
        let is_asked = match self.asked {
            Asked::Nobody => false,
            Asked::All { .. } => true,
            Asked::One { source, .. } => source == from,
        };
        (is_asked && has_news).then_some(Next::Ask(received))
    }

    fn end_race(&mut self, now: Instant, since: Instant) {
        let racers = self.by_source.iter().filter(|it| it.1.races_left().is_some());
        let Some((&source, copy)) = racers.min_by_key(|it| it.1.races_left()) else { return };
        let rate = rate_of(copy.received().saturating_sub(copy.at_start), now.since(since));
        self.asked = Asked::One { source, rate };
        self.by_source.iter_mut().for_each(|(_, it)| it.at_review = it.received());
        self.reviewed_at = now;
    }
}
