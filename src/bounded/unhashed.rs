//! A field that only machines with an allocator have.

use core::hash::{Hash, Hasher};

/// Adds nothing to a hash, so that equal machines have equal hashes with and without an allocator. Recordings contain those hashes.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct Unhashed<T>(pub(crate) T);

impl<T> Hash for Unhashed<T> {
    fn hash<H: Hasher>(&self, _: &mut H) {}
}
