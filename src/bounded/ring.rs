//! A queue of at most `N` elements (a ring buffer).

use super::List;
use core::hash::{Hash, Hasher};

/// A queue of at most `N` elements (a ring buffer). Equality and hash depend only on the elements
/// and their order, not on where they are stored.
///
/// ```
/// let mut queue = quorate::bounded::Ring::<u8, 2>::new();
/// assert_eq!([queue.push(1), queue.push(2), queue.push(3)], [Ok(()), Ok(()), Err(3)]);
/// assert_eq!(queue.pop_front(), Some(1));
/// ```
#[derive(Clone)]
pub struct Ring<T, const N: usize> {
    // The `len` cells from `head` on (cyclically) are `Some`. All others are `None`.
    cells: List<Option<T>, N>,
    head: usize,
    len: usize,
}

impl<T, const N: usize> Ring<T, N> {
    /// Creates an empty queue.
    #[must_use]
    #[inline(always)]
    pub const fn new() -> Self {
        Self { cells: List::new(), head: 0, len: 0 }
    }

    /// The number of elements.
    #[must_use]
    pub const fn len(&self) -> usize {
        self.len
    }

    /// Whether the queue is empty.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// How many more elements fit.
    #[must_use]
    pub const fn room(&self) -> usize {
        N.saturating_sub(self.len)
    }

    /// The cell of the element at `position`. Valid only if `position` is below the number of
    /// cells.
    fn cell(&self, position: usize) -> usize {
        let cell = self.head.wrapping_add(position);
        cell.checked_sub(self.cells.len()).unwrap_or(cell)
    }

    /// The element at `position`, counted from the front.
    #[must_use]
    pub fn get(&self, position: usize) -> Option<&T> {
        if position >= self.len {
            return None;
        }
        self.cells.get(self.cell(position))?.as_ref()
    }

    /// The last element.
    #[must_use]
    pub fn last(&self) -> Option<&T> {
        self.get(self.len.checked_sub(1)?)
    }

    /// Appends an element.
    ///
    /// # Errors
    /// Returns the element if the queue is full. Then the queue is unchanged.
    #[inline]
    pub fn push(&mut self, item: T) -> Result<(), T> {
        if self.len >= N {
            return Err(item);
        }
        if self.len == self.cells.len() {
            self.grow();
        }
        let cell = self.cell(self.len);
        if let Some(free) = self.cells.get_mut(cell) {
            *free = Some(item);
        }
        self.len = self.len.wrapping_add(1);
        Ok(())
    }

    /// Moves the front to the first cell and doubles the number of cells. So a queue that grows
    /// while it moves is rotated as rarely as a vector is copied. A lengthened log gets fewer
    /// cells at a time, because each new page of memory takes time.
    #[cold]
    #[inline(never)] // So `push` is short enough to be inlined, and builds an element in its cell.
    fn grow(&mut self) {
        self.cells.rotate(self.head);
        self.head = 0;
        let more = if crate::limits::IS_INLINE { self.len } else { self.len.min(1 << 14) };
        self.cells.fill_up_to(self.len.saturating_add(more).max(1), || None);
    }

    /// Removes the first element.
    pub fn pop_front(&mut self) -> Option<T> {
        self.len = self.len.checked_sub(1)?;
        let item = self.cells.get_mut(self.head)?.take();
        self.head = self.head.saturating_add(1);
        if self.head >= self.cells.len() {
            self.head = 0;
        }
        item
    }

    /// Drops the first `count` elements.
    pub fn drop_front(&mut self, count: usize) {
        let count = count.min(self.len);
        if let Some((before, after)) = self.cells.split_at_mut_checked(self.head) {
            after.iter_mut().chain(before).take(count).for_each(|cell| *cell = None);
        }
        (self.head, self.len) = (self.cell(count), self.len.saturating_sub(count));
    }

    /// Drops all elements from position `length` on.
    pub fn truncate(&mut self, length: usize) {
        while self.len > length {
            self.len = self.len.saturating_sub(1);
            let cell = self.cell(self.len);
            if let Some(cell) = self.cells.get_mut(cell) {
                *cell = None;
            }
        }
    }

    /// Moves the elements from position `from` on to the end of a queue that has room for them.
    #[cfg(feature = "alloc")]
    pub(crate) fn move_from(&mut self, from: usize, to: &mut Self) {
        for position in from..self.len {
            let cell = self.cell(position);
            if let Some(item) = self.cells.get_mut(cell).and_then(Option::take) {
                let _ = to.push(item);
            }
        }
        self.len = self.len.min(from);
    }

    /// Frees the unused cells, if they are more than growing has left.
    #[cfg(feature = "alloc")]
    pub(crate) fn shrink(&mut self) {
        if self.cells.len() > self.len.saturating_mul(2) {
            core::mem::take(self).move_from(0, self);
        }
    }

    /// The elements, first to last.
    pub fn iter(&self) -> impl Iterator<Item = &T> + Clone {
        self.range(0, self.len)
    }

    /// The elements from position `from` up to but excluding position `to`.
    pub fn range(&self, from: usize, to: usize) -> impl Iterator<Item = &T> + Clone {
        (from..to.min(self.len)).map_while(|position| self.cells.get(self.cell(position))?.as_ref())
    }
}

impl<T, const N: usize> Default for Ring<T, N> {
    #[inline(always)]
    fn default() -> Self {
        Self::new()
    }
}

impl<T: PartialEq, const N: usize> PartialEq for Ring<T, N> {
    fn eq(&self, other: &Self) -> bool {
        self.len == other.len && self.iter().eq(other.iter())
    }
}

impl<T: Eq, const N: usize> Eq for Ring<T, N> {}

impl<T: Hash, const N: usize> Hash for Ring<T, N> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.len.hash(state);
        self.iter().for_each(|item| item.hash(state));
    }
}

impl<T: core::fmt::Debug, const N: usize> core::fmt::Debug for Ring<T, N> {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.debug_list().entries(self.iter()).finish()
    }
}
