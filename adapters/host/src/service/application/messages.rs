//! The commands and responses of a [`Hosted`](super::Hosted) state, as they travel and are stored.
//!
//! An application's types need neither `Eq` nor `Hash`, so these compare their encodings.

use super::{Application, MERGEABLE_BYTES};
use crate::service::codec::{Serde, encode};
use quorate::codec::{Codec, Malformed, NoRoom, Sink};
use quorate::crdt::Delta;
use quorate::rules::RulesNumber;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::hash::{Hash, Hasher};

/// A command in the log of an application.
#[derive(Clone, Serialize, Deserialize)]
#[serde(bound = "")]
#[non_exhaustive]
#[doc(hidden)]
pub enum Command<A: Application> {
    /// The application's own.
    Own(A::Command),
    /// Merges what nodes have changed without a quorum.
    Merge(Delta<(), Vec<u8>>),
    /// Raises the [rules number](crate::service::rules).
    RaiseRules(RulesNumber),
}

/// The response to a [`Command`].
#[derive(Clone, Serialize, Deserialize)]
#[serde(bound = "")]
#[non_exhaustive]
#[doc(hidden)]
pub enum Response<A: Application> {
    /// The application has applied the command.
    Own(A::Response),
    /// The command was none of the application.
    Done,
    /// A critical command has arrived as a normal one.
    NotCertified,
    /// A node without a quorum cannot store the change.
    TooLarge,
    /// No other node could decode the change of a node without a quorum.
    Unreadable,
}

impl<A: Application> Response<A> {
    /// The response of the application.
    ///
    /// # Errors
    /// Why the command had no effect.
    pub fn own(self) -> Result<A::Response, String> {
        match self {
            Self::Own(response) => Ok(response),
            Self::Done => Err("a node has answered another command".to_owned()),
            Self::NotCertified => Err(
                "the command is critical, and has arrived as a normal one; send it signed, with the key of a client".to_owned(),
            ),
            Self::TooLarge => Err(format!(
                "the fields of the state that merge take more than {MERGEABLE_BYTES} bytes, so they change only with a quorum; \
                 try again when the group has one"
            )),
            Self::Unreadable => Err(
                "serde cannot encode and decode the state after this command; keep its types within the limits of `Serde`".to_owned(),
            ),
        }
    }
}

impl<A: Application> fmt::Debug for Command<A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Own(command) => command.fmt(f),
            Self::Merge(_) => f.write_str("Merge"),
            Self::RaiseRules(to) => write!(f, "RaiseRules({})", to.number()),
        }
    }
}

impl<A: Application> fmt::Debug for Response<A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Own(response) => response.fmt(f),
            Self::Done => f.write_str("Done"),
            Self::NotCertified => f.write_str("NotCertified"),
            Self::TooLarge => f.write_str("TooLarge"),
            Self::Unreadable => f.write_str("Unreadable"),
        }
    }
}

macro_rules! by_encoding {
    ($($name:ident),*) => {$(
        impl<A: Application> PartialEq for $name<A> {
            fn eq(&self, other: &Self) -> bool {
                postcard::to_stdvec(self) == postcard::to_stdvec(other)
            }
        }

        impl<A: Application> Eq for $name<A> {}

        impl<A: Application> Hash for $name<A> {
            fn hash<H: Hasher>(&self, to: &mut H) {
                postcard::to_stdvec(self).ok().hash(to);
            }
        }

        impl<A: Application> Codec for $name<A> {
            fn encode<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
                encode(self, sink)
            }

            fn decode(bytes: &mut &[u8]) -> Result<Self, Malformed> {
                Serde::decode(bytes).map(|it| it.0)
            }
        }
    )*};
}

by_encoding!(Command, Response);
