//! How much room a merge takes in the state of a log, and what a member's copy refuses so that its merge fits.

use super::document::length;
use super::{Actor, Delta, Document, Dot, Value, VersionVector};
use crate::codec::{Codec, Count};
use crate::hlc::Stamp;
use crate::limits::{HELD, VALUES};

/// About how many bytes the record of a removal takes, and the dot by which a whole transfer names a value.
const REMOVAL: usize = 12;
const NAME: usize = 6;

/// What a document refuses beside the changes that its limit forbids. It always takes removals.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(crate) enum Restraint {
    None,
    /// A value of which each other member may add one too: a new share of a counter, or one that replaces only those of other actors.
    NoParallelValue,
    NoValue,
}

impl Restraint {
    /// Whether it forbids a change that writes this value, and removes the values with these dots.
    pub(super) fn forbids<T>(self, by: Actor, value: &Value<T>, removals: &[(Dot, Dot)]) -> bool {
        match self {
            Self::None => false,
            Self::NoParallelValue => {
                let is_share = matches!(value, Value::Count(_) | Value::Share { .. });
                let replaces_own = removals.iter().any(|it| it.1.actor == by);
                (is_share || !removals.is_empty()) && !replaces_own
            }
            Self::NoValue => true,
        }
    }
}

/// The bytes of a part beside its values and removals.
const fn around(actors: usize) -> usize {
    actors.saturating_mul(72).saturating_add(64)
}

/// The bytes of values with so many removals and names.
pub(super) const fn weigh(bytes: usize, removals: usize, names: usize) -> usize {
    bytes
        .saturating_add(removals.saturating_mul(REMOVAL))
        .saturating_add(names.saturating_mul(NAME))
}

impl<K: Codec, T: Codec> Delta<K, T> {
    /// The bytes that this part takes on its way into a document, and there.
    pub(crate) fn weight(&self) -> usize {
        let bytes =
            self.values.iter().map(|it| length(&it.1, &it.2)).fold(0, usize::saturating_add);
        let names = self.link.first().map_or(0, |it| it.kept.len());
        let actors = self.owed().map_or(self.events.iter().count(), VersionVector::len);
        weigh(bytes, self.removals.len(), names).saturating_add(around(actors))
    }

    /// Whether it writes nothing but what a deleted counter leaves.
    pub(crate) fn only_removes(&self) -> bool {
        self.values.iter().all(|it| it.2.is_reset())
    }

    /// Whether no part of its transfer comes before this one.
    pub(crate) fn is_first(&self) -> bool {
        match self.link.first() {
            Some(link) => link.is_first,
            None => self.continues.is_none_or(|it| it.upto == Dot::FIRST),
        }
    }
}

impl<K: Codec + Ord + Clone, T: Codec + Clone> Document<K, T> {
    pub(crate) const fn restrain(&mut self, restraint: Restraint) {
        self.restraint = restraint;
    }

    /// The bytes that the parts which wait take in the encoding.
    pub(crate) fn staged_bytes(&self) -> usize {
        self.stage.as_ref().map_or(0, Count::of)
    }

    /// Their [weight](Delta::weight).
    pub(crate) fn staged_weight(&self) -> usize {
        self.stage.as_ref().map_or(0, super::stage::Stage::weight)
    }

    /// By how many bytes changes within the limit can still lengthen the encoding.
    pub(crate) fn bytes_to_come(&self) -> usize {
        weigh(self.limit().saturating_sub(self.bytes()), self.history.room(), 0)
    }

    /// Whether the changes of members that `log` lacks [weigh](Delta::weight) at most so many bytes together.
    pub(crate) fn merges_within(&self, log: &Self, bytes: usize) -> bool {
        let Some(bytes) = bytes.checked_sub(around(self.seen.len())) else { return false };
        if weigh(self.bytes, self.history.len(), self.values.len()) <= bytes {
            return true;
        }
        let mut weight = 0;
        for (actor, _) in self.seen.iter().filter(|it| it.0 != Actor::LOG) {
            let merged = log.seen.of(actor);
            for (dot, place) in self.written_by(actor, merged) {
                let value = self.value(dot, place).map_or(0, |it| length(place, it));
                weight = value.saturating_add(weight);
            }
            weight = weigh(weight, self.history.after(actor, merged).count(), 0);
        }
        let has = |actor| if actor == Actor::LOG { Dot::LATEST } else { log.seen.of(actor) };
        let names = if self.history.reaches(has) { 0 } else { self.values.len() };
        weigh(weight, 0, names) <= bytes
    }

    /// Whether the changes of members that `log` lacks [only remove](Delta::only_removes).
    pub(crate) fn only_removes_from(&self, log: &Self) -> bool {
        let members = self.seen.iter().map(|it| it.0).filter(|it| *it != Actor::LOG);
        let mut written = members.flat_map(|it| self.written_by(it, log.seen.of(it)));
        written.all(|(dot, place)| self.value(dot, place).is_none_or(Value::is_reset))
    }

    /// Whether an actor has added its part of the values for which `log` has room, if each of so many members gets an equal part.
    pub(crate) fn has_used_part(&self, actor: Actor, log: &Self, members: usize) -> bool {
        let most = if self.is_new { HELD } else { VALUES };
        let part = most.saturating_sub(log.values.len()).checked_div(members).unwrap_or(most);
        let own = |document: &Self| document.written_by(actor, Stamp::ZERO).count();
        self.values.len() >= part && own(self) >= own(log).saturating_add(part)
    }

    fn written_by(&self, actor: Actor, after: Stamp) -> impl Iterator<Item = (Dot, &K)> {
        self.written_after((actor, after)).take_while(move |it| it.0.actor == actor)
    }
}
