//! A part of a document.

use super::compact::{Dots, NEW_FORM, is_new_form};
use super::transfer::Link;
use super::{Dot, DotContext, Progress, Value, VersionVector};
use crate::bounded::List;
use crate::codec::{Codec, Malformed, NoRoom, Sink};
use crate::limits::PART;
use crate::rules::RulesNumber;

/// A part of a document: some changes, and what came of them. A single change, everything that another replica lacks, and
/// a whole document have this same form, and [`Document::join`](super::Document::join) takes them all.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Delta<K, T> {
    /// The changes.
    pub(super) events: DotContext,
    /// All values that these changes wrote and that no later one has removed, by dot.
    pub(super) values: List<(Dot, K, Value<T>), PART>,
    /// Which of these changes removed which earlier one's value.
    pub(super) removals: List<(Dot, Dot), PART>,
    /// `removals` may lack those of changes up to here.
    pub(super) forgotten: VersionVector,
    /// If this is a part of a whole document: after which one it comes. A value that these changes wrote and that is not
    /// here is removed.
    pub(super) continues: Option<Progress>,
    /// With rules 3, if this is a part of what a replica lacks: its place in the transfer. A list, so that on a server it takes no
    /// room in every command.
    pub(super) link: List<Link, 1>,
}

impl<K, T> Delta<K, T> {
    /// No changes.
    pub(super) const fn new() -> Self {
        Self {
            events: DotContext::new(),
            values: List::new(),
            removals: List::new(),
            forgotten: VersionVector::new(),
            continues: None,
            link: List::new(),
        }
    }

    /// The [rules number](crate::rules) that a log must have before this part may enter it.
    #[must_use]
    pub fn rules_needed(&self) -> RulesNumber {
        let is_new = !self.link.is_empty() || self.values.iter().any(|it| it.2.is_new());
        if is_new { RulesNumber::THIRD } else { RulesNumber::FIRST }
    }

    /// Whether a change in it is so late that few timestamps are left. No clock gives such a one.
    pub(crate) fn uses_up_timestamps(&self) -> bool {
        self.events.iter().any(|(_, _, upto)| upto > Dot::RESERVE)
    }

    /// The changes that this part is about.
    #[must_use]
    pub const fn events(&self) -> &DotContext {
        &self.events
    }

    /// The values in it: who wrote each of them and when, its place, and the value.
    pub fn values(&self) -> impl Iterator<Item = &(Dot, K, Value<T>)> {
        self.values.iter()
    }

    /// How many values it removes.
    #[must_use]
    pub fn removed(&self) -> usize {
        self.removals.len()
    }

    pub(super) fn writes(&self, dot: Dot) -> bool {
        self.values.binary_search_by_key(&dot, |it| it.0).is_ok()
    }

    /// Whether the values and the removals are in order, and made by these changes.
    fn is_sound(&self) -> bool {
        let values = self.values.iter().zip(self.values.iter().skip(1));
        let removals = self.removals.iter().zip(self.removals.iter().skip(1));
        values.clone().all(|(one, next)| one.0 < next.0)
            && removals.clone().all(|(one, next)| one < next)
            && self.forgotten.retired().next().is_none()
            && self.values.iter().all(|it| self.events.has(it.0))
            && self
                .removals
                .iter()
                .all(|(by, removed)| self.events.has(*by) && removed < by && !self.writes(*removed))
    }
}

impl<K: Codec, T: Codec> Delta<K, T> {
    fn encode_linked<S: Sink + ?Sized>(&self, link: &Link, sink: &mut S) -> Result<(), NoRoom> {
        NEW_FORM.encode(sink)?;
        link.encode(sink)?;
        self.events.encode(sink)?;
        self.forgotten.encode(sink)?;
        Dots::encode_all(self.values.len(), self.values.iter(), sink, |dots, it, sink| {
            dots.encode(it.0, sink)?;
            it.1.encode(sink)?;
            it.2.encode(sink)
        })?;
        Dots::encode_removals(self.removals.len(), self.removals.iter().copied(), sink)
    }

    fn decode_linked(bytes: &mut &[u8]) -> Result<Self, Malformed> {
        let link = Link::decode(bytes)?;
        let (events, forgotten) = Codec::decode(bytes)?;
        let mut delta = Self { events, forgotten, ..Self::new() };
        Dots::decode_all(bytes, |dots, bytes| {
            let value = (dots.decode(bytes)?, K::decode(bytes)?, Value::decode(bytes)?);
            delta.values.push(value).map_err(|_| Malformed)
        })?;
        Dots::decode_removals(bytes, |it| delta.removals.push(it).map_err(|_| Malformed))?;
        let mut pairs = delta.values.iter().zip(delta.values.iter().skip(1));
        let is_sound = delta.values.iter().all(|it| link.cursor.owed.has(it.0))
            && (link.cursor.whole.is_some() || pairs.all(|(one, next)| one.0.key() < next.0.key()))
            && delta.removals.iter().all(|it| delta.events.has(it.0))
            && delta.events.iter().all(|(actor, _, upto)| upto <= link.cursor.upto.of(actor))
            && link.cursor.owed.includes(&link.cursor.upto);
        if is_sound && delta.link.push(link).is_ok() { Ok(delta) } else { Err(Malformed) }
    }
}

impl<K: Codec, T: Codec> Codec for Delta<K, T> {
    fn encode<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        if let Some(link) = self.link.first() {
            return self.encode_linked(link, sink);
        }
        self.events.encode(sink)?;
        self.continues.encode(sink)?;
        self.forgotten.encode(sink)?;
        u32::try_from(self.values.len()).map_err(|_| NoRoom)?.encode(sink)?;
        for (dot, place, value) in self.values.iter() {
            dot.encode(sink)?;
            place.encode(sink)?;
            value.encode(sink)?;
        }
        u32::try_from(self.removals.len()).map_err(|_| NoRoom)?.encode(sink)?;
        Codec::encode_each(&self.removals, sink)
    }

    fn decode(bytes: &mut &[u8]) -> Result<Self, Malformed> {
        if is_new_form(bytes) {
            return Self::decode_linked(bytes);
        }
        let (events, continues) = (DotContext::decode(bytes)?, Codec::decode(bytes)?);
        let forgotten = VersionVector::decode(bytes)?;
        let (mut values, mut removals) = (List::new(), List::new());
        for _ in 0..u32::decode(bytes)? {
            values.push(Codec::decode(bytes)?).map_err(|_| Malformed)?;
        }
        for _ in 0..u32::decode(bytes)? {
            removals.push(Codec::decode(bytes)?).map_err(|_| Malformed)?;
        }
        let delta = Self { events, values, removals, forgotten, continues, link: List::new() };
        if delta.is_sound() { Ok(delta) } else { Err(Malformed) }
    }
}

crate::codec::serde_as_bytes!(Delta<K, T>);
