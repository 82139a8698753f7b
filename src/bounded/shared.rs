//! A large value that several owners may hold. They share it on the heap, or each has a copy.

#[cfg(all(feature = "alloc", target_has_atomic = "ptr"))]
pub(crate) use alloc::sync::Arc as Shared;

/// A value that stands where an `Arc` would.
#[cfg(not(all(feature = "alloc", target_has_atomic = "ptr")))]
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Shared<T>(T);

#[cfg(not(all(feature = "alloc", target_has_atomic = "ptr")))]
const _: () = {
    impl<T> Shared<T> {
        #[inline(always)]
        pub(crate) const fn new(value: T) -> Self {
            Self(value)
        }
    }

    impl<T> core::ops::Deref for Shared<T> {
        type Target = T;

        fn deref(&self) -> &T {
            &self.0
        }
    }
};

/// At most `N` bytes that never change. On the heap all clones share them.
#[cfg(all(feature = "alloc", target_has_atomic = "ptr"))]
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(crate) struct SharedBytes<const N: usize>(Shared<[u8]>);

#[cfg(not(all(feature = "alloc", target_has_atomic = "ptr")))]
pub(crate) type SharedBytes<const N: usize> = super::List<u8, N>;

#[cfg(all(feature = "alloc", target_has_atomic = "ptr"))]
const _: () = {
    impl<const N: usize> SharedBytes<N> {
        /// A copy of these bytes, if they fit.
        #[inline]
        pub(crate) fn copy_of(bytes: &[u8]) -> Option<Self> {
            (bytes.len() <= N).then(|| Self(bytes.into()))
        }
    }

    impl<const N: usize> core::ops::Deref for SharedBytes<N> {
        type Target = [u8];

        #[inline]
        fn deref(&self) -> &[u8] {
            &self.0
        }
    }
};
