//! For `#[serde(with)]`: bytes are copied at once, and not one by one as a list of numbers. Postcard encodes both alike.

use quorate::bounded::List;
use serde::de::{Error, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::fmt;

pub(crate) fn serialize<S: Serializer>(bytes: &[u8], to: S) -> Result<S::Ok, S::Error> {
    to.serialize_bytes(bytes)
}

pub(crate) fn deserialize<'de, D: Deserializer<'de>, B: Bytes>(from: D) -> Result<B, D::Error> {
    from.deserialize_bytes(Appended(B::default()))
}

/// A collection of bytes.
pub(crate) trait Bytes: Default {
    /// Returns whether they fit.
    fn append(&mut self, bytes: &[u8]) -> bool;
}

impl Bytes for Vec<u8> {
    fn append(&mut self, bytes: &[u8]) -> bool {
        self.extend_from_slice(bytes);
        true
    }
}

impl<const N: usize> Bytes for List<u8, N> {
    fn append(&mut self, bytes: &[u8]) -> bool {
        self.extend(bytes).is_ok()
    }
}

struct Appended<B>(B);

impl<'de, B: Bytes> Visitor<'de> for Appended<B> {
    type Value = B;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("bytes within their limit")
    }

    fn visit_bytes<E: Error>(mut self, bytes: &[u8]) -> Result<B, E> {
        if self.0.append(bytes) { Ok(self.0) } else { Err(E::invalid_length(bytes.len(), &self)) }
    }

    /// For a format without bytes, such as JSON.
    fn visit_seq<A: SeqAccess<'de>>(mut self, mut all: A) -> Result<B, A::Error> {
        while let Some(byte) = all.next_element()? {
            self = Self(self.visit_bytes(&[byte])?);
        }
        Ok(self.0)
    }
}

/// The same for bytes that may be missing.
pub(crate) mod optional {
    use super::{Deserialize, Deserializer, Serialize, Serializer};

    struct Borrowed<'a>(&'a [u8]);

    impl Serialize for Borrowed<'_> {
        fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
            to.serialize_bytes(self.0)
        }
    }

    #[derive(Deserialize)]
    #[serde(transparent)]
    struct Owned(#[serde(with = "super")] Vec<u8>);

    #[allow(clippy::ref_option, reason = "serde passes a reference to the field")]
    pub(crate) fn serialize<S: Serializer>(
        bytes: &Option<Vec<u8>>,
        to: S,
    ) -> Result<S::Ok, S::Error> {
        bytes.as_deref().map(Borrowed).serialize(to)
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(
        from: D,
    ) -> Result<Option<Vec<u8>>, D::Error> {
        Ok(Option::<Owned>::deserialize(from)?.map(|it| it.0))
    }
}
