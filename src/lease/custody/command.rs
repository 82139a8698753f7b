//! The commands of a table whose leases can migrate, and their responses.

#[cfg(feature = "serde")]
use super::wire;
#[cfg(doc)]
use super::{Config, Custody};
use crate::codec::{Codec, Malformed, NoRoom, Sink};
use crate::hlc::Stamp;
use crate::id::ClientId;
use crate::lease::{self, Name, Token};
use crate::rules::RulesNumber;
use crate::time::Span;

/// A command for a [`Custody`].
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "serde", serde(from = "wire::FlatCommand", into = "wire::FlatCommand"))]
#[cfg_attr(feature = "arbitrary", derive(arbitrary::Arbitrary))]
#[non_exhaustive]
pub enum Command {
    /// A command for the lease table.
    Lease(lease::Command),
    /// Moves the lease of a scope to another holder, or grants a free scope. It takes effect only if PBFT has
    /// ordered it. To repeat it changes nothing and returns the present state.
    Migrate {
        /// The scope.
        scope: Name,
        /// The new holder.
        to: Name,
        /// The duration of the new lease, from the migration, from the claim and from each renewal.
        duration: Span,
    },
    /// Raises the [rules number](crate::rules). Only hosts submit it.
    RaiseRules {
        /// The new number.
        to: RulesNumber,
    },
    /// Like [`Migrate`](Self::Migrate), but only for the lease with this token. If the scope has none or another, the response is
    /// [`NotHeld`](lease::Response::NotHeld), or the present state if the new holder has the scope. It needs rules 2.
    MigrateHeld {
        /// The scope.
        scope: Name,
        /// The token of the lease that moves.
        token: Token,
        /// The new holder.
        to: Name,
        /// The duration of the new lease.
        duration: Span,
    },
    /// Says for which holder a client speaks from now on. It takes effect only as a critical command of client zero, in whose name a
    /// group's [charter](crate::group::Clients) submits it. Once client zero itself is listed, [`Config::holders`] counts no more. It
    /// needs rules 3.
    List {
        /// The client.
        client: ClientId,
        /// Its holder, or none.
        holder: Option<Name>,
    },
}

impl Codec for Command {
    fn encode<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        match *self {
            Self::Lease(command) => {
                0_u8.encode(sink)?;
                command.encode(sink)
            }
            Self::Migrate { scope, to, duration } => {
                1_u8.encode(sink)?;
                scope.encode(sink)?;
                to.encode(sink)?;
                duration.as_micros().encode(sink)
            }
            Self::RaiseRules { to } => {
                2_u8.encode(sink)?;
                to.encode(sink)
            }
            Self::MigrateHeld { scope, token, to, duration } => {
                3_u8.encode(sink)?;
                scope.encode(sink)?;
                token.encode(sink)?;
                to.encode(sink)?;
                duration.as_micros().encode(sink)
            }
            Self::List { client, holder } => (4_u8, client, holder).encode(sink),
        }
    }
    fn decode(bytes: &mut &[u8]) -> Result<Self, Malformed> {
        Ok(match u8::decode(bytes)? {
            0 => Self::Lease(Codec::decode(bytes)?),
            1 => Self::Migrate {
                scope: Name::decode(bytes)?,
                to: Name::decode(bytes)?,
                duration: u64::decode(bytes).map(Span::micros)?,
            },
            2 => Self::RaiseRules { to: Codec::decode(bytes)? },
            3 => Self::MigrateHeld {
                scope: Name::decode(bytes)?,
                token: Token::decode(bytes)?,
                to: Name::decode(bytes)?,
                duration: u64::decode(bytes).map(Span::micros)?,
            },
            4 => Self::List { client: Codec::decode(bytes)?, holder: Codec::decode(bytes)? },
            _ => return Err(Malformed),
        })
    }
}

/// The response to a command.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "serde", serde(from = "wire::FlatResponse", into = "wire::FlatResponse"))]
#[cfg_attr(feature = "arbitrary", derive(arbitrary::Arbitrary))]
#[non_exhaustive]
pub enum Response {
    /// The lease table's response to a [`Command::Lease`]. A migration gets it too, if the table refuses it
    /// with [`Full`](lease::Response::Full) or [`BadDuration`](lease::Response::BadDuration).
    Lease(lease::Response),
    /// The lease belongs to the new holder. Before the new holder may use it, it must acquire the scope.
    Migrated {
        /// The token of the new lease.
        token: Token,
        /// The duration of the new lease.
        duration: Span,
        /// When it expires if the new holder does not claim or renew it.
        expires_at: Stamp,
    },
    /// The present lease runs out first, and then passes to the new holder. No other request is needed. Watch
    /// the table for the grant, or repeat the request to learn the present state.
    Waiting {
        /// When the lease passes, at the latest. Grace periods after changes of leaders can postpone it.
        free_at: Stamp,
    },
    /// An earlier migration of the scope, to another holder, is not finished: the present lease has not run
    /// out, or the new holder has not claimed its lease. Try again later.
    Reserved {
        /// The holder to which the scope migrates.
        to: Name,
        /// When the present lease has run out, unless it is claimed or a grace period extends it.
        free_at: Stamp,
    },
    /// PBFT has not ordered the migration, so it had no effect. Send it again as a command that PBFT orders.
    NotCertified,
    /// The client speaks for no holder, so it cannot migrate leases. List it with one, or use another client.
    NotListed,
    /// The rules number is at least the one in the [`Command::RaiseRules`].
    RulesRaised,
    /// The [`Command::List`] has taken effect.
    Listed,
}

impl Codec for Response {
    fn encode<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        match *self {
            Self::Lease(response) => {
                0_u8.encode(sink)?;
                response.encode(sink)
            }
            Self::Migrated { token, duration, expires_at } => {
                1_u8.encode(sink)?;
                token.encode(sink)?;
                duration.as_micros().encode(sink)?;
                expires_at.encode(sink)
            }
            Self::Waiting { free_at } => {
                2_u8.encode(sink)?;
                free_at.encode(sink)
            }
            Self::Reserved { to, free_at } => {
                3_u8.encode(sink)?;
                to.encode(sink)?;
                free_at.encode(sink)
            }
            Self::NotCertified => 4_u8.encode(sink),
            Self::NotListed => 5_u8.encode(sink),
            Self::RulesRaised => 6_u8.encode(sink),
            Self::Listed => 7_u8.encode(sink),
        }
    }
    fn decode(bytes: &mut &[u8]) -> Result<Self, Malformed> {
        Ok(match u8::decode(bytes)? {
            0 => Self::Lease(Codec::decode(bytes)?),
            1 => Self::Migrated {
                token: Token::decode(bytes)?,
                duration: u64::decode(bytes).map(Span::micros)?,
                expires_at: Stamp::decode(bytes)?,
            },
            2 => Self::Waiting { free_at: Stamp::decode(bytes)? },
            3 => Self::Reserved { to: Name::decode(bytes)?, free_at: Stamp::decode(bytes)? },
            4 => Self::NotCertified,
            5 => Self::NotListed,
            6 => Self::RulesRaised,
            7 => Self::Listed,
            _ => return Err(Malformed),
        })
    }
}
