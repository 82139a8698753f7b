//! Makes an encoded state long.

use serde::de::{Deserialize, Deserializer, Error, Visitor};
use serde::{Serialize, Serializer};
use std::fmt;

/// So many bytes in the encoding, and none in memory.
#[derive(Clone, Copy, Default)]
pub(super) struct Padding(pub(super) usize);

impl Serialize for Padding {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_bytes(&vec![7; self.0])
    }
}

impl<'de> Deserialize<'de> for Padding {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        from.deserialize_bytes(Length)
    }
}

struct Length;

impl Visitor<'_> for Length {
    type Value = Padding;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("bytes")
    }

    fn visit_bytes<E: Error>(self, bytes: &[u8]) -> Result<Padding, E> {
        Ok(Padding(bytes.len()))
    }
}
