//! An ordered map of at most `N` keys.

use super::List;
use crate::codec::{Codec, Malformed, NoRoom, Sink};

/// An ordered map of at most `N` keys. The order is the same at every replica.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Map<K, V, const N: usize> {
    pairs: List<(K, V), N>,
}

impl<K: Ord, V, const N: usize> Map<K, V, N> {
    /// Creates an empty map.
    #[must_use]
    #[inline(always)]
    pub const fn new() -> Self {
        Self { pairs: List::new() }
    }

    /// The number of keys.
    #[must_use]
    pub fn len(&self) -> usize {
        self.pairs.len()
    }

    /// Whether the map is empty.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.pairs.is_empty()
    }

    fn position(&self, key: &K) -> Result<usize, usize> {
        // `partition_point` needs one comparison for each halving. A binary search that
        // distinguishes less, equal and greater needs two.
        let at = self.pairs.partition_point(|(k, _)| k < key);
        if self.pairs.get(at).is_some_and(|(k, _)| k == key) { Ok(at) } else { Err(at) }
    }

    /// The value of a key.
    #[must_use]
    pub fn get(&self, key: &K) -> Option<&V> {
        self.position(key).ok().and_then(|at| self.pairs.get(at)).map(|(_, value)| value)
    }

    /// The value of a key, to change.
    pub fn get_mut(&mut self, key: &K) -> Option<&mut V> {
        let at = self.position(key).ok()?;
        self.pairs.get_mut(at).map(|(_, value)| value)
    }

    /// The value of a key, to change. `next` is a guess at the position of the key, and becomes the position
    /// after it. So a caller that goes through many keys in order searches for none of them.
    pub(crate) fn get_mut_near(&mut self, key: &K, next: &mut usize) -> Option<&mut V> {
        let is_there = self.pairs.get(*next).is_some_and(|(k, _)| k == key);
        let at = if is_there { *next } else { self.position(key).ok()? };
        *next = at.saturating_add(1);
        self.pairs.get_mut(at).map(|(_, value)| value)
    }

    /// Sets the value of a key, and returns the previous one.
    ///
    /// # Errors
    /// Returns key and value if the key is new and the map is full. Then the map is unchanged.
    pub fn insert(&mut self, key: K, value: V) -> Result<Option<V>, (K, V)> {
        match self.position(&key) {
            Ok(at) => Ok(self.pairs.get_mut(at).map(|pair| core::mem::replace(&mut pair.1, value))),
            Err(at) => self.pairs.insert(at, (key, value)).map(|()| None),
        }
    }

    /// Removes a key, and returns its value.
    pub fn remove(&mut self, key: &K) -> Option<V> {
        let at = self.position(key).ok()?;
        self.pairs.remove(at).map(|(_, value)| value)
    }

    /// The lowest key with its value.
    #[must_use]
    pub fn first(&self) -> Option<(&K, &V)> {
        self.pairs.first().map(|(key, value)| (key, value))
    }

    /// Removes all keys.
    pub fn clear(&mut self) {
        self.pairs.clear();
    }

    /// Whether there is no room for another key.
    #[must_use]
    pub fn is_full(&self) -> bool {
        self.pairs.is_full()
    }

    /// The keys with their values, lowest first.
    pub fn iter(&self) -> impl Iterator<Item = (&K, &V)> {
        self.pairs.iter().map(|(key, value)| (key, value))
    }

    pub(crate) fn shrink(&mut self) {
        self.pairs.shrink();
    }

    pub(crate) fn retain(&mut self, mut stays: impl FnMut(&K, &V) -> bool) {
        self.pairs.retain(|it| stays(&it.0, &it.1));
    }

    /// The value of a key. A new key gets this one, if there is room.
    pub(crate) fn or_insert(&mut self, key: K, value: V) -> Option<&mut V>
    where
        K: Copy,
    {
        if self.get(&key).is_none() {
            self.insert(key, value).ok()?;
        }
        self.get_mut(&key)
    }

    pub(crate) fn values_mut(&mut self) -> impl Iterator<Item = &mut V> {
        self.pairs.iter_mut().map(|it| &mut it.1)
    }

    pub(crate) fn values(&self) -> impl DoubleEndedIterator<Item = &V> + Clone {
        self.pairs.iter().map(|it| &it.1)
    }

    /// The keys from `from` on, with their values, lowest first.
    pub fn iter_from(&self, from: &K) -> impl Iterator<Item = (&K, &V)> + use<'_, K, V, N> {
        let start = self.position(from).unwrap_or_else(|at| at);
        self.pairs.iter().skip(start).map(|(key, value)| (key, value))
    }

    /// The keys with their values to change, lowest first.
    pub fn iter_mut(&mut self) -> impl Iterator<Item = (&K, &mut V)> {
        self.pairs.iter_mut().map(|(key, value)| (&*key, value))
    }
}

/// As the list of its pairs, with rising keys.
impl<K: Codec + Ord, V: Codec, const N: usize> Codec for Map<K, V, N> {
    fn encode<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        self.pairs.encode(sink)
    }

    fn decode(bytes: &mut &[u8]) -> Result<Self, Malformed> {
        let pairs = List::<(K, V), N>::decode(bytes)?;
        if pairs.is_sorted_by(|a, b| a.0 < b.0) { Ok(Self { pairs }) } else { Err(Malformed) }
    }
}

impl<K: Ord, V, const N: usize> Default for Map<K, V, N> {
    #[inline(always)]
    fn default() -> Self {
        Self::new()
    }
}
