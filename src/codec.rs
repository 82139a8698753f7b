//! The encoding of snapshots, messages and records.
//!
//! Numbers are little-endian and of fixed width, and a list begins with its length. Every value has exactly
//! one encoding, so equal states have equal snapshots, with equal digests, on every target. The host of a single machine
//! may use another codec for its frames and records.

#[cfg(feature = "alloc")]
mod collections;
mod declare;
mod lists;
#[cfg(feature = "serde")]
pub(crate) mod serde_bytes;

pub(crate) use declare::serde_as_bytes;
pub(crate) use lists::{decode_length, encode_list};

/// Receives encoded bytes in order. After a sink has failed, it is not used again.
pub trait Sink {
    /// Appends `bytes`.
    ///
    /// # Errors
    /// [`NoRoom`] if they do not all fit.
    fn put(&mut self, bytes: &[u8]) -> Result<(), NoRoom>;
}

/// The sink is full.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct NoRoom;

impl core::fmt::Display for NoRoom {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.write_str("the encoding does not fit; give the sink more room, or encode a smaller value")
    }
}

impl core::error::Error for NoRoom {}

/// The bytes are not the encoding of any value.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Malformed;

impl core::fmt::Display for Malformed {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.write_str(
            "the bytes encode no value of this type; decode them with the program that wrote them",
        )
    }
}

impl core::error::Error for Malformed {}

/// A type whose values have exactly one encoding each.
///
/// Integers, `bool`, tuples, arrays, [`List`](crate::bounded::List), `Option` and `Result` implement it. With the feature `alloc`, so do `String`,
/// `Vec`, `BTreeMap` and `BTreeSet`. `HashMap` does not, because equal maps can have different
/// orders. [`impl_codec!`](crate::impl_codec) implements it for your structs and enums:
///
/// ```
/// struct Account { owner: u64, cents: i64 }
/// quorate::impl_codec!(struct Account { owner, cents });
/// ```
#[diagnostic::on_unimplemented(
    note = "declare its fields with `quorate::impl_codec!`, or wrap it in `quorate_host::service::codec::Serde` if it \
            implements serde's traits"
)]
pub trait Codec: Sized {
    /// Encodes the value.
    ///
    /// # Errors
    /// [`NoRoom`] if the sink is full.
    fn encode<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom>;

    /// Decodes a value from the front of `bytes`, and advances `bytes` past it.
    ///
    /// # Errors
    /// [`Malformed`] if `bytes` do not begin with the encoding of a value.
    fn decode(bytes: &mut &[u8]) -> Result<Self, Malformed>;

    /// Encodes several values one after the other. `u8` overrides this to copy all bytes at once.
    ///
    /// # Errors
    /// [`NoRoom`] if the sink is full.
    fn encode_each<S: Sink + ?Sized>(values: &[Self], sink: &mut S) -> Result<(), NoRoom> {
        values.iter().try_for_each(|value| value.encode(sink))
    }

    /// Decodes `count` values that follow each other.
    ///
    /// # Errors
    /// [`Malformed`] if `bytes` do not begin with the encoding of a value.
    #[cfg(feature = "alloc")]
    fn decode_each(count: usize, bytes: &mut &[u8]) -> Result<alloc::vec::Vec<Self>, Malformed> {
        (0..count).map(|_| Self::decode(bytes)).collect()
    }
}

/// Decodes a value from all of `bytes`.
///
/// # Errors
/// [`Malformed`] if `bytes` are not the encoding of a value, or are longer than it.
pub fn decode_all<T: Codec>(mut bytes: &[u8]) -> Result<T, Malformed> {
    let value = T::decode(&mut bytes)?;
    if bytes.is_empty() { Ok(value) } else { Err(Malformed) }
}

/// Takes `count` bytes from the front of `bytes`.
///
/// # Errors
/// [`Malformed`] if there are fewer; nothing is taken.
#[cfg_attr(feature = "alloc", inline)]
pub fn take<'a>(bytes: &mut &'a [u8], count: usize) -> Result<&'a [u8], Malformed> {
    let (front, rest) = bytes.split_at_checked(count).ok_or(Malformed)?;
    *bytes = rest;
    Ok(front)
}

macro_rules! fixed_width {
    ($($number:ty),*) => {$(
        impl Codec for $number {
            #[cfg_attr(feature = "alloc", inline)]
            fn encode<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
                sink.put(&self.to_le_bytes())
            }
            #[cfg_attr(feature = "alloc", inline)]
            fn decode(bytes: &mut &[u8]) -> Result<Self, Malformed> {
                let front = take(bytes, size_of::<Self>())?;
                front.try_into().map(Self::from_le_bytes).map_err(|_| Malformed)
            }
        }
    )*};
}
fixed_width!(u16, u32, u64, u128, i8, i16, i32, i64, i128);

