//! How a document with rules 3 sends what another one lacks. [`stage`](super::stage) is the receiver's side.
//!
//! The sender remembers nothing. Each part carries a [`Cursor`], which the receiver stores with the part and shows when it asks again. The
//! sender goes on from there with its *present* values, so it may change in between, and any replica that has seen as much can take
//! its place. After the last part the receiver has the sender's state at that moment.
//!
//! **Rules**
//!
//! 1. If the sender remembers all removals that the receiver lacks, it sends the changes after those that the receiver has seen.
//! 2. Otherwise it names all its values, and the receiver drops the others that the sender has seen.
//! 3. Each part of such a *whole* transfer first says which of the values already named were removed since the part before. So the sender
//!    begins anew only if it has forgotten something that happened between two parts.
//! 4. It does not name to a log those of the log's values that are newer than all changes of members. No member has removed one, and a
//!    busy log makes them faster than parts can name them.

use super::compact::{DOT_BYTES, Dots};
use super::document::digest;
use super::dot::RETIRED;
use super::parcel::{Changes, Parcel};
use super::{Actor, Delta, Document, Dot, Part, VersionVector, Wanted};
use crate::bounded::List;
use crate::codec::{Codec, Malformed, NoRoom, Sink};
use crate::hlc::Stamp;
use crate::limits::PART;

/// How far a transfer is.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Cursor {
    /// The changes that were sent.
    pub(super) upto: VersionVector,
    /// The changes that the sender had seen. It has left out values that these remove.
    pub(super) owed: VersionVector,
    pub(super) whole: Option<Whole>,
}

/// How far a whole transfer is besides.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Whole {
    /// No value that was named is removed by these changes (rule 3).
    purged: VersionVector,
    /// The last value of a retired actor that was named. None once all were.
    retired_upto: Option<Dot>,
}

impl Cursor {
    /// The beginning of a transfer from a sender that has seen these changes.
    pub(super) fn new(seen: &VersionVector, is_whole: bool) -> Self {
        let retired_upto = seen.retired().next().map(|_| Dot::FIRST);
        let whole = is_whole.then(|| Whole { purged: seen.clone(), retired_upto });
        Self { upto: VersionVector::new(), owed: seen.clone(), whole }
    }

    /// The name by which a part says which cursor it answers.
    pub(super) fn name(cursor: Option<&Self>) -> u64 {
        cursor.map_or(0, |it| digest(|to| it.encode(to)))
    }
}

/// The place of a part in its transfer.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Link {
    /// The [name](Cursor::name) of the cursor that the receiver has shown, and what it had seen.
    pub(super) answers: u64,
    pub(super) assumes: VersionVector,
    pub(super) is_first: bool,
    pub(super) is_last: bool,
    /// The cursor after this part.
    pub(super) cursor: Cursor,
    /// In a whole transfer: the values that the receiver has seen and the sender still has, and those of rule 3.
    pub(super) kept: List<Dot, PART>,
    pub(super) purges: List<Dot, PART>,
}

impl<K, T> Delta<K, T> {
    /// Whether this part would replace those that wait in a document.
    pub(crate) fn begins_transfer(&self) -> bool {
        self.link.first().is_some_and(|it| it.is_first && !it.is_last)
    }

    /// Whether this part takes effect only together with others.
    pub(crate) fn is_staged(&self) -> bool {
        self.link.first().is_some_and(|it| !it.is_first || !it.is_last)
    }

    /// Whether this part answers [`Wanted::for_log`], and so lacks the changes of the log.
    pub(crate) fn is_for_log(&self) -> bool {
        self.link.first().is_some_and(|it| it.assumes.of(Actor::LOG) == Dot::LATEST)
    }
}

impl<K: Codec + Ord + Clone, T: Codec + Clone> Document<K, T> {
    /// The next part for a replica. None if it lacks nothing.
    pub(super) fn next_part(&self, wanted: &Wanted, bytes: usize) -> Option<Part<K, T>> {
        let (has, wants_all) = (&wanted.seen, wanted.all_after.is_some());
        let resumed = wanted.cursor.as_ref().filter(|it| self.can_continue(it, has));
        let mut cursor = match resumed {
            Some(cursor) => Cursor { owed: self.seen.clone(), ..cursor.clone() },
            None if !wants_all && has.includes(&self.seen) => return None,
            None => Cursor::new(&self.seen, wants_all || !self.history.reaches(|it| has.of(it))),
        };
        let (mut parcel, mut purges) = (Parcel::new(self, has, bytes, DOT_BYTES), List::new());
        let is_last = self.purge(&mut cursor, has, &mut purges)
            && self.name_retired(&mut cursor, &mut parcel)
            && self.fill(&mut cursor, has, &mut parcel);
        let Parcel { mut delta, kept, .. } = parcel;
        if cursor.whole.is_some() {
            delta.forgotten = self.history.forgotten.clone();
        }
        let (answers, is_first) = (Cursor::name(wanted.cursor.as_ref()), resumed.is_none());
        let link = Link {
            answers,
            assumes: has.without_exceptions(),
            is_first,
            is_last,
            cursor,
            kept,
            purges,
        };
        delta.link.push(link).ok()?;
        Some(Part { delta, next: None, is_last })
    }

