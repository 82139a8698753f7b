//! Commands and answers of two state machines in one type.
//!
//! Values of the first type keep their encoding. So clients and stored logs that know only the first type stay valid. The
//! first type must be an enum with fewer than a hundred variants.

use quorate::codec::{Codec, Malformed, NoRoom, Sink};
use serde::de::value::U32Deserializer;
use serde::de::{DeserializeOwned, DeserializeSeed, EnumAccess, Error, VariantAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::fmt;
use std::marker::PhantomData;

/// The number of the variant that contains a value of the second type.
const SECOND: u32 = 100;

/// A value of the first type, or of the second.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub enum Extended<A, B> {
    /// A value of the first type.
    First(A),
    /// A value of the second type.
    Second(B),
}

impl<A: fmt::Debug, B: fmt::Debug> fmt::Debug for Extended<A, B> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::First(first) => first.fmt(f),
            Self::Second(second) => second.fmt(f),
        }
    }
}

impl<A: Codec, B: Codec> Codec for Extended<A, B> {
    fn encode<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        match self {
            Self::First(first) => first.encode(sink),
            Self::Second(second) => {
                (SECOND as u8).encode(sink)?;
                second.encode(sink)
            }
        }
    }

    fn decode(bytes: &mut &[u8]) -> Result<Self, Malformed> {
        if bytes.first().is_some_and(|tag| u32::from(*tag) == SECOND) {
            *bytes = bytes.get(1..).unwrap_or_default();
            return B::decode(bytes).map(Self::Second);
        }
        A::decode(bytes).map(Self::First)
    }
}

impl<A: Serialize, B: Serialize> Serialize for Extended<A, B> {
    #[inline]
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::First(first) => first.serialize(to),
            Self::Second(second) => {
                to.serialize_newtype_variant("Extended", SECOND, "Second", second)
            }
        }
    }
}

impl<'de, A: DeserializeOwned, B: DeserializeOwned> Deserialize<'de> for Extended<A, B> {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        from.deserialize_enum("Extended", &["Second"], Either(PhantomData))
    }
}

struct Either<A, B>(PhantomData<(A, B)>);

impl<'de, A: DeserializeOwned, B: DeserializeOwned> Visitor<'de> for Either<A, B> {
    type Value = Extended<A, B>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a value of one of two types")
    }

    fn visit_enum<E: EnumAccess<'de>>(self, from: E) -> Result<Self::Value, E::Error> {
        let (number, content) = from.variant::<u32>()?;
        if number == SECOND {
            return content.newtype_variant().map(Extended::Second);
        }
        A::deserialize(Begun { number, content }).map(Extended::First)
    }
}

/// An enum of which the number of the variant was read already.
struct Begun<C> {
    number: u32,
    content: C,
}

impl<'de, C: VariantAccess<'de>> Deserializer<'de> for Begun<C> {
    type Error = C::Error;

    #[inline]
    fn deserialize_enum<T: Visitor<'de>>(
        self,
        _: &'static str,
        _: &'static [&'static str],
        visitor: T,
    ) -> Result<T::Value, C::Error> {
        visitor.visit_enum(self)
    }

    fn deserialize_any<T: Visitor<'de>>(self, _: T) -> Result<T::Value, C::Error> {
        Err(C::Error::custom("the first type is no enum"))
    }

    serde::forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string bytes byte_buf option unit
        unit_struct newtype_struct seq tuple tuple_struct map struct identifier ignored_any
    }
}

impl<'de, C: VariantAccess<'de>> EnumAccess<'de> for Begun<C> {
    type Error = C::Error;
    type Variant = C;

    #[inline]
    fn variant_seed<T: DeserializeSeed<'de>>(self, seed: T) -> Result<(T::Value, C), C::Error> {
        let number = U32Deserializer::new(self.number);
        Ok((seed.deserialize(number)?, self.content))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate::lease::{Command, Name};

    type Both = Extended<Command, String>;

    #[test]
    fn values_of_the_first_type_keep_their_encoding() {
        let release = Command::Renew {
            scope: Name::new("db").unwrap(),
            token: quorate::lease::Token::new(quorate::id::Index::new(7)),
        };
        for command in [Command::Expire, release] {
            let alone = postcard::to_stdvec(&command).unwrap();
            assert_eq!(postcard::to_stdvec(&Both::First(command)).unwrap(), alone);
            assert_eq!(postcard::from_bytes::<Both>(&alone), Ok(Both::First(command)));
        }
        let second = Both::Second("text".to_owned());
        let bytes = postcard::to_stdvec(&second).unwrap();
        assert_eq!(postcard::from_bytes::<Both>(&bytes), Ok(second));
        assert!(postcard::from_bytes::<Command>(&bytes).is_err());
    }
}
