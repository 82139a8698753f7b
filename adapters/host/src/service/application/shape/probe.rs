//! A `Deserializer` that follows a path into a type, and fails with what the type asks for there.
//!
//! It needs no value of a field to reach the next one. So a type that refuses to be traced hides only itself.

use serde::de::{self, DeserializeSeed, Deserializer, IntoDeserializer as _, Visitor};
use std::any::type_name;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::{fmt, mem};

pub(super) type Names = &'static [&'static str];

/// Chooses a part of a type.
#[derive(Clone, Copy)]
pub(super) enum Step {
    /// An element, or a variant.
    Nth(usize),
    /// A field of a struct.
    Field(&'static str),
    /// Ends a path, and asks what this name of a field or variant stands for.
    Meaning(&'static str),
}

/// What a type asks for. Structs and enums come with their names in Rust.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Seen {
    Unknown,
    Plain(&'static str),
    Bytes,
    Option,
    List,
    Map,
    Tuple(usize),
    Struct(&'static str, Names),
    StructVariant(Names),
    Enum(&'static str, Names),
    /// The same for a name and its aliases.
    Meaning(u64),
}

impl fmt::Display for Seen {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the type is only traced")
    }
}

impl std::error::Error for Seen {}

impl de::Error for Seen {
    fn custom<T: fmt::Display>(_: T) -> Self {
        Self::Unknown
    }
}

#[derive(Clone, Copy)]
pub(super) struct Probe<'a> {
    pub(super) path: &'a [Step],
    /// The elements of a tuple that lie before the path are decoded from these bytes.
    pub(super) filler: &'static [u8],
    /// Through how many more newtypes it goes. One may contain itself.
    pub(super) wrappers: usize,
}

/// The next step, and the probe for that part.
struct Inside<'a>(Step, Probe<'a>);

impl<'a> Probe<'a> {
    fn enter(self, here: Seen) -> Result<Inside<'a>, Seen> {
        let (step, path) = self.path.split_first().ok_or(here)?;
        Ok(Inside(*step, Self { path, ..self }))
    }
}

/// Methods that only differ in what they see.
macro_rules! methods {
    ($($method:ident($($name:tt: $of:ty),*) => $visit:ident $seen:expr;)*) => {$(
        fn $method<V: Visitor<'static>>(self, $($name: $of,)* visitor: V) -> Result<V::Value, Seen> {
            visitor.$visit(self.enter($seen)?)
        }
    )*};
    ($($method:ident $seen:expr,)*) => {$(
        fn $method<V: Visitor<'static>>(self, _: V) -> Result<V::Value, Seen> {
            Err($seen)
        }
    )*};
}

impl Deserializer<'static> for Probe<'_> {
    type Error = Seen;

    methods! {
        deserialize_any Seen::Unknown, deserialize_ignored_any Seen::Unknown, deserialize_identifier Seen::Unknown,
        deserialize_bool Seen::Plain("bool"), deserialize_char Seen::Plain("char"), deserialize_unit Seen::Tuple(0),
        deserialize_u8 Seen::Plain("u8"), deserialize_i8 Seen::Plain("i8"),
        deserialize_u16 Seen::Plain("u16"), deserialize_i16 Seen::Plain("i16"),
        deserialize_u32 Seen::Plain("u32"), deserialize_i32 Seen::Plain("i32"),
        deserialize_u64 Seen::Plain("u64"), deserialize_i64 Seen::Plain("i64"),
        deserialize_u128 Seen::Plain("u128"), deserialize_i128 Seen::Plain("i128"),
        deserialize_f32 Seen::Plain("f32"), deserialize_f64 Seen::Plain("f64"),
        deserialize_str Seen::Plain("a string"), deserialize_string Seen::Plain("a string"),
        deserialize_bytes Seen::Bytes, deserialize_byte_buf Seen::Bytes,
    }

