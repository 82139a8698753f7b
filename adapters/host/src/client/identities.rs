//! How one client has several requests under way.
//!
//! Members execute a request only if its number is higher than all that its client has used, and hold the newest request of
//! each client. So a client has one request at a time. A program that wants more lists its key under several client IDs in the
//! files of all members: each ID is an identity with numbers of its own.

use crate::config::council::Config;
use crate::signing::{MOST_COMMAND, PublicKey};
use quorate::id::ClientId;
use std::fmt;
use std::time::Duration;

/// The IDs of the clients in a configuration that have this key.
#[must_use]
pub fn identities(config: &Config, key: &PublicKey) -> Vec<ClientId> {
    let has_key = |text: &str| text.parse::<PublicKey>().is_ok_and(|it| it == *key);
    config.clients.iter().filter(|it| has_key(&it.key)).map(|it| ClientId::new(it.id)).collect()
}

/// Why a request has no answer.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum NoAnswer {
    /// As many requests are under way as the client may have. This one had no effect.
    Busy {
        /// The most requests under way.
        limit: usize,
    },
    /// The request is longer than [`MOST_COMMAND`], or cannot be encoded. It had no effect.
    TooLong,
    /// Not enough members gave the same answer in time. The request took effect once or not at all.
    Unknown {
        /// How long the client has waited.
        within: Duration,
    },
    /// The request took effect, and its answer cannot be read.
    Unreadable,
    /// The client's certificate allows no commands, or the members would misread the request. The text says why. The request had no effect.
    Forbidden(String),
}

impl fmt::Display for NoAnswer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Busy { limit } => write!(
                f,
                "{limit} requests are under way, and the client may have no more; wait for one of them, or list its key under \
                 more client ids"
            ),
            Self::Forbidden(why) => f.write_str(why),
            Self::TooLong => write!(
                f,
                "the request is too long: a signed one may have {MOST_COMMAND} bytes, whatever `max_command_bytes` is; send a smaller \
                 one, such as a hash of the data"
            ),
            Self::Unknown { within } => write!(
                f,
                "not enough members gave the same answer within {within:?}; the request may have taken effect"
            ),
            Self::Unreadable => {
                f.write_str("the answer cannot be read; use the same version as the members")
            }
        }
    }
}

impl std::error::Error for NoAnswer {}
