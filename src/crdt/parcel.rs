//! Fills a part with whole changes.

use super::{Actor, Delta, Document, Dot, VersionVector};
use crate::bounded::List;
use crate::codec::{Codec, Count};
use crate::hlc::Stamp;
use crate::limits::PART;
use core::iter::Peekable;

/// What remains of some changes, in their order: the values with their places, and which change removed which value.
pub(super) struct Changes<V: Iterator, R: Iterator> {
    written: Peekable<V>,
    removals: Peekable<R>,
}

impl<'a, K: 'a, V, R> Changes<V, R>
where
    V: Iterator<Item = (Dot, &'a K)>,
    R: Iterator<Item = (Dot, Dot)>,
{
    pub(super) fn new(written: V, removals: R) -> Self {
        Self { written: written.peekable(), removals: removals.peekable() }
    }

    /// The next change.
    pub(super) fn peek(&mut self) -> Option<Dot> {
        match (self.written.peek().map(|it| it.0), self.removals.peek().map(|it| it.0)) {
            (Some(one), Some(other)) => Some(one.min(other)),
            (one, other) => one.or(other),
        }
    }
}

impl<K: Ord, T> Document<K, T> {
    /// An actor's values after one timestamp, and its removals after another.
    pub(super) fn changes(
        &self,
        actor: Actor,
        values_after: Stamp,
        removals_after: Stamp,
    ) -> Changes<impl Iterator<Item = (Dot, &K)>, impl Iterator<Item = (Dot, Dot)>> {
        let written = self.written_after((actor, values_after));
        let removals = self.history.after(actor, removals_after);
        Changes::new(written.take_while(move |it| it.0.actor == actor), removals)
    }
}

/// A part that is being filled.
pub(super) struct Parcel<'a, K, T> {
    document: &'a Document<K, T>,
    /// What the receiver has seen. Of these values it gets only the dots.
    has: &'a VersionVector,
    pub(super) delta: Delta<K, T>,
    pub(super) kept: List<Dot, PART>,
    /// The bytes that are left, and those that a dot takes.
    room: usize,
    dot_bytes: usize,
}

impl<'a, K: Codec + Ord + Clone, T: Codec + Clone> Parcel<'a, K, T> {
    /// An empty part of about so many bytes. It takes at least one change.
    pub(super) fn new(
        document: &'a Document<K, T>,
        has: &'a VersionVector,
        bytes: usize,
        dot_bytes: usize,
    ) -> Self {
        Self {
            document,
            has,
            delta: Delta::new(),
            kept: List::new(),
            room: bytes.max(1),
            dot_bytes,
        }
    }

    /// Takes the next change, whole or not at all. Returns whether it did.
    pub(super) fn take<V, R>(&mut self, changes: &mut Changes<V, R>) -> bool
    where
        V: Iterator<Item = (Dot, &'a K)>,
        R: Iterator<Item = (Dot, Dot)>,
    {
        let Some(next) = changes.peek().filter(|_| self.room > 0) else { return false };
        let Delta { values, removals, .. } = &mut self.delta;
        let before = (values.len(), self.kept.len(), removals.len());
        let (mut fits, mut bytes) = (true, 0_usize);
        if let Some((dot, place)) = changes.written.next_if(|it| it.0 == next) {
            bytes = self.dot_bytes;
            if self.has.has(dot) {
                fits = self.kept.push(dot).is_ok();
            } else if let Some(value) = self.document.value(dot, place) {
                bytes = bytes.saturating_add(Count::of(place)).saturating_add(Count::of(value));
                fits = values.push((dot, place.clone(), value.clone())).is_ok();
            }
        }
        while let Some(removal) = changes.removals.next_if(|it| it.0 == next) {
            bytes = bytes.saturating_add(self.dot_bytes.saturating_mul(2));
            fits &= removals.push(removal).is_ok();
        }
        if !fits {
            values.truncate(before.0);
            self.kept.truncate(before.1);
            removals.truncate(before.2);
        }
        self.room = self.room.saturating_sub(bytes);
        fits
    }
}