    methods! {
        deserialize_seq() => visit_seq Seen::List;
        deserialize_map() => visit_map Seen::Map;
        deserialize_unit_struct(_: &'static str) => visit_seq Seen::Tuple(0);
        deserialize_tuple(length: usize) => visit_seq Seen::Tuple(length);
        deserialize_tuple_struct(_: &'static str, length: usize) => visit_seq Seen::Tuple(length);
        deserialize_struct(_: &'static str, names: Names) => visit_map Seen::Struct(type_name::<V>(), names);
        deserialize_enum(_: &'static str, names: Names) => visit_enum Seen::Enum(type_name::<V>(), names);
    }

    fn deserialize_option<V: Visitor<'static>>(self, visitor: V) -> Result<V::Value, Seen> {
        visitor.visit_some(self.enter(Seen::Option)?.1)
    }

    fn deserialize_newtype_struct<V: Visitor<'static>>(
        self,
        _: &'static str,
        visitor: V,
    ) -> Result<V::Value, Seen> {
        let wrappers = self.wrappers.checked_sub(1).ok_or(Seen::Unknown)?;
        visitor.visit_newtype_struct(Self { wrappers, ..self })
    }

    fn is_human_readable(&self) -> bool {
        false
    }
}

impl de::VariantAccess<'static> for Probe<'_> {
    type Error = Seen;

    fn unit_variant(self) -> Result<(), Seen> {
        Err(Seen::Tuple(0))
    }

    fn newtype_variant_seed<T: DeserializeSeed<'static>>(self, seed: T) -> Result<T::Value, Seen> {
        seed.deserialize(self)
    }

    methods! {
        tuple_variant(length: usize) => visit_seq Seen::Tuple(length);
        struct_variant(names: Names) => visit_map Seen::StructVariant(names);
    }
}

impl Inside<'_> {
    /// Names the field or variant of the step.
    fn identify<T: DeserializeSeed<'static>>(&self, seed: T) -> Result<T::Value, Seen> {
        match self.0 {
            Step::Nth(nth) => {
                seed.deserialize(u32::try_from(nth).unwrap_or(u32::MAX).into_deserializer())
            }
            Step::Field(name) => seed.deserialize(name.into_deserializer()),
            // serde derives an enum of this name, with one variant for a name and all its aliases.
            Step::Meaning(name) if type_name::<T::Value>().ends_with("__Field") => {
                let meant = seed.deserialize(de::value::StrDeserializer::<Seen>::new(name))?;
                let mut hasher = DefaultHasher::new();
                mem::discriminant(&meant).hash(&mut hasher);
                Err(Seen::Meaning(hasher.finish()))
            }
            Step::Meaning(_) => Err(Seen::Unknown),
        }
    }
}

impl de::SeqAccess<'static> for Inside<'_> {
    type Error = Seen;

    fn next_element_seed<T: DeserializeSeed<'static>>(
        &mut self,
        seed: T,
    ) -> Result<Option<T::Value>, Seen> {
        let Step::Nth(before @ 1..) = &mut self.0 else {
            return seed.deserialize(self.1).and(Err(Seen::Unknown));
        };
        *before -= 1;
        let filled = seed.deserialize(&mut postcard::Deserializer::from_bytes(self.1.filler));
        filled.map(Some).map_err(|_| Seen::Unknown)
    }
}

impl de::MapAccess<'static> for Inside<'_> {
    type Error = Seen;

    fn next_key_seed<K: DeserializeSeed<'static>>(
        &mut self,
        seed: K,
    ) -> Result<Option<K::Value>, Seen> {
        match self.0 {
            Step::Nth(_) => de::SeqAccess::next_element_seed(self, seed),
            Step::Field(_) | Step::Meaning(_) => self.identify(seed).map(Some),
        }
    }

    fn next_value_seed<V: DeserializeSeed<'static>>(&mut self, seed: V) -> Result<V::Value, Seen> {
        seed.deserialize(self.1).and(Err(Seen::Unknown))
    }

    fn next_entry_seed<K: DeserializeSeed<'static>, V: DeserializeSeed<'static>>(
        &mut self,
        key: K,
        value: V,
    ) -> Result<Option<(K::Value, V::Value)>, Seen> {
        match self.0 {
            Step::Nth(0) => self.next_value_seed(key).map(|_| None),
            _ => self.next_value_seed(value).map(|_| None),
        }
    }
}

impl<'a> de::EnumAccess<'static> for Inside<'a> {
    type Error = Seen;
    type Variant = Probe<'a>;

    fn variant_seed<T: DeserializeSeed<'static>>(
        self,
        seed: T,
    ) -> Result<(T::Value, Probe<'a>), Seen> {
        Ok((self.identify(seed)?, self.1))
    }
}
