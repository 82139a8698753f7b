//! The parts of a [transfer](super::transfer) wait here until the last one has come, and then take effect together. A part alone would
//! remove a text without bringing the one that replaces it.
//!
//! The sender remembers nothing. The receiver shows it a cursor, so a transfer survives losses and a change of the sender or the leader.
//!
//! **Rejected designs**
//!
//! - *Parts of a merge that are valid by themselves.* A sender would have to keep every replaced value, and a replica that relays a part
//!   could not cut it anew.

use super::compact::Dots;
use super::document::length;
use super::dot::{Key, RETIRED};
use super::join::MOST_BYTES;
use super::room::weigh;
use super::transfer::{Cursor, Link};
use super::{Actor, Delta, Document, Dot, Error, Value, VersionVector, Wanted};
use crate::bounded::{List, Tree};
use crate::codec::{Codec, Malformed, NoRoom, Sink};
use crate::limits::{ACTORS, HELD, VALUES};

/// The most removals that wait: those that a sender remembers, and as many that it makes meanwhile.
const REMOVALS: usize = 2 * VALUES;

/// The parts that have come so far.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Stage<K, T> {
    pub(super) cursor: Cursor,
    /// The sender's values. Only the dots of those that the document has seen.
    values: Tree<Key, Option<(K, Value<T>)>, HELD>,
    bytes: usize,
    /// Which change removed which value. Those of changes up to `forgotten` may be missing.
    removals: List<(Dot, Dot), REMOVALS>,
    forgotten: VersionVector,
}

impl<K: Codec + Clone, T: Codec + Clone> Stage<K, T> {
    const fn new(cursor: Cursor) -> Self {
        let forgotten = VersionVector::new();
        Self { cursor, values: Tree::new(), bytes: 0, removals: List::new(), forgotten }
    }

    /// The [weight](Delta::weight) of its values and removals.
    pub(super) fn weight(&self) -> usize {
        let names = if self.cursor.whole.is_some() { self.values.len() } else { 0 };
        weigh(self.bytes, self.removals.len(), names)
    }

    /// Whether a part comes after those that are here. No change is in two parts, so none removes more than one part can name.
    fn is_followed_by(&self, delta: &Delta<K, T>, next: &Cursor) -> bool {
        next.whole.is_some() == self.cursor.whole.is_some()
            && next.upto.includes(&self.cursor.upto)
            && next.owed.includes(&self.cursor.owed)
            && delta.events.iter().all(|(actor, after, _)| after >= self.cursor.upto.of(actor))
    }

    fn add(&mut self, delta: &Delta<K, T>, link: &Link) -> Result<(), Error> {
        if !self.values.is_empty() {
            for dot in delta.removals.iter().map(|it| it.1).chain(link.purges.iter().copied()) {
                let removed = self.values.remove(&dot.key()).flatten();
                self.bytes =
                    self.bytes.saturating_sub(removed.map_or(0, |it| length(&it.0, &it.1)));
            }
        }
        for &(by, removed) in delta.removals.iter() {
            if self.removals.push((by, removed)).is_err() {
                self.forgotten.raise(by.actor, by.stamp);
            }
        }
        self.forgotten = self.forgotten.and(&delta.forgotten).ok_or(Error::Full)?;
        for (dot, place, value) in delta.values.iter() {
            self.insert(*dot, Some((place.clone(), value.clone())))?;
        }
        link.kept.iter().try_for_each(|dot| self.insert(*dot, None))?;
        self.cursor = link.cursor.clone();
        Ok(())
    }

    fn insert(&mut self, dot: Dot, value: Option<(K, Value<T>)>) -> Result<(), Error> {
        self.bytes = self.bytes.saturating_add(value.as_ref().map_or(0, |it| length(&it.0, &it.1)));
        match self.values.insert(dot.key(), value) {
            Ok(None) if self.bytes <= MOST_BYTES => Ok(()),
            Ok(Some(_)) => Err(Error::Gap),
            _ => Err(Error::Full),
        }
    }
}

