//! The core's [`Codec`] for every type that implements serde's traits.

use super::round_trip;
use quorate::codec::{Codec, Malformed, NoRoom, Sink};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// Encodes a type that implements serde's traits, in the format of
/// [postcard](https://postcard.jamesmunns.com). Use it for the responses of a state machine, or for its
/// state.
///
/// - `HashMap` and `HashSet` do not have one encoding: equal values can be encoded in different orders. Use
///   `BTreeMap` and `BTreeSet` in what a group replicates.
/// - postcard does not write field names. It cannot decode types with `#[serde(flatten)]`,
///   `#[serde(untagged)]`, `#[serde(tag = "...")]` or `#[serde(skip_serializing_if = "...")]`.
/// - A field that only one direction skips is misread, and so is each variant after one with `#[serde(skip)]`.
#[derive(
    Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default, Serialize, Deserialize,
)]
#[serde(transparent)]
pub struct Serde<T>(pub T);

impl<T: Serialize + DeserializeOwned> Codec for Serde<T> {
    /// # Errors
    /// [`NoRoom`], also if the value would not decode as itself. The log then names the part at fault.
    fn encode<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        let bytes = round_trip::encode(&self.0);
        sink.put(
            &bytes
                .inspect_err(|why| round_trip::report("a value is not encoded", why))
                .map_err(|_| NoRoom)?,
        )
    }
    fn decode(bytes: &mut &[u8]) -> Result<Self, Malformed> {
        let (value, rest) = postcard::take_from_bytes(bytes).map_err(|_| Malformed)?;
        *bytes = rest;
        Ok(Self(value))
    }
}

/// Encodes a borrowed value as [`Serde`] does, without its check.
pub(crate) fn encode<S: Sink + ?Sized>(value: &impl Serialize, sink: &mut S) -> Result<(), NoRoom> {
    sink.put(&postcard::to_stdvec(value).map_err(|_| NoRoom)?)
}

/// What a client is told instead of a response that cannot be decoded.
pub(crate) const RESPONSE_LOST: &str = "the command has taken effect, and serde cannot decode its response as it was encoded; \
    correct the type that the log of the node names";

/// Decodes all of these bytes.
pub(crate) fn decode_whole<T: DeserializeOwned>(bytes: &[u8]) -> postcard::Result<T> {
    match postcard::take_from_bytes(bytes)? {
        (value, []) => Ok(value),
        _ => Err(postcard::Error::DeserializeBadEncoding),
    }
}

/// Why a request is refused at which serde has failed.
pub(crate) fn unreadable_request(error: &postcard::Error) -> String {
    format!(
        "serde cannot decode the request ({error}); use the same types as the nodes, and none that needs names or tags in its encoding, \
         such as `serde_json::Value`, `flatten`, `untagged` or `skip_serializing_if`"
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate::codec::decode_all;

    #[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
    enum Shape {
        Point,
        Named { name: String, corners: Vec<(i32, i32)> },
    }

    #[test]
    fn a_serde_type_is_decoded_from_between_other_values() {
        let shape = Shape::Named { name: "square".to_owned(), corners: vec![(0, 0), (-1, 300)] };
        let value = (7_u8, Serde(shape), Serde(Shape::Point), 9_u64);
        let mut bytes = Vec::new();
        value.encode(&mut bytes).unwrap();
        assert_eq!(decode_all(&bytes), Ok(value));
        for length in 0..bytes.len() {
            let part = decode_all::<(u8, Serde<Shape>, Serde<Shape>, u64)>(&bytes[..length]);
            assert_eq!(part, Err(Malformed), "the first {length} bytes");
        }
    }
}
