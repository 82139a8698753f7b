//! The commands of the lease table, and its responses.

use super::{Name, Token};
use crate::hlc::Stamp;
use crate::time::Span;

/// A command for the lease table, from a client or from the leader itself.
///
/// ```
/// # use quorate::{lease::{Command, Name}, time::Span};
/// let acquire = Command::Acquire { scope: Name::new("door")?, holder: Name::new("ann")?, duration: Span::secs(10) };
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "arbitrary", derive(arbitrary::Arbitrary))]
pub enum Command {
    /// Grants a scope if it has no lease. A holder cannot acquire a scope that it holds already.
    Acquire {
        /// The scope.
        scope: Name,
        /// The future holder.
        holder: Name,
        /// The duration of the lease, from now and from each renewal.
        duration: Span,
    },
    /// Renews a live lease: it lasts its full duration from now.
    Renew {
        /// The scope.
        scope: Name,
        /// The token of the grant.
        token: Token,
    },
    /// Releases a lease, so that the scope can be granted again at once. The holder must stop using
    /// it first.
    Release {
        /// The scope.
        scope: Name,
        /// The token of the grant.
        token: Token,
    },
    /// Removes expired leases. The leader proposes this when it is due. It is harmless from
    /// anyone else and at any other time, since the table checks which leases have expired.
    Expire,
}

impl Command {
    /// The [query](crate::member::client#queries) for the holder of a scope. The answer is [`Response::Held`], [`Response::Expired`] or
    /// [`Response::NotHeld`], at the [table's time](super::Table::now). So a lease can have expired since then.
    ///
    /// It acquires the scope for no time. As a command it therefore grants nothing, and gets [`Response::BadDuration`].
    #[must_use]
    pub const fn who_holds(scope: Name) -> Self {
        Self::Acquire { scope, holder: scope, duration: Span::ZERO }
    }
}

crate::impl_codec!(enum Command {
    0 => Acquire { scope, holder, duration },
    1 => Renew { scope, token },
    2 => Release { scope, token },
    3 => Expire,
});

/// The response to a command.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "arbitrary", derive(arbitrary::Arbitrary))]
pub enum Response {
    /// The lease was granted or renewed. The holder must count `duration` from when it sent the
    /// request, as [`Holder`](super::Holder) does, and not from this answer.
    Granted {
        /// The token of the grant, for renewals and for [fences](super::Fence).
        token: Token,
        /// The duration of the lease.
        duration: Span,
        /// When it expires in the table's time. The holder must not compare this with its own
        /// clock.
        expires_at: Stamp,
    },
    /// The lease is released.
    Released,
    /// Expired leases were removed.
    Swept {
        /// The number of removed leases. If it equals [`Config::sweep`](super::Config::sweep),
        /// there may be more.
        count: u32,
    },
    /// The scope has a holder. Watch for its release, or try again after the lease has expired.
    Held {
        /// The holder.
        holder: Name,
        /// The token of the grant.
        token: Token,
        /// When it expires if it is not renewed.
        expires_at: Stamp,
    },
    /// The lease has expired. The scope can be acquired again after the guard time.
    Expired {
        /// The time from which the scope can be granted again.
        free_at: Stamp,
    },
    /// The scope has no lease with that token any more. Acquire it again. To a [query](Command::who_holds): the scope is free.
    NotHeld,
    /// The table is full. Try again after a lease was released or removed.
    Full,
    /// The duration is out of bounds. Request another one.
    BadDuration {
        /// The shortest.
        least: Span,
        /// The longest.
        most: Span,
    },
}

crate::impl_codec!(enum Response {
    0 => Granted { token, duration, expires_at },
    1 => Released,
    2 => Swept { count },
    3 => Held { holder, token, expires_at },
    4 => Expired { free_at },
    5 => NotHeld,
    6 => Full,
    7 => BadDuration { least, most },
});
