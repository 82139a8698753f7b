//! An ordered set for many small items, each with one of few owners. The items of an owner mostly arrive in their order.
//! A [`Tree`](super::Tree) would stay half empty then, and would store the owner with each item.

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

    /// An ordered set of at most `N` pairs of an owner and an item.
    #[derive(Clone, Debug)]
    pub(crate) struct PackedSet<O, T, const N: usize> {
        pages: Vec<Page<O, T>>,
        len: usize,
    }

    #[derive(Clone, Debug)]
    struct Page<O, T> {
        owner: O,
        /// It is not empty.
        items: Vec<T>,
    }

    impl<O: Copy, T: Copy> Page<O, T> {
        fn pairs(&self) -> impl Iterator<Item = (O, T)> {
            self.items.iter().map(|item| (self.owner, *item))
        }
    }

    impl<O: Ord + Copy, T: Ord + Copy, const N: usize> PackedSet<O, T, N> {
        pub(crate) const fn new() -> Self {
            Self { pages: Vec::new(), len: 0 }
        }

        pub(crate) const fn len(&self) -> usize {
            self.len
        }

        pub(crate) fn clear(&mut self) {
            *self = Self::new();
        }

        /// The first page that has a pair from this one on, or the number of pages.
        fn page_of(&self, owner: O, item: T) -> usize {
            let is_before = |page: &Page<O, T>| {
                page.items.last().is_some_and(|last| (page.owner, *last) < (owner, item))
            };
            if self.pages.last().is_some_and(is_before) {
                return self.pages.len();
            }
            self.pages.partition_point(is_before)
        }

        /// Adds a pair, unless the set is full. Returns whether it had room.
        pub(crate) fn insert(&mut self, owner: O, item: T) -> bool {
            if self.len >= N {
                return false;
            }
            let nth = self.page_of(owner, item);
            if let Some(items) = self.items_at(nth, owner) {
                let Err(at) = items.binary_search(&item) else { return true };
                items.reserve_exact(usize::from(items.len() == PAGE));
                items.insert(at, item);
                if items.len() > PAGE {
                    let upper = items.split_off(PAGE / 2);
                    items.shrink_to_fit();
                    self.pages.insert(nth.saturating_add(1), Page { owner, items: upper });
                }
            } else {
                self.append(nth, owner, item);
            }
            self.len = self.len.saturating_add(1);
            true
        }

        /// Adds the highest item of an owner, whose pages end before this one.
        fn append(&mut self, nth: usize, owner: O, item: T) {
            let last = nth.checked_sub(1).and_then(|it| self.items_at(it, owner));
            let capacity = match last {
                Some(items) if items.len() < PAGE => return items.push(item),
                // An owner that has filled one page usually fills the next one too.
                Some(_) => PAGE,
                None => 1,
            };
            let mut items = Vec::with_capacity(capacity);
            items.push(item);
            self.pages.insert(nth, Page { owner, items });
        }

        /// The items of a page, if it has this owner.
        fn items_at(&mut self, nth: usize, owner: O) -> Option<&mut Vec<T>> {
            self.pages.get_mut(nth).filter(|it| it.owner == owner).map(|it| &mut it.items)
        }

        pub(crate) fn remove(&mut self, owner: O, item: T) {
            let nth = self.page_of(owner, item);
            let Some(items) = self.items_at(nth, owner) else { return };
            let Ok(at) = items.binary_search(&item) else { return };
            items.remove(at);
            if items.is_empty() {
                self.pages.remove(nth);
            }
            self.len = self.len.saturating_sub(1);
        }

        /// The pairs from this one on, lowest first.
        pub(crate) fn iter_from(&self, owner: O, item: T) -> impl Iterator<Item = (O, T)> {
            let pages = self.pages.get(self.page_of(owner, item)..).unwrap_or_default();
            let own = pages.first().filter(|page| page.owner == owner);
            let before = own.map_or(0, |page| page.items.partition_point(|it| *it < item));
            pages.iter().flat_map(Page::pairs).skip(before)
        }
    }

    impl<O: PartialEq + Copy, T: PartialEq + Copy, const N: usize> PartialEq for PackedSet<O, T, N> {
        fn eq(&self, other: &Self) -> bool {
            self.pages.iter().flat_map(Page::pairs).eq(other.pages.iter().flat_map(Page::pairs))
        }
    }

    impl<O: Eq + Copy, T: Eq + Copy, const N: usize> Eq for PackedSet<O, T, N> {}

    /// As that of a tree, because recordings contain the hashes of states.
    impl<O: Hash + Copy, T: Hash + Copy, const N: usize> Hash for PackedSet<O, T, N> {
        fn hash<H: Hasher>(&self, to: &mut H) {
            self.len.hash(to);
            self.pages.iter().flat_map(Page::pairs).for_each(|it| it.hash(to));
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
            let mut packed = PackedSet::<u64, u64, 1_000>::new();
            let mut tree = BTreeSet::new();
            let mut rng = Rng::new(3);
            let hasher = RandomState::new();
            for step in 0..30_000 {
                let owner = rng.below(4);
                let item = if step % 3 == 0 { step / 10 } else { rng.below(step / 10 + 1) };
                // It grows to its limit, and then shrinks.
                if rng.below(10) < if step < 25_000 { 8 } else { 0 } {
                    let has_room = tree.len() < 1_000;
                    assert_eq!(packed.insert(owner, item), has_room);
                    tree.extend(has_room.then_some((owner, item)));
                } else {
                    let next = tree.range((owner, item)..).next();
                    let item = next.map_or(item, |(_, next)| *next + step % 2);
                    packed.remove(owner, item);
                    tree.remove(&(owner, item));
                }
                assert_eq!(packed.len(), tree.len());
                let expected = tree.range((owner, item)..).copied();
                assert!(packed.iter_from(owner, item).take(70).eq(expected.take(70)));
                if step % 500 == 0 {
                    assert_eq!(hasher.hash_one(&packed), hasher.hash_one(&tree));
                }
            }
        }

        #[test]
        fn items_that_arrive_in_their_order_fill_their_pages() {
            let mut packed = PackedSet::<usize, usize, 10_000>::new();
            (0..100 * PAGE).for_each(|it| assert!(packed.insert(it % 4, it)));
            let capacity: usize = packed.pages.iter().map(|it| it.items.capacity()).sum();
            assert_eq!(capacity, packed.len());
        }
    }
}

#[cfg(not(feature = "alloc"))]
mod inline {
    use crate::bounded::Tree;

    /// An ordered set of at most `N` pairs of an owner and an item.
    #[derive(Clone, PartialEq, Eq, Hash, Debug)]
    pub(crate) struct PackedSet<O, T, const N: usize>(Tree<(O, T), (), N>);

    impl<O: Ord + Copy, T: Ord + Copy, const N: usize> PackedSet<O, T, N> {
        pub(crate) const fn new() -> Self {
            Self(Tree::new())
        }

        pub(crate) fn len(&self) -> usize {
            self.0.len()
        }

        pub(crate) fn clear(&mut self) {
            self.0.clear();
        }

        /// Adds a pair, unless the set is full. Returns whether it had room.
        pub(crate) fn insert(&mut self, owner: O, item: T) -> bool {
            self.0.insert((owner, item), ()).is_ok()
        }

        pub(crate) fn remove(&mut self, owner: O, item: T) {
            self.0.remove(&(owner, item));
        }

        /// The pairs from this one on, lowest first.
        pub(crate) fn iter_from(&self, owner: O, item: T) -> impl Iterator<Item = (O, T)> {
            self.0.iter_from(&(owner, item)).map(|it| *it.0)
        }
    }
}
