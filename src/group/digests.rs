//! The digests of a member's own log.
//!
//! The log is a chain of *blocks*. The digest of a point is the hash of the digest before its block, the id of the block's first entry, and
//! the block's entries up to that point. Below rules 8, and in an opening, each entry is a block. From the first opening under rules 8 on,
//! a leader's entries form blocks of [`BLOCK`] bytes, because a hash function takes long inputs several times as fast.
//!
//! Where a block begins follows from the entries before it and from the charter. So members with equal logs have equal points, however
//! a leader has cut its messages.

use super::{Command, HashFunction, Point};
use crate::codec::Count;
use crate::id::{Index, Term};
use crate::replica::Replica;
use crate::state_machine::StateMachine;

/// A block ends with its term, or with the entry that brings its encoding to this length. A point costs a hash of at most so many bytes
/// and one entry.
pub(super) const BLOCK: usize = 8 << 10;

/// The first epoch whose entries form long blocks. No opening begins epoch 0, so that stands for none.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) struct LongBlocks {
    since: u32,
}

crate::impl_codec!(struct LongBlocks { since });

impl LongBlocks {
    pub(super) const NONE: Self = Self { since: 0 };

    /// An opening has begun this epoch under rules 8.
    pub(super) const fn begin(&mut self, epoch: u32) {
        if self.since == 0 {
            self.since = epoch;
        }
    }

    /// Whether the log up to an entry of this term may have long blocks.
    pub(super) fn reach(self, term: Term) -> bool {
        (1..=term.epoch()).contains(&self.since)
    }

    /// The last entry of the block that begins with `first`, if the entries up to `last` show that the block ends there.
    fn end<S: StateMachine<Command: Command>>(
        self,
        replica: &Replica<S>,
        first: Index,
        last: Index,
    ) -> Option<Index> {
        let run = replica.raft().log().run_at(first).filter(|_| first <= last)?;
        if !self.reach(run.term) || run.term.is_certified() {
            return Some(first);
        }
        let mut bytes = 0_usize;
        let full = replica.entries(first, run.last.min(last)).position(|it| {
            bytes = bytes.saturating_add(Count::of(it));
            bytes >= BLOCK
        });
        full.map(|it| first.plus(it as u64)).or((run.last < last).then_some(run.last))
    }

    /// Goes on from the end of a block to the last end that the entries up to `last` show.
    pub(super) fn last_end<S: StateMachine<Command: Command>, H: HashFunction>(
        self,
        replica: &Replica<S>,
        mut point: Point,
        last: Index,
    ) -> Option<Point> {
        while let Some(end) = self.end(replica, point.entry.index.next(), last) {
            point = in_block::<S, H>(replica, point, end)?;
        }
        Some(point)
    }
}

/// The point at an entry of the block that follows `start`, or `start` itself.
pub(super) fn in_block<S: StateMachine<Command: Command>, H: HashFunction>(
    replica: &Replica<S>,
    start: Point,
    index: Index,
) -> Option<Point> {
    if index == start.entry.index {
        return Some(start);
    }
    let first = start.entry.index.next();
    let run = replica.raft().log().run_at(first).filter(|it| index <= it.last)?;
    Some(start.then_block::<H, _>(run.term, replica.entries(first, index)))
}
