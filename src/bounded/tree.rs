//! An ordered map of at most `N` keys, for collections that are too large to move their elements.

/// An ordered map of at most `N` keys. With the feature `alloc`, the cost of an insertion grows with the logarithm
/// of the size; without it, the keys are moved, as in a [`Map`](super::Map).
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Tree<K, V, const N: usize> {
    #[cfg(feature = "alloc")]
    pairs: alloc::collections::BTreeMap<K, V>,
    #[cfg(not(feature = "alloc"))]
    pairs: super::Map<K, V, N>,
}

impl<K: Ord, V, const N: usize> Tree<K, V, N> {
    /// Creates an empty map.
    #[must_use]
    pub const fn new() -> Self {
        #[cfg(feature = "alloc")]
        let pairs = alloc::collections::BTreeMap::new();
        #[cfg(not(feature = "alloc"))]
        let pairs = super::Map::new();
        Self { pairs }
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

    /// The value of a key.
    #[must_use]
    pub fn get(&self, key: &K) -> Option<&V> {
        self.pairs.get(key)
    }

    /// The value of a key, to change.
    pub fn get_mut(&mut self, key: &K) -> Option<&mut V> {
        self.pairs.get_mut(key)
    }

    /// Sets the value of a key, and returns the previous one.
    ///
    /// # Errors
    /// Returns key and value if the key is new and the map is full. Then the map is unchanged.
    pub fn insert(&mut self, key: K, value: V) -> Result<Option<V>, (K, V)> {
        if self.len() >= N && self.get(&key).is_none() {
            return Err((key, value));
        }
        #[cfg(feature = "alloc")]
        let former = Ok(self.pairs.insert(key, value));
        #[cfg(not(feature = "alloc"))]
        let former = self.pairs.insert(key, value);
        former
    }

    /// Removes a key, and returns its value.
    pub fn remove(&mut self, key: &K) -> Option<V> {
        self.pairs.remove(key)
    }

    pub(crate) fn retain(&mut self, stays: impl Fn(&V) -> bool) {
        self.pairs.retain(|_, value| stays(value));
    }

    /// Removes all keys.
    pub fn clear(&mut self) {
        self.pairs.clear();
    }

    /// Replaces everything by these keys and values, of which only the first `N` are taken. This is faster than to
    /// insert them one after the other.
    pub fn refill(&mut self, pairs: impl Iterator<Item = (K, V)>) {
        #[cfg(feature = "alloc")]
        {
            self.pairs = map_of(pairs.take(N));
        }
        #[cfg(not(feature = "alloc"))]
        {
            self.clear();
            pairs.take(N).for_each(|(key, value)| {
                let _ = self.pairs.insert(key, value);
            });
        }
    }

    /// The lowest key with its value.
    #[must_use]
    pub fn first(&self) -> Option<(&K, &V)> {
        #[cfg(feature = "alloc")]
        let first = self.pairs.first_key_value();
        #[cfg(not(feature = "alloc"))]
        let first = self.pairs.first();
        first
    }

    /// The keys with their values, lowest first.
    pub fn iter(&self) -> impl Iterator<Item = (&K, &V)> {
        self.pairs.iter()
    }

    pub(super) fn values(&self) -> impl Iterator<Item = &V> + Clone {
        self.pairs.values()
    }

    /// The keys with their values to change, lowest first.
    pub fn iter_mut(&mut self) -> impl Iterator<Item = (&K, &mut V)> {
        self.pairs.iter_mut()
    }

    /// The keys from `from` on, with their values, lowest first.
    pub fn iter_from(&self, from: &K) -> impl Iterator<Item = (&K, &V)> + use<'_, K, V, N> {
        #[cfg(feature = "alloc")]
        let pairs =
            self.pairs.range((core::ops::Bound::Included(from), core::ops::Bound::Unbounded));
        #[cfg(not(feature = "alloc"))]
        let pairs = self.pairs.iter_from(from);
        pairs
    }
}

impl<K: Ord, V, const N: usize> Default for Tree<K, V, N> {
    fn default() -> Self {
        Self::new()
    }
}

/// `collect` is faster, but its sorting takes 8 KB of code for each type of map. Boards and browsers save that.
#[cfg(feature = "alloc")]
pub(super) fn map_of<K: Ord, V>(
    pairs: impl Iterator<Item = (K, V)>,
) -> alloc::collections::BTreeMap<K, V> {
    if cfg!(target_pointer_width = "64") {
        return pairs.collect();
    }
    let mut map = alloc::collections::BTreeMap::new();
    map.extend(pairs);
    map
}
