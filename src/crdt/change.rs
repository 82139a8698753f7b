//! The changes that a replica makes. Each returns a [`Delta`], which takes effect when it is joined.

use super::{Delta, Document, Dot, Error, Value};
use crate::codec::{Codec, Count};
use crate::limits::{HELD, PART, VALUES};
use crate::state_machine::Position;

impl<K: Ord + Clone, T: Clone> Document<K, T> {
    /// Writes data into a register. A state machine uses [`write_at`](Self::write_at).
    ///
    /// # Errors
    /// [`Error::UsedDot`], [`Error::Full`], or [`Error::TooManyRemoved`].
    pub fn write(&self, dot: Dot, place: &K, data: T) -> Result<Delta<K, T>, Error> {
        let removed = self.at(place).filter(|it| it.1.data().is_some()).map(|it| it.0);
        self.replace(dot, removed, (place, Value::Data(data)), Some(true))
    }

    /// Adds an element to a set, or sets a flag.
    ///
    /// # Errors
    /// [`Error::UsedDot`], [`Error::Full`], or [`Error::TooManyRemoved`].
    pub fn insert(&self, dot: Dot, place: &K) -> Result<Delta<K, T>, Error> {
        let removed = self.at(place).filter(|it| matches!(it.1, Value::Mark)).map(|it| it.0);
        self.replace(dot, removed, (place, Value::Mark), None)
    }

    /// Removes everything at the places from `first` on for which `is_meant` is true, up to the first for which it is not.
    ///
    /// # Errors
    /// [`Error::UsedDot`], or [`Error::TooManyRemoved`] above [`PART`] values: use [`remove_all`](Self::remove_all).
    pub fn remove(
        &self,
        dot: Dot,
        first: &K,
        is_meant: impl Fn(&K) -> bool,
    ) -> Result<Delta<K, T>, Error> {
        self.remove_some(dot, first, is_meant, usize::MAX)
    }

    fn remove_some(
        &self,
        dot: Dot,
        first: &K,
        is_meant: impl Fn(&K) -> bool,
        most: usize,
    ) -> Result<Delta<K, T>, Error> {
        let removed = || {
            let meant = self.from(first).take_while(|it| is_meant(it.0));
            let mut goes = self.removal_by(dot.actor);
            meant.filter(move |it| goes(it.0, it.2)).take(most)
        };
        let (mut delta, mut next) = (self.change(dot, removed().map(|it| it.1))?, dot);
        for (place, of, value) in removed() {
            let Some(reset) = self.reset_for(dot.actor, of, value) else { continue };
            if next.stamp > Dot::LATEST {
                return Err(Error::UsedDot);
            }
            // Each value needs a dot of its own.
            delta.events.add(dot.actor, self.seen.of(dot.actor), next.stamp);
            delta.values.push((next, place.clone(), reset)).map_err(|_| Error::TooManyRemoved)?;
            next.stamp = next.stamp.plus(1);
        }
        Ok(delta)
    }

    /// The change that removes these values and writes one. Unless `grows` says otherwise, it makes the document larger only if it
    /// removes nothing.
    pub(super) fn replace(
        &self,
        dot: Dot,
        removed: impl Iterator<Item = Dot>,
        (place, value): (&K, Value<T>),
        grows: Option<bool>,
    ) -> Result<Delta<K, T>, Error> {
        let mut delta = self.change(dot, removed)?;
        if self.restraint.forbids(dot.actor, &value, &delta.removals) {
            return Err(Error::Full);
        }
        let (is_added, has_all_bytes) = (delta.removed() == 0, self.bytes() >= self.limit());
        if is_added && !self.resets.is_empty() && self.is_new {
            delta = self.change(dot, self.spent(dot.actor).take(PART))?;
        }
        let (grows, most) =
            if self.is_new { (grows.unwrap_or(is_added), HELD) } else { (true, VALUES) };
        // The other half of the values is for changes that other replicas make at the same time: these must fit too.
        if (has_all_bytes && grows) || (delta.removed() == 0 && self.values.len() >= most / 2) {
            return Err(Error::Full);
        }
        delta.values.push((dot, place.clone(), value)).map_err(|_| Error::Full)?;
        Ok(delta)
    }

    /// The change that removes these values.
    pub(super) fn change(
        &self,
        dot: Dot,
        removed: impl Iterator<Item = Dot>,
    ) -> Result<Delta<K, T>, Error> {
        let (mut delta, after) = (Delta::new(), self.seen.of(dot.actor));
        if dot.stamp <= self.newest.max(after) {
            return Err(Error::UsedDot);
        }
        delta.events.add(dot.actor, after, dot.stamp);
        for removed in removed {
            delta.removals.push((dot, removed)).map_err(|_| Error::TooManyRemoved)?;
        }
        delta.removals.order_by(|it| *it);
        Ok(delta)
    }
}

impl<K: Codec + Ord + Clone, T: Codec + Clone> Document<K, T> {
    /// Writes data into a register, for a command that is applied at this position. With rules 3 the data keep the position's time, also
    /// if an earlier change came from a clock that was ahead. A full document takes them unless they are longer than those that they replace.
    ///
    /// # Errors
    /// As [`write`](Self::write).
    pub fn write_at(&self, at: Position, place: &K, data: T) -> Result<Delta<K, T>, Error> {
        let (dot, former) = (self.dot_at(at), || self.at(place).filter(|it| it.1.data().is_some()));
        let lengths = former().filter_map(|it| it.1.data()).map(Count::of);
        let grows = lengths.reduce(usize::saturating_add).is_none_or(|it| Count::of(&data) > it);
        let value = if self.is_new && dot.stamp.millis() != at.stamp.millis() {
            Value::Dated { at: at.stamp, data }
        } else {
            Value::Data(data)
        };
        self.replace(dot, former().map(|it| it.0), (place, value), Some(grows))
    }

    /// Removes what [`remove`](Self::remove) would, for a command that is applied at this position, and joins that. With rules 3 it takes
    /// any number of values.
    ///
    /// # Errors
    /// As [`remove`](Self::remove) and [`join`](Self::join).
    pub fn remove_all(
        &mut self,
        at: Position,
        first: &K,
        is_meant: impl Fn(&K) -> bool,
    ) -> Result<(), Error> {
        let most = if self.is_new { PART } else { usize::MAX };
        loop {
            let delta = self.remove_some(self.dot_at(at), first, &is_meant, most)?;
            self.join(&delta)?;
            if delta.removed() < most {
                return Ok(());
            }
        }
    }
}
