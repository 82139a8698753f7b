//! The digests of a member's own log.
//!
//! The log is a chain of *blocks*. The digest of a point is the hash of the digest before its block, the id of the block's first entry, and
//! the block's entries up to that point. Below rules 8, and in an opening, each entry is a block. From the first opening under rules 8 on,
//! a leader's entries form blocks of [`BYTES`], because a hash function takes long inputs several times as fast. In such a block, an entry
//! after the first [leaves out](write_after) what follows from the one before it.
//!
//! Where a block begins follows from the entries before it and from the charter. So members with equal logs have equal points, however
//! a leader has cut its messages.

use super::{Command, HashFunction, Point};
use crate::codec::{Codec, NoRoom, Sink};
use crate::id::{Digest, EntryId, Index, Term};
use crate::limits::IS_INLINE;
use crate::raft::Run;
use crate::replica::{Body, Entry, Replica, Request};
use crate::state_machine::StateMachine;

/// A block ends with its term, or with the entry that brings it to so many bytes or entries. A point costs a hash of at most that much.
/// BLAKE3 needs so many bytes to use the widest registers of a processor.
const BYTES: usize = 16 << 10;
const ENTRIES: u64 = 256;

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

    fn is_long(self, term: Term) -> bool {
        self.reach(term) && !term.is_certified()
    }

    /// Whether the entries up to `last` seem to hold the whole block that follows `start`. This only saves work: it trusts their weights.
    pub(super) fn seems_whole<S: StateMachine>(
        self,
        replica: &Replica<S>,
        start: &Point,
        last: Index,
    ) -> bool {
        let first = start.entry.index.next();
        let is_ended = |run: Run| !self.is_long(run.term) || run.last < last;
        last.above(start.entry.index) >= ENTRIES
            || replica.raft().log().run_at(first).is_some_and(is_ended)
            || replica.weight_of(first, last) >= const { 2 * BYTES as u64 }
    }

    /// Goes on from the end of a block to the end of the next one, or to `last` if that is earlier.
    pub(super) fn advance<S: StateMachine<Command: Command>, H: HashFunction>(
        self,
        replica: &Replica<S>,
        start: &Point,
        last: Index,
    ) -> Option<Reached> {
        let first = start.entry.index.next();
        let run = replica.raft().log().run_at(first)?;
        let most = if self.is_long(run.term) { start.entry.index.plus(ENTRIES) } else { first };
        let mut entries = replica.entries(first, run.last.min(last).min(most));
        let mut newest = entries.next()?;
        // This saves an allocation. A board saves the stack of a second hasher instead.
        if most == first && !IS_INLINE {
            return Some(Reached { point: start.then::<H, _>(run.term, newest), ends_block: true });
        }

        let mut block = Block::<H>::new();
        // A block takes any number of bytes.
        let _ = (start.digest, EntryId::new(run.term, first)).encode(&mut block);
        let _ = newest.encode(&mut block);
        let mut index = first;
        while block.len() < BYTES
            && let Some(entry) = entries.next()
        {
            let _ = write_after(newest, entry, &mut block);
            newest = entry;
            index = index.next();
        }
        let ends_term = index == run.last && index < last;
        let ends_block = block.len() >= BYTES || index == most || ends_term;
        let entry = EntryId::new(run.term, index);
        let point = Point { entry, stamp: newest.stamp, digest: block.finish() };
        Some(Reached { point, ends_block })
    }
}

/// How far [`LongBlocks::advance`] has come.
pub(super) struct Reached {
    pub(super) point: Point,
    pub(super) ends_block: bool,
}

/// Writes an entry of a block. A byte says which of its numbers follow from the entry before it. So the bytes still determine all entries.
#[cfg_attr(feature = "alloc", inline(always))]
fn write_after<C: Codec>(
    before: &Entry<C>,
    entry: &Entry<C>,
    sink: &mut impl Sink,
) -> Result<(), NoRoom> {
    const WHOLE: u8 = 0;
    const NEXT_STAMP: u8 = 1;
    const NEXT_IN_SESSION: u8 = 2;

    let (client, sequence, command) = match &entry.body {
        Body::Request(Request::Command { client, sequence, command })
            if entry.stamp == before.stamp.plus(1) =>
        {
            (*client, *sequence, command)
        }
        _ => return WHOLE.encode(sink).and_then(|()| entry.encode(sink)),
    };
    match before.body {
        Body::Request(Request::Command { client: former, sequence: used, .. })
            if client == former && sequence == used.wrapping_add(1) =>
        {
            NEXT_IN_SESSION.encode(sink)?;
        }
        _ => {
            NEXT_STAMP.encode(sink)?;
            sink.put([client.number(), sequence].map(u64::to_le_bytes).as_flattened())?;
        }
    }
    command.encode(sink)
}

/// What is hashed for a block. A hasher works on several parts of an input at once, if it gets all in one call.
#[cfg(feature = "alloc")]
struct Block<H> {
    bytes: alloc::vec::Vec<u8>,
    hash: core::marker::PhantomData<H>,
}

#[cfg(feature = "alloc")]
impl<H: HashFunction> Block<H> {
    fn new() -> Self {
        Self { bytes: alloc::vec::Vec::with_capacity(2 * BYTES), hash: core::marker::PhantomData }
    }

    const fn len(&self) -> usize {
        self.bytes.len()
    }

    fn finish(self) -> Digest {
        super::point::digest_of::<H>(&self.bytes)
    }
}

#[cfg(feature = "alloc")]
impl<H> Sink for Block<H> {
    #[inline(always)]
    fn put(&mut self, bytes: &[u8]) -> Result<(), NoRoom> {
        self.bytes.put(bytes)
    }
}

/// A board has no room for the bytes, and hashes them as they come.
#[cfg(not(feature = "alloc"))]
struct Block<H: HashFunction> {
    hasher: H::Hasher,
    length: usize,
}

#[cfg(not(feature = "alloc"))]
impl<H: HashFunction> Block<H> {
    fn new() -> Self {
        Self { hasher: H::Hasher::default(), length: 0 }
    }

    const fn len(&self) -> usize {
        self.length
    }

    fn finish(self) -> Digest {
        H::finish(self.hasher)
    }
}

#[cfg(not(feature = "alloc"))]
impl<H: HashFunction> Sink for Block<H> {
    fn put(&mut self, bytes: &[u8]) -> Result<(), NoRoom> {
        self.length = self.length.saturating_add(bytes.len());
        self.hasher.put(bytes)
    }
}

#[cfg(feature = "alloc")]
#[test]
fn no_entry_is_written_as_the_beginning_of_another() {
    use crate::hlc::Stamp;
    use crate::id::ClientId;
    use alloc::vec::Vec;

    let mut entries = Vec::new();
    for number in 0..81_u64 {
        let [time, client, sequence, command] = [1, 3, 9, 27].map(|it| number / it % 3);
        let stamp = Stamp::ZERO.plus(time);
        let client = ClientId::new(client);
        let bodies = [
            Body::Barrier,
            Body::Due(command),
            Body::Request(Request::Open { client }),
            Body::Request(Request::Command { client, sequence, command }),
        ];
        entries.extend(bodies.map(|body| Entry { stamp, body }));
    }
    for before in &entries {
        let mut all: Vec<_> = entries.iter().map(|it| (Vec::new(), it)).collect();
        all.iter_mut().for_each(|(bytes, entry)| write_after(before, entry, bytes).unwrap());
        all.sort_by(|one, other| one.0.cmp(&other.0));
        assert!(all.is_sorted_by(|one, next| one.1 == next.1 || !next.0.starts_with(&one.0)));
    }
}
