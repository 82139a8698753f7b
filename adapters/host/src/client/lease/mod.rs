//! What a client of leases knows between its requests.

mod cursor;
mod following;

use super::session::Failure;
use quorate::lease::{Compacted, Event, Response};
use std::fmt;

pub use cursor::{Cursor, NoCursor};
pub use following::Following;

/// Why a client does not hold a lease.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum NotHeld {
    /// The table refused. The response says why, for example because another client holds the lease.
    Said(Response),
    /// The group did not answer. If the outcome is unknown, the lease may have been granted, and then the
    /// scope is taken until it runs out.
    Failed(Failure),
    /// The lease was granted so late that it had already run out. It was released.
    TooLate,
}

impl fmt::Display for NotHeld {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Said(Response::Held { holder, token, .. }) => {
                write!(f, "it is held by {} with token {token}", holder.as_str())
            }
            Self::Said(response) => write!(f, "the table refused: {response:?}"),
            Self::Failed(failure) => failure.fmt(f),
            Self::TooLate => f.write_str("it was granted too late to be used; try again"),
        }
    }
}

impl std::error::Error for NotHeld {}

/// What a watch returns.
///
/// ```
/// # use quorate_host::client::lease::Watched;
/// fn tell(watched: Watched) -> String {
///     match watched {
///         Watched::Event(event) => format!("{:?} {}", event.change, event.scope),
///         Watched::Forgotten(_) => "list the leases again".to_owned(),
///     }
/// }
/// ```
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Watched {
    /// A change of a lease.
    Event(Event),
    /// Changes are missing: list the leases again. The table no longer remembers them, or the watch was at a place of another
    /// group. It continues after the floor.
    Forgotten(Compacted),
}
