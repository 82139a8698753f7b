//! Hashes what serde shows of a value, so that members can compare states and responses.
//!
//! serde shows a `HashSet` as it shows a `Vec`, so the order in every sequence and map is ignored. A *budget* bounds the work: a collection
//! shares its budget among its items, and of a longer one only the length counts.

use serde::ser::{self, Serialize};
use std::fmt::{self, Display};

/// Values that are nested more deeply do not count. That bounds the work for a recursive type.
const DEPTH: u8 = 10;

/// The hash of a value, of which collections with up to `budget` items count.
#[inline]
pub(crate) fn of(value: &impl Serialize, budget: usize) -> u64 {
    Hasher { budget, depth: 0 }.hash(value)
}

#[inline]
pub(crate) const fn mix(hash: u64, word: u64) -> u64 {
    let it = (hash.rotate_left(23) ^ word).wrapping_add(1).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    it ^ (it >> 32)
}

#[derive(Clone, Copy)]
struct Hasher {
    budget: usize,
    depth: u8,
}

/// Ends the visit of a value. This number stands for it.
#[derive(Debug)]
struct Cut(u64);

impl Display for Cut {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the value is not hashed")
    }
}

impl std::error::Error for Cut {}

impl ser::Error for Cut {
    fn custom<T: Display>(_: T) -> Self {
        Self(0)
    }
}

/// The parts of a value. A map keeps the hash of its last key.
struct Parts {
    each: Hasher,
    hash: u64,
    key: u64,
}

impl Hasher {
    #[inline]
    fn hash<T: Serialize + ?Sized>(self, value: &T) -> u64 {
        value.serialize(self).unwrap_or_else(|it| it.0)
    }

    /// Begins a value whose parts share the budget in so many ways.
    #[inline]
    fn parts(self, shares: usize, hash: u64) -> Result<Parts, Cut> {
        let each = Self { budget: self.budget / shares.max(1), depth: self.depth + 1 };
        if each.budget == 0 || each.depth > DEPTH {
            Err(Cut(hash))
        } else {
            Ok(Parts { each, hash, key: 0 })
        }
    }
}

macro_rules! methods {
    ($($name:ident $(<$of:ident>)? ($this:ident $(, $argument:tt: $kind:ty)*) -> $result:ty = $body:expr;)*) => {$(
        #[inline]
        fn $name$(<$of: Serialize + ?Sized>)?($this $(, $argument: $kind)*) -> Result<$result, Cut> {
            $body
        }
    )*};
}

type Name = &'static str;

impl ser::Serializer for Hasher {
    type Ok = u64;
    type Error = Cut;
    type SerializeSeq = Parts;
    type SerializeTuple = Parts;
    type SerializeTupleStruct = Parts;
    type SerializeTupleVariant = Parts;
    type SerializeMap = Parts;
    type SerializeStruct = Parts;
    type SerializeStructVariant = Parts;

    methods! {
        serialize_bool(self, it: bool) -> u64 = Ok(it.into());
        serialize_char(self, it: char) -> u64 = Ok(it.into());
        serialize_u8(self, it: u8) -> u64 = Ok(it.into());
        serialize_u16(self, it: u16) -> u64 = Ok(it.into());
        serialize_u32(self, it: u32) -> u64 = Ok(it.into());
        serialize_u64(self, it: u64) -> u64 = Ok(it);
        serialize_u128(self, it: u128) -> u64 = Ok(mix((it >> 64) as u64, it as u64));
        serialize_i8(self, it: i8) -> u64 = self.serialize_i64(it.into());
        serialize_i16(self, it: i16) -> u64 = self.serialize_i64(it.into());
        serialize_i32(self, it: i32) -> u64 = self.serialize_i64(it.into());
        serialize_i64(self, it: i64) -> u64 = Ok(it.cast_unsigned());
        serialize_i128(self, it: i128) -> u64 = self.serialize_u128(it.cast_unsigned());
        serialize_f32(self, it: f32) -> u64 = self.serialize_f64(it.into());
        // Processors differ in the bits of a NaN.
        serialize_f64(self, it: f64) -> u64 = Ok(if it.is_nan() { u64::MAX } else { it.to_bits() });
        serialize_str(self, it: &str) -> u64 = self.serialize_bytes(it.as_bytes());
        serialize_none(self) -> u64 = Ok(0);
        serialize_some<T>(self, it: &T) -> u64 = Ok(mix(1, self.hash(it)));
        serialize_unit(self) -> u64 = Ok(0);
        serialize_unit_struct(self, _: Name) -> u64 = Ok(0);
        serialize_unit_variant(self, _: Name, nth: u32, _: Name) -> u64 = Ok(nth.into());
        serialize_newtype_struct<T>(self, _: Name, it: &T) -> u64 = it.serialize(self);
        serialize_newtype_variant<T>(self, _: Name, nth: u32, _: Name, it: &T) -> u64 = Ok(mix(nth.into(), self.hash(it)));
        serialize_seq(self, length: Option<usize>) -> Parts = length.map_or(Err(Cut(0)), |it| self.parts(it, it as u64));
        serialize_map(self, length: Option<usize>) -> Parts = self.serialize_seq(length);
        serialize_tuple(self, _: usize) -> Parts = self.parts(1, 0);
        serialize_tuple_struct(self, _: Name, _: usize) -> Parts = self.parts(1, 0);
        serialize_struct(self, _: Name, _: usize) -> Parts = self.parts(1, 0);
        serialize_tuple_variant(self, _: Name, nth: u32, _: Name, _: usize) -> Parts = self.parts(1, nth.into());
        serialize_struct_variant(self, _: Name, nth: u32, _: Name, _: usize) -> Parts = self.parts(1, nth.into());
    }

