//! A vector of at most `N` elements.

use crate::codec::{Codec, Malformed};
use core::ops::{Deref, DerefMut};

#[cfg(feature = "alloc")]
type Items<T, const N: usize> = alloc_backend::Items<T, N>;
#[cfg(not(feature = "alloc"))]
type Items<T, const N: usize> = heapless::Vec<T, N>;

/// A vector of at most `N` elements. It dereferences to a slice.
///
/// ```
/// let mut list = quorate::bounded::List::<u8, 2>::new();
/// assert_eq!([list.push(1), list.push(2), list.push(3)], [Ok(()), Ok(()), Err(3)]);
/// assert_eq!(*list, [1, 2]);
/// ```
#[derive(PartialEq, Eq, Hash, Debug)]
pub struct List<T, const N: usize> {
    items: Items<T, N>,
}

impl<T: Clone, const N: usize> Clone for List<T, N> {
    /// A call writes straight into its field of a clone. Inlined, all lists of that clone would pass through a board's stack.
    #[cfg_attr(feature = "alloc", inline)]
    #[cfg_attr(not(feature = "alloc"), inline(never))]
    fn clone(&self) -> Self {
        Self { items: self.items.clone() }
    }
}

impl<T, const N: usize> List<T, N> {
    /// Creates an empty list.
    #[must_use]
    #[inline(always)]
    pub const fn new() -> Self {
        Self { items: Items::new() }
    }

    /// Appends an element.
    ///
    /// # Errors
    /// Returns the element if the list is full. Then the list is unchanged.
    pub fn push(&mut self, item: T) -> Result<(), T> {
        self.items.push(item)
    }

    /// Appends what `make` returns until the list has `length` elements or is full.
    pub(crate) fn fill_up_to(&mut self, length: usize, make: impl Fn() -> T) {
        #[cfg(feature = "alloc")]
        self.items.fill_up_to(length, make);
        #[cfg(not(feature = "alloc"))]
        while self.len() < length && self.push(make()).is_ok() {}
    }

    /// Inserts an element at `position` and moves the following ones.
    ///
    /// # Errors
    /// Returns the element if the list is full or shorter than `position`. Then the list is
    /// unchanged.
    pub fn insert(&mut self, position: usize, item: T) -> Result<(), T> {
        if position > self.len() { Err(item) } else { self.items.insert(position, item) }
    }

    /// Removes the element at `position` and moves the following ones.
    pub fn remove(&mut self, position: usize) -> Option<T> {
        #[cfg(feature = "alloc")]
        return (position < self.len()).then(|| self.items.remove(position));
        // `remove` of `heapless` checks the position again, and the compiler leaves that panic in the program.
        #[cfg(not(feature = "alloc"))]
        match self.items.get_mut(position..)? {
            [] => None,
            rest => {
                rotate(rest, 1);
                self.items.pop()
            }
        }
    }

    /// Removes the last element.
    pub fn pop(&mut self) -> Option<T> {
        self.items.pop()
    }

    /// Drops all elements from position `length` on.
    pub fn truncate(&mut self, length: usize) {
        self.items.truncate(length);
    }

    /// Drops the first `count` elements.
    pub fn drop_front(&mut self, count: usize) {
        let count = count.min(self.len());
        self.rotate(count);
        self.truncate(self.len().saturating_sub(count));
    }

    /// Drops all elements.
    pub fn clear(&mut self) {
        self.items.clear();
    }

    /// Whether there is no room for another element.
    #[must_use]
    pub fn is_full(&self) -> bool {
        self.len() >= N
    }
}

impl<T, const N: usize> List<T, N> {
    /// Decodes `count` items, which are at most `N`.
    pub(crate) fn decode_items(count: usize, bytes: &mut &[u8]) -> Result<Self, Malformed>
    where
        T: Codec,
    {
        #[cfg(feature = "alloc")]
        let list = Self { items: alloc_backend::Items(T::decode_each(count, bytes)?) };
        #[cfg(not(feature = "alloc"))]
        let list = {
            let mut list = Self::new();
            (0..count).try_for_each(|_| list.push(T::decode(bytes)?).map_err(|_| Malformed))?;
            list
        };
        Ok(list)
    }

    /// The items of a full list.
    pub(crate) fn into_array(self) -> Option<[T; N]> {
        #[cfg(feature = "alloc")]
        let array = self.items.0.try_into().ok();
        #[cfg(not(feature = "alloc"))]
        let array = self.items.into_array().ok();
        array
    }

    /// Moves the first `count` items to the end, if there are so many.
    pub(crate) fn rotate(&mut self, count: usize) {
        rotate(self, count);
    }

