//! For which holder each client speaks.

use super::Response;
use crate::bounded::Map;
use crate::id::ClientId;
use crate::lease::{self, Name};
use crate::limits::MOST;

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Holders {
    /// What this replica was configured with. It is in no snapshot, and counts only until the log has listed client zero.
    configured: Map<ClientId, Name, { MOST.sessions }>,
    /// What the log says.
    pub(super) listed: Map<ClientId, Option<Name>, { MOST.sessions }>,
}

impl Holders {
    pub(super) const fn new(configured: Map<ClientId, Name, { MOST.sessions }>) -> Self {
        Self { configured, listed: Map::new() }
    }

    pub(super) fn of(&self, client: ClientId) -> Option<Name> {
        match self.listed.get(&client) {
            Some(holder) => *holder,
            None if self.listed.get(&ClientId::ZERO).is_some() => None,
            None => self.configured.get(&client).copied(),
        }
    }

    pub(super) fn list(&mut self, client: ClientId, holder: Option<Name>) -> Response {
        let is_listed = self.listed.insert(client, holder).is_ok();
        if is_listed { Response::Listed } else { Response::Lease(lease::Response::Full) }
    }
}
