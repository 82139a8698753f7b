//! Why a document refuses a change.

use core::fmt;

/// Why a document refuses a change. The document is as it was.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "arbitrary", derive(arbitrary::Arbitrary))]
#[non_exhaustive]
pub enum Error {
    /// Earlier changes are missing: some of the same actor, or one whose value is removed. Join those first.
    Gap,
    /// The document would have too many values, or too many bytes: remove something first. Or more members have changed it than
    /// it can know.
    Full,
    /// The change would remove more values at once than one part can name. Remove fewer at a time.
    TooManyRemoved,
    /// This dot is not above those of all earlier changes: take the [next](super::Document::next) one. Or its actor has retired, or no
    /// clock can have given it.
    UsedDot,
    /// The counter would leave the range of 64 bits with a sign.
    Overflow,
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Gap => "earlier changes are missing; send those first",
            Self::Full => "the document is full; remove something first",
            Self::TooManyRemoved => "too many values to remove at once; remove fewer at a time",
            Self::UsedDot => "this dot was used already; take the next one",
            Self::Overflow => {
                "the counter would leave the range of 64 bits; add less, or delete it"
            }
        })
    }
}

impl core::error::Error for Error {}
