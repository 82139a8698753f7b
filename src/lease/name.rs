//! Names of scopes and of holders: short text, stored inline.

use crate::codec::{Codec, Malformed, NoRoom, Sink, take};
use core::cmp::Ordering;
use core::fmt;

/// The name of a scope or of a holder: 1 to 47 bytes of UTF-8, ordered as text.
///
/// A client that restarts without the tokens of its leases should use another holder name. Include
/// an incarnation number in the name if this matters.
///
/// ```
/// # use quorate::lease::Name;
/// assert_eq!(Name::new("door")?.as_str(), "door");
/// assert!(Name::new("").is_err() && Name::new(&"x".repeat(48)).is_err());
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct Name {
    // The bytes beyond the length are zero, so their order is that of the text.
    bytes: [u8; Name::LONGEST],
    length: u8,
}

/// The text is not a valid name.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[non_exhaustive]
pub enum BadName {
    /// It is empty.
    Empty,
    /// It is longer than [`Name::LONGEST`].
    TooLong,
}

impl Name {
    /// The greatest length of a name in bytes.
    pub const LONGEST: usize = crate::limits::NAME;

    /// Creates a name from text.
    ///
    /// # Errors
    /// [`BadName`] if the text is empty or too long.
    #[inline]
    pub fn new(text: &str) -> Result<Self, BadName> {
        match text {
            "" => Err(BadName::Empty),
            text => Self::padded(text),
        }
    }

    /// The lowest name that begins with `prefix`. The prefix may be empty, and then the result is
    /// not a valid name.
    pub(super) fn padded(prefix: &str) -> Result<Self, BadName> {
        let mut bytes = [0; Self::LONGEST];
        bytes.get_mut(..prefix.len()).ok_or(BadName::TooLong)?.copy_from_slice(prefix.as_bytes());
        let length = u8::try_from(prefix.len()).map_err(|_| BadName::TooLong)?;
        Ok(Self { bytes, length })
    }

    /// The name as text.
    #[must_use]
    #[inline]
    pub fn as_str(&self) -> &str {
        core::str::from_utf8(self.as_bytes()).unwrap_or_default()
    }

    #[inline]
    fn as_bytes(&self) -> &[u8] {
        self.bytes.get(..usize::from(self.length)).unwrap_or_default()
    }
}

impl Ord for Name {
    /// Most names differ in their first eight bytes, for which no call to compare memory is needed.
    #[inline]
    fn cmp(&self, other: &Self) -> Ordering {
        let head = |it: &Self| it.bytes.first_chunk().copied().map(u64::from_be_bytes);
        let whole = || self.bytes.cmp(&other.bytes).then(self.length.cmp(&other.length));
        head(self).cmp(&head(other)).then_with(whole)
    }
}

impl PartialOrd for Name {
    #[inline]
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.as_str().fmt(f)
    }
}

impl fmt::Debug for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.as_str().fmt(f)
    }
}

impl fmt::Display for BadName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Empty => f.write_str("a name is not empty"),
            Self::TooLong => write!(f, "a name has at most {} bytes", Name::LONGEST),
        }
    }
}

impl core::error::Error for BadName {}

impl Codec for Name {
    fn encode<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        self.length.encode(sink)?;
        sink.put(self.as_bytes())
    }
    fn decode(bytes: &mut &[u8]) -> Result<Self, Malformed> {
        let length = u8::decode(bytes)?;
        let text = core::str::from_utf8(take(bytes, usize::from(length))?);
        Self::new(text.map_err(|_| Malformed)?).map_err(|_| Malformed)
    }
}

#[cfg(feature = "serde")]
impl serde::Serialize for Name {
    #[inline]
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.as_str())
    }
}

#[cfg(feature = "serde")]
impl<'de> serde::Deserialize<'de> for Name {
    #[inline]
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Text;
        impl serde::de::Visitor<'_> for Text {
            type Value = Name;
            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, "text of 1 to {} bytes", Name::LONGEST)
            }
            fn visit_str<E: serde::de::Error>(self, text: &str) -> Result<Name, E> {
                Name::new(text).map_err(E::custom)
            }
        }
        deserializer.deserialize_str(Text)
    }
}

#[cfg(feature = "arbitrary")]
impl<'a> arbitrary::Arbitrary<'a> for Name {
    fn arbitrary(input: &mut arbitrary::Unstructured<'a>) -> arbitrary::Result<Self> {
        let text: &str = input.arbitrary()?;
        let mut end = text.len().min(Self::LONGEST);
        while !text.is_char_boundary(end) {
            end = end.saturating_sub(1);
        }
        let text = text.get(..end).filter(|text| !text.is_empty()).unwrap_or("a");
        Self::new(text).map_err(|_| arbitrary::Error::IncorrectFormat)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::format;

    #[test]
    fn names_have_1_to_47_bytes_and_keep_their_text() {
        let longest = "a".repeat(Name::LONGEST);
        assert_eq!(Name::new(&longest).unwrap().as_str(), longest);
        assert_eq!(Name::new(&format!("{longest}a")), Err(BadName::TooLong));
        assert_eq!(Name::new(""), Err(BadName::Empty));
        assert_eq!(format!("{:>6}|{:?}", Name::new("é/1").unwrap(), "é/1"), "   é/1|\"é/1\"");
    }

    #[test]
    fn names_are_ordered_as_text_even_with_zero_bytes() {
        let mut texts = ["b", "a\0b", "a", "ab", "a\0", "é", "\0", "the same/b", "the same/a"];
        let mut names = texts.map(|text| Name::new(text).unwrap());
        texts.sort_unstable();
        names.sort_unstable();
        assert_eq!(names.map(|name| std::string::String::from(name.as_str())), texts);
    }

    #[test]
    fn bytes_of_invalid_names_are_malformed() {
        for bytes in [&[0][..], &[2, b'a'], &[1, 0xff], &[48; 60], &[]] {
            assert_eq!(Name::decode(&mut &*bytes), Err(Malformed), "{bytes:?}");
        }
        assert_eq!(Name::decode(&mut &[1, b'a'][..]), Ok(Name::new("a").unwrap()));
    }

    #[test]
    #[cfg(feature = "serde")]
    fn invalid_names_are_not_deserialized() {
        use serde::de::{Deserialize, IntoDeserializer, value::Error};
        let read =
            |text: &str| Name::deserialize(IntoDeserializer::<Error>::into_deserializer(text));
        assert_eq!(read("door"), Ok(Name::new("door").unwrap()));
        assert!(read("").is_err() && read(&"a".repeat(48)).is_err());
    }
}
