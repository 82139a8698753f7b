//! The commands and responses of a [`Hosted`](super::Hosted) state, as they travel and are stored.
//!
//! An application's types need neither `Eq` nor `Hash`, so these compare their encodings.

use super::transcript::Received;
use super::{Application, MERGEABLE_BYTES};
use crate::service::canonical::canonical;
use crate::service::codec::{RESPONSE_LOST, Serde, encode};
use crate::service::round_trip;
use quorate::codec::{Codec, Malformed, NoRoom, Sink};
use quorate::crdt::Delta;
use quorate::rules::RulesNumber;
use serde::de::DeserializeOwned;
use serde::ser::SerializeTuple as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::fmt;
use std::hash::{Hash, Hasher};

/// A command in the log of an application.
#[derive(Clone)]
#[non_exhaustive]
#[doc(hidden)]
pub enum Command<A: Application> {
    /// The application's own.
    Own(A::Command),
    /// Merges what nodes have changed without a quorum.
    Merge(Delta<(), Vec<u8>>),
    /// Raises the [rules number](crate::service::rules).
    RaiseRules(RulesNumber),
    /// The application's own, with the bytes in which it has arrived. It travels and is stored as an `Own` with these bytes.
    #[non_exhaustive]
    Received(A::Command, Box<[u8]>),
    /// Raises the rules number and the version.
    #[non_exhaustive]
    RaiseVersion(RulesNumber, u32),
}

impl<A: Application> Command<A> {
    /// The command of the application, if it is one.
    pub(crate) const fn own(&self) -> Option<&A::Command> {
        match self {
            Self::Own(own) | Self::Received(own, _) => Some(own),
            Self::Merge(_) | Self::RaiseRules(_) | Self::RaiseVersion(..) => None,
        }
    }

    /// Refuses a decoded command that its client may have meant as another one. Only one that encodes to other bytes can be that.
    #[inline]
    pub(super) fn check_arrived(&self) -> Result<(), String> {
        match self {
            Self::Received(own, bytes)
                if !postcard::to_stdvec(own).is_ok_and(|it| *it == **bytes) =>
            {
                round_trip::encode(own).map(drop)
            }
            _ => Ok(()),
        }
    }
}

/// Bytes that postcard writes as they are, without their length.
struct Verbatim<'a>(&'a [u8]);

impl Serialize for Verbatim<'_> {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let mut all = to.serialize_tuple(self.0.len())?;
        self.0.iter().try_for_each(|it| all.serialize_element(it))?;
        all.end()
    }
}

/// A [`Command`] as it travels.
#[derive(Serialize, Deserialize)]
#[serde(rename = "Command")]
enum Form<C, D> {
    Own(C),
    Merge(D),
    RaiseRules(RulesNumber),
    RaiseVersion(RulesNumber, u32),
}

impl<A: Application> Serialize for Command<A> {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let form = match self {
            Self::Received(_, bytes) if !to.is_human_readable() => {
                return Form::<_, ()>::Own(Verbatim(bytes)).serialize(to);
            }
            Self::Own(own) | Self::Received(own, _) => Form::Own(own),
            Self::Merge(part) => Form::Merge(part),
            Self::RaiseRules(number) => Form::RaiseRules(*number),
            Self::RaiseVersion(rules, to) => Form::RaiseVersion(*rules, *to),
        };
        form.serialize(to)
    }
}

impl<'de, A: Application> Deserialize<'de> for Command<A> {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        Ok(match Form::deserialize(from)? {
            Form::Own(Received(own, None)) => Self::Own(own),
            Form::Own(Received(own, Some(bytes))) => Self::Received(own, bytes.into()),
            Form::Merge(part) => Self::Merge(part),
            Form::RaiseRules(number) => Self::RaiseRules(number),
            // So no program applies the following entries by the wrong rules.
            Form::RaiseVersion(_, to) if to > A::version() => {
                return Err(serde::de::Error::custom("the version is that of a newer program"));
            }
            Form::RaiseVersion(rules, to) => Self::RaiseVersion(rules, to),
        })
    }
}

/// The response to a [`Command`].
#[derive(Clone, Deserialize)]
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
    /// The application has applied the command, and serde cannot decode its response.
    #[non_exhaustive]
    Lost,
    /// A node without a quorum has applied the command to a copy of its state, and has dropped that after a panic.
    #[non_exhaustive]
    Panicked,
}

fn is_readable<T: Serialize + DeserializeOwned>(response: &T) -> bool {
    let report = |why: &String| round_trip::report("the response to a command is lost", why);
    round_trip::encode_sorted(response).inspect_err(report).is_ok()
}

/// Sessions keep responses, so one that does not decode as itself would spoil a snapshot or a database.
impl<A: Application> Serialize for Response<A> {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let (index, name) = match self {
            Self::Own(own) if to.is_human_readable() || is_readable(own) => {
                return to.serialize_newtype_variant("Response", 0, "Own", &canonical(own));
            }
            Self::Done => (1, "Done"),
            Self::NotCertified => (2, "NotCertified"),
            Self::TooLarge => (3, "TooLarge"),
            Self::Unreadable => (4, "Unreadable"),
            Self::Own(_) | Self::Lost => (5, "Lost"),
            Self::Panicked => (6, "Panicked"),
        };
        to.serialize_unit_variant("Response", index, name)
    }
}

impl<A: Application> Response<A> {
    /// The response of the application.
    ///
    /// # Errors
    /// Why the command had no effect, or that its response is [lost](Self::Lost).
    pub fn own(self) -> Result<A::Response, String> {
        match self {
            Self::Own(response) => Ok(response),
            Self::Lost => Err(RESPONSE_LOST.to_owned()),
            Self::Panicked => Err("the application has panicked at a node without a quorum; correct its `apply`".to_owned()),
            Self::Done => Err("a node has answered another command".to_owned()),
            Self::NotCertified => Err(
                "the command is critical, and has arrived as a normal one; send it signed, with the key of a client".to_owned(),
            ),
            Self::TooLarge => Err(format!(
                "the fields of the state that merge take more than {MERGEABLE_BYTES} bytes, so they change only with a quorum; \
                 try again when the group has one"
            )),
            Self::Unreadable => Err(
                "serde cannot decode this command, or the state after it, as it was encoded; correct the type that the log of the node names".to_owned(),
            ),
        }
    }
}

impl<A: Application> fmt::Debug for Command<A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Own(command) | Self::Received(command, _) => command.fmt(f),
            Self::Merge(_) => f.write_str("Merge"),
            Self::RaiseRules(to) => write!(f, "RaiseRules({})", to.number()),
            Self::RaiseVersion(_, to) => write!(f, "RaiseVersion({to})"),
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
            Self::Lost => f.write_str("Lost"),
            Self::Panicked => f.write_str("Panicked"),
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
