//! Bytes that never change, such as the commands in a log. On the heap all clones share them, and short neighbours share one allocation.

#[cfg(not(all(feature = "alloc", target_has_atomic = "ptr")))]
pub(crate) use copied::{Blocks, SharedBytes};
#[cfg(all(feature = "alloc", target_has_atomic = "ptr"))]
pub(crate) use shared::{Blocks, SharedBytes};

#[cfg(all(feature = "alloc", target_has_atomic = "ptr"))]
mod shared {
    use alloc::sync::Arc;
    use core::fmt;
    use core::hash::{Hash, Hasher};

    /// Neighbours share at most so many bytes. So a part that outlives them keeps little memory, whatever a sender has put beside it.
    const BLOCK: usize = 2 << 10;

    /// At most `N` bytes.
    #[derive(Clone)]
    pub(crate) struct SharedBytes<const N: usize> {
        block: Arc<[u8]>,
        start: usize,
        end: usize,
    }

    impl<const N: usize> SharedBytes<N> {
        /// A copy of these bytes, if they fit.
        #[inline]
        pub(crate) fn copy_of(bytes: &[u8]) -> Option<Self> {
            (bytes.len() <= N).then(|| Self { block: bytes.into(), start: 0, end: bytes.len() })
        }
    }

    impl<const N: usize> core::ops::Deref for SharedBytes<N> {
        type Target = [u8];

        #[inline]
        fn deref(&self) -> &[u8] {
            self.block.get(self.start..self.end).unwrap_or_default()
        }
    }

    impl<const N: usize> PartialEq for SharedBytes<N> {
        fn eq(&self, other: &Self) -> bool {
            **self == **other
        }
    }

    impl<const N: usize> Eq for SharedBytes<N> {}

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

    /// Copies parts of one slice, from its front to its end.
    #[derive(Default)]
    pub(crate) struct Blocks {
        block: Option<Arc<[u8]>>,
        /// How many bytes of the slice were left where the block begins.
        left: usize,
    }

    impl Blocks {
        /// Takes so many bytes from what is left of the slice.
        #[inline]
        pub(crate) fn take<const N: usize>(
            &mut self,
            left: &mut &[u8],
            length: usize,
        ) -> Option<SharedBytes<N>> {
            let rest = left.get(length..).filter(|_| length <= N)?;
            let start = self.left.wrapping_sub(left.len());
            let end = start.saturating_add(length);
            let part = match &self.block {
                Some(block) if end <= block.len() => {
                    SharedBytes { block: Arc::clone(block), start, end }
                }
                _ if rest.is_empty() || length > BLOCK / 4 => {
                    SharedBytes::copy_of(left.get(..length)?)?
                }
                _ => SharedBytes { block: self.begin_block(left), start: 0, end: length },
            };
            *left = rest;
            Some(part)
        }

        #[inline(never)]
        fn begin_block(&mut self, left: &[u8]) -> Arc<[u8]> {
            self.left = left.len();
            Arc::clone(self.block.insert(left.get(..BLOCK).unwrap_or(left).into()))
        }
    }
}

#[cfg(not(all(feature = "alloc", target_has_atomic = "ptr")))]
mod copied {
    pub(crate) type SharedBytes<const N: usize> = crate::bounded::List<u8, N>;

    #[derive(Default)]
    pub(crate) struct Blocks {}

    impl Blocks {
        #[expect(clippy::unused_self, reason = "nothing is shared here")]
        pub(crate) fn take<const N: usize>(
            &mut self,
            left: &mut &[u8],
            length: usize,
        ) -> Option<SharedBytes<N>> {
            SharedBytes::copy_of(left.split_off(..length)?)
        }
    }
}

#[test]
fn parts_of_any_length_have_their_bytes() {
    let all: [u8; 9_000] = core::array::from_fn(|it| it.to_le_bytes()[0] ^ it.to_le_bytes()[1]);
    for length in [0, 1, 63, 512, 513, 2_048, 2_049] {
        let mut left = &all[..];
        let mut blocks = Blocks::default();
        while let Some(expected) = left.get(..length).filter(|_| left.len() > length) {
            let part = blocks.take::<2_049>(&mut left, length).unwrap();
            assert_eq!(*part, *expected);
            left = &left[1..];
        }
    }
    assert!(Blocks::default().take::<4>(&mut &all[..], 5).is_none());
    assert!(Blocks::default().take::<8>(&mut &all[..4], 5).is_none());
}
