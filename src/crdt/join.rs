//! How a document takes over changes.

use super::document::length;
use super::dot::RETIRED;
use super::{Actor, Delta, Document, Dot, Error, Part, Progress, VersionVector};
use crate::bounded::{List, Tree};
use crate::codec::Codec;
use crate::hlc::Stamp;
use crate::limits::{ACTORS, DOCUMENT, HELD, LARGEST_DOCUMENT, VALUES};
use crate::rules::RulesNumber;

/// The most bytes of values with rules 3: those of two sides, each of which has passed the limit with its last value.
pub(super) const MOST_BYTES: usize = 2 * (LARGEST_DOCUMENT + LARGEST_DOCUMENT / 8);

/// How far one part may go beyond the newest change and the latest time of a clock. It takes 2^30 such parts to use up the timestamps.
const LEAP: u64 = 1 << 32;

impl<K, T> Delta<K, T> {
    /// What a document has seen once it has joined the transfer that this part belongs to.
    pub(crate) fn owed(&self) -> Option<&VersionVector> {
        self.link.first().map(|it| &it.cursor.owed)
    }

    /// Whether this part goes too far for a document whose newest change has this timestamp.
    pub(crate) fn leaps_from(&self, newest: Stamp) -> bool {
        let owed = self.link.iter().flat_map(|it| it.cursor.owed.iter());
        let mut stamps = (owed.map(|it| it.1).filter(|it| *it != RETIRED))
            .chain(self.events.iter().map(|it| it.2))
            .chain(self.values.iter().map(|it| it.0.stamp));
        let latest = newest.max(Dot::LATEST_TIME).plus(LEAP);
        stamps.any(|it| it > latest)
    }
}

impl<K: Codec + Ord + Clone, T: Codec + Clone> Document<K, T> {
    /// Takes over what a part contains and this document lacks. Returns whether its values or its [`seen`](Self::seen) have changed.
    ///
    /// The result does not depend on the order in which changes are joined, or on how often. A value stays if both sides have
    /// it, or if the side that lacks it has not seen it. The parts that answer [`wanted`](Self::wanted) take effect together,
    /// with the last one.
    ///
    /// # Errors
    /// [`Error::Gap`] or [`Error::Full`]. With rules 3, [`Error::UsedDot`] for a timestamp that no clock can have given.
    pub fn join(&mut self, delta: &Delta<K, T>) -> Result<bool, Error> {
        let (link, actors) = (delta.link.first(), self.seen.len());
        if (self.is_new || link.is_some()) && delta.leaps_from(self.newest) {
            return Err(Error::UsedDot);
        }
        let has_news = if let Some(link) = link {
            let mut stage = self.stage.take();
            let received = self.receive(&mut stage, delta, link);
            self.stage = stage;
            received.inspect(|_| self.raise_rules(RulesNumber::THIRD))?
        } else {
            self.join_now(delta)?
        };
        if has_news {
            self.stage.take_if(|it| self.seen.includes(&it.cursor.owed));
        }
        if self.seen.len() > actors {
            self.retire_actors();
        }
        Ok(has_news)
    }

    /// Joins parts that follow each other, all or none. Returns whether there was something new.
    ///
    /// # Errors
    /// As [`join`](Self::join).
    pub fn join_all(&mut self, parts: &[Delta<K, T>]) -> Result<bool, Error> {
        if let [part] = parts {
            return self.join(part);
        }
        let mut joined = self.clone();
        let mut has_news = false;
        for part in parts {
            has_news |= joined.join(part)?;
        }
        *self = joined;
        Ok(has_news)
    }

    /// Whether a part is worth a place in the log of this document: the rules allow it, and it does not repeat the one before.
    pub(crate) fn takes(&self, delta: &Delta<K, T>) -> bool {
        let (is_allowed, has_news) = (
            self.is_new || delta.rules_needed() == RulesNumber::FIRST,
            delta
                .events
                .iter()
                .any(|(actor, _, upto)| actor != Actor::LOG && upto > self.seen.of(actor)),
        );
        is_allowed
            && match delta.link.first() {
                Some(link) => {
                    self.is_next(self.stage.as_ref(), delta, link)
                        && link.cursor.owed.unmerged(&self.seen).is_some()
                }
                None => self.follows(delta) && (has_news || delta.continues.is_some()),
            }
    }

    /// Before rules 3: whether this part of a whole document was joined in an earlier attempt.
    pub(crate) fn has_received(&self, part: &Part<K, T>) -> bool {
        let is_behind =
            |(next, own): (Progress, Progress)| next.forgotten == own.forgotten && next <= own;
        part.next.zip(self.received).is_some_and(is_behind)
            && part.delta.events.iter().all(|(actor, _, upto)| upto <= self.seen.of(actor))
    }

    /// Whether the changes before those of a part are here.
    fn follows(&self, delta: &Delta<K, T>) -> bool {
        let Delta { events, removals, continues, .. } = delta;
        let is_known = |dot: Dot| self.seen.has(dot) || events.has(dot);
        // If the parts before this one are missing, so are removals that the sender has forgotten.
        let has_received = |it: Progress| {
            it.upto == Dot::FIRST
                || self.received.is_some_and(|own| own.forgotten == it.forgotten && own >= it)
        };
        events.iter().all(|(actor, after, _)| after <= self.seen.of(actor))
            && removals.iter().all(|it| is_known(it.1))
            && continues.is_none_or(has_received)
    }