    /// Each unit of the budget pays for 16 bytes at the beginning.
    fn serialize_bytes(self, bytes: &[u8]) -> Result<u64, Cut> {
        let (words, rest) = bytes[..bytes.len().min(self.budget.saturating_mul(16))].as_chunks();
        let rest = rest.iter().fold(0, |word, it| word << 8 | u64::from(*it));
        Ok(words
            .iter()
            .fold(mix(bytes.len() as u64, rest), |hash, it| mix(hash, u64::from_le_bytes(*it))))
    }

    fn is_human_readable(&self) -> bool {
        false
    }
}

impl Parts {
    #[inline]
    const fn in_order(&mut self, part: u64) {
        self.hash = mix(self.hash, part);
    }

    #[inline]
    const fn in_any_order(&mut self, part: u64) {
        self.hash = self.hash.wrapping_add(mix(self.key, part));
    }

    #[inline]
    const fn as_key(&mut self, part: u64) {
        self.key = mix(0, part);
    }
}

macro_rules! parts {
    ($($kind:ident: $($name:ident($($key:ty)?) $how:ident),*;)*) => {$(
        impl ser::$kind for Parts {
            type Ok = u64;
            type Error = Cut;

            $(#[inline]
            fn $name<T: Serialize + ?Sized>(&mut self, $(_: $key,)? it: &T) -> Result<(), Cut> {
                self.$how(self.each.hash(it));
                Ok(())
            })*

            #[inline]
            fn end(self) -> Result<u64, Cut> {
                Ok(self.hash)
            }
        }
    )*};
}

parts! {
    SerializeSeq: serialize_element() in_any_order;
    SerializeMap: serialize_key() as_key, serialize_value() in_any_order;
    SerializeTuple: serialize_element() in_order;
    SerializeTupleStruct: serialize_field() in_order;
    SerializeTupleVariant: serialize_field() in_order;
    SerializeStruct: serialize_field(Name) in_order;
    SerializeStructVariant: serialize_field(Name) in_order;
}

#[cfg(test)]
mod tests {
    use super::of;

    #[test]
    fn the_order_in_collections_is_ignored_with_every_budget() {
        let lists = Vec::from_iter((0..20).map(|it| Vec::from_iter(0..it)));
        let reversed = Vec::from_iter(lists.iter().rev().map(|it| Vec::from_iter(it.iter().rev())));
        assert!((1..500).all(|budget| of(&lists, budget) == of(&reversed, budget)));
    }

    #[test]
    fn fields_count_beside_a_collection_that_is_too_long() {
        let hash = |field, item, budget| of(&(field, vec![item; 100]), budget);
        assert_ne!(hash(1, 1, 99), hash(2, 1, 99));
        assert_eq!(hash(1, 1, 99), hash(1, 2, 99));
        assert_ne!(hash(1, 1, 100), hash(1, 2, 100));
        assert_ne!(of(&(1, 2), 1), of(&(2, 1), 1));
    }
}
