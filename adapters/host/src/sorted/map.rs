//! The map. Its methods do what those of `BTreeMap` with the same names do.

use super::iter::{IntoIter, IntoKeys, IntoValues, Iter, IterMut, Keys, Place, Values, ValuesMut};
use std::borrow::Borrow;
use std::hash::{Hash, Hasher};
use std::ops::{Bound, Index, RangeBounds};
use std::{fmt, mem};

/// How many pairs a run of a small map has at most.
const RUN: usize = 32;

/// An ordered map.
#[derive(Clone)]
pub struct SortedMap<K, V> {
    /// In order of their keys. A run is empty only if it is the only one, so a map that is filled and emptied in turns keeps its memory.
    runs: Vec<Vec<(K, V)>>,
    len: usize,
}

impl<K, V> SortedMap<K, V> {
    #[must_use]
    pub const fn new() -> Self {
        Self { runs: Vec::new(), len: 0 }
    }

    #[must_use]
    pub const fn len(&self) -> usize {
        self.len
    }

    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.len == 0
    }

    pub fn clear(&mut self) {
        *self = Self::new();
    }

    #[must_use]
    pub fn iter(&self) -> Iter<'_, K, V> {
        Iter { runs: &self.runs, from: (0, 0), to: (self.runs.len(), 0) }
    }

    pub fn iter_mut(&mut self) -> IterMut<'_, K, V> {
        IterMut(self.runs.iter_mut().flatten())
    }

    #[must_use]
    pub fn keys(&self) -> Keys<'_, K, V> {
        Keys(self.iter())
    }

    #[must_use]
    pub fn values(&self) -> Values<'_, K, V> {
        Values(self.iter())
    }

    pub fn values_mut(&mut self) -> ValuesMut<'_, K, V> {
        ValuesMut(self.iter_mut().0)
    }

    #[must_use]
    pub fn into_keys(self) -> IntoKeys<K, V> {
        IntoKeys(self.into_iter().0)
    }

    #[must_use]
    pub fn into_values(self) -> IntoValues<K, V> {
        IntoValues(self.into_iter().0)
    }

    #[must_use]
    pub fn first_key_value(&self) -> Option<(&K, &V)> {
        self.iter().next()
    }

    #[must_use]
    pub fn last_key_value(&self) -> Option<(&K, &V)> {
        self.iter().next_back()
    }

    pub fn pop_first(&mut self) -> Option<(K, V)> {
        (!self.is_empty()).then(|| self.remove_at((0, 0)))
    }

    pub fn retain(&mut self, mut keeps: impl FnMut(&K, &mut V) -> bool) {
        self.retain_by(&mut keeps);
    }

    fn retain_by(&mut self, keeps: &mut dyn FnMut(&K, &mut V) -> bool) {
        let mut run = 0;
        while let Some(pairs) = self.runs.get_mut(run) {
            pairs.retain_mut(|(key, value)| {
                let stays = keeps(key, value);
                self.len -= usize::from(!stays);
                stays
            });
            run += usize::from(self.tidy(run));
        }
    }

    fn insert_at(&mut self, (run, at): Place, pair: (K, V)) -> &mut V {
        if self.runs.is_empty() {
            self.runs = vec![Vec::new()];
        }
        let (longest, is_last) = (RUN + self.runs.len() / 4, run + 1 == self.runs.len());
        let (mut place, pairs) = ((run, at), &mut self.runs[run]);
        if pairs.len() >= longest {
            // Keys often rise. Then each run is left full.
            let cut = if is_last && at == pairs.len() { at - 1 } else { pairs.len() / 2 };
            let upper = pairs.split_off(cut);
            self.runs.insert(run + 1, upper);
            place = if at > cut { (run + 1, at - cut) } else { place };
        }
        // A node has thousands of maps with one pair for each member, or with a single one.
        if size_of::<(K, V)>() > 64 && self.len < 8 {
            self.runs[place.0].reserve_exact(1);
        }
        self.len += 1;
        self.runs[place.0].insert(place.1, pair);
        self.value_at(place)
    }

    fn remove_at(&mut self, (run, at): Place) -> (K, V) {
        let pair = self.runs[run].remove(at);
        self.len -= 1;
        self.tidy(run);
        pair
    }

    /// Frees the memory of a run that has lost most of its pairs. Returns whether the run stays.
    fn tidy(&mut self, run: usize) -> bool {
        let is_only = self.runs.len() == 1;
        let pairs = &mut self.runs[run];
        if pairs.is_empty() && !is_only {
            self.runs.remove(run);
            return false;
        }
        if pairs.capacity() > 4 * (pairs.len() + 2) {
            pairs.shrink_to(2 * (pairs.len() + 2));
        }
        true
    }

    fn value_at(&mut self, (run, at): Place) -> &mut V {
        &mut self.runs[run][at].1
    }
}

