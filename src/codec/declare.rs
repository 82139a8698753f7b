//! Declares the encoding of a struct or an enum.

/// Implements [`Codec`](crate::codec::Codec) for a struct or an enum.
///
/// The fields are encoded in the order in which they stand here. A variant begins with its number, from 0 to 255. Logs keep these bytes,
/// so give a new variant a new number, and change no other. The compiler reports a missing field or variant, and a number that is used twice.
///
/// ```
/// # use quorate::codec::{Codec, decode_all};
/// struct Account { owner: u64, cents: i64 }
/// quorate::impl_codec!(struct Account { owner, cents });
///
/// #[derive(PartialEq, Debug)]
/// enum Command<T> { Clear, Add(T), Move { from: u8, to: u8 } }
/// quorate::impl_codec!(enum Command<T> { 0 => Clear, 1 => Add(amount), 2 => Move { from, to } });
///
/// assert_eq!(decode_all(&[1, 5, 0]), Ok(Command::Add(5_u16)));
/// ```
#[macro_export]
macro_rules! impl_codec {
    (struct $name:ident $(<$($of:ident),+>)? $(($($item:ident),* $(,)?))? $({$($field:ident),* $(,)?})?) => {
        impl $(<$($of: $crate::codec::Codec),+>)? $crate::codec::Codec for $name $(<$($of),+>)? {
            #[inline]
            fn encode<Out: $crate::codec::Sink + ?Sized>(&self, sink: &mut Out) -> ::core::result::Result<(), $crate::codec::NoRoom> {
                let Self $(($($item),*))? $({$($field),*})? = self;
                $($($crate::codec::Codec::encode($item, sink)?;)*)?
                $($($crate::codec::Codec::encode($field, sink)?;)*)?
                Ok(())
            }

            #[inline]
            fn decode(bytes: &mut &[u8]) -> ::core::result::Result<Self, $crate::codec::Malformed> {
                $($(let $item = $crate::codec::Codec::decode(bytes)?;)*)?
                Ok(Self $(($($item),*))? $({$($field: $crate::codec::Codec::decode(bytes)?),*})?)
            }
        }
    };
    (enum $name:ident $(<$($of:ident),+>)? {
        $($number:literal => $variant:ident $(($($item:ident),* $(,)?))? $({$($field:ident),* $(,)?})?),+ $(,)?
    }) => {
        const _: () = {
            // Two equal numbers do not compile.
            #[allow(dead_code)]
            enum Numbers { $($variant = $number),+ }
        };

        impl $(<$($of: $crate::codec::Codec),+>)? $crate::codec::Codec for $name $(<$($of),+>)? {
            #[inline]
            fn encode<Out: $crate::codec::Sink + ?Sized>(&self, sink: &mut Out) -> ::core::result::Result<(), $crate::codec::NoRoom> {
                match self {$(
                    Self::$variant $(($($item),*))? $({$($field),*})? => {
                        sink.put(&[$number])?;
                        $($($crate::codec::Codec::encode($item, sink)?;)*)?
                        $($($crate::codec::Codec::encode($field, sink)?;)*)?
                    }
                )+}
                Ok(())
            }

            #[inline]
            fn decode(bytes: &mut &[u8]) -> ::core::result::Result<Self, $crate::codec::Malformed> {
                match <u8 as $crate::codec::Codec>::decode(bytes)? {
                    $($number => {
                        $($(let $item = $crate::codec::Codec::decode(bytes)?;)*)?
                        Ok(Self::$variant $(($($item),*))? $({$($field: $crate::codec::Codec::decode(bytes)?),*})?)
                    })+
                    _ => Err($crate::codec::Malformed),
                }
            }
        }
    };
}

/// With serde, the type is its encoding as one string of bytes, so that it is validated in one place.
macro_rules! serde_as_bytes {
    ($name:ident $(<$($of:ident $(: $bound:ident)?),+>)?) => {
        #[cfg(feature = "serde")]
        impl<$($($of $(: $bound)?),+)?> serde::Serialize for $name<$($($of),+)?>
        where
            Self: $crate::codec::Codec,
        {
            fn serialize<S: serde::Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
                $crate::codec::serde_bytes::serialize(self, to)
            }
        }

        #[cfg(feature = "serde")]
        impl<'de, $($($of $(: $bound)?),+)?> serde::Deserialize<'de> for $name<$($($of),+)?>
        where
            Self: $crate::codec::Codec,
        {
            fn deserialize<D: serde::Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
                $crate::codec::serde_bytes::deserialize(from)
            }
        }
    };
}
pub(crate) use serde_as_bytes;
