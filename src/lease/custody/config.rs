//! The configuration of a table whose leases can migrate.

#[cfg(doc)]
use super::{Command, Custody};
use crate::bounded::Map;
use crate::id::ClientId;
use crate::lease::{self, Name};
#[cfg(doc)]
use crate::limits::Limits;
use crate::limits::MOST;
use core::fmt;

/// The configuration of a [`Custody`]. All members of a group must use the same, or their replicas would give
/// different answers.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub struct Config {
    /// The configuration of the lease table.
    pub table: lease::Config,
    /// For which holder each client speaks, until the log [lists](Command::List) the clients. Several clients may speak for one holder.
    pub holders: Map<ClientId, Name, { MOST.sessions }>,
}

impl Config {
    /// Creates a configuration in which no client speaks for a holder.
    #[must_use]
    pub const fn new(table: lease::Config) -> Self {
        Self { table, holders: Map::new() }
    }

    /// The same configuration, in which this client speaks for this holder and for no other.
    ///
    /// # Errors
    /// [`TooManyClients`] if the client is new and [`holders`](Config::holders) is full.
    pub fn with_holder(mut self, client: ClientId, holder: Name) -> Result<Self, TooManyClients> {
        self.holders.insert(client, holder).map_err(|_| TooManyClients)?;
        Ok(self)
    }
}

/// A [`Config`] has no room for another client. It lists at most as many as a group has
/// [sessions](Limits::sessions).
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct TooManyClients;

impl fmt::Display for TooManyClients {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "at most {} clients can speak for holders", MOST.sessions)
    }
}

impl core::error::Error for TooManyClients {}
