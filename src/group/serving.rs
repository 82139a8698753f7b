//! How a member sends the certified log to another one that [fetches](super::fetch) it.

use super::outbox::GroupOutbox;
use super::{Command, Fetch, Group, HashFunction, Output, Segment};
use crate::bounded::Map;
use crate::id::{EntryId, Index, Members, Slot, Term};
use crate::limits::MOST;
use crate::machine::Outbox;
use crate::replica::Replica;
use crate::state_machine::StateMachine;
use crate::time::{Instant, Now};
use crate::transfer::{Request, Source, Streams};
use core::ops::Range;

/// The most segments in answer to one request. They fill a first window.
const BURST: usize = 4;

/// For how many election timeouts a member counts as lagging after it has said so.
const LAG: u64 = 8;

impl Fetch {
    /// Says that the sender catches up. No log has this entry, so earlier releases ignore it.
    pub(super) const LAGGING: Self =
        Self { epoch: 0, after: EntryId::new(Term::ZERO, Index::new(u64::MAX)) };
}

/// What other members have asked for.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Serving {
    streams: Streams,
    /// The last request of each member that has learned of an opening before this one holds it.
    early: Map<Slot, Fetch, { MOST.members }>,
    /// The last member that has said that it catches up, and until when that counts.
    lagging: Slot,
    lags_until: Instant,
}

impl Serving {
    pub(super) const NONE: Self = Self {
        streams: Streams::NONE,
        early: Map::new(),
        lagging: Slot::new(0),
        lags_until: Instant::ORIGIN,
    };

    /// A member that catches up.
    pub(super) fn lagging(&self, now: Instant) -> Option<Slot> {
        (now < self.lags_until).then_some(self.lagging)
    }
}

/// The entries up to the end of an opening.
struct Certified<'a, S: StateMachine> {
    replica: &'a Replica<S>,
    end: Index,
}

impl<S: StateMachine> Source for Certified<'_, S> {
    /// A segment has entries of one term. An opening has a term of its own, so they do not go beyond the end of any opening.
    fn end_of_piece(&self, start: u64, most: u32) -> Option<u64> {
        let first = Some(Index::new(start).next()).filter(|it| *it <= self.end)?;
        let run = self.replica.raft().log().run_at(first)?;
        Some(self.replica.last_that_fits(first, run.last.min(self.end), most).number())
    }

    fn bytes(&self, between: Range<u64>) -> u64 {
        self.replica.weight_of(Index::new(between.start).next(), Index::new(between.end))
    }
}

impl<S: StateMachine<Command: Command>, H: HashFunction> Group<S, H> {
    /// The last epoch whose opening this member has.
    fn certified_epoch(&self) -> u32 {
        self.certified.end().map_or(0, |it| it.entry.term.epoch())
    }

    /// Answers a request, now or with the next opening. Under load a member often lacks the last entries of an epoch, and would otherwise
    /// wait for an election timeout whenever it learns of the opening first.
    pub(super) fn hear_fetch<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        from: Slot,
        request: Fetch,
        out: &mut GroupOutbox<'_, Self, X>,
    ) {
        if request == Fetch::LAGGING {
            self.serving.lagging = from;
            self.serving.lags_until = now.mono.after(self.election_timeout().times(LAG));
            return;
        }
        let is_early = request.epoch > self.certified_epoch()
            && self.certified.end().is_some_and(|it| it.entry.index <= request.after.index);
        if is_early && self.decided.sources(self.me()).contains(from) {
            // There is room for each slot that a member can have.
            let _ = self.serving.early.insert(from, request);
        } else {
            self.send_segments(now, from, request, BURST, out);
        }
    }

    pub(super) fn answer_early_fetches<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        out: &mut GroupOutbox<'_, Self, X>,
    ) {
        let due = self.serving.early.iter().filter(|it| it.1.epoch <= self.certified_epoch());
        for to in due.map(|it| *it.0).collect::<Members>().iter() {
            if let Some(request) = self.serving.early.remove(&to) {
                self.send_segments(now, to, request, 1, out);
            }
        }
    }

    fn send_segments<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        to: Slot,
        request: Fetch,
        most: usize,
        out: &mut GroupOutbox<'_, Self, X>,
    ) {
        let Fetch { epoch, after } = request;
        let log = self.replica.raft().log();
        let Some(end) = self.certified.end().filter(|_| log.contains(after)) else { return };
        let source = Certified { replica: &self.replica, end: end.entry.index };
        let request = Request { from: to, of: Index::ZERO, position: after.index.number() };
        let timeout = self.election_timeout();
        for piece in self.serving.streams.pieces(now.mono, timeout, request, source).take(most) {
            let before = Index::new(piece.start);
            let terms = log.term_at(before).zip(log.term_at(before.next()));
            let count = u32::try_from(piece.end.saturating_sub(piece.start)).ok();
            if let Some(((of, term), count)) = terms.zip(count) {
                let segment = Segment { epoch, after: EntryId::new(of, before), term, count };
                out.out.push(Output::Segment { to, segment });
            }
        }
    }
}
