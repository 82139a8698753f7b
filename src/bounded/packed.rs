//! An ordered set for many small items that mostly arrive in their order. A [`Tree`](super::Tree) would stay half empty then.

#[cfg(feature = "alloc")]
pub(crate) use on_heap::PackedSet;

#[cfg(not(feature = "alloc"))]
pub(crate) use inline::PackedSet;

#[cfg(feature = "alloc")]
mod on_heap {
    use alloc::vec::Vec;
    use core::hash::{Hash, Hasher};

    /// The most items of a page.
    const PAGE: usize = 64;

    /// An ordered set of at most `N` items.
    #[derive(Clone, Debug)]
    pub(crate) struct PackedSet<T, const N: usize> {
        /// None is empty.
        pages: Vec<Vec<T>>,
        len: usize,
    }

    impl<T: Ord, const N: usize> PackedSet<T, N> {
        pub(crate) const fn new() -> Self {
            Self { pages: Vec::new(), len: 0 }
        }

        pub(crate) const fn len(&self) -> usize {
            self.len
        }

        pub(crate) fn clear(&mut self) {
            *self = Self::new();
        }

        /// The first page that has an item from this one on, or the number of pages.
        fn page_of(&self, item: &T) -> usize {
            let is_before = |page: &Vec<T>| page.last().is_some_and(|last| last < item);
            if self.pages.last().is_some_and(is_before) {
                return self.pages.len();
            }
            self.pages.partition_point(is_before)
        }

        /// Adds an item, unless the set is full. Returns whether it had room.
        pub(crate) fn insert(&mut self, item: T) -> bool {
            if self.len >= N {
                return false;
            }
            let nth = self.page_of(&item);
            if let Some(page) = self.pages.get_mut(nth) {
                let Err(at) = page.binary_search(&item) else { return true };
                page.reserve_exact(usize::from(page.len() == PAGE));
                page.insert(at, item);
                if page.len() > PAGE {
                    let upper = page.split_off(PAGE / 2);
                    page.shrink_to_fit();
                    self.pages.insert(nth.saturating_add(1), upper);
                }
            } else if let Some(page) = self.pages.last_mut().filter(|it| it.len() < PAGE) {
                page.push(item);
            } else {
                // A set that has filled one page in order usually fills the next one too.
                let mut page = Vec::with_capacity(if self.pages.is_empty() { 1 } else { PAGE });
                page.push(item);
                self.pages.push(page);
            }
            self.len = self.len.saturating_add(1);
            true
        }

        pub(crate) fn remove(&mut self, item: &T) {
            let nth = self.page_of(item);
            let Some(page) = self.pages.get_mut(nth) else { return };
            let Ok(at) = page.binary_search(item) else { return };
            page.remove(at);
            if page.is_empty() {
                self.pages.remove(nth);
            }
            self.len = self.len.saturating_sub(1);
        }

        /// The items from this one on, lowest first.
        pub(crate) fn iter_from(&self, from: &T) -> impl Iterator<Item = &T> + use<'_, T, N> {
            let pages = self.pages.get(self.page_of(from)..).unwrap_or_default();
            let before = pages.first().map_or(0, |page| page.partition_point(|it| it < from));
            pages.iter().flatten().skip(before)
        }
    }

    impl<T: PartialEq, const N: usize> PartialEq for PackedSet<T, N> {
        fn eq(&self, other: &Self) -> bool {
            self.pages.iter().flatten().eq(other.pages.iter().flatten())
        }
    }

    impl<T: Eq, const N: usize> Eq for PackedSet<T, N> {}

    /// As that of a tree, because recordings contain the hashes of states.
    impl<T: Hash, const N: usize> Hash for PackedSet<T, N> {
        fn hash<H: Hasher>(&self, to: &mut H) {
            self.len.hash(to);
            self.pages.iter().flatten().for_each(|it| it.hash(to));
        }
    }

    #[cfg(test)]
    mod tests {
        use super::*;
        use crate::rng::Rng;
        use alloc::collections::BTreeSet;
        use std::hash::{BuildHasher as _, RandomState};

        #[test]
        fn it_equals_a_tree() {
            let mut packed = PackedSet::<u64, 1_000>::new();
            let mut tree = BTreeSet::new();
            let mut rng = Rng::new(3);
            let hasher = RandomState::new();
            for step in 0..30_000 {
                let item = if step % 3 == 0 { step / 10 } else { rng.below(step / 10 + 1) };
                // It grows to its limit, and then shrinks.
                if rng.below(10) < if step < 25_000 { 8 } else { 0 } {
                    let has_room = tree.len() < 1_000;
                    assert_eq!(packed.insert(item), has_room);
                    tree.extend(has_room.then_some(item));
                } else {
                    let item = tree.range(item..).next().map_or(item, |it| *it + step % 2);
                    packed.remove(&item);
                    tree.remove(&item);
                }
                assert_eq!(packed.len(), tree.len());
                assert!(packed.iter_from(&item).take(70).eq(tree.range(item..).take(70)));
                if step % 500 == 0 {
                    assert_eq!(hasher.hash_one(&packed), hasher.hash_one(&tree));
                }
            }
        }

        #[test]
        fn items_that_arrive_in_their_order_fill_their_pages() {
            let mut packed = PackedSet::<usize, 10_000>::new();
            (0..100 * PAGE).for_each(|it| assert!(packed.insert(it)));
            assert_eq!(packed.pages.iter().map(Vec::capacity).sum::<usize>(), packed.len());
        }
    }
}

#[cfg(not(feature = "alloc"))]
mod inline {
    use crate::bounded::Tree;

    /// An ordered set of at most `N` items.
    #[derive(Clone, PartialEq, Eq, Hash, Debug)]
    pub(crate) struct PackedSet<T, const N: usize>(Tree<T, (), N>);

    impl<T: Ord, const N: usize> PackedSet<T, N> {
        pub(crate) const fn new() -> Self {
            Self(Tree::new())
        }

        pub(crate) fn len(&self) -> usize {
            self.0.len()
        }

        pub(crate) fn clear(&mut self) {
            self.0.clear();
        }

        /// Adds an item, unless the set is full. Returns whether it had room.
        pub(crate) fn insert(&mut self, item: T) -> bool {
            self.0.insert(item, ()).is_ok()
        }

        pub(crate) fn remove(&mut self, item: &T) {
            self.0.remove(item);
        }

        /// The items from this one on, lowest first.
        pub(crate) fn iter_from(&self, from: &T) -> impl Iterator<Item = &T> + use<'_, T, N> {
            self.0.iter_from(from).map(|it| it.0)
        }
    }
}