impl<K: Codec + Ord + Clone, T: Codec + Clone> Document<K, T> {
    /// Takes over everything that another document contains and this one lacks.
    ///
    /// # Errors
    /// [`Error::Full`].
    pub fn catch_up(&mut self, other: &Self) -> Result<(), Error> {
        if self.seen.includes(&other.seen) {
            return Ok(());
        }
        if other.is_new {
            self.raise_rules(crate::rules::RulesNumber::THIRD);
        }
        let (mut wanted, mut stage) = (Wanted::after(self.seen.clone()), None);
        while let Some(part) = other.next_part(&wanted, usize::MAX) {
            let Some(link) = part.delta.link.first() else { break };
            self.receive(&mut stage, &part.delta, link)?;
            let Some(stage) = &stage else { break };
            wanted.cursor = Some(stage.cursor.clone());
        }
        Ok(())
    }

    /// Whether a part answers what this document would ask now, or something that is as good.
    pub(super) fn is_next(
        &self,
        stage: Option<&Stage<K, T>>,
        delta: &Delta<K, T>,
        link: &Link,
    ) -> bool {
        let is_assumed = |it: Key| it == (Actor::LOG, Dot::LATEST) || self.seen.has(Dot::of(it));
        let follows = || {
            link.answers == Cursor::name(stage.map(|it| &it.cursor))
                && (link.is_first || stage.is_some_and(|it| it.is_followed_by(delta, &link.cursor)))
        };
        link.assumes.iter().all(is_assumed) && (!delta.is_staged() || follows())
    }

    /// Adds a part to those in `stage`, and joins all if it is the last. A transfer that does not fit is dropped.
    pub(super) fn receive(
        &mut self,
        stage: &mut Option<Stage<K, T>>,
        delta: &Delta<K, T>,
        link: &Link,
    ) -> Result<bool, Error> {
        if !self.is_next(stage.as_ref(), delta, link) {
            return Err(Error::Gap);
        }
        if !delta.is_staged() && link.cursor.whole.is_none() {
            let values = || delta.values.iter().map(|it| (it.0, &it.1, &it.2));
            return self.commit(
                (&link.cursor.owed, &delta.forgotten),
                values,
                (&delta.removals, &[]),
            );
        }
        let former = if delta.is_staged() { stage.take() } else { None };
        let mut parts =
            former.filter(|_| !link.is_first).unwrap_or_else(|| Stage::new(link.cursor.clone()));
        if link.cursor.whole.is_none()
            && parts.removals.len().saturating_add(delta.removed()) > REMOVALS
        {
            // Only a whole transfer does without some removals.
            *stage = Some(Stage::new(Cursor::new(&link.cursor.owed, true)));
            return Ok(false);
        }
        parts.add(delta, link)?;
        if link.is_last {
            let Stage { cursor, values, removals, forgotten, .. } = &parts;
            let values = || {
                values
                    .iter()
                    .filter_map(|(key, it)| it.as_ref().map(|it| (Dot::of(*key), &it.0, &it.1)))
            };
            return self.commit(
                (&cursor.owed, forgotten),
                values,
                (removals, &self.unnamed(&parts)),
            );
        }
        *stage = Some(parts);
        Ok(false)
    }

    /// The values that the sender of a whole transfer has seen and has not named.
    fn unnamed(&self, Stage { cursor, values, .. }: &Stage<K, T>) -> List<Dot, HELD> {
        let mut unnamed = List::new();
        if cursor.whole.is_some() {
            let dots = self.places.iter().map(|it| Dot::of(*it.0));
            let is_told = |dot: Dot| cursor.upto.has(dot) || cursor.owed.has_retired(dot.actor);
            for dot in dots.filter(|it| is_told(*it) && values.get(&it.key()).is_none()) {
                let _ = unnamed.push(dot); // The document has no more values.
            }
        }
        unnamed
    }