impl Codec for u8 {
    #[cfg_attr(feature = "alloc", inline)]
    fn encode<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        sink.put(&[*self])
    }
    #[cfg_attr(feature = "alloc", inline)]
    fn decode(bytes: &mut &[u8]) -> Result<Self, Malformed> {
        take(bytes, 1)?.first().copied().ok_or(Malformed)
    }
    #[cfg_attr(feature = "alloc", inline)]
    fn encode_each<S: Sink + ?Sized>(values: &[Self], sink: &mut S) -> Result<(), NoRoom> {
        sink.put(values)
    }
    #[cfg(feature = "alloc")]
    fn decode_each(count: usize, bytes: &mut &[u8]) -> Result<alloc::vec::Vec<Self>, Malformed> {
        take(bytes, count).map(<[u8]>::to_vec)
    }
}

impl Codec for bool {
    #[cfg_attr(feature = "alloc", inline)]
    fn encode<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        u8::from(*self).encode(sink)
    }
    #[cfg_attr(feature = "alloc", inline)]
    fn decode(bytes: &mut &[u8]) -> Result<Self, Malformed> {
        match u8::decode(bytes)? {
            0 => Ok(false),
            1 => Ok(true),
            _ => Err(Malformed),
        }
    }
}

macro_rules! number {
    ($($name:ty),*) => {$(
        impl Codec for $name {
            #[cfg_attr(feature = "alloc", inline)]
            fn encode<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
                self.number().encode(sink)
            }
            #[cfg_attr(feature = "alloc", inline)]
            fn decode(bytes: &mut &[u8]) -> Result<Self, Malformed> {
                u64::decode(bytes).map(Self::new)
            }
        }
    )*};
}
number!(crate::id::Index, crate::id::Term, crate::id::ClientId);
number!(crate::id::NodeId, crate::id::Incarnation, crate::id::View, crate::id::GroupId);

/// In microseconds.
impl Codec for crate::time::Span {
    #[cfg_attr(feature = "alloc", inline)]
    fn encode<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        self.as_micros().encode(sink)
    }
    #[cfg_attr(feature = "alloc", inline)]
    fn decode(bytes: &mut &[u8]) -> Result<Self, Malformed> {
        u64::decode(bytes).map(Self::micros)
    }
}

impl Codec for () {
    #[cfg_attr(feature = "alloc", inline)]
    fn encode<S: Sink + ?Sized>(&self, _: &mut S) -> Result<(), NoRoom> {
        Ok(())
    }
    #[cfg_attr(feature = "alloc", inline)]
    fn decode(_: &mut &[u8]) -> Result<Self, Malformed> {
        Ok(())
    }
}

macro_rules! tuple {
    ($($name:ident)*) => {
        impl<$($name: Codec),*> Codec for ($($name,)*) {
            #[cfg_attr(feature = "alloc", inline)]
            fn encode<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
                #[allow(non_snake_case, reason = "a field has the name of its type")]
                let ($($name,)*) = self;
                $($name.encode(sink)?;)*
                Ok(())
            }
            #[cfg_attr(feature = "alloc", inline)]
            fn decode(bytes: &mut &[u8]) -> Result<Self, Malformed> {
                Ok(($($name::decode(bytes)?,)*))
            }
        }
    };
}
tuple!(A);
tuple!(A B);
tuple!(A B C);
tuple!(A B C D);
tuple!(A B C D E);
tuple!(A B C D E F);
tuple!(A B C D E F G);
tuple!(A B C D E F G H);

impl Codec for crate::id::EntryId {
    #[cfg_attr(feature = "alloc", inline)]
    fn encode<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        self.term.encode(sink)?;
        self.index.encode(sink)
    }
    #[cfg_attr(feature = "alloc", inline)]
    fn decode(bytes: &mut &[u8]) -> Result<Self, Malformed> {
        Ok(Self { term: Codec::decode(bytes)?, index: Codec::decode(bytes)? })
    }
}

impl Codec for crate::id::Digest {
    #[cfg_attr(feature = "alloc", inline)]
    fn encode<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        sink.put(self.bytes())
    }
    #[cfg_attr(feature = "alloc", inline)]
    fn decode(bytes: &mut &[u8]) -> Result<Self, Malformed> {
        take(bytes, 32)?.try_into().map(Self::new).map_err(|_| Malformed)
    }
}

impl Codec for crate::id::Slot {
    #[cfg_attr(feature = "alloc", inline)]
    fn encode<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        self.number().encode(sink)
    }
    #[cfg_attr(feature = "alloc", inline)]
    fn decode(bytes: &mut &[u8]) -> Result<Self, Malformed> {
        u8::decode(bytes).map(Self::new)
    }
}

impl Codec for crate::id::Members {
    #[cfg_attr(feature = "alloc", inline)]
    fn encode<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        self.bits().encode(sink)
    }
    #[cfg_attr(feature = "alloc", inline)]
    fn decode(bytes: &mut &[u8]) -> Result<Self, Malformed> {
        u32::decode(bytes).map(Self::from_bits)
    }
}