impl<K: Ord, V> SortedMap<K, V> {
    /// The place of a key, or where it belongs.
    fn find<Q: Ord + ?Sized>(&self, key: &Q) -> Result<Place, Place>
    where
        K: Borrow<Q>,
    {
        let Some(later) = self.runs.get(1..) else { return Err((0, 0)) };
        let run = later.partition_point(|it| it[0].0.borrow() <= key);
        match self.runs[run].binary_search_by(|it| it.0.borrow().cmp(key)) {
            Ok(at) => Ok((run, at)),
            Err(at) => Err((run, at)),
        }
    }

    pub fn get<Q: Ord + ?Sized>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        let (run, at) = self.find(key).ok()?;
        Some(&self.runs[run][at].1)
    }

    pub fn get_mut<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<&mut V>
    where
        K: Borrow<Q>,
    {
        let place = self.find(key).ok()?;
        Some(self.value_at(place))
    }

    pub fn contains_key<Q: Ord + ?Sized>(&self, key: &Q) -> bool
    where
        K: Borrow<Q>,
    {
        self.find(key).is_ok()
    }

    pub fn insert(&mut self, key: K, value: V) -> Option<V> {
        match self.find(&key) {
            Ok(place) => return Some(mem::replace(self.value_at(place), value)),
            Err(place) => self.insert_at(place, (key, value)),
        };
        None
    }

    pub fn remove<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<V>
    where
        K: Borrow<Q>,
    {
        Some(self.remove_entry(key)?.1)
    }

    pub fn remove_entry<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<(K, V)>
    where
        K: Borrow<Q>,
    {
        let place = self.find(key).ok()?;
        Some(self.remove_at(place))
    }

    pub fn entry(&mut self, key: K) -> Entry<'_, K, V> {
        Entry { found: self.find(&key), map: self, key }
    }

    /// A range whose end is before its start is empty.
    pub fn range(&self, keys: impl RangeBounds<K>) -> Iter<'_, K, V> {
        self.between(keys.start_bound(), keys.end_bound())
    }

    fn between(&self, start: Bound<&K>, end: Bound<&K>) -> Iter<'_, K, V> {
        let place = |key, is_after| {
            self.find(key).map_or_else(|it| it, |(run, at)| (run, at + usize::from(is_after)))
        };
        let mut all = self.iter();
        if let Bound::Included(key) | Bound::Excluded(key) = start {
            all.from = place(key, matches!(start, Bound::Excluded(_)));
        }
        if let Bound::Included(key) | Bound::Excluded(key) = end {
            all.to = place(key, matches!(end, Bound::Included(_)));
        }
        all
    }

    #[must_use]
    pub fn split_off(&mut self, key: &K) -> Self {
        let (Ok((run, at)) | Err((run, at))) = self.find(key);
        let Some(pairs) = self.runs.get_mut(run) else { return Self::new() };
        let mut upper = Self { runs: vec![pairs.split_off(at)], len: 0 };
        upper.runs.append(&mut self.runs.split_off(run + 1));
        upper.len = upper.runs.iter().map(Vec::len).sum();
        self.len -= upper.len;
        self.tidy(run);
        upper.tidy(0);
        upper
    }
}

