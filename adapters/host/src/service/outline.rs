//! Shows a [`Watcher`] each part of a value that serde encodes.

use super::fingerprint::mix;
use serde::ser::{self, Serialize};
use std::fmt::{self, Display};

pub(super) type Name = &'static str;

/// A struct, or a variant of an enum. A tuple and the entry of a map have no name.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub(super) struct Owner {
    pub(super) name: Name,
    pub(super) variant: Option<Name>,
}

/// What a value shows. A newtype shows only its content.
#[derive(Clone, Copy)]
pub(super) enum Sight {
    /// A primitive, with its value or a hash of that.
    Plain {
        kind: Name,
        value: u64,
    },
    Bytes {
        hash: u64,
    },
    Option {
        is_some: bool,
    },
    /// Also a set, and a map as a list of pairs.
    List,
    Variant {
        of: Owner,
        number: u32,
    },
    Field {
        of: Owner,
        nth: usize,
        name: Option<Name>,
    },
    /// A field that `skip_serializing_if` leaves out.
    Skipped {
        of: Owner,
        nth: usize,
        name: Name,
    },
    /// Follows the fields. A unit has only this.
    End {
        of: Owner,
        fields: usize,
    },
}

pub(super) trait Watcher {
    /// Where in the value a part is.
    type Place: Copy;

    /// Returns the place of the content.
    fn see(&mut self, at: Self::Place, sight: Sight) -> Self::Place;

    /// Gets the value of each [field](Sight::Field).
    #[inline]
    fn meet<T: Serialize + ?Sized>(&mut self, _of: Owner, _nth: usize, _field: &T) {}
}

/// Shows a value.
///
/// # Errors
/// The message with which the value refuses to be encoded.
#[inline]
pub(super) fn show<W: Watcher, T: Serialize + ?Sized>(
    value: &T,
    watcher: &mut W,
    at: W::Place,
) -> Result<(), Refusal> {
    value.serialize(Outline { watcher, at })
}

#[derive(Debug)]
pub(super) struct Refusal(String);

impl Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for Refusal {}

impl ser::Error for Refusal {
    fn custom<T: Display>(why: T) -> Self {
        Self(why.to_string())
    }
}

struct Outline<'a, W: Watcher> {
    watcher: &'a mut W,
    at: W::Place,
}

/// The fields of a struct, a tuple or a variant.
struct Fields<'a, W: Watcher> {
    outline: Outline<'a, W>,
    of: Owner,
    count: usize,
}

fn hash_of(bytes: &[u8]) -> u64 {
    let (words, rest) = bytes.as_chunks();
    let words = words.iter().map(|it| u64::from_le_bytes(*it));
    words.chain(rest.iter().map(|it| u64::from(*it))).fold(bytes.len() as u64, mix)
}

impl<'a, W: Watcher> Outline<'a, W> {
    #[inline]
    fn enter(self, sight: Sight) -> Self {
        Self { at: self.watcher.see(self.at, sight), watcher: self.watcher }
    }

    #[inline]
    fn fields(self, of: Owner) -> Fields<'a, W> {
        Fields { outline: self, of, count: 0 }
    }

    #[inline]
    fn variant(self, name: Name, number: u32, variant: Name) -> Fields<'a, W> {
        let of = Owner { name, variant: Some(variant) };
        self.enter(Sight::Variant { of, number }).fields(of)
    }

    #[inline]
    fn field<T: Serialize + ?Sized>(
        &mut self,
        of: Owner,
        nth: usize,
        name: Option<Name>,
        it: &T,
    ) -> Result<(), Refusal> {
        self.watcher.meet(of, nth, it);
        let at = self.watcher.see(self.at, Sight::Field { of, nth, name });
        show(it, self.watcher, at)
    }
}

impl<W: Watcher> Fields<'_, W> {
    #[inline]
    fn next<T: Serialize + ?Sized>(&mut self, name: Option<Name>, it: &T) -> Result<(), Refusal> {
        let nth = self.count;
        self.count += 1;
        self.outline.field(self.of, nth, name, it)
    }

    #[inline]
    fn finish(self) {
        self.outline.enter(Sight::End { of: self.of, fields: self.count });
    }
}

macro_rules! plain {
    ($($method:ident($of:ty) $kind:literal $value:expr;)*) => {$(
        #[inline]
        fn $method(self, it: $of) -> Result<(), Refusal> {
            self.enter(Sight::Plain { kind: $kind, value: $value(it) });
            Ok(())
        }
    )*};
}

impl<'a, W: Watcher> ser::Serializer for Outline<'a, W> {
    type Ok = ();
    type Error = Refusal;
    type SerializeSeq = Self;
    type SerializeMap = Self;
    type SerializeTuple = Fields<'a, W>;
    type SerializeTupleStruct = Fields<'a, W>;
    type SerializeTupleVariant = Fields<'a, W>;
    type SerializeStruct = Fields<'a, W>;
    type SerializeStructVariant = Fields<'a, W>;

