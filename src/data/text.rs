//! Short texts.

use crate::bounded::List;
use crate::codec::{Codec, Malformed, NoRoom, Sink, take};
use crate::limits::TEXT;
use core::cmp::Ordering;
use core::fmt;

/// A text of at most [`TEXT`] bytes.
#[derive(Clone, PartialEq, Eq, Hash, Default)]
pub struct Text(List<u8, TEXT>);

/// The text is longer than [`TEXT`] bytes.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct TooLong;

impl fmt::Display for TooLong {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the text is longer than {TEXT} bytes")
    }
}

impl core::error::Error for TooLong {}

#[cfg(feature = "arbitrary")]
impl<'a> arbitrary::Arbitrary<'a> for Text {
    fn arbitrary(from: &mut arbitrary::Unstructured<'a>) -> arbitrary::Result<Self> {
        Ok(Self::new(from.arbitrary()?).unwrap_or_default())
    }
}

impl Text {
    /// A text.
    ///
    /// # Errors
    /// [`TooLong`].
    pub fn new(text: &str) -> Result<Self, TooLong> {
        let mut bytes = List::new();
        bytes.extend(text.as_bytes()).map_err(|_| TooLong)?;
        Ok(Self(bytes))
    }

    /// The text.
    #[must_use]
    pub fn as_str(&self) -> &str {
        core::str::from_utf8(&self.0).unwrap_or_default()
    }
}

impl Ord for Text {
    fn cmp(&self, other: &Self) -> Ordering {
        self.0.cmp(&other.0)
    }
}

impl PartialOrd for Text {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl fmt::Display for Text {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.as_str().fmt(f)
    }
}

impl fmt::Debug for Text {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.as_str().fmt(f)
    }
}

impl Codec for Text {
    fn encode<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        u16::try_from(self.0.len()).map_err(|_| NoRoom)?.encode(sink)?;
        sink.put(&self.0)
    }

    fn decode(bytes: &mut &[u8]) -> Result<Self, Malformed> {
        let length = u16::decode(bytes)?;
        let text = core::str::from_utf8(take(bytes, length.into())?).map_err(|_| Malformed)?;
        Self::new(text).map_err(|_| Malformed)
    }
}

#[cfg(feature = "serde")]
mod as_text {
    use super::Text;
    use core::fmt;
    use serde::de::{Deserialize, Deserializer, Error, Visitor};
    use serde::ser::{Serialize, Serializer};

    impl Serialize for Text {
        fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
            to.serialize_str(self.as_str())
        }
    }

    impl<'de> Deserialize<'de> for Text {
        fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
            from.deserialize_str(OneText)
        }
    }

    struct OneText;

    impl Visitor<'_> for OneText {
        type Value = Text;
        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("a short text")
        }
        fn visit_str<E: Error>(self, text: &str) -> Result<Text, E> {
            Text::new(text).map_err(E::custom)
        }
    }
}