    fn can_continue(&self, cursor: &Cursor, has: &VersionVector) -> bool {
        let told = cursor.whole.as_ref().map_or(&cursor.upto, |it| &it.purged);
        self.seen.includes(&cursor.owed)
            && cursor.owed.includes(&cursor.upto)
            && self.seen.retired().all(|it| cursor.owed.has_retired(it))
            && self.history.reaches(|actor| told.of(actor).max(has.of(actor)))
    }

    /// Rule 3. Returns whether all fit.
    fn purge(
        &self,
        cursor: &mut Cursor,
        has: &VersionVector,
        purges: &mut List<Dot, PART>,
    ) -> bool {
        let Some(Whole { purged, .. }) = &mut cursor.whole else { return true };
        let was_named = |dot: Dot| cursor.upto.has(dot) || self.seen.has_retired(dot.actor);
        for (actor, seen) in self.seen.iter() {
            let removals = self.history.after(actor, purged.of(actor).max(has.of(actor)));
            for (by, removed) in removals.filter(|it| was_named(it.1)) {
                if purges.push(removed).is_err() {
                    // The next part names all values of this change, which fit.
                    purged.raise(actor, by.stamp.previous());
                    return false;
                }
            }
            purged.raise(actor, seen);
        }
        true
    }

    /// Adds the values of retired actors, which no version vector counts. Returns whether all fit.
    fn name_retired<'a>(&'a self, cursor: &mut Cursor, parcel: &mut Parcel<'a, K, T>) -> bool {
        let Some(Whole { retired_upto: upto @ Some(_), .. }) = &mut cursor.whole else {
            return true;
        };
        let written = self.written_after(upto.unwrap_or(Dot::FIRST).key());
        let retired = written.filter(|it| self.seen.has_retired(it.0.actor));
        let mut changes = Changes::new(retired, core::iter::empty());
        while let Some(dot) = changes.peek() {
            if !parcel.take(&mut changes) {
                return false;
            }
            *upto = Some(dot);
        }
        *upto = None;
        true
    }

    /// Adds the changes of the other actors. Returns whether all fit.
    fn fill<'a>(
        &'a self,
        cursor: &mut Cursor,
        has: &VersionVector,
        parcel: &mut Parcel<'a, K, T>,
    ) -> bool {
        let actors = || self.seen.iter().filter(|it| it.1 != RETIRED);
        let members = actors().filter(|it| it.0 != Actor::LOG);
        let newest_of_members = members.map(|it| it.1).fold(Stamp::ZERO, Stamp::max);
        actors().all(|(actor, seen)| {
            // Rule 4.
            let is_own = actor == Actor::LOG && has.of(actor) == Dot::LATEST;
            let seen = if is_own { seen.min(newest_of_members) } else { seen };
            let lacked_after = cursor.upto.of(actor).max(has.of(actor));
            let after = if cursor.whole.is_some() { cursor.upto.of(actor) } else { lacked_after };
            if after >= seen {
                return true;
            }
            let (mut changes, mut upto) = (self.changes(actor, after, lacked_after), Stamp::ZERO);
            let is_done = loop {
                let Some(dot) = changes.peek().filter(|it| it.stamp <= seen) else { break true };
                if !parcel.take(&mut changes) {
                    break false;
                }
                upto = dot.stamp;
            };
            let upto = if is_done { seen } else { upto };
            parcel.delta.events.add(actor, after, upto);
            cursor.upto.raise(actor, upto);
            is_done
        })
    }
}

crate::impl_codec!(struct Cursor { upto, owed, whole });

crate::impl_codec!(struct Whole { purged, retired_upto });

impl Codec for Link {
    fn encode<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        (self.answers, self.is_first, self.is_last).encode(sink)?;
        self.assumes.encode(sink)?;
        self.cursor.encode(sink)?;
        [&self.kept, &self.purges].into_iter().try_for_each(|list| {
            Dots::encode_all(list.len(), list.iter().copied(), sink, Dots::encode)
        })
    }

    fn decode(bytes: &mut &[u8]) -> Result<Self, Malformed> {
        let (answers, is_first, is_last) = Codec::decode(bytes)?;
        let (assumes, cursor) = Codec::decode(bytes)?;
        let (mut kept, mut purges) = (List::new(), List::new());
        for list in [&mut kept, &mut purges] {
            Dots::decode_all(bytes, |dots, bytes| {
                list.push(dots.decode(bytes)?).map_err(|_| Malformed)
            })?;
        }
        Ok(Self { answers, assumes, is_first, is_last, cursor, kept, purges })
    }
}
