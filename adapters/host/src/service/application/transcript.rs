//! Recovers the bytes from which postcard decodes a value.
//!
//! A `HashMap` does not encode as it was decoded, and members that hash a command must all hash the same bytes. serde shows no bytes, and a
//! command has no length in a log. So a [`Transcribed`] deserializer writes each primitive down again, in the order in which it arrives.

use crate::wire::frame::append;
use serde::de::{DeserializeSeed, EnumAccess, Error, MapAccess, SeqAccess, VariantAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};
use std::fmt;

/// A value, and its bytes if it may encode to others.
pub(super) struct Received<T>(pub(super) T, pub(super) Option<Vec<u8>>);

impl<'de, T: Serialize + Deserialize<'de>> Deserialize<'de> for Received<T> {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        if from.is_human_readable() {
            return T::deserialize(from).map(|it| Self(it, None));
        }
        let mut transcript = Transcript::default();
        let value = T::deserialize(Transcribed(from, &mut transcript))?;
        let Transcript { bytes, has_order } = transcript;
        let may_differ = has_order || !postcard::to_stdvec(&value).is_ok_and(|it| it == bytes);
        Ok(Self(value, may_differ.then_some(bytes)))
    }
}

#[derive(Default)]
struct Transcript {
    bytes: Vec<u8>,
    /// Whether there is a collection of several items that are more than bytes. One equal encoding of it could be luck.
    has_order: bool,
}

impl Transcript {
    fn put(&mut self, primitive: &impl Serialize) {
        // Encoding a primitive into memory cannot fail.
        let _ = append(primitive, &mut self.bytes);
    }

    /// Puts the number of items before those that begin here.
    fn put_count(&mut self, start: usize, count: usize) {
        let end = self.bytes.len();
        self.has_order |= count > 1 && end.saturating_sub(start) > count;
        self.put(&count);
        let added = self.bytes.len().saturating_sub(end);
        self.bytes.get_mut(start..).into_iter().for_each(|it| it.rotate_right(added));
    }
}

/// One of serde's helpers, which writes down what passes through it.
struct Transcribed<'a, T>(T, &'a mut Transcript);

/// The visitor of a sequence or a map. Unlike a tuple, these begin with the number of their items.
struct Counted<'a, V>(V, &'a mut Transcript);

/// Their items, and how many have passed.
struct Items<'a, A>(A, &'a mut Transcript, usize);

macro_rules! pass_on {
    ($wrap:ident: $($name:ident($($argument:ident: $of:ty),*))*) => {$(
        fn $name<V: Visitor<'de>>(self, $($argument: $of,)* visitor: V) -> Result<V::Value, Self::Error> {
            self.0.$name($($argument,)* $wrap(visitor, self.1))
        }
    )*};
}

type Name = &'static str;

impl<'de, D: Deserializer<'de>> Deserializer<'de> for Transcribed<'_, D> {
    type Error = D::Error;

    pass_on! { Counted: deserialize_seq() deserialize_map() }
    pass_on! { Transcribed:
        deserialize_any() deserialize_bool() deserialize_char() deserialize_f32() deserialize_f64()
        deserialize_i8() deserialize_i16() deserialize_i32() deserialize_i64() deserialize_i128()
        deserialize_u8() deserialize_u16() deserialize_u32() deserialize_u64() deserialize_u128()
        deserialize_str() deserialize_string() deserialize_bytes() deserialize_byte_buf()
        deserialize_option() deserialize_unit() deserialize_identifier() deserialize_ignored_any()
        deserialize_unit_struct(name: Name) deserialize_newtype_struct(name: Name)
        deserialize_tuple(length: usize) deserialize_tuple_struct(name: Name, length: usize)
        deserialize_struct(name: Name, fields: &'static [Name]) deserialize_enum(name: Name, variants: &'static [Name])
    }

    fn is_human_readable(&self) -> bool {
        false
    }
}

macro_rules! write_down {
    ($($name:ident($of:ty))*) => {$(
        fn $name<E: Error>(self, value: $of) -> Result<V::Value, E> {
            self.1.put(&value);
            self.0.$name(value)
        }
    )*};
}

impl<'de, V: Visitor<'de>> Visitor<'de> for Transcribed<'_, V> {
    type Value = V::Value;

    write_down! {
        visit_bool(bool) visit_char(char) visit_f32(f32) visit_f64(f64)
        visit_i8(i8) visit_i16(i16) visit_i32(i32) visit_i64(i64) visit_i128(i128)
        visit_u16(u16) visit_u32(u32) visit_u64(u64) visit_u128(u128)
        visit_str(&str) visit_borrowed_str(&'de str) visit_string(String)
        visit_bytes(&[u8]) visit_borrowed_bytes(&'de [u8]) visit_byte_buf(Vec<u8>)
    }

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.expecting(f)
    }

    fn visit_u8<E: Error>(self, value: u8) -> Result<V::Value, E> {
        self.1.bytes.push(value);
        self.0.visit_u8(value)
    }

    fn visit_unit<E: Error>(self) -> Result<V::Value, E> {
        self.0.visit_unit()
    }

    fn visit_none<E: Error>(self) -> Result<V::Value, E> {
        self.1.put(&false);
        self.0.visit_none()
    }

    fn visit_some<D: Deserializer<'de>>(self, from: D) -> Result<V::Value, D::Error> {
        self.1.put(&true);
        self.0.visit_some(Transcribed(from, self.1))
    }