    /// Sorts items whose keys differ. The sorts of `core` would leave a panic in a firmware.
    pub(crate) fn order_by<K: Ord>(&mut self, key: impl Fn(&T) -> K) {
        #[cfg(feature = "alloc")]
        self.sort_unstable_by_key(key);
        #[cfg(not(feature = "alloc"))]
        for end in 0..self.len() {
            for at in (0..end).rev() {
                match self.get_mut(at..) {
                    Some([one, next, ..]) if key(one) > key(next) => core::mem::swap(one, next),
                    _ => break,
                }
            }
        }
    }

    /// Frees the room that no element takes.
    #[cfg_attr(not(feature = "alloc"), expect(clippy::unused_self, reason = "inline room stays"))]
    pub(crate) fn shrink(&mut self) {
        #[cfg(feature = "alloc")]
        self.items.0.shrink_to_fit();
    }

    pub(crate) fn retain(&mut self, stays: impl FnMut(&T) -> bool) {
        #[cfg(feature = "alloc")]
        self.items.0.retain(stays);
        #[cfg(not(feature = "alloc"))]
        self.items.retain(stays);
    }

    /// The first `N` of these items.
    pub(crate) fn first_of(items: impl IntoIterator<Item = T>) -> Self {
        let mut list = Self::new();
        let _ = items.into_iter().try_for_each(|it| list.push(it));
        list
    }
}

#[cfg(feature = "alloc")]
impl<T, const N: usize> List<T, N> {
    /// The list of these items, if they fit.
    #[inline]
    pub(crate) fn from_vec(items: alloc::vec::Vec<T>) -> Option<Self> {
        (items.len() <= N).then(|| Self { items: alloc_backend::Items(items) })
    }

    /// A list in the room of an empty vector.
    #[inline]
    pub(super) const fn with_room_of(empty: alloc::vec::Vec<T>) -> Self {
        Self { items: alloc_backend::Items(empty) }
    }

    #[inline]
    pub(super) const fn as_vec(&mut self) -> &mut alloc::vec::Vec<T> {
        &mut self.items.0
    }

    #[inline]
    pub(crate) fn into_vec(self) -> alloc::vec::Vec<T> {
        self.items.0
    }
}

impl<T: Clone, const N: usize> List<T, N> {
    /// A copy of these items, if they fit.
    pub(crate) fn copy_of(items: &[T]) -> Option<Self> {
        let mut list = Self::new();
        list.extend(items).ok().map(|()| list)
    }

    /// Appends all elements of a slice.
    ///
    /// # Errors
    /// Fails if they do not all fit. Then the list is unchanged.
    #[cfg_attr(feature = "alloc", inline)]
    pub fn extend(&mut self, items: &[T]) -> Result<(), Overflow> {
        if items.len() > N.saturating_sub(self.len()) {
            return Err(Overflow);
        }
        self.items.extend_from_slice(items).map_err(|_| Overflow)
    }
}

fn rotate<T>(items: &mut [T], count: usize) {
    #[cfg(feature = "alloc")]
    items.rotate_left(count.min(items.len()));
    // That would leave a panic in a firmware, and put items on its stack.
    #[cfg(not(feature = "alloc"))]
    for part in [0..count, count..items.len(), 0..items.len().max(count)] {
        let mut rest = items.get_mut(part).unwrap_or_default();
        while let [first, middle @ .., last] = rest {
            core::mem::swap(first, last);
            rest = middle;
        }
    }
}

/// The elements do not all fit.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Overflow;

impl core::fmt::Display for Overflow {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.write_str("the elements do not all fit into the list; give fewer")
    }
}

impl core::error::Error for Overflow {}

#[cfg(feature = "arbitrary")]
impl<'a, T: arbitrary::Arbitrary<'a>, const N: usize> arbitrary::Arbitrary<'a> for List<T, N> {
    fn arbitrary(from: &mut arbitrary::Unstructured<'a>) -> arbitrary::Result<Self> {
        Ok(Self::first_of(from.arbitrary_iter()?.take(N).map_while(Result::ok)))
    }
}

impl<T, const N: usize> Default for List<T, N> {
    #[inline(always)]
    fn default() -> Self {
        Self::new()
    }
}

impl<T, const N: usize> Deref for List<T, N> {
    type Target = [T];
    fn deref(&self) -> &[T] {
        &self.items
    }
}

impl<T, const N: usize> DerefMut for List<T, N> {
    fn deref_mut(&mut self) -> &mut [T] {
        &mut self.items
    }
}

/// Lists are serialized as sequences. A sequence that is longer than the capacity is refused,
/// whatever length it announces.
#[cfg(feature = "serde")]
mod sequence {
    use super::List;
    use core::fmt;
    use core::marker::PhantomData;
    use serde::de::{Deserialize, Deserializer, Error, SeqAccess, Visitor};
    use serde::ser::{Serialize, Serializer};

