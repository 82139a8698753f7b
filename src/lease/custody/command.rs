//! The commands of a table whose leases can migrate, and their responses.

#[cfg(feature = "serde")]
use super::wire;
#[cfg(doc)]
use super::{Config, Custody};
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

crate::impl_codec!(enum Command {
    0 => Lease(command),
    1 => Migrate { scope, to, duration },
    2 => RaiseRules { to },
    3 => MigrateHeld { scope, token, to, duration },
    4 => List { client, holder },
});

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

crate::impl_codec!(enum Response {
    0 => Lease(response),
    1 => Migrated { token, duration, expires_at },
    2 => Waiting { free_at },
    3 => Reserved { to, free_at },
    4 => NotCertified,
    5 => NotListed,
    6 => RulesRaised,
    7 => Listed,
});
