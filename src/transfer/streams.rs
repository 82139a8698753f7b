//! The side of the source: what it sends to each member that asks.
//!
//! A request that shows no progress gets one short piece, and further ones get that ever more rarely. So a liar must acknowledge what it is
//! sent, and nothing that is merely late is sent again and again.

use crate::bounded::{List, Map};
use crate::id::{Index, Slot};
use crate::limits::{MOST, by_backend};
use crate::pace::{Retry, Window};
use crate::time::{Instant, Span};
use core::ops::Range;

/// The most chunks in answer to one request. A board can put together only one message of each member at a time.
const BURST: usize = by_backend(4, 1);
/// The longest wait before a repetition, in timeouts. A member that gets nothing asks again after as many, and must then get an answer.
const LONGEST_WAIT: u64 = 4;

/// A member asks for what follows a position.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Request {
    /// That member.
    pub from: Slot,
    /// The index of the state that it fetches.
    pub of: Index,
    /// The number of bytes that it has, or the index of its last entry.
    pub position: u64,
}

/// What a member fetches.
pub(crate) trait Source {
    /// Where the piece ends that begins here, and has at most so many bytes if it can. `None` at the end of all.
    fn end_of_piece(&self, start: u64, most: u32) -> Option<u64>;
    /// The bytes between two positions.
    fn bytes(&self, between: Range<u64>) -> u64;
}

struct State {
    length: u64,
    longest_chunk: u64,
}

impl Source for State {
    fn end_of_piece(&self, start: u64, most: u32) -> Option<u64> {
        let end = start.saturating_add(self.longest_chunk.min(most.into()).max(1));
        (start < self.length).then_some(end.min(self.length))
    }

    fn bytes(&self, between: Range<u64>) -> u64 {
        between.end.saturating_sub(between.start)
    }
}

/// What is under way to one member.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
struct Stream {
    of: Index,
    confirmed: u64,
    sent: u64,
    window: Window,
    retry: Retry,
    /// Whether the stream has gone back, and nothing was confirmed since.
    is_repeating: bool,
}

impl Stream {
    const fn new(request: Request, retry: Retry) -> Self {
        let Request { of, position, .. } = request;
        Self {
            of,
            confirmed: position,
            sent: position,
            window: Window::NEW,
            retry,
            is_repeating: false,
        }
    }

    fn hear(&mut self, now: Instant, timeout: Span, request: Request, source: &impl Source) {
        let position = request.position;
        let is_overdue = now >= self.retry.due();
        let has_all = position == self.confirmed && position == self.sent;
        if request.of != self.of || (is_overdue && (position > self.confirmed || has_all)) {
            *self = Self::new(request, self.retry);
            self.retry.begin(now);
        } else if position > self.confirmed {
            let bytes = source.bytes(self.confirmed..position.min(self.sent));
            self.window.delivered(now, bytes, timeout);
            if let Some(round_trip) = self.window.answered(now, position, timeout) {
                self.retry.measure(round_trip);
            }
            self.retry.begin(now);
            self.confirmed = position;
            self.sent = self.sent.max(position);
            self.is_repeating = false;
        } else if is_overdue || (position == self.confirmed && !has_all && !self.is_repeating) {
            self.window.lost();
            self.retry.repeat(now);
            self.confirmed = position;
            self.sent = position;
            self.is_repeating = true;
        }
    }

    fn next_piece(&mut self, now: Instant, source: &impl Source) -> Option<Range<u64>> {
        let start = self.sent;
        let room = if self.is_repeating { 0 } else { self.window.bytes() };
        if start > self.confirmed && source.bytes(self.confirmed..start) >= room.into() {
            return None;
        }
        let most = if self.is_repeating { Window::SHORT } else { self.window.piece() };
        self.sent = source.end_of_piece(start, most)?;
        if !self.is_repeating {
            self.window.sent(now, self.sent);
        }
        Some(start..self.sent)
    }
}

/// The transfers of one kind from this member to the others.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub struct Streams(Map<Slot, Stream, { MOST.members }>);

impl Streams {
    /// Nothing is under way.
    pub const NONE: Self = Self(Map::new());

    /// The pieces that may be sent in answer to a request. Those that the caller takes count as sent.
    pub(crate) fn pieces(
        &mut self,
        now: Instant,
        timeout: Span,
        request: Request,
        source: impl Source,
    ) -> impl Iterator<Item = Range<u64>> {
        let mut retry = Retry::between(timeout, timeout.times(LONGEST_WAIT));
        retry.begin(now);
        // There is room for each slot that a member can have.
        let mut stream = self.0.or_insert(request.from, Stream::new(request, retry));
        stream.iter_mut().for_each(|it| it.hear(now, timeout, request, &source));
        core::iter::from_fn(move || stream.as_mut()?.next_piece(now, &source))
    }

    /// The chunks of a state of this length that may be sent in answer to a request. `timeout` is the group's election timeout.
    pub fn chunks(
        &mut self,
        now: Instant,
        timeout: Span,
        request: Request,
        length: usize,
        longest_chunk: usize,
    ) -> List<Range<usize>, BURST> {
        let state = State { length: length as u64, longest_chunk: longest_chunk as u64 };
        let place = |it| usize::try_from(it).unwrap_or(usize::MAX);
        let pieces = self.pieces(now, timeout, request, state).take(BURST);
        List::first_of(pieces.map(|it| place(it.start)..place(it.end)))
    }

    /// Whether this member has asked for the state at this index.
    #[must_use]
    pub fn has(&self, member: Slot, of: Index) -> bool {
        self.0.get(&member).is_some_and(|it| it.of == of)
    }
}
