//! Bytes that never change, such as the commands in a log. With an allocator short ones need no allocation, and all clones of a long one
//! share theirs.

#[cfg(all(feature = "alloc", target_has_atomic = "ptr"))]
pub(crate) use heap::SharedBytes;

#[cfg(not(all(feature = "alloc", target_has_atomic = "ptr")))]
pub(crate) type SharedBytes<const N: usize> = super::List<u8, N>;

#[cfg(all(feature = "alloc", target_has_atomic = "ptr"))]
mod heap {
    use alloc::sync::Arc;
    use core::fmt;
    use core::hash::{Hash, Hasher};

    /// With their length and their kind, so many bytes take ten words. An allocation for fewer would cost more than the copies.
    const SHORT: usize = 78;

    /// At most `N` bytes.
    #[derive(Clone, PartialEq, Eq)]
    pub(crate) struct SharedBytes<const N: usize>(Place);

    #[derive(Clone, PartialEq, Eq)]
    enum Place {
        /// Zeros follow the bytes.
        Inline { bytes: [u8; SHORT], length: u8 },
        /// More than [`SHORT`] bytes.
        Heap(Arc<[u8]>),
    }

    impl<const N: usize> SharedBytes<N> {
        /// A copy of these bytes, if they fit.
        #[inline(always)]
        pub(crate) fn copy_of(source: &[u8]) -> Option<Self> {
            let mut bytes = [0; SHORT];
            match bytes.get_mut(..source.len()) {
                _ if source.len() > N => None,
                Some(part) => {
                    part.copy_from_slice(source);
                    let length = source.len().try_into().ok()?;
                    Some(Self(Place::Inline { bytes, length }))
                }
                None => Some(Self(Place::Heap(source.into()))),
            }
        }
    }

    impl<const N: usize> core::ops::Deref for SharedBytes<N> {
        type Target = [u8];

        #[inline(always)]
        fn deref(&self) -> &[u8] {
            match &self.0 {
                Place::Inline { bytes, length } => bytes.get(..(*length).into()).unwrap_or(bytes),
                Place::Heap(bytes) => bytes,
            }
        }
    }

    impl<const N: usize> Hash for SharedBytes<N> {
        fn hash<H: Hasher>(&self, hasher: &mut H) {
            (**self).hash(hasher);
        }
    }

    impl<const N: usize> fmt::Debug for SharedBytes<N> {
        fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            (**self).fmt(f)
        }
    }
}

#[test]
fn copies_of_any_length_are_equal_only_if_their_bytes_are() {
    let zeros = [0; 200];
    let copy = |length: usize| SharedBytes::<199>::copy_of(&zeros[..length]);
    for length in 0..199 {
        assert_eq!(*copy(length).unwrap(), zeros[..length]);
        assert_eq!(copy(length), copy(length));
        assert_ne!(copy(length), copy(length + 1));
    }
    assert_eq!(copy(200), None);
}
