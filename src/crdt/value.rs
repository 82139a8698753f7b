//! What stands at a place of a document.

use super::Dot;
use crate::hlc::Stamp;

/// What stands at a place of a document.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "arbitrary", derive(arbitrary::Arbitrary))]
#[non_exhaustive]
pub enum Value<T> {
    /// One actor's share of a counter, before rules 3.
    Count(i64),
    /// Data in a register.
    Data(T),
    /// The place itself is an element of a set, or a flag that is set.
    Mark,
    /// One actor's share of a counter.
    #[non_exhaustive]
    Share {
        /// When the actor began this share.
        since: Stamp,
        /// What it has added since.
        sum: i64,
    },
    /// What was removed of another actor's share. If that actor has gone on adding, so much of its share does not count.
    #[non_exhaustive]
    Reset {
        /// The change that had written the share.
        of: Dot,
        /// When the actor began the share.
        since: Stamp,
        /// Its sum at that change.
        sum: i64,
    },
    /// Data in a register whose dot does not say when they were written, because some clock was ahead.
    #[non_exhaustive]
    Dated {
        /// When they were written.
        at: Stamp,
        /// The data.
        data: T,
    },
}

impl<T> Value<T> {
    /// The data, if this is data in a register.
    pub const fn data(&self) -> Option<&T> {
        match self {
            Self::Data(data) | Self::Dated { data, .. } => Some(data),
            _ => None,
        }
    }

    /// When the share with this dot was begun, and its sum. One from before rules 3 does not say whether it continues the one before.
    pub(super) const fn share(&self, dot: Dot) -> Option<(Stamp, i64)> {
        match *self {
            Self::Count(sum) => Some((dot.stamp, sum)),
            Self::Share { since, sum } => Some((since, sum)),
            _ => None,
        }
    }

    pub(super) const fn is_reset(&self) -> bool {
        matches!(self, Self::Reset { .. })
    }

    /// Whether version 0.1.0 cannot read it.
    pub(super) const fn is_new(&self) -> bool {
        !matches!(self, Self::Count(_) | Self::Data(_) | Self::Mark)
    }
}

crate::impl_codec!(enum Value<T> {
    0 => Count(share),
    1 => Data(data),
    2 => Mark,
    3 => Share { since, sum },
    4 => Reset { of, since, sum },
    5 => Dated { at, data },
});