/// The place of a key in a map, whether the map has it or not.
#[derive(Debug)]
pub struct Entry<'a, K, V> {
    map: &'a mut SortedMap<K, V>,
    key: K,
    found: Result<Place, Place>,
}

impl<'a, K, V> Entry<'a, K, V> {
    pub fn and_modify(self, change: impl FnOnce(&mut V)) -> Self {
        if let Ok(place) = self.found {
            change(self.map.value_at(place));
        }
        self
    }

    pub fn or_insert_with(self, value: impl FnOnce() -> V) -> &'a mut V {
        match self.found {
            Ok(place) => self.map.value_at(place),
            Err(place) => self.map.insert_at(place, (self.key, value())),
        }
    }

    pub fn or_insert(self, value: V) -> &'a mut V {
        self.or_insert_with(|| value)
    }

    pub fn or_default(self) -> &'a mut V
    where
        V: Default,
    {
        self.or_insert_with(V::default)
    }
}

impl<K, V> Default for SortedMap<K, V> {
    fn default() -> Self {
        Self::new()
    }
}

impl<K: fmt::Debug, V: fmt::Debug> fmt::Debug for SortedMap<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self).finish()
    }
}

impl<K: PartialEq, V: PartialEq> PartialEq for SortedMap<K, V> {
    fn eq(&self, other: &Self) -> bool {
        self.len == other.len && self.iter().eq(other)
    }
}

impl<K: Eq, V: Eq> Eq for SortedMap<K, V> {}

impl<K: Hash, V: Hash> Hash for SortedMap<K, V> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.len.hash(state);
        self.iter().for_each(|pair| pair.hash(state));
    }
}

impl<K: Ord + Borrow<Q>, Q: Ord + ?Sized, V> Index<&Q> for SortedMap<K, V> {
    type Output = V;

    fn index(&self, key: &Q) -> &V {
        self.get(key).expect("the map has the key")
    }
}

impl<K: Ord, V> Extend<(K, V)> for SortedMap<K, V> {
    fn extend<I: IntoIterator<Item = (K, V)>>(&mut self, pairs: I) {
        for (key, value) in pairs {
            self.insert(key, value);
        }
    }
}

impl<K: Ord, V> FromIterator<(K, V)> for SortedMap<K, V> {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(pairs: I) -> Self {
        let mut map = Self::new();
        map.extend(pairs);
        map
    }
}

impl<K: Ord, V, const N: usize> From<[(K, V); N]> for SortedMap<K, V> {
    fn from(pairs: [(K, V); N]) -> Self {
        Self::from_iter(pairs)
    }
}

impl<K, V> IntoIterator for SortedMap<K, V> {
    type Item = (K, V);
    type IntoIter = IntoIter<K, V>;

    fn into_iter(self) -> IntoIter<K, V> {
        IntoIter(self.runs.into_iter().flatten())
    }
}

impl<'a, K, V> IntoIterator for &'a SortedMap<K, V> {
    type Item = (&'a K, &'a V);
    type IntoIter = Iter<'a, K, V>;

    fn into_iter(self) -> Iter<'a, K, V> {
        self.iter()
    }
}

impl<'a, K, V> IntoIterator for &'a mut SortedMap<K, V> {
    type Item = (&'a K, &'a mut V);
    type IntoIter = IterMut<'a, K, V>;

    fn into_iter(self) -> IterMut<'a, K, V> {
        self.iter_mut()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A cut at the end of a run in the middle would leave a run for each pair.
    #[test]
    fn falling_pairs_of_rising_keys_make_few_runs() {
        let mut map = SortedMap::from_iter((1..RUN).map(|key| (key, ())));
        for nth in 2..20_000 {
            map.extend([(1_000_000 - 2 * nth, ()), (1_000_001 - 2 * nth, ())]);
            if nth % 4 == 0 {
                map.insert(RUN + nth, ());
            }
        }
        assert!(map.runs.len() < 4 * map.len().isqrt(), "{} runs", map.runs.len());
    }
}