    /// Joins a change, or a part that an older program has sent.
    fn join_now(&mut self, delta: &Delta<K, T>) -> Result<bool, Error> {
        let Delta { events, values, removals, forgotten, continues, .. } = delta;
        if !self.follows(delta) {
            return Err(Error::Gap);
        }
        let lacked = self.lacked_by(delta);
        let new = values.iter().filter(|it| !self.seen.has(it.0)).map(|it| length(&it.1, &it.2));
        let gone = removals.iter().map(|it| it.1).chain(lacked.iter().copied());
        let actors = || events.iter().map(|it| it.0);
        let has_room_for_actors = self.seen.has_room_for(actors())
            && (!self.is_new || self.seen.keeps_room_for_log(actors()));
        if !self.has_room(new, gone) || !has_room_for_actors {
            return Err(Error::Full);
        }
        self.drop_values(removals);
        let former = self.values.len();
        lacked.iter().for_each(|dot| self.drop_value(*dot));
        let mut has_news = self.values.len() < former;
        for (dot, place, value) in values.iter() {
            if !self.seen.has(*dot) {
                self.put(*dot, place.clone(), value.clone());
            }
        }
        for (actor, _, upto) in events.iter() {
            if upto <= self.seen.of(actor) {
                continue;
            }
            self.history.forgotten.raise(actor, forgotten.of(actor).min(upto));
            self.seen.raise(actor, upto);
            self.newest = self.newest.max(upto);
            has_news = true;
        }
        if let Some(before) = continues {
            let last = events.iter().map(|(actor, _, stamp)| Dot { stamp, actor }).max();
            let upto = last.map_or(before.upto, |it| it.max(before.upto));
            let received = Progress { upto, ..*before };
            let former = self.received.filter(|it| it.forgotten == before.forgotten);
            self.received = former.max(Some(received));
        }
        Ok(has_news)
    }

    /// The values that the sender of a whole document has seen and does not have.
    fn lacked_by(&self, delta: &Delta<K, T>) -> List<Dot, HELD> {
        let mut lacked = List::new();
        for (actor, after, upto) in delta.events.iter().filter(|_| delta.continues.is_some()) {
            let dots = self.written_after((actor, after)).map(|it| it.0);
            for dot in dots.take_while(|it| it.key() <= (actor, upto)) {
                if !delta.writes(dot) {
                    let _ = lacked.push(dot); // The document has no more values.
                }
            }
        }
        lacked
    }

    /// Drops values, and records which new change removed them.
    pub(super) fn drop_values(&mut self, removals: &[(Dot, Dot)]) {
        for &(by, removed) in removals {
            self.drop_value(removed);
            if !self.seen.has(by) && removed.stamp > Dot::FIRST.stamp {
                self.history.record(by, removed);
            }
        }
    }

    /// Whether new values of these lengths fit, once those with these dots are gone.
    pub(super) fn has_room(
        &self,
        new: impl Iterator<Item = usize>,
        gone: impl Iterator<Item = Dot>,
    ) -> bool {
        let add = |(count, bytes): (usize, usize), it| {
            (count.saturating_add(1), bytes.saturating_add(it))
        };
        let (count, bytes) = new.fold((self.values.len(), self.bytes), add);
        let (most, most_bytes) = if self.is_new { (HELD, MOST_BYTES) } else { (VALUES, DOCUMENT) };
        if count == self.values.len() || (count <= most && bytes <= most_bytes) {
            return true;
        }
        let mut lengths = Tree::<Dot, usize, HELD>::new();
        for dot in gone {
            let Some(place) = self.places.get(&dot.key()) else { continue };
            let _ = lengths.insert(dot, self.value(dot, place).map_or(0, |it| length(place, it)));
        }
        let (dropped, freed) = lengths.iter().map(|it| *it.1).fold((0, 0), add);
        let freed = if self.is_new { freed } else { 0 };
        count.saturating_sub(dropped) <= most && bytes.saturating_sub(freed) <= most_bytes
    }

    /// How many values this document has from changes that a log can no longer take, because their actors have retired in what it
    /// has `seen`. None if it has no such change, apart from those that are known to be `merged`.
    #[must_use]
    pub fn retired_in(&self, seen: &VersionVector, merged: &VersionVector) -> Option<usize> {
        seen.retired().next()?;
        let values = |actor| {
            let dots = self.written_after((actor, merged.of(actor)));
            dots.take_while(|it| it.0.actor == actor).count()
        };
        let actors = self.seen.retired_in(seen).filter(|it| it.1 > merged.of(it.0));
        actors.map(|it| values(it.0)).reduce(usize::saturating_add)
    }

    /// Makes room for new actors. A member's copy leaves that to the log, which other members may still send changes.
    fn retire_actors(&mut self) {
        if !self.is_new || self.history.is_copy || self.seen.len() <= ACTORS / 2 {
            return;
        }
        let Some((oldest, _)) = self.seen.iter().nth(self.seen.len() / 2) else { return };
        // Other members may still have changes of an actor that was replaced lately. It retires only if the room runs out.
        let successor = if self.seen.len() > ACTORS / 4 * 3 { Actor::LOG } else { oldest };
        while let Some(actor) = self.seen.next_to_retire(oldest, successor) {
            self.seen.raise(actor, RETIRED);
            self.history.forgotten.raise(actor, RETIRED);
        }
    }
}
