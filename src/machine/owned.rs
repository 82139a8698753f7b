//! Declares the owned form of an input that borrows.

use alloc::{boxed::Box, vec::Vec};

/// Turns a field of an owned input into the field of the input.
pub(crate) trait Lend<'a, T> {
    fn lend(&'a self) -> T;
}

impl<T: Clone> Lend<'_, T> for T {
    fn lend(&self) -> T {
        self.clone()
    }
}

impl<'a, T> Lend<'a, &'a T> for T {
    fn lend(&'a self) -> &'a T {
        self
    }
}

impl<'a, T> Lend<'a, &'a T> for Box<T> {
    fn lend(&'a self) -> &'a T {
        self
    }
}

impl<'a, T> Lend<'a, &'a [T]> for Vec<T> {
    fn lend(&'a self) -> &'a [T] {
        self
    }
}

impl<'a, T> Lend<'a, Option<&'a [T]>> for Option<Vec<T>> {
    fn lend(&'a self) -> Option<&'a [T]> {
        self.as_deref()
    }
}

/// Declares `OwnedInput` for the `Input` in scope. The compiler reports a missing variant or field.
macro_rules! owned_input {
    ($(#[$meta:meta])* enum OwnedInput $(<$($of:ident $(: $bound:ident)?),+>)? {$(
        $(#[$attribute:meta])*
        $variant:ident $(($item:ident: $type:ty))? $({$($field:ident: $field_type:ty),+ $(,)?})?,
    )+}) => {
        /// An [`Input`] that owns its data, for queues and fuzzers. It needs the feature `alloc`.
        ///
        #[derive(Clone, PartialEq, Eq, Hash, Debug)]
        #[cfg_attr(feature = "arbitrary", derive(arbitrary::Arbitrary))]
        $(#[$meta])*
        #[non_exhaustive]
        #[allow(missing_docs, reason = "the fields are described at `Input`")]
        pub enum OwnedInput<$($($of),+)?> {$(
            #[doc = concat!("See [`Input::", stringify!($variant), "`].")]
            $(#[$attribute])*
            $variant $(($type))? $({$($field: $field_type),+})?,
        )+}

        impl<$($($of $(: $bound)?),+)?> OwnedInput<$($($of),+)?> {
            /// The input for a step.
            #[must_use]
            pub fn input(&self) -> Input<'_, $($($of),+)?> {
                use $crate::machine::owned::Lend;
                let input = match self {$(
                    Self::$variant $(($item))? $({$($field),+})? => {
                        Input::$variant $((Lend::lend($item)))? $({$($field: Lend::lend($field)),+})?
                    }
                )+};
                let ($(Input::$variant { .. })|+) = input;
                input
            }
        }
    };
}
pub(crate) use owned_input;