    fn visit_newtype_struct<D: Deserializer<'de>>(self, from: D) -> Result<V::Value, D::Error> {
        self.0.visit_newtype_struct(Transcribed(from, self.1))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, fields: A) -> Result<V::Value, A::Error> {
        self.0.visit_seq(Items(fields, self.1, 0))
    }

    fn visit_enum<A: EnumAccess<'de>>(self, from: A) -> Result<V::Value, A::Error> {
        self.0.visit_enum(Transcribed(from, self.1))
    }
}

impl<'de, V: Visitor<'de>> Visitor<'de> for Counted<'_, V> {
    type Value = V::Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.expecting(f)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, from: A) -> Result<V::Value, A::Error> {
        let (start, mut items) = (self.1.bytes.len(), Items(from, self.1, 0));
        self.0.visit_seq(&mut items).inspect(|_| items.1.put_count(start, items.2))
    }

    fn visit_map<A: MapAccess<'de>>(self, from: A) -> Result<V::Value, A::Error> {
        let (start, mut items) = (self.1.bytes.len(), Items(from, self.1, 0));
        self.0.visit_map(&mut items).inspect(|_| items.1.put_count(start, items.2))
    }
}

impl<'de, S: DeserializeSeed<'de>> DeserializeSeed<'de> for Transcribed<'_, S> {
    type Value = S::Value;

    fn deserialize<D: Deserializer<'de>>(self, from: D) -> Result<S::Value, D::Error> {
        self.0.deserialize(Transcribed(from, self.1))
    }
}

impl<'de, A: SeqAccess<'de>> SeqAccess<'de> for Items<'_, A> {
    type Error = A::Error;

    fn next_element_seed<S: DeserializeSeed<'de>>(
        &mut self,
        seed: S,
    ) -> Result<Option<S::Value>, A::Error> {
        let item = self.0.next_element_seed(Transcribed(seed, self.1))?;
        self.2 += usize::from(item.is_some());
        Ok(item)
    }

    fn size_hint(&self) -> Option<usize> {
        self.0.size_hint()
    }
}

impl<'de, A: MapAccess<'de>> MapAccess<'de> for Items<'_, A> {
    type Error = A::Error;

    fn next_key_seed<S: DeserializeSeed<'de>>(
        &mut self,
        seed: S,
    ) -> Result<Option<S::Value>, A::Error> {
        self.0.next_key_seed(Transcribed(seed, self.1))
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, A::Error> {
        self.2 += 1;
        self.0.next_value_seed(Transcribed(seed, self.1))
    }

    fn size_hint(&self) -> Option<usize> {
        self.0.size_hint()
    }
}

impl<'a, 'de, A: EnumAccess<'de>> EnumAccess<'de> for Transcribed<'a, A> {
    type Error = A::Error;
    type Variant = Transcribed<'a, A::Variant>;

    fn variant_seed<S: DeserializeSeed<'de>>(
        self,
        seed: S,
    ) -> Result<(S::Value, Self::Variant), A::Error> {
        let (name, variant) = self.0.variant_seed(Transcribed(seed, &mut *self.1))?;
        Ok((name, Transcribed(variant, self.1)))
    }
}

impl<'de, A: VariantAccess<'de>> VariantAccess<'de> for Transcribed<'_, A> {
    type Error = A::Error;

    pass_on! { Transcribed: tuple_variant(length: usize) struct_variant(fields: &'static [Name]) }

    fn unit_variant(self) -> Result<(), A::Error> {
        self.0.unit_variant()
    }

    fn newtype_variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<S::Value, A::Error> {
        self.0.newtype_variant_seed(Transcribed(seed, self.1))
    }
}

#[cfg(test)]
#[allow(clippy::disallowed_types, reason = "their order is what is tested")]
mod tests {
    use super::*;
    use std::collections::{HashMap, HashSet};
    use std::ffi::CString;

    #[derive(PartialEq, Debug, Serialize, Deserialize)]
    struct Wrapped(char);

    #[derive(PartialEq, Debug, Serialize, Deserialize)]
    enum Shape {
        Unit,
        One(Wrapped),
        Many(i8, u8, i16, u16, i32, u32, i64, u64, i128, u128, f32, f64, bool),
        Named { text: Option<String>, bytes: CString, units: Vec<()>, set: HashSet<u8> },
    }

    #[test]
    fn every_shape_is_written_down_as_it_has_arrived() {
        let named = |text| Shape::Named {
            text,
            bytes: c"raw".into(),
            units: vec![(); 300],
            set: (0..200).collect(),
        };
        let many = Shape::Many(
            -1,
            200,
            -300,
            300,
            i32::MIN,
            7,
            -9,
            u64::MAX,
            i128::MIN,
            1 << 99,
            0.5,
            -2.5,
            true,
        );
        let shapes = [
            Shape::Unit,
            Shape::One(Wrapped('ß')),
            many,
            named(None),
            named(Some("text".to_owned())),
        ];
        let value: HashMap<u32, _> = (126..).zip(shapes).collect();
        let bytes = postcard::to_stdvec(&value).unwrap();
        let Received(read, kept) = postcard::from_bytes(&bytes).unwrap();
        assert_eq!((value, Some(bytes)), (read, kept));
    }

    #[test]
    fn texts_and_bytes_are_not_kept_twice() {
        let bytes = postcard::to_stdvec(&("text", vec![200_u8; 300])).unwrap();
        assert_eq!(postcard::from_bytes::<Received<(String, Vec<u8>)>>(&bytes).unwrap().1, None);
    }
}
