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

/// Shares a value. It takes the allocation of a former one that has no other owner.
#[cfg(all(feature = "alloc", target_has_atomic = "ptr"))]
pub(crate) fn share_in_place_of<T>(former: Option<Shared<T>>, value: T) -> Shared<T> {
    let Some(mut shared) = former else { return Shared::new(value) };
    match Shared::get_mut(&mut shared) {
        Some(place) => *place = value,
        None => shared = Shared::new(value),
    }
    shared
}

#[cfg(all(feature = "alloc", not(target_has_atomic = "ptr")))]
pub(crate) fn share_in_place_of<T>(_: Option<Shared<T>>, value: T) -> Shared<T> {
    Shared::new(value)
}
