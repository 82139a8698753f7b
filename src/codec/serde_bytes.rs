//! A document, or a part of one, as a string of bytes for serde.

use super::{Codec, decode_all};
use crate::bounded::List;
use crate::limits::{DOCUMENT, inline};
use core::fmt;
use core::marker::PhantomData;
use serde::de::{Deserializer, Error, SeqAccess, Visitor};
use serde::ser::Serializer;

/// On a board it has room for the values, their history, and the parts that wait.
type Buffer = List<u8, { inline(4 * DOCUMENT) }>;

pub(crate) fn serialize<S: Serializer>(value: &impl Codec, to: S) -> Result<S::Ok, S::Error> {
    let mut bytes = Buffer::new();
    value.encode(&mut bytes).map_err(|_| serde::ser::Error::custom("too large"))?;
    to.serialize_bytes(&bytes)
}

pub(crate) fn deserialize<'de, T: Codec, D: Deserializer<'de>>(from: D) -> Result<T, D::Error> {
    from.deserialize_bytes(Encoded(PhantomData))
}

struct Encoded<T>(PhantomData<T>);

impl<'de, T: Codec> Visitor<'de> for Encoded<T> {
    type Value = T;
    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the encoding of a part of a document")
    }
    fn visit_bytes<E: Error>(self, bytes: &[u8]) -> Result<T, E> {
        decode_all(bytes).map_err(|_| E::custom("no part of a document"))
    }
    // Formats for people write bytes as a list of numbers.
    fn visit_seq<A: SeqAccess<'de>>(self, mut from: A) -> Result<T, A::Error> {
        let mut bytes = Buffer::new();
        while let Some(byte) = from.next_element()? {
            bytes.push(byte).map_err(|_| A::Error::custom("too large"))?;
        }
        self.visit_bytes(&bytes)
    }
}
