//! The room of a list that is filled and emptied again and again.

use super::List;

/// No more bytes of room are kept, so an idle owner holds little.
#[cfg(feature = "alloc")]
const KEPT: usize = 256 << 10;

/// Keeps the room of an empty list, so the next one needs no allocation. Without an allocator it keeps nothing.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(crate) struct Scratch<T, const N: usize> {
    #[cfg(feature = "alloc")]
    room: alloc::vec::Vec<T>,
    #[cfg(not(feature = "alloc"))]
    room: core::marker::PhantomData<T>,
}

impl<T, const N: usize> Default for Scratch<T, N> {
    #[inline(always)]
    fn default() -> Self {
        #[cfg(feature = "alloc")]
        let room = alloc::vec::Vec::new();
        #[cfg(not(feature = "alloc"))]
        let room = core::marker::PhantomData;
        Self { room }
    }
}

#[cfg(feature = "alloc")]
impl<T, const N: usize> Scratch<T, N> {
    /// An empty list.
    #[inline]
    pub(crate) fn take(&mut self) -> List<T, N> {
        List::with_room_of(core::mem::take(&mut self.room))
    }

    /// Empties a list, and takes its room.
    #[inline(always)]
    pub(crate) fn keep(&mut self, list: &mut List<T, N>) {
        list.clear();
        let room = list.as_vec();
        if room.capacity().saturating_mul(size_of::<T>()) <= KEPT {
            core::mem::swap(&mut self.room, room);
        }
    }
}

#[cfg(not(feature = "alloc"))]
#[expect(clippy::unused_self, reason = "only the heap has room to keep")]
impl<T, const N: usize> Scratch<T, N> {
    #[inline(always)]
    pub(crate) const fn take(&mut self) -> List<T, N> {
        List::new()
    }

    #[inline(always)]
    pub(crate) const fn keep(&mut self, _: &mut List<T, N>) {}
}
