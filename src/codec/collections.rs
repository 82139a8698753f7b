//! Strings, lists, maps and sets, for state machines that keep their state on the heap.
//!
//! The encoding of each begins with its length, a `u32`. Decoding allocates memory for the elements that it
//! has decoded, and not for the length that it has read. So a hostile peer cannot make a member allocate much
//! memory by sending a few bytes.

use super::{Codec, Malformed, NoRoom, Sink, take};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;

fn encode_length<S: Sink + ?Sized>(length: usize, sink: &mut S) -> Result<(), NoRoom> {
    u32::try_from(length).map_err(|_| NoRoom)?.encode(sink)
}

fn decode_length(bytes: &mut &[u8]) -> Result<usize, Malformed> {
    Ok(u32::decode(bytes)? as usize)
}

impl Codec for String {
    fn encode<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        encode_length(self.len(), sink)?;
        sink.put(self.as_bytes())
    }
    fn decode(bytes: &mut &[u8]) -> Result<Self, Malformed> {
        let length = decode_length(bytes)?;
        core::str::from_utf8(take(bytes, length)?).map(Self::from).map_err(|_| Malformed)
    }
}

const fn takes_bytes<T>() {
    assert!(size_of::<T>() > 0, "the encoding of a list element must take at least one byte");
}

/// The encoding of an element must take at least one byte. Otherwise a few bytes could stand for billions of
/// elements. A list of `()` does not compile.
impl<T: Codec> Codec for Vec<T> {
    fn encode<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        const { takes_bytes::<T>() };
        encode_length(self.len(), sink)?;
        T::encode_each(self, sink)
    }
    fn decode(bytes: &mut &[u8]) -> Result<Self, Malformed> {
        const { takes_bytes::<T>() };
        let length = decode_length(bytes)?;
        if length > bytes.len() { Err(Malformed) } else { T::decode_each(length, bytes) }
    }
}

/// The keys must rise from entry to entry, so that a map has only one encoding.
impl<K: Codec + Ord, V: Codec> Codec for BTreeMap<K, V> {
    fn encode<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        encode_length(self.len(), sink)?;
        self.iter().try_for_each(|(key, value)| {
            key.encode(sink)?;
            value.encode(sink)
        })
    }
    fn decode(bytes: &mut &[u8]) -> Result<Self, Malformed> {
        let mut map = Self::new();
        for _ in 0..decode_length(bytes)? {
            let (key, value) = Codec::decode(bytes)?;
            if map.last_key_value().is_some_and(|(last, _)| *last >= key) {
                return Err(Malformed);
            }
            map.insert(key, value);
        }
        Ok(map)
    }
}

/// The elements must rise, so that a set has only one encoding.
impl<T: Codec + Ord> Codec for BTreeSet<T> {
    fn encode<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        encode_length(self.len(), sink)?;
        self.iter().try_for_each(|element| element.encode(sink))
    }
    fn decode(bytes: &mut &[u8]) -> Result<Self, Malformed> {
        BTreeMap::<T, ()>::decode(bytes).map(|map| map.into_keys().collect())
    }
}

impl Sink for Vec<u8> {
    #[inline(always)]
    fn put(&mut self, bytes: &[u8]) -> Result<(), NoRoom> {
        self.extend_from_slice(bytes);
        Ok(())
    }
}