    impl<T: Serialize, const N: usize> Serialize for List<T, N> {
        fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
            to.collect_seq(self.iter())
        }
    }

    impl<'de, T: Deserialize<'de>, const N: usize> Deserialize<'de> for List<T, N> {
        fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
            from.deserialize_seq(Elements(PhantomData))
        }
    }

    /// For how many announced elements a list makes room before they have arrived.
    #[cfg(feature = "alloc")]
    const BELIEVED: usize = 32;

    struct Elements<T, const N: usize>(PhantomData<T>);

    impl<'de, T: Deserialize<'de>, const N: usize> Visitor<'de> for Elements<T, N> {
        type Value = List<T, N>;
        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            write!(f, "at most {N} elements")
        }
        fn visit_seq<A: SeqAccess<'de>>(self, mut from: A) -> Result<List<T, N>, A::Error> {
            let mut list = List::new();
            #[cfg(feature = "alloc")]
            list.items.0.reserve_exact(from.size_hint().unwrap_or(0).min(N).min(BELIEVED));
            while let Some(element) = from.next_element()? {
                list.push(element).map_err(|_| A::Error::invalid_length(N, &self))?;
            }
            Ok(list)
        }
    }
}

/// Wraps `Vec` with the interface of `heapless::Vec`: an element beyond the capacity is returned.
#[cfg(feature = "alloc")]
mod alloc_backend {
    use alloc::vec::Vec;
    use core::ops::{Deref, DerefMut};

    #[derive(Clone, PartialEq, Eq, Hash, Debug)]
    pub(super) struct Items<T, const N: usize>(pub(super) Vec<T>);

    impl<T, const N: usize> Items<T, N> {
        pub(super) const fn new() -> Self {
            Self(Vec::new())
        }

        pub(super) fn push(&mut self, item: T) -> Result<(), T> {
            if self.0.len() >= N {
                return Err(item);
            }
            if self.0.len() == self.0.capacity() {
                self.grow();
            }
            self.0.push(item);
            Ok(())
        }

        /// Allocates once, where repeated calls of `push` would allocate several times.
        pub(super) fn fill_up_to(&mut self, length: usize, make: impl Fn() -> T) {
            let more = length.min(N).saturating_sub(self.0.len());
            if self.0.spare_capacity_mut().len() < more {
                // The room doubles even if fewer elements are wanted.
                self.0.reserve_exact(self.0.len().min(N.saturating_sub(self.0.len())).max(more));
            }
            self.0.extend(core::iter::repeat_with(make).take(more));
        }

        pub(super) fn insert(&mut self, position: usize, item: T) -> Result<(), T> {
            if self.0.len() >= N {
                return Err(item);
            }
            if self.0.len() == self.0.capacity() {
                self.grow();
            }
            self.0.insert(position, item);
            Ok(())
        }

        /// Grows by half, starting from one element. A `Vec` would double, starting from four, but
        /// most lists of an idle group hold a single element.
        #[cold]
        #[inline(never)]
        fn grow(&mut self) {
            self.0.reserve_exact((self.0.len() / 2).max(1).min(N.saturating_sub(self.0.len())));
        }

        pub(super) fn remove(&mut self, position: usize) -> T {
            self.0.remove(position)
        }

        pub(super) fn pop(&mut self) -> Option<T> {
            self.0.pop()
        }

        pub(super) fn truncate(&mut self, length: usize) {
            self.0.truncate(length);
        }

        pub(super) fn clear(&mut self) {
            self.0.clear();
        }
    }

    impl<T: Clone, const N: usize> Items<T, N> {
        #[allow(clippy::unnecessary_wraps, reason = "the heapless backend's call can fail")]
        #[inline(always)]
        pub(super) fn extend_from_slice(&mut self, items: &[T]) -> Result<(), super::Overflow> {
            self.0.extend_from_slice(items);
            Ok(())
        }
    }

    impl<T, const N: usize> Deref for Items<T, N> {
        type Target = [T];
        fn deref(&self) -> &[T] {
            &self.0
        }
    }

    impl<T, const N: usize> DerefMut for Items<T, N> {
        fn deref_mut(&mut self) -> &mut [T] {
            &mut self.0
        }
    }
}

#[test]
fn a_list_rotates_and_sorts_as_a_slice() {
    for count in 0..=6 {
        let mut slice = [3, 1, 4, 0, 2];
        let mut list = List::<u8, 5>::first_of(slice);
        list.rotate(count);
        slice.rotate_left(count.min(5));
        assert_eq!(*list, slice);
        list.order_by(|it| *it);
        assert_eq!(*list, [0, 1, 2, 3, 4]);
    }
}