    /// Joins all parts of a transfer. Afterwards the document has seen what is `owed`.
    fn commit<'a, V: Iterator<Item = (Dot, &'a K, &'a Value<T>)>>(
        &mut self,
        (owed, forgotten): (&VersionVector, &VersionVector),
        values: impl Fn() -> V,
        (removals, unnamed): (&[(Dot, Dot)], &[Dot]),
    ) -> Result<bool, Error>
    where
        K: 'a,
        T: 'a,
    {
        let seen = self.seen.and(owed).ok_or(Error::Full)?;
        if !removals.iter().all(|(by, it)| it < by && seen.has(*by) && seen.has(*it)) {
            return Err(Error::Gap);
        }
        let new = values().filter(|it| !self.seen.has(it.0)).map(|it| length(it.1, it.2));
        let gone = removals.iter().map(|it| it.1).chain(unnamed.iter().copied());
        let has_room_for_log = !self.is_new
            || seen.len() < ACTORS
            || self.seen.keeps_room_for_log(owed.iter().map(|it| it.0));
        if !has_room_for_log || !self.has_room(new, gone) {
            return Err(Error::Full);
        }
        let former = self.values.len();
        self.drop_values(removals);
        unnamed.iter().for_each(|dot| self.drop_value(*dot));
        let has_news = self.values.len() < former || seen != self.seen;
        let before = core::mem::replace(&mut self.seen, seen);
        for (dot, place, value) in values().filter(|it| !before.has(it.0)) {
            self.put(dot, place.clone(), value.clone());
        }
        // Only a forged part has a value together with its removal.
        removals.iter().filter(|it| !before.has(it.1)).for_each(|it| self.drop_value(it.1));
        self.seen.retired().for_each(|actor| self.history.forgotten.raise(actor, RETIRED));
        for (actor, stamp) in owed.iter().filter(|it| it.1 != RETIRED) {
            let missing_upto = forgotten.of(actor).min(stamp);
            if missing_upto > before.of(actor) {
                self.history.forgotten.raise(actor, missing_upto);
            }
            self.newest = self.newest.max(stamp);
        }
        Ok(has_news)
    }
}

impl<K: Codec + Clone, T: Codec + Clone> Codec for Stage<K, T> {
    fn encode<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        self.cursor.encode(sink)?;
        self.forgotten.encode(sink)?;
        Dots::encode_all(
            self.values.len(),
            self.values.iter(),
            sink,
            |dots, (key, value), sink| {
                dots.encode(Dot::of(*key), sink)?;
                value.encode(sink)
            },
        )?;
        Dots::encode_removals(self.removals.len(), self.removals.iter().copied(), sink)
    }

    fn decode(bytes: &mut &[u8]) -> Result<Self, Malformed> {
        let mut place = None;
        Self::decode_into(&mut place, bytes)?;
        place.ok_or(Malformed)
    }
}

impl<K: Codec + Clone, T: Codec + Clone> Stage<K, T> {
    /// Decodes a stage in its place. A stage is half of a document, and a board's stack would hold three.
    pub(super) fn decode_into(
        place: &mut Option<Self>,
        bytes: &mut &[u8],
    ) -> Result<(), Malformed> {
        let stage = place.insert(Self::new(Cursor::decode(bytes)?));
        let mut last = None;
        stage.forgotten = Codec::decode(bytes)?;
        Dots::decode_all(bytes, |dots, bytes| {
            let dot = dots.decode(bytes)?;
            if last.replace(dot.key()) >= Some(dot.key()) {
                return Err(Malformed);
            }
            stage.insert(dot, Codec::decode(bytes)?).map_err(|_| Malformed)
        })?;
        Dots::decode_removals(bytes, |it| stage.removals.push(it).map_err(|_| Malformed))?;
        let written = stage.values.iter().filter(|it| it.1.is_some()).map(|it| Dot::of(*it.0));
        let is_sound =
            written.chain(stage.removals.iter().map(|it| it.0)).all(|it| stage.cursor.owed.has(it));
        if is_sound { Ok(()) } else { Err(Malformed) }
    }
}