    plain! {
        serialize_bool(bool) "bool" u64::from;
        serialize_char(char) "char" u64::from;
        serialize_u8(u8) "u8" u64::from;
        serialize_u16(u16) "u16" u64::from;
        serialize_u32(u32) "u32" u64::from;
        serialize_u64(u64) "u64" u64::from;
        serialize_u128(u128) "u128" |it: u128| hash_of(&it.to_le_bytes());
        serialize_i8(i8) "i8" |it| i64::from(it).cast_unsigned();
        serialize_i16(i16) "i16" |it| i64::from(it).cast_unsigned();
        serialize_i32(i32) "i32" |it| i64::from(it).cast_unsigned();
        serialize_i64(i64) "i64" i64::cast_unsigned;
        serialize_i128(i128) "i128" |it: i128| hash_of(&it.to_le_bytes());
        serialize_f32(f32) "f32" |it: f32| u64::from(it.to_bits());
        serialize_f64(f64) "f64" f64::to_bits;
        serialize_str(&str) "a string" |it: &str| hash_of(it.as_bytes());
    }

    fn serialize_bytes(self, it: &[u8]) -> Result<(), Refusal> {
        self.enter(Sight::Bytes { hash: hash_of(it) });
        Ok(())
    }

    fn serialize_none(self) -> Result<(), Refusal> {
        self.enter(Sight::Option { is_some: false });
        Ok(())
    }

    fn serialize_some<T: Serialize + ?Sized>(self, it: &T) -> Result<(), Refusal> {
        it.serialize(self.enter(Sight::Option { is_some: true }))
    }

    fn serialize_unit(self) -> Result<(), Refusal> {
        self.serialize_unit_struct("")
    }

    fn serialize_unit_struct(self, name: Name) -> Result<(), Refusal> {
        self.fields(Owner { name, variant: None }).finish();
        Ok(())
    }

    fn serialize_unit_variant(self, name: Name, number: u32, variant: Name) -> Result<(), Refusal> {
        self.variant(name, number, variant).finish();
        Ok(())
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(
        self,
        _: Name,
        it: &T,
    ) -> Result<(), Refusal> {
        it.serialize(self)
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        name: Name,
        number: u32,
        variant: Name,
        it: &T,
    ) -> Result<(), Refusal> {
        it.serialize(self.variant(name, number, variant).outline)
    }

    fn serialize_seq(self, _: Option<usize>) -> Result<Self, Refusal> {
        Ok(self.enter(Sight::List))
    }

    fn serialize_map(self, _: Option<usize>) -> Result<Self, Refusal> {
        Ok(self.enter(Sight::List))
    }

    fn serialize_tuple(self, _: usize) -> Result<Fields<'a, W>, Refusal> {
        Ok(self.fields(Owner::default()))
    }

    fn serialize_tuple_struct(self, name: Name, _: usize) -> Result<Fields<'a, W>, Refusal> {
        Ok(self.fields(Owner { name, variant: None }))
    }

    fn serialize_struct(self, name: Name, _: usize) -> Result<Fields<'a, W>, Refusal> {
        Ok(self.fields(Owner { name, variant: None }))
    }

    fn serialize_tuple_variant(
        self,
        name: Name,
        number: u32,
        variant: Name,
        _: usize,
    ) -> Result<Fields<'a, W>, Refusal> {
        Ok(self.variant(name, number, variant))
    }

    fn serialize_struct_variant(
        self,
        name: Name,
        number: u32,
        variant: Name,
        _: usize,
    ) -> Result<Fields<'a, W>, Refusal> {
        Ok(self.variant(name, number, variant))
    }

    fn is_human_readable(&self) -> bool {
        false
    }
}

impl<W: Watcher> ser::SerializeSeq for Outline<'_, W> {
    type Ok = ();
    type Error = Refusal;

    fn serialize_element<T: Serialize + ?Sized>(&mut self, it: &T) -> Result<(), Refusal> {
        show(it, self.watcher, self.at)
    }

    fn end(self) -> Result<(), Refusal> {
        Ok(())
    }
}

impl<W: Watcher> ser::SerializeMap for Outline<'_, W> {
    type Ok = ();
    type Error = Refusal;

    fn serialize_key<T: Serialize + ?Sized>(&mut self, it: &T) -> Result<(), Refusal> {
        self.field(Owner::default(), 0, None, it)
    }

    fn serialize_value<T: Serialize + ?Sized>(&mut self, it: &T) -> Result<(), Refusal> {
        self.field(Owner::default(), 1, None, it)
    }

    fn end(self) -> Result<(), Refusal> {
        Ok(())
    }
}

macro_rules! fields {
    ($($kind:ident: $method:ident($($name:ident)?) => $named:expr;)*) => {$(
        impl<W: Watcher> ser::$kind for Fields<'_, W> {
            type Ok = ();
            type Error = Refusal;

            #[inline]
            fn $method<T: Serialize + ?Sized>(&mut self, $($name: Name,)? it: &T) -> Result<(), Refusal> {
                self.next($named, it)
            }

            $(fn skip_field(&mut self, $name: Name) -> Result<(), Refusal> {
                let sight = Sight::Skipped { of: self.of, nth: self.count, name: $name };
                self.outline.watcher.see(self.outline.at, sight);
                Ok(())
            })?

            #[inline]
            fn end(self) -> Result<(), Refusal> {
                self.finish();
                Ok(())
            }
        }
    )*};
}

fields! {
    SerializeTuple: serialize_element() => None;
    SerializeTupleStruct: serialize_field() => None;
    SerializeTupleVariant: serialize_field() => None;
    SerializeStruct: serialize_field(name) => Some(name);
    SerializeStructVariant: serialize_field(name) => Some(name);
}
