//! A `Deserializer` that follows a path into a type, and fails with what the type asks for there.
//!
//! It needs no value of a field to reach the next one. So a type that refuses to be traced hides only itself. In a tuple it needs a value
//! of each earlier element, which `samples.rs` guesses, or `examples.rs` provides.

use serde::de::{self, DeserializeSeed, Deserializer, IntoDeserializer as _, Visitor};
use std::any::type_name;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::{fmt, mem};

pub(super) type Names = &'static [&'static str];

/// Chooses a part of a type.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Step {
    /// An element of a tuple or a list, the content of an option, or the key or the value of a map.
    Nth(usize),
    Variant(usize),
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
    /// The type has made a value of so many bytes of the trial.
    Taken(usize),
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

/// The bytes from which the elements of a tuple that lie before the path are decoded.
#[derive(Clone, Copy)]
pub(super) enum Filler<'a> {
    /// Each element begins with the first of these.
    Same(&'a [u8]),
    /// For each step of the path, the encodings of the elements before it.
    Own(&'a [Vec<Vec<u8>>]),
}

#[derive(Clone, Copy)]
pub(super) struct Probe<'a> {
    pub(super) path: &'a [Step],
    pub(super) filler: Filler<'a>,
    /// With these bytes, the probe decodes the part at the end of the path.
    pub(super) trial: Option<&'a [u8]>,
    /// Through how many more newtypes it goes. One may contain itself.
    pub(super) wrappers: usize,
}

/// A type that a probe has entered.
struct Inside<'a> {
    step: Step,
    /// The filler at this step, and how many elements it has filled.
    filler: Filler<'a>,
    filled: usize,
    /// For the part that the step chooses.
    probe: Probe<'a>,
}

impl<'a> Probe<'a> {
    fn enter(self, here: Seen) -> Result<Inside<'a>, Seen> {
        let (step, path) = self.path.split_first().ok_or(here)?;
        let filler = match self.filler {
            Filler::Own([_, further @ ..]) => Filler::Own(further),
            other => other,
        };
        let probe = Self { path, filler, ..self };
        Ok(Inside { step: *step, filler: self.filler, filled: 0, probe })
    }

    /// Follows the rest of the path into a part.
    fn follow<T: DeserializeSeed<'a>>(self, seed: T) -> Seen {
        let Some(trial) = self.trial.filter(|_| self.path.is_empty()) else {
            return seed.deserialize(self).err().unwrap_or(Seen::Unknown);
        };
        let mut bytes = postcard::Deserializer::from_bytes(trial);
        let rest = seed.deserialize(&mut bytes).and_then(|_| bytes.finalize());
        rest.map_or(Seen::Unknown, |it| Seen::Taken(trial.len() - it.len()))
    }
}

/// Methods that only differ in what they see.
macro_rules! methods {
    ($($method:ident($($name:tt: $of:ty),*) => $visit:ident $seen:expr;)*) => {$(
        fn $method<V: Visitor<'a>>(self, $($name: $of,)* visitor: V) -> Result<V::Value, Seen> {
            visitor.$visit(self.enter($seen)?)
        }
    )*};
    ($($method:ident $seen:expr,)*) => {$(
        fn $method<V: Visitor<'a>>(self, _: V) -> Result<V::Value, Seen> {
            Err($seen)
        }
    )*};
}

impl<'a> Deserializer<'a> for Probe<'a> {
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

    fn deserialize_option<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, Seen> {
        visitor.visit_some(self.enter(Seen::Option)?.probe)
    }

    fn deserialize_newtype_struct<V: Visitor<'a>>(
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

impl<'a> de::VariantAccess<'a> for Probe<'a> {
    type Error = Seen;

    fn unit_variant(self) -> Result<(), Seen> {
        Err(Seen::Tuple(0))
    }

    fn newtype_variant_seed<T: DeserializeSeed<'a>>(self, seed: T) -> Result<T::Value, Seen> {
        Err(self.follow(seed))
    }

    methods! {
        tuple_variant(length: usize) => visit_seq Seen::Tuple(length);
        struct_variant(names: Names) => visit_map Seen::StructVariant(names);
    }
}

impl<'a> Inside<'a> {
    /// Names the field or variant of the step.
    fn identify<T: DeserializeSeed<'a>>(&self, seed: T) -> Result<T::Value, Seen> {
        match self.step {
            Step::Nth(nth) | Step::Variant(nth) => {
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

impl<'a> de::SeqAccess<'a> for Inside<'a> {
    type Error = Seen;

    fn next_element_seed<T: DeserializeSeed<'a>>(
        &mut self,
        seed: T,
    ) -> Result<Option<T::Value>, Seen> {
        if !matches!(self.step, Step::Nth(nth) if nth > self.filled) {
            return Err(self.probe.follow(seed));
        }
        let bytes = match self.filler {
            Filler::Same(bytes) => bytes,
            Filler::Own(all) => {
                all.first().and_then(|it| it.get(self.filled)).ok_or(Seen::Unknown)?
            }
        };
        self.filled += 1;
        let filled = seed.deserialize(&mut postcard::Deserializer::from_bytes(bytes));
        filled.map(Some).map_err(|_| Seen::Unknown)
    }
}

impl<'a> de::MapAccess<'a> for Inside<'a> {
    type Error = Seen;

    fn next_key_seed<K: DeserializeSeed<'a>>(&mut self, seed: K) -> Result<Option<K::Value>, Seen> {
        match self.step {
            Step::Nth(_) => de::SeqAccess::next_element_seed(self, seed),
            Step::Variant(_) | Step::Field(_) | Step::Meaning(_) => self.identify(seed).map(Some),
        }
    }

    fn next_value_seed<V: DeserializeSeed<'a>>(&mut self, seed: V) -> Result<V::Value, Seen> {
        Err(self.probe.follow(seed))
    }

    fn next_entry_seed<K: DeserializeSeed<'a>, V: DeserializeSeed<'a>>(
        &mut self,
        key: K,
        value: V,
    ) -> Result<Option<(K::Value, V::Value)>, Seen> {
        match self.step {
            Step::Nth(0) => self.next_value_seed(key).map(|_| None),
            _ => self.next_value_seed(value).map(|_| None),
        }
    }
}

impl<'a> de::EnumAccess<'a> for Inside<'a> {
    type Error = Seen;
    type Variant = Probe<'a>;

    fn variant_seed<T: DeserializeSeed<'a>>(self, seed: T) -> Result<(T::Value, Probe<'a>), Seen> {
        Ok((self.identify(seed)?, self.probe))
    }
}
