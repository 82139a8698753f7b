//! Which change removed which value. With these records a replica sends only what another one lacks. Without them it sends its whole
//! document, so forgetting one costs time and never a change.

use super::compact::Dots;
use super::dot::Key;
use super::{Actor, Dot, VersionVector};
use crate::bounded::PackedSet;
use crate::codec::{Codec, Malformed, NoRoom, Sink};
use crate::hlc::Stamp;
use crate::limits::VALUES;

/// One part in so many of the records is forgotten at a time.
const BATCHES: usize = 1_024;

/// A value that an actor has removed with its change at this timestamp.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
struct Record {
    stamp: Stamp,
    removed: Dot,
}

/// The newest removals.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct History {
    records: PackedSet<Actor, Record, VALUES>,
    /// The records of changes up to here may be missing.
    pub(super) forgotten: VersionVector,
    most: usize,
    /// The document is a member's copy. Its next merge needs the records of members, so those of the log are forgotten first.
    pub(super) is_copy: bool,
}

impl History {
    pub(super) const fn new() -> Self {
        Self {
            records: PackedSet::new(),
            forgotten: VersionVector::new(),
            most: VALUES,
            is_copy: false,
        }
    }

    /// Forgets all records of these changes, which are all that there are.
    pub(super) fn forget(&mut self, seen: &VersionVector) {
        self.records.clear();
        self.forgotten = seen.clone();
    }

    pub(super) fn set_most(&mut self, most: usize) {
        self.most = most.clamp(1, VALUES);
        while self.records.len() > self.most {
            self.forget_oldest();
        }
    }

    pub(super) fn len(&self) -> usize {
        self.records.len()
    }

    /// How many more records it keeps before it forgets one.
    pub(super) fn room(&self) -> usize {
        self.most.saturating_sub(self.records.len())
    }

    /// Each change with a value that it has removed.
    pub(super) fn all(&self) -> impl Iterator<Item = (Dot, Dot)> {
        self.from(Dot::FIRST.key())
    }

    pub(super) fn take_back(&mut self, by: Dot, removed: Dot) {
        self.records.remove(by.actor, Record { stamp: by.stamp, removed });
    }

    pub(super) fn record(&mut self, by: Dot, removed: Dot) {
        if self.records.len() >= self.most {
            self.forget_oldest();
        }
        self.records.insert(by.actor, Record { stamp: by.stamp, removed });
    }

    /// The records of an actor's changes after a timestamp.
    pub(super) fn after(&self, actor: Actor, stamp: Stamp) -> impl Iterator<Item = (Dot, Dot)> {
        self.from((actor, stamp.plus(1))).take_while(move |it| it.0.actor == actor)
    }

    /// Whether no record is missing after what a replica has seen of each actor.
    pub(super) fn reaches(&self, seen: impl Fn(Actor) -> Stamp) -> bool {
        self.forgotten.iter().all(|(actor, stamp)| stamp <= seen(actor))
    }

    /// Whether each record is of a change that was seen, and names an earlier one whose value is gone.
    pub(super) fn is_sound(&self, seen: &VersionVector, is_gone: impl Fn(Dot) -> bool) -> bool {
        self.from(Dot::FIRST.key()).all(|(by, removed)| {
            removed < by && seen.has(by) && seen.has(removed) && is_gone(removed)
        })
    }

    fn from(&self, (actor, stamp): Key) -> impl Iterator<Item = (Dot, Dot)> {
        let records = self.records.iter_from(actor, Record { stamp, removed: Dot::FIRST });
        records.map(|(actor, it)| (Dot { stamp: it.stamp, actor }, it.removed))
    }

    fn forget_oldest(&mut self) {
        let first = |actor: Actor| self.from((actor, Stamp::ZERO)).next().map(|it| it.0);
        let next = |dot: &Dot| first(Actor(dot.actor.0.checked_add(1)?));
        let firsts = core::iter::successors(first(Dot::FIRST.actor), next);
        let oldest = firsts.min_by_key(|dot| (self.is_copy && dot.actor != Actor::LOG, *dot));
        let Some(Dot { actor, .. }) = oldest else { return };
        for _ in 0..self.most.div_ceil(BATCHES) {
            let Some((by, removed)) = self.after(actor, Stamp::ZERO).next() else { break };
            self.take_back(by, removed);
            self.forgotten.raise(actor, by.stamp);
        }
    }
}

impl Codec for History {
    fn encode<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        u32::try_from(self.most).map_err(|_| NoRoom)?.encode(sink)?;
        self.is_copy.encode(sink)?;
        self.forgotten.encode(sink)?;
        Dots::encode_removals(self.records.len(), self.from(Dot::FIRST.key()), sink)
    }

    fn decode(bytes: &mut &[u8]) -> Result<Self, Malformed> {
        let (most, (is_copy, forgotten)) = (u32::decode(bytes)? as usize, Codec::decode(bytes)?);
        let (mut history, mut last) = (Self { forgotten, most, is_copy, ..Self::new() }, None);
        Dots::decode_removals(bytes, |(by, removed)| {
            let record = Record { stamp: by.stamp, removed };
            let rises = last.replace((by.actor, record)) < Some((by.actor, record));
            if rises && history.records.insert(by.actor, record) { Ok(()) } else { Err(Malformed) }
        })?;
        let is_sound = (history.records.len().max(1)..=VALUES).contains(&most);
        if is_sound { Ok(history) } else { Err(Malformed) }
    }
}