impl<T: Codec> Codec for Option<T> {
    #[cfg_attr(feature = "alloc", inline)]
    fn encode<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        match self {
            None => 0_u8.encode(sink),
            Some(value) => {
                1_u8.encode(sink)?;
                value.encode(sink)
            }
        }
    }
    #[cfg_attr(feature = "alloc", inline)]
    fn decode(bytes: &mut &[u8]) -> Result<Self, Malformed> {
        match u8::decode(bytes)? {
            0 => Ok(None),
            1 => T::decode(bytes).map(Some),
            _ => Err(Malformed),
        }
    }
}

impl<T: Codec, E: Codec> Codec for Result<T, E> {
    #[cfg_attr(feature = "alloc", inline)]
    fn encode<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        match self {
            Ok(value) => {
                0_u8.encode(sink)?;
                value.encode(sink)
            }
            Err(error) => {
                1_u8.encode(sink)?;
                error.encode(sink)
            }
        }
    }
    #[cfg_attr(feature = "alloc", inline)]
    fn decode(bytes: &mut &[u8]) -> Result<Self, Malformed> {
        match u8::decode(bytes)? {
            0 => T::decode(bytes).map(Ok),
            1 => E::decode(bytes).map(Err),
            _ => Err(Malformed),
        }
    }
}

/// Counts bytes.
#[derive(Clone, Copy, Default)]
pub(crate) struct Count(pub(crate) usize);

impl Count {
    /// The length of a value's encoding.
    pub(crate) fn of<T: Codec>(value: &T) -> usize {
        let mut count = Self::default();
        // It counts any number of bytes.
        let _ = value.encode(&mut count);
        count.0
    }
}

impl Sink for Count {
    #[inline]
    fn put(&mut self, bytes: &[u8]) -> Result<(), NoRoom> {
        self.0 = self.0.saturating_add(bytes.len());
        Ok(())
    }
}

impl<const N: usize> Sink for crate::bounded::List<u8, N> {
    #[cfg_attr(feature = "alloc", inline(always))]
    fn put(&mut self, bytes: &[u8]) -> Result<(), NoRoom> {
        self.extend(bytes).map_err(|_| NoRoom)
    }
}

/// A 64-bit digest that tells equal bytes from others that came about by accident. It is no
/// defence against a liar: Byzantine groups use the host's hash.
///
/// FNV-1a over eight bytes at a time, finished with `SplitMix64`'s mixer.
#[must_use]
pub fn digest(bytes: &[u8]) -> u64 {
    let (mut it, (words, rest)) = (Digester::new(bytes.len()), bytes.as_chunks());
    for word in words {
        it.mix(u64::from_le_bytes(*word));
    }
    if !rest.is_empty() {
        it.mix(rest.iter().rfold(0, |word, byte| word << 8 | u64::from(*byte)));
    }
    it.finish()
}

/// Makes the [`digest`] of bytes that come in pieces.
pub(crate) struct Digester {
    hash: u64,
    /// The word that is not whole yet, and how many bits it has.
    word: u64,
    bits: u32,
}

impl Digester {
    #[inline]
    pub(crate) const fn new(length: usize) -> Self {
        Self { hash: 0xcbf2_9ce4_8422_2325 ^ length as u64, word: 0, bits: 0 }
    }

    #[inline]
    const fn mix(&mut self, word: u64) {
        let hash = (self.hash ^ word).wrapping_mul(0x0000_0100_0000_01b3);
        *self = Self { hash: hash ^ hash >> 29, word: 0, bits: 0 };
    }

    #[inline]
    pub(crate) fn finish(mut self) -> u64 {
        if self.bits > 0 {
            self.mix(self.word);
        }
        crate::rng::Rng::new(self.hash).draw()
    }
}

impl Sink for Digester {
    fn put(&mut self, bytes: &[u8]) -> Result<(), NoRoom> {
        for byte in bytes {
            self.word |= u64::from(*byte).wrapping_shl(self.bits);
            self.bits = self.bits.wrapping_add(8);
            if self.bits == u64::BITS {
                self.mix(self.word);
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_truncated_value_is_malformed_and_takes_nothing() {
        let mut bytes: &[u8] = &[1, 2, 3];
        assert_eq!(u32::decode(&mut bytes), Err(Malformed));
        assert_eq!(bytes, [1, 2, 3]);
        assert_eq!(Option::<u8>::decode(&mut [2, 0].as_slice()), Err(Malformed));
    }

    #[test]
    fn the_form_of_a_number_is_fixed() {
        let mut list: crate::bounded::List<u8, 16> = crate::bounded::List::new();
        Some(0x0102_0304_u32).encode(&mut list).unwrap();
        assert_eq!(&*list, &[1, 4, 3, 2, 1]);
        assert_eq!(u64::MAX.encode(&mut list).and(u64::MAX.encode(&mut list)), Err(NoRoom));
    }

    #[test]
    fn the_digest_is_golden_and_sees_every_byte() {
        assert_eq!(digest(b""), 0xc381_7c01_6ba4_ff30);
        let base = digest(b"quorate!x");
        assert_eq!(base, 0x162d_9668_483b_421a);
        for position in 0..9 {
            let mut other = *b"quorate!x";
            other[position] ^= 1;
            assert_ne!(digest(&other), base);
        }
    }
}
