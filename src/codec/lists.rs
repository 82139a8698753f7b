//! Arrays and bounded lists. A list begins with its length: one byte below 255, and otherwise that byte and a `u32`.

use super::{Codec, Malformed, NoRoom, Sink};
use crate::bounded::List;

const LONG: u8 = u8::MAX;

#[cfg_attr(feature = "alloc", inline(always))]
pub(crate) fn encode_list<T: Codec, S: Sink + ?Sized>(
    items: &[T],
    sink: &mut S,
) -> Result<(), NoRoom> {
    match u8::try_from(items.len()) {
        Ok(short) if short < LONG => short.encode(sink)?,
        _ => encode_long(items.len(), sink)?,
    }
    T::encode_each(items, sink)
}

fn encode_long<S: Sink + ?Sized>(length: usize, sink: &mut S) -> Result<(), NoRoom> {
    (LONG, u32::try_from(length).map_err(|_| NoRoom)?).encode(sink)
}

#[inline]
pub(crate) fn decode_length(bytes: &mut &[u8]) -> Result<usize, Malformed> {
    match u8::decode(bytes)? {
        LONG => Some(u32::decode(bytes)? as usize).filter(|it| *it >= LONG.into()).ok_or(Malformed),
        short => Ok(short.into()),
    }
}

impl<T: Codec, const N: usize> List<T, N> {
    /// Replaces the elements by those of an encoded list. The stack holds one element meanwhile, and no second list.
    #[cfg_attr(not(feature = "alloc"), inline(never))]
    pub(crate) fn decode_in_place(&mut self, bytes: &mut &[u8]) -> Result<(), Malformed> {
        self.clear();
        (0..decode_length(bytes)?)
            .try_for_each(|_| self.push(T::decode(bytes)?).map_err(|_| Malformed))
    }
}

impl<T: Codec, const N: usize> Codec for List<T, N> {
    fn encode<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        encode_list(self, sink)
    }

    fn decode(bytes: &mut &[u8]) -> Result<Self, Malformed> {
        let length = decode_length(bytes)?;
        if length > N { Err(Malformed) } else { Self::decode_items(length, bytes) }
    }
}

#[cfg(all(feature = "alloc", target_has_atomic = "ptr"))]
impl<const N: usize> Codec for crate::bounded::SharedBytes<N> {
    #[inline(always)]
    fn encode<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        encode_list(self, sink)
    }

    #[inline(always)]
    fn decode(bytes: &mut &[u8]) -> Result<Self, Malformed> {
        let length = decode_length(bytes)?;
        Self::copy_of(super::take(bytes, length)?).ok_or(Malformed)
    }
}

impl<T: Codec, const N: usize> Codec for [T; N] {
    fn encode<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        T::encode_each(self, sink)
    }

    fn decode(bytes: &mut &[u8]) -> Result<Self, Malformed> {
        List::<T, N>::decode_items(N, bytes)?.into_array().ok_or(Malformed)
    }
}
