//! An ordered map whose clones share their memory, so that a million keys are copied in less than a millisecond.

use super::tree::map_of;
use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::hash::{Hash, Hasher};

/// Up to so many keys there are no pages.
const FLAT: usize = 1 << 14;
/// A page is split when it has twice so many keys. The first change of a shared page copies it.
const PAGE: usize = 128;

/// As a [`Tree`](super::Tree).
#[derive(Clone, Debug)]
pub(crate) struct Pages<K, V, const N: usize> {
    /// The keys below the first page.
    lowest: BTreeMap<K, V>,
    /// Each page with the lowest key that it may have. None is empty.
    higher: Vec<(K, Arc<BTreeMap<K, V>>)>,
    /// How many keys the pages have.
    paged: usize,
}

impl<K: Ord + Clone, V: Clone, const N: usize> Pages<K, V, N> {
    pub(crate) const fn new() -> Self {
        Self { lowest: BTreeMap::new(), higher: Vec::new(), paged: 0 }
    }

    pub(crate) fn len(&self) -> usize {
        self.lowest.len().saturating_add(self.paged)
    }

    /// The place of the page for a key, if it belongs into one.
    #[inline]
    fn place(&self, key: &K) -> Option<usize> {
        self.higher.partition_point(|it| it.0 <= *key).checked_sub(1)
    }

    fn part_mut(&mut self, place: Option<usize>) -> &mut BTreeMap<K, V> {
        place
            .and_then(|at| self.higher.get_mut(at))
            .map_or(&mut self.lowest, |it| Arc::make_mut(&mut it.1))
    }

    fn part(&self, place: Option<usize>) -> &BTreeMap<K, V> {
        place.and_then(|at| self.higher.get(at)).map_or(&self.lowest, |it| &it.1)
    }

    #[inline]
    pub(crate) fn get(&self, key: &K) -> Option<&V> {
        self.part(self.place(key)).get(key)
    }

    pub(crate) fn get_mut(&mut self, key: &K) -> Option<&mut V> {
        self.part_mut(self.place(key)).get_mut(key)
    }

    pub(crate) fn insert(&mut self, key: K, value: V) -> Result<Option<V>, (K, V)> {
        if self.len() >= N && self.get(&key).is_none() {
            return Err((key, value));
        }
        let place = self.place(&key);
        let part = self.part_mut(place);
        let (former, length) = (part.insert(key, value), part.len());
        match place {
            None if length > FLAT => {
                let (lowest, later) =
                    (core::mem::take(&mut self.lowest), core::mem::take(&mut self.higher));
                self.append(lowest.into_iter());
                self.higher.extend(later);
            }
            None => {}
            Some(at) => {
                self.paged = self.paged.saturating_add(former.is_none().into());
                self.split(at);
            }
        }
        Ok(former)
    }

    /// Splits a page, if it is full.
    fn split(&mut self, at: usize) {
        let page = self.part_mut(Some(at));
        let Some(middle) =
            (page.len() >= 2 * PAGE).then(|| page.keys().nth(PAGE).cloned()).flatten()
        else {
            return;
        };
        let upper = Arc::new(page.split_off(&middle));
        self.higher.insert(at.saturating_add(1), (middle, upper));
    }

    /// Adds pages with these keys, which rise.
    fn append(&mut self, mut pairs: impl Iterator<Item = (K, V)>) {
        loop {
            let page = map_of(pairs.by_ref().take(PAGE));
            let Some(first) = page.keys().next().cloned() else { return };
            self.paged = self.paged.saturating_add(page.len());
            self.higher.push((first, Arc::new(page)));
        }
    }

    pub(crate) fn remove(&mut self, key: &K) -> Option<V> {
        let place = self.place(key);
        let part = self.part_mut(place);
        let (former, is_empty) = (part.remove(key)?, part.is_empty());
        if let Some(at) = place {
            self.paged = self.paged.saturating_sub(1);
            if is_empty {
                self.higher.remove(at);
            }
        }
        Some(former)
    }

    pub(crate) fn refill(&mut self, pairs: impl Iterator<Item = (K, V)>) {
        *self = Self::new();
        let all = map_of(pairs.take(N));
        if all.len() > FLAT { self.append(all.into_iter()) } else { self.lowest = all }
    }

    pub(crate) fn first(&self) -> Option<(&K, &V)> {
        self.lowest.first_key_value().or_else(|| self.higher.first()?.1.first_key_value())
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&K, &V)> {
        self.lowest.iter().chain(self.higher.iter().flat_map(|it| it.1.iter()))
    }

    pub(crate) fn iter_from(&self, from: &K) -> impl Iterator<Item = (&K, &V)> + use<'_, K, V, N> {
        let place = self.place(from);
        let later =
            self.higher.get(place.map_or(0, |at| at.saturating_add(1))..).unwrap_or_default();
        self.part(place).range(from..).chain(later.iter().flat_map(|it| it.1.iter()))
    }
}

/// The borders of the pages do not matter.
impl<K: Ord + Clone, V: Clone + PartialEq, const N: usize> PartialEq for Pages<K, V, N> {
    fn eq(&self, other: &Self) -> bool {
        self.len() == other.len() && self.iter().eq(other.iter())
    }
}

impl<K: Ord + Clone, V: Clone + Eq, const N: usize> Eq for Pages<K, V, N> {}

/// The hash of a `Tree` with the same content.
impl<K: Ord + Clone + Hash, V: Clone + Hash, const N: usize> Hash for Pages<K, V, N> {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        hasher.write_usize(self.len());
        self.iter().for_each(|it| it.hash(hasher));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rng::Rng;

    #[test]
    fn it_equals_a_tree_and_its_clones_do_not_change() {
        let (mut pages, mut tree, mut rng) =
            (Pages::<u64, u64, 50_000>::new(), BTreeMap::new(), Rng::new(3));
        let mut clones = Vec::new();
        for step in 0..400_000_u64 {
            let key = rng.below(60_000);
            // It grows to its limit, and then shrinks.
            if rng.below(10) < if step < 250_000 { 9 } else { 0 } {
                let is_full = tree.len() == 50_000 && !tree.contains_key(&key);
                let expected = if is_full { Err((key, step)) } else { Ok(tree.insert(key, step)) };
                assert_eq!(pages.insert(key, step), expected);
            } else {
                let key = tree.range(key..).next().map_or(key, |it| *it.0);
                assert_eq!(pages.remove(&key), tree.remove(&key));
            }
            assert_eq!(
                (pages.len(), pages.first(), pages.get(&key)),
                (tree.len(), tree.first_key_value(), tree.get(&key))
            );
            assert!(pages.iter_from(&key).take(2).eq(tree.range(key..).take(2)));
            if step % 40_000 == 0 {
                clones.push((pages.clone(), tree.clone()));
            }
        }
        assert!(clones.iter().any(|it| it.0.higher.len() > 100));
        for (clone, tree) in clones {
            assert!(clone.iter().eq(tree.iter()));
            pages.refill(tree.into_iter());
            assert_eq!(pages, clone);
        }
    }
}
