//! The commands of the data, and the responses.

use super::{Place, Text};
use crate::codec::{Codec, Malformed, NoRoom, Sink};
use crate::crdt::{Delta, Error};
use crate::lease::Name;
use crate::rules::RulesNumber;

/// A change of the data.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "arbitrary", derive(arbitrary::Arbitrary))]
#[non_exhaustive]
#[allow(clippy::large_enum_variant, reason = "without an allocator, a part must be inline")]
pub enum Command {
    /// Adds to the counter of a name.
    Add {
        /// The name.
        name: Name,
        /// How much. May be negative.
        amount: i64,
    },
    /// Replaces the text of a name.
    Write {
        /// The name.
        name: Name,
        /// The text.
        text: Text,
    },
    /// Adds an element to the set of a name.
    Insert {
        /// The name.
        name: Name,
        /// The element.
        element: Text,
    },
    /// Removes an element from the set of a name. It stays if another member adds it at the same time.
    Remove {
        /// The name.
        name: Name,
        /// The element.
        element: Text,
    },
    /// Removes everything that a name has.
    Delete {
        /// The name.
        name: Name,
    },
    /// Joins changes that members have taken without a quorum.
    Merge(Delta<Place, Text>),
    /// Changes how much the state machine beside the data may hold, by its
    /// [`resize`](crate::StateMachine::resize). Refused if there is none, or if it cannot hold that much.
    Resize {
        /// The new limit.
        room: u32,
    },
    /// Raises the [rules number](crate::rules). Only hosts submit it.
    RaiseRules {
        /// The new number.
        to: RulesNumber,
    },
    /// Sets the [limit](crate::crdt::Document::limit) of the data. Needs rules 3, and is refused above
    /// [`LARGEST_DOCUMENT`](crate::limits::LARGEST_DOCUMENT).
    SetLimit {
        /// The new limit.
        bytes: u32,
    },
}

/// The response to a [`Command`].
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "arbitrary", derive(arbitrary::Arbitrary))]
#[non_exhaustive]
pub enum Response {
    /// The counter after the change.
    Count(i64),
    /// The change was made.
    Done,
    /// The change was not made.
    Refused(Error),
}

crate::impl_codec!(enum Command {
    0 => Add { name, amount },
    1 => Write { name, text },
    2 => Insert { name, element },
    3 => Remove { name, element },
    4 => Delete { name },
    5 => Merge(delta),
    6 => Resize { room },
    7 => RaiseRules { to },
    8 => SetLimit { bytes },
});

impl Codec for Response {
    fn encode<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        match self {
            Self::Count(count) => {
                0_u8.encode(sink)?;
                count.encode(sink)
            }
            Self::Done => 1_u8.encode(sink),
            Self::Refused(Error::Gap) => 2_u8.encode(sink),
            Self::Refused(Error::Full) => 3_u8.encode(sink),
            Self::Refused(Error::TooManyRemoved) => 4_u8.encode(sink),
            Self::Refused(Error::UsedDot) => 5_u8.encode(sink),
            Self::Refused(Error::Overflow) => 6_u8.encode(sink),
        }
    }

    fn decode(bytes: &mut &[u8]) -> Result<Self, Malformed> {
        Ok(match u8::decode(bytes)? {
            0 => Self::Count(i64::decode(bytes)?),
            1 => Self::Done,
            2 => Self::Refused(Error::Gap),
            3 => Self::Refused(Error::Full),
            4 => Self::Refused(Error::TooManyRemoved),
            5 => Self::Refused(Error::UsedDot),
            6 => Self::Refused(Error::Overflow),
            _ => return Err(Malformed),
        })
    }
}
