//! The commands of the data, and the responses.

use super::{Place, Text};
use crate::codec::{Codec, Malformed, NoRoom, Sink};
use crate::crdt::{Delta, Error};
use crate::lease::Name;
use crate::rules::RulesNumber;

/// A change of the data.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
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
#[non_exhaustive]
pub enum Response {
    /// The counter after the change.
    Count(i64),
    /// The change was made.
    Done,
    /// The change was not made.
    Refused(Error),
}

impl Codec for Command {
    fn encode<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        match self {
            Self::Add { name, amount } => {
                0_u8.encode(sink)?;
                name.encode(sink)?;
                amount.encode(sink)
            }
            Self::Write { name, text } => {
                1_u8.encode(sink)?;
                name.encode(sink)?;
                text.encode(sink)
            }
            Self::Insert { name, element } => {
                2_u8.encode(sink)?;
                name.encode(sink)?;
                element.encode(sink)
            }
            Self::Remove { name, element } => {
                3_u8.encode(sink)?;
                name.encode(sink)?;
                element.encode(sink)
            }
            Self::Delete { name } => {
                4_u8.encode(sink)?;
                name.encode(sink)
            }
            Self::Merge(delta) => {
                5_u8.encode(sink)?;
                delta.encode(sink)
            }
            Self::Resize { room } => {
                6_u8.encode(sink)?;
                room.encode(sink)
            }
            Self::RaiseRules { to } => {
                7_u8.encode(sink)?;
                to.encode(sink)
            }
            Self::SetLimit { bytes } => (8_u8, *bytes).encode(sink),
        }
    }

    fn decode(bytes: &mut &[u8]) -> Result<Self, Malformed> {
        Ok(match u8::decode(bytes)? {
            0 => Self::Add { name: Codec::decode(bytes)?, amount: Codec::decode(bytes)? },
            1 => Self::Write { name: Codec::decode(bytes)?, text: Codec::decode(bytes)? },
            2 => Self::Insert { name: Codec::decode(bytes)?, element: Codec::decode(bytes)? },
            3 => Self::Remove { name: Codec::decode(bytes)?, element: Codec::decode(bytes)? },
            4 => Self::Delete { name: Codec::decode(bytes)? },
            5 => Self::Merge(Codec::decode(bytes)?),
            6 => Self::Resize { room: Codec::decode(bytes)? },
            7 => Self::RaiseRules { to: Codec::decode(bytes)? },
            8 => Self::SetLimit { bytes: Codec::decode(bytes)? },
            _ => return Err(Malformed),
        })
    }
}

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
